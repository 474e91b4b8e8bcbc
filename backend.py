"""Builds the package with setuptools.

If PRIOMON_COMPILE is set, it also requires Cython, psutil, and a C compiler if there is none.
"""

import os
import shutil
import sysconfig
from pathlib import Path
from typing import Any

from setuptools import build_meta
from setuptools.build_meta import *  # noqa: F403


def get_requires_for_build_wheel(config_settings: Any = None) -> list[str]:
    """See PEP 517."""
    return [*build_meta.get_requires_for_build_wheel(config_settings), *_compiler()]


def get_requires_for_build_editable(config_settings: Any = None) -> list[str]:
    """See PEP 660."""
    return [*build_meta.get_requires_for_build_editable(config_settings), *_compiler()]


def build_wheel(
    wheel_directory: str, config_settings: Any = None, metadata_directory: str | None = None
) -> str:
    """See PEP 517."""
    # Setuptools packs everything in these folders, including modules left by an earlier release.
    for folder in [*Path("build").glob("lib*"), *Path("build").glob("bdist.*")]:
        shutil.rmtree(folder)
    return build_meta.build_wheel(wheel_directory, config_settings, metadata_directory)


def _compiler() -> list[str]:
    if (
        not os.environ.get("PRIOMON_COMPILE")
        or not (Path(sysconfig.get_path("include")) / "Python.h").exists()
    ):
        return []
    has_compiler = shutil.which(os.environ.get("CC", "cc"))
    return ["cython>=3.3", "psutil>=6.0", *([] if has_compiler else ["ziglang"])]

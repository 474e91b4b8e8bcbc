"""Chooses between the compiled modules and their source. Importing this module makes the choice.

Modules that have a .pxd file can be compiled with Cython (see setup.py). The same source runs as
plain Python, only slower, if nothing was compiled, if PRIOMON_PURE is set, or if a source file in a
checkout is newer than its compiled form.
"""

from __future__ import annotations

import os
import sys
from importlib.machinery import EXTENSION_SUFFIXES, SOURCE_SUFFIXES, FileFinder, SourceFileLoader
from pathlib import Path

ROOT = Path(__file__).parents[2]
_PXD_FILES = "priomon_*/**/*.pxd"


def is_build_current() -> bool:
    """Return whether every module is compiled and, in a checkout, newer than its source."""
    is_checkout = (ROOT / "setup.py").exists()
    for pxd in ROOT.glob(_PXD_FILES):
        if pxd.stem == "arrays":  # only inline functions, so it has no extension module
            continue
        source = pxd.with_suffix(".py")
        extension = pxd.with_suffix(EXTENSION_SUFFIXES[0])
        if not extension.exists():
            return False
        if not is_checkout:
            continue
        if extension.stat().st_mtime < max(source.stat().st_mtime, pxd.stat().st_mtime):
            print(
                f"priomon: {source} has changed since it was compiled, so everything runs as "
                "plain Python; run `make compile`",
                file=sys.stderr,
            )
            return False
    return True


def _ignore_extensions() -> None:
    """Make the import system look only for source files in the folders with compiled modules."""
    for folder in {str(pxd.parent) for pxd in ROOT.glob(_PXD_FILES)}:
        sys.path_importer_cache[folder] = FileFinder(folder, (SourceFileLoader, SOURCE_SUFFIXES))


IS_COMPILED = not os.environ.get("PRIOMON_PURE") and is_build_current()
if not IS_COMPILED:
    _ignore_extensions()

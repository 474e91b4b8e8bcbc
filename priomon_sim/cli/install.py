"""What an installation may lack for simulations, and the command that adds it: libraries, and
compiled modules.
"""

from __future__ import annotations

import json
import os
import shlex
import sys
import tomllib
from functools import cache
from importlib.machinery import PathFinder
from importlib.metadata import PackageNotFoundError, distribution
from pathlib import Path
from typing import Any
from urllib.parse import unquote, urlsplit

import click

from priomon_core import IS_COMPILED, ROOT


class SimulatorGroup(click.Group):
    """Verbs that need more libraries than an agent does."""

    def invoke(self, context: click.Context) -> Any:
        """Call a verb. Raises `click.ClickException` that tells how to install what is missing."""
        try:
            return super().invoke(context)
        except ModuleNotFoundError as error:
            raise click.ClickException(
                f"{error.name} is not installed; simulations need it: {_how()}"
            ) from error


def _how() -> str:
    """The command that installs the libraries of the simulator, from where PrioMon itself was
    installed (PEP 610).
    """
    try:
        source = json.loads(distribution("priomon").read_text("direct_url.json") or "{}")
    except PackageNotFoundError:
        source = {}
    url = source.get("url", "")
    folder = Path(unquote(urlsplit(url).path))
    if not url or (url.startswith("file:") and not folder.exists()):
        return "in a clone of PrioMon: pip install '.[sim]'"
    if "vcs_info" in source:
        url = f"{source['vcs_info']['vcs']}+{url}"
        # Without it, the installer would fetch the default branch.
        if revision := source["vcs_info"].get("commit_id"):
            url += f"@{revision}"
    installer, extras = _installer()
    if source.get("dir_info", {}).get("editable"):
        return shlex.join([*installer, "--editable", f"{folder}[{extras}]"])
    return shlex.join([*installer, f"priomon[{extras}] @ {url}"])


def _installer() -> tuple[list[str], str]:
    """Return the command that installs into this environment, and the extras to ask for."""
    receipt = Path(sys.prefix, "uv-receipt.toml")
    if receipt.is_file():  # `uv tool install` removes the extras that it is not asked for again
        requirements = (
            tomllib.loads(receipt.read_text("utf-8")).get("tool", {}).get("requirements", [])
        )
        extras = {
            extra
            for one in requirements
            if isinstance(one, dict) and one["name"] == "priomon"
            for extra in one.get("extras", [])
        }
        return ["uv", "tool", "install"], ",".join(sorted({"sim", *extras}))
    if PathFinder.find_spec("pip") is None:  # as in an environment made by `uv venv`
        return ["uv", "pip", "install", "--python", sys.executable], "sim"
    return [sys.executable, "-m", "pip", "install"], "sim"


@cache
def warn_if_not_compiled() -> None:
    """Say once on stderr how to make simulations faster, if they run as plain Python though nobody
    asked for that.
    """
    if not (IS_COMPILED or os.environ.get("PRIOMON_PURE")):
        print(
            (
                "note: simulations run as plain Python here, several times slower than compiled; "
                "once: priomon sim compile"
            ),
            file=sys.stderr,
        )


@click.command("compile")
def compile_() -> None:
    """Compile the simulator, which makes it several times as fast.

    It takes minutes, needs a C compiler, and changes no result.
    """
    for library in ("Cython", "setuptools"):
        if PathFinder.find_spec(library) is None:
            raise click.ClickException(f"{library} is not installed; compiling needs it: {_how()}")

    from priomon_sim.compiling import compile_in_place

    click.echo("compiling; this takes some minutes", err=True)
    try:
        count = compile_in_place(ROOT)
    except Exception as error:  # of setuptools, Cython or the compiler, which share no base class
        raise click.ClickException(f"the simulator stays plain Python: {error}") from error
    click.echo(f"{count} modules are compiled")

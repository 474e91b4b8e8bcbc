"""Install advice for missing dependencies."""

import json
import shlex
import sys
import tomllib
from contextlib import suppress
from importlib.machinery import PathFinder
from importlib.metadata import PackageNotFoundError, distribution
from pathlib import Path
from typing import Any
from urllib.parse import unquote, urlsplit

import click

from priomon_results.protected import protecting_inputs


class SimulatorGroup(click.Group):
    """A group of subcommands that need libraries which an agent's installation lacks."""

    def invoke(self, context: click.Context) -> Any:
        """Run a subcommand, and turn a missing module into an error with install advice."""
        allow_imports_from_current_folder()
        try:
            with protecting_inputs():
                return super().invoke(context)
        except ModuleNotFoundError as error:
            raise click.ClickException(
                f"{error.name} is not installed; simulations need it: {install_command()}"
            ) from error


def allow_imports_from_current_folder() -> None:
    """Let `priomon sim` find the user's own classes, as `python -m priomon_sim` does.

    The folder is searched last, so that its files cannot hide an installed module.
    """
    with suppress(FileNotFoundError):  # the folder has been deleted
        folder = str(Path.cwd())
        if not sys.flags.safe_path and folder not in sys.path:
            sys.path.append(folder)


def install_command() -> str:
    """Return a shell command that installs the `sim` extra from this installation's own source.

    The source is the URL or folder that the installer recorded in direct_url.json (PEP 610).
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
        # Without the revision, the installer would fetch the default branch.
        if revision := source["vcs_info"].get("commit_id"):
            url += f"@{revision}"
    installer, extras = _find_installer()
    if source.get("dir_info", {}).get("editable"):
        return shlex.join([*installer, "--editable", f"{folder}[{extras}]"])
    return shlex.join([*installer, f"priomon[{extras}] @ {url}"])


def _find_installer() -> tuple[list[str], str]:
    """Return the command that installs into this environment, and the extras to request."""
    receipt = Path(sys.prefix, "uv-receipt.toml")
    if receipt.is_file():
        # `uv tool install` removes any installed extras that are not requested again.
        extras = {"sim"}
        tool = tomllib.loads(receipt.read_text("utf-8")).get("tool", {})
        for requirement in tool.get("requirements", []):
            if isinstance(requirement, dict) and requirement["name"] == "priomon":
                extras.update(requirement.get("extras", []))
        return ["uv", "tool", "install"], ",".join(sorted(extras))
    if PathFinder.find_spec("pip") is None:  # `uv venv` creates environments without pip
        return ["uv", "pip", "install", "--python", sys.executable], "sim"
    return [sys.executable, "-m", "pip", "install"], "sim"

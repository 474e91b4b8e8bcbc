"""Installs and removes the root service, for `priomon up --service --inspect`.

The unit is generated from the template priomon-inspect.service. The service itself is in
`inspection/root_service.py`. This module is a `priomon_node.cli.root_services.RootService`.
"""

from __future__ import annotations

import sys
import sysconfig
from pathlib import Path

import click

from priomon_node.cli import systemd
from priomon_node.installation.root_only import NotRootOnlyError, require_root_only

FLAG = "inspect"
PURPOSE = "checks containers and disks"

UNIT_NAME = "priomon-inspect.service"
UNIT_TEMPLATE = Path(__file__).with_name(UNIT_NAME)
# The parts of the template that `render_unit` replaces.
TEMPLATE_PYTHON = "/opt/priomon/bin/python"
TEMPLATE_IMPORT_PATH = "PYTHONPATH=/opt/priomon/lib/python3/site-packages"

# Installation prefixes that Python shares with the rest of the system.
SYSTEM_PREFIXES = ("/", "/usr", "/usr/local")


def unit_file() -> Path:
    """Return the path of the inspection service's systemd unit, next to the agent's unit."""
    return systemd.UNIT_FILE.with_name(UNIT_NAME)


def install() -> None:
    """Install and start the root service."""
    unit_file().write_text(render_unit(), "utf-8")
    unit_file().chmod(0o644)
    if not systemd.start_unit(unit_file()):
        raise click.ClickException(
            f"the agent is running, but {UNIT_NAME} failed to start; "
            f"see `journalctl -u {UNIT_NAME}`"
        )


def remove() -> None:
    """Stop the root service and delete its unit, if it is installed. Its counters are kept."""
    if unit_file().exists():
        systemd.systemctl("disable", "--quiet", "--now", UNIT_NAME)
        unit_file().unlink()
        systemd.systemctl("daemon-reload")


def render_unit() -> str:
    """Return the text of a unit that runs this installation of PrioMon."""
    import_path = systemd.quote(f"PYTHONPATH={systemd.IMPORT_ROOT}")
    unit = UNIT_TEMPLATE.read_text("utf-8").replace(TEMPLATE_IMPORT_PATH, import_path)
    return unit.replace(f"ExecStart={TEMPLATE_PYTHON}", f"ExecStart={systemd.python_command()}")


def installation_paths() -> list[Path]:
    """Return the files and directories from which the service loads code."""
    python = Path(sys.executable)
    standard_library = Path(sysconfig.get_path("stdlib"))
    paths = [
        python,
        # Python reads these files if they exist, and they can point it to another library.
        python.with_name("pyvenv.cfg"),
        python.parent.with_name("pyvenv.cfg"),
        python.with_name(f"{python.name}._pth"),
        systemd.IMPORT_ROOT,
        standard_library,
        standard_library.with_name(f"python{sys.version_info.major}{sys.version_info.minor}.zip"),
    ]
    if sys.base_prefix not in SYSTEM_PREFIXES:
        paths.append(Path(sys.base_prefix, "lib"))  # it has its own shared libraries
    return paths


def find_installation_risk() -> str | None:
    """Return why a user other than root could change the service's code, or None."""
    if ":" in str(systemd.IMPORT_ROOT):  # PYTHONPATH would name two other directories
        return f"{systemd.IMPORT_ROOT} has a colon in its path"
    try:
        require_root_only(installation_paths())
    except NotRootOnlyError as error:
        return str(error)
    return None

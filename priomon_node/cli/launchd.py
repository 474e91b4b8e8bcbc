"""Installs and removes the launchd service for `priomon up --service` on macOS.

The service is a launch daemon, which starts at boot; a launch agent would wait for a login. It
runs as the user who installs it and uses that user's key and state. As root, it would run a Python
that this user can modify, such as Homebrew's. Only the calls that change the daemon use sudo.
"""

from __future__ import annotations

import os
import plistlib
import shlex
import subprocess
import sys
import time
from collections.abc import Sequence
from pathlib import Path
from tempfile import NamedTemporaryFile

import click

from priomon_node.cli.systemd import (
    IMPORT_ROOT,
    command_line,
    require_key_file,
    require_permanent_installation,
)
from priomon_node.platform.exit_status import NO_RESTART_VARIABLE
from priomon_node.platform.log_file import LOG_FILE_VARIABLE
from priomon_node.platform.processes import is_root, user_name

LABEL = "local.priomon"
TARGET = f"system/{LABEL}"
PLIST_FILE = Path(f"/Library/LaunchDaemons/{LABEL}.plist")
LOG_FILE = "Library/Logs/priomon.log"  # in the home directory
PRIVATE_FOLDERS = ("Desktop", "Documents", "Downloads")  # macOS hides these from daemons
INHERITED_VARIABLES = ("PATH", "XDG_CONFIG_HOME", "XDG_STATE_HOME")
STOP_TIMEOUT_SECONDS = 45  # launchd then kills the agent, whose final save may take 30 s
POLL_SECONDS = 0.2
STILL_STOPPING = 36  # the exit code of `launchctl bootout` while the agent shuts down (EINPROGRESS)

START_SECONDS = 30.0  # unlike systemd, launchd does not wait until a service is ready
LOG_COMMAND = f"tail -F ~/{LOG_FILE}"
STOP_COMMAND = f"sudo launchctl bootout {TARGET}"
RESTART_COMMAND = f"sudo launchctl kickstart -k {TARGET}"


def is_service_installed() -> bool:
    return PLIST_FILE.exists()


def is_service_active() -> bool:
    return is_service_installed() and "state = running" in _describe_service()


def require_service_support() -> None:
    """Exit with an error if this process cannot install or remove the service."""
    if is_root() and "SUDO_USER" in os.environ:
        raise click.ClickException(
            "on macOS the service runs as your own user, so leave out sudo: "
            + command_line(*sys.argv[1:])
        )
    require_permanent_installation()


def install_service(
    key_file: Path | None, arguments: list[str], channels: Sequence[str] = ()
) -> None:
    """Install and start the service. `arguments` are passed to `up`; `channels` must be empty."""
    assert not channels, "all users can read the service's definition"
    plist = render_plist(require_key_file(key_file), arguments)
    _require_readable_installation()
    (Path.home() / LOG_FILE).parent.mkdir(parents=True, exist_ok=True)
    stop_service()
    with NamedTemporaryFile() as draft:
        draft.write(plist)
        draft.flush()
        _run_as_root("install", "-m", "644", draft.name, str(PLIST_FILE))
    _run_as_root("launchctl", "enable", TARGET)
    _run_as_root("launchctl", "bootstrap", "system", str(PLIST_FILE))


def stop_service() -> None:
    """Unload the service if it is loaded, and wait until launchd has done so."""
    if not _describe_service():
        return
    _run_as_root("launchctl", "bootout", TARGET, tolerated=STILL_STOPPING)
    deadline = time.monotonic() + STOP_TIMEOUT_SECONDS
    while _describe_service() and time.monotonic() < deadline:
        time.sleep(POLL_SECONDS)


def remove_service() -> None:
    """Stop the service and delete its definition."""
    stop_service()
    _run_as_root("rm", str(PLIST_FILE))


def render_plist(key_file: Path, arguments: Sequence[str]) -> bytes:
    """Return a definition that runs this installation of PrioMon. See launchd.plist(5)."""
    environment = {name: os.environ[name] for name in INHERITED_VARIABLES if name in os.environ}
    environment["HOME"] = str(Path.home())
    environment["PRIOMON_KEY_FILE"] = str(key_file.absolute())
    environment["PYTHONUNBUFFERED"] = "1"
    environment[NO_RESTART_VARIABLE] = "2"  # invalid settings, which a restart would not fix
    if not IMPORT_ROOT.is_relative_to(sys.prefix):
        environment["PYTHONPATH"] = str(IMPORT_ROOT)
    log_file = environment[LOG_FILE_VARIABLE] = str(Path.home() / LOG_FILE)
    return plistlib.dumps(
        {
            "Label": LABEL,
            "ProgramArguments": [sys.executable, "-m", "priomon", "up", *arguments],
            "UserName": user_name(),
            "EnvironmentVariables": environment,
            "RunAtLoad": True,
            "KeepAlive": {"SuccessfulExit": False},  # `priomon leave` must not cause a restart
            "ExitTimeOut": STOP_TIMEOUT_SECONDS,
            "StandardOutPath": log_file,
            "StandardErrorPath": log_file,
        }
    )


def _require_readable_installation() -> None:
    for name in PRIVATE_FOLDERS:
        folder = Path.home() / name
        if IMPORT_ROOT.is_relative_to(folder) or Path(sys.prefix).is_relative_to(folder):
            raise click.ClickException(
                f"macOS does not let a service read {folder}, where this program is installed; "
                "in a clone of PrioMon: uv tool install ./deploy/agent"
            )


def _describe_service() -> str:
    """Return launchd's description of the service, or "" if it is not loaded."""
    command = ["launchctl", "print", TARGET]
    result = subprocess.run(command, capture_output=True, text=True, check=False)
    return result.stdout if result.returncode == 0 else ""


def _run_as_root(*command: str, tolerated: int = 0) -> None:
    if not is_root():
        command = ("sudo", *command)
    if subprocess.run(command, check=False).returncode not in (0, tolerated):
        raise click.ClickException(f"cannot change the service: `{shlex.join(command)}` failed")

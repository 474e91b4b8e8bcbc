"""Chooses how `priomon up --service` starts the agent at boot.

Linux uses systemd.py and macOS uses launchd.py. On Windows nothing is installed; the user gets the
commands that create a scheduled task.
"""

from __future__ import annotations

import os
import re
import subprocess
import sys
from collections.abc import Sequence
from pathlib import Path
from typing import Protocol

import click

from priomon_core.state.identity import Address
from priomon_node.cli import systemd
from priomon_node.platform import IS_MACOS, IS_WINDOWS
from priomon_node.settings.values import is_loopback

# Priority 4 is that of ordinary programs. At the default of 7, the agent would get too little CPU
# time on a busy machine, and its peers could declare it dead.
SCHEDULED_TASK = """\
Nothing was installed, because PrioMon has no Windows service. To start the agent now and at every
boot, run this in PowerShell as an administrator:

  $action = New-ScheduledTaskAction -Execute {program} -Argument {arguments}
  $trigger = New-ScheduledTaskTrigger -AtStartup
  $user = New-ScheduledTaskPrincipal -UserId {user} -LogonType S4U
  $settings = New-ScheduledTaskSettingsSet -ExecutionTimeLimit ([TimeSpan]::Zero) `
    -AllowStartIfOnBatteries -DontStopIfGoingOnBatteries -Priority 4
  Register-ScheduledTask PrioMon -Action $action -Trigger $trigger `
    -Principal $user -Settings $settings
  {firewall_rules}
  Start-ScheduledTask PrioMon

To undo this, run `priomon down`, `Unregister-ScheduledTask PrioMon` and
`Remove-NetFirewallRule -DisplayName PrioMon`."""
FIREWALL_RULE = (
    "  New-NetFirewallRule -DisplayName PrioMon -Protocol {} -LocalPort {} -Action Allow"
)


class Service(Protocol):
    """The agent's service. The modules systemd.py and launchd.py implement this."""

    START_SECONDS: float
    """The time that the agent may take to respond after `install_service` has returned."""
    LOG_COMMAND: str
    STOP_COMMAND: str
    RESTART_COMMAND: str

    def is_service_installed(self) -> bool: ...

    def is_service_active(self) -> bool: ...

    def require_service_support(self) -> None:
        """Exit with an error if this process cannot install or remove the service."""

    def install_service(
        self, key_file: Path | None, arguments: list[str], channels: Sequence[str] = ()
    ) -> None:
        """Install and start a service that runs `up` with these arguments and channels."""

    def stop_service(self) -> None: ...

    def remove_service(self) -> None: ...


def local_service() -> Service:
    """Return the module that manages the agent's service here: launchd or systemd.

    Windows has neither. It gets the systemd module, which finds no service installed.
    """
    if IS_MACOS:
        from priomon_node.cli import launchd

        return launchd
    return systemd


def require_service_support(channels: object = ()) -> None:
    """Exit with an error if this process cannot use `--service`, or not with these `channels`."""
    if channels and (IS_MACOS or IS_WINDOWS):
        raise click.ClickException(
            "--notify cannot be combined with --service on this system, because other users could "
            "read the channel's password; use `priomon alerts notify` once the agent runs"
        )
    if not IS_WINDOWS:
        local_service().require_service_support()


def describe_scheduled_task(
    arguments: Sequence[str], gossip_port: int, http: Address | None = None
) -> str:
    """Return the instructions for running `up` with these arguments when Windows boots.

    `http` is the address of the agent's web page, if it serves one.
    """
    rules = [FIREWALL_RULE.format("UDP", gossip_port)]
    if http is not None and not is_loopback(http.host):
        rules.append(FIREWALL_RULE.format("TCP", http.port))
    domain = os.environ.get("USERDOMAIN", ".")
    return SCHEDULED_TASK.format(
        program=_quote_for_powershell(sys.executable),
        arguments=_quote_for_powershell(
            subprocess.list2cmdline(["-m", "priomon", "up", *arguments])
        ),
        user=_quote_for_powershell(f"{domain}\\{os.environ.get('USERNAME', '')}"),
        firewall_rules="\n  ".join(rules),
    )


def _quote_for_powershell(text: str) -> str:
    # PowerShell also ends a string at a typographic single quote.
    return "'" + re.sub("['\u2018-\u201b]", r"\g<0>\g<0>", text) + "'"

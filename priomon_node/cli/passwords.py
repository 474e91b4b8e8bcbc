"""Decides where `priomon up` may print passwords, invitations and links that log in.

They must not end up in a log. A file or a pipe cannot be told apart from a log, so they are printed
on terminals only.
"""

from __future__ import annotations

import os
from contextlib import suppress
from pathlib import Path
from typing import TextIO

from priomon_node.features import has_page
from priomon_node.network.keys import Keyring
from priomon_node.network.tokens import Permission, derive_token
from priomon_node.settings.agent import AgentSettings

CONTAINER_MAIN_PID = 1
_TERMINAL_FIELD = 4  # the index of `tty_nr` among the fields after `comm`; see proc(5)


def password_rows(
    settings: AgentSettings, keyring: Keyring | None, output: TextIO
) -> list[tuple[str, str, str]]:
    """Return the startup summary's rows for the two passwords.

    There are none if the agent serves no HTTP, or if token files replace the passwords.
    """
    has_token_files = settings.http_token_file or settings.http_command_token_file
    if settings.http is None or keyring is None or has_token_files:
        return []
    if not is_unlogged_terminal(output):
        return [("Passwords", "not shown here", "run `priomon up` in another terminal to see them")]
    key = keyring.keys[0]
    purpose = "to silence alerts and change rules on the page" if has_page() else "to make changes"
    return [
        ("Read password", derive_token(key, Permission.READ), "for other browsers and Prometheus"),
        ("Admin password", derive_token(key, Permission.COMMAND), purpose),
    ]


def is_unlogged_terminal(output: TextIO) -> bool:
    """Return whether a person reads `output`, and no log keeps it.

    `docker run --tty` gives a container's main process a terminal, and copies it to `docker logs`.
    """
    if not output.isatty() or CONTAINER_MAIN_PID in (os.getpid(), os.getppid()):
        return False
    with suppress(OSError, ValueError, IndexError):  # only Linux has this file
        fields = Path(f"/proc/{CONTAINER_MAIN_PID}/stat").read_text().rpartition(")")[2].split()
        return int(fields[_TERMINAL_FIELD]) != os.fstat(output.fileno()).st_rdev
    return True

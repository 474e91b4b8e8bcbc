"""Reads files that contain secrets (keys, tokens or channel URLs) and checks their permissions."""

from __future__ import annotations

import os
import shlex
from pathlib import Path
from typing import BinaryIO

from priomon_core.errors import PriomonError
from priomon_core.helpers.text_files import NOT_UNICODE, decode_text
from priomon_node.platform.files import is_on_read_only_mount, is_private_group, permission_bits

KEY_VARIABLES = ("PRIOMON_KEY", "PRIOMON_KEYS")  # synonyms: each can hold one or several keys
COMMENT = "#"


class KeyringError(PriomonError):
    """Keys or tokens are missing, malformed or readable by other users.

    Nothing was loaded or written. The message never contains a secret.
    """


def read_secrets(path: Path, kind: str, advice: str) -> tuple[list[tuple[str, str]], str | None]:
    """Return the secrets in a file as (location, text) pairs, and a warning or None.

    The file has one secret per line, and `#` starts a comment. `kind` names the secrets in error
    messages, and `advice` ends the message about an empty file. Raises `KeyringError` if the file
    is empty, cannot be read, or has unsafe permissions.
    """
    try:
        with path.open("rb") as file:
            # Check the open file, so that it cannot be swapped between the check and the read.
            warning = check_permissions(path, file, kind)
            lines = decode_text(file.read(), "replace").splitlines()
    except OSError as error:
        raise KeyringError(f"cannot read the {kind} file {path}: {error.strerror}") from error
    secrets = []
    for number, line in enumerate(lines, start=1):
        text = line.partition(COMMENT)[0].strip()
        if "\N{REPLACEMENT CHARACTER}" in text:  # a comment may be in any encoding
            raise KeyringError(f"{path}:{number}: {NOT_UNICODE}")
        if text:
            secrets.append((f"{path}:{number}", text))
    if not secrets:
        raise KeyringError(f"{path}: expected one {kind} per line, found none; {advice}")
    return secrets, warning


def check_permissions(
    path: Path, file: BinaryIO, kind: str, must_be_own: bool = True
) -> str | None:
    """Raise `KeyringError` if other users have access, or warn if it is a container's secret.

    `must_be_own` is False for a file of which the systemd service gets a copy.
    """
    status = os.fstat(file.fileno())
    mode = permission_bits(status)
    if not mode & 0o077:
        return None
    access = "change" if mode & 0o022 else "read"
    advice = f"chmod 600 {shlex.quote(str(path))}, and replace the {kind} if it may have leaked"
    if mode & 0o007 and (own_folder := os.environ.get("STATE_DIRECTORY")):
        # A systemd service sees ordinary files as read-only too, and its user owns no other folder.
        if must_be_own:
            advice += f"; the service can then read it only if you move it to {own_folder}"
    elif access == "read" and is_on_read_only_mount(file.fileno()):
        # The agent cannot change the mode of a container's secret, such as 0444 or 0440.
        if not mode & 0o007 and is_private_group(status.st_gid):
            return None
        return (
            f"{path} can be read by others (mode {mode:04o}); "
            "accepted because it is on a read-only mount, as container secrets are"
        )
    raise KeyringError(f"{path}: others can {access} it (mode {mode:04o}); {advice}")

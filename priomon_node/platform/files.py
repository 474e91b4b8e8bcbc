"""Default folders, file permissions and durability.

Windows has access control lists instead of mode bits. The agent neither sets nor checks them. Its
default folders there are in the user's profile, which other users cannot read.
"""

from __future__ import annotations

import os
import stat
import sys
import time
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path

from priomon_node.platform import IS_WINDOWS

SYSTEM_FOLDERS = Path("/etc/priomon"), Path("/var/lib/priomon")  # root's configuration and state
# Flags for `os.open`. Without O_NONBLOCK, opening a named pipe would wait for a writer.
READ_WITHOUT_BLOCKING = os.O_RDONLY | getattr(os, "O_NONBLOCK", 0) | getattr(os, "O_BINARY", 0)
REPLACE_RETRIES = 20
REPLACE_RETRY_DELAY_SECONDS = 0.05


def user_folders(home: Path, environment: Mapping[str, str]) -> tuple[Path, Path]:
    """Return the configuration and state folders of the user with this home directory."""
    if IS_WINDOWS:
        # Not APPDATA, which may be copied to every machine that the user logs in to.
        folder = Path(environment.get("LOCALAPPDATA") or home / "AppData/Local") / "priomon"
        return folder / "config", folder / "state"
    config = Path(environment.get("XDG_CONFIG_HOME") or home / ".config")
    state = Path(environment.get("XDG_STATE_HOME") or home / ".local/state")
    return config / "priomon", state / "priomon"


def sudo_user_home(environment: Mapping[str, str]) -> Path | None:
    """Return the home directory of the user who called sudo, or None without sudo."""
    if sys.platform == "win32":
        return None
    import pwd

    try:
        return Path(pwd.getpwnam(environment["SUDO_USER"]).pw_dir)
    except KeyError:
        return None


def permission_bits(status: os.stat_result) -> int:
    """Return a file's mode, such as 0o644. On Windows, every file counts as private."""
    mode = stat.S_IMODE(status.st_mode)
    return mode & 0o700 if IS_WINDOWS else mode


def set_permission_bits(descriptor: int, mode: int) -> None:
    """Set the mode of an open file, regardless of the umask. This does nothing on Windows."""
    if sys.platform != "win32":
        os.fchmod(descriptor, mode)


def is_on_read_only_mount(descriptor: int) -> bool:
    """Return whether an open file is known to be on a read-only file system."""
    if sys.platform == "win32":
        return False
    return bool(os.fstatvfs(descriptor).f_flag & os.ST_RDONLY)


def is_private_group(group: int) -> bool:
    """Return whether this process is in a group, and no other user of this system is."""
    if sys.platform == "win32":
        return False
    import grp
    import pwd

    members: list[str] = []
    with suppress(KeyError):  # a container's group often has no name
        members = grp.getgrgid(group).gr_mem
    others = (user for user in pwd.getpwall() if user.pw_uid not in (0, os.geteuid()))
    is_shared = any(user.pw_gid == group or user.pw_name in members for user in others)
    return group in (os.getegid(), *os.getgroups()) and not is_shared


def replace_with_retries(source: Path, target: Path) -> None:
    """Rename `source` to `target`, replacing it. Raises `OSError`.

    Windows refuses this while another process, such as a virus scanner, has either file open. The
    call then blocks and retries for about a second.
    """
    if IS_WINDOWS:
        for _ in range(REPLACE_RETRIES):
            try:
                source.replace(target)
                return
            except PermissionError:
                time.sleep(REPLACE_RETRY_DELAY_SECONDS)
    source.replace(target)


def sync_folder(folder: Path) -> None:
    """Write a folder's entries to disk, so that a rename survives a power cut.

    This does nothing on Windows, which cannot open a folder as a file.
    """
    if IS_WINDOWS:
        return
    descriptor = os.open(folder, os.O_RDONLY)
    try:
        os.fsync(descriptor)
        if sys.platform == "darwin":
            import fcntl

            # On macOS, fsync leaves the data in the drive's cache. This call flushes the cache.
            with suppress(OSError):  # some file systems do not support it
                fcntl.fcntl(descriptor, fcntl.F_FULLFSYNC)
    finally:
        os.close(descriptor)

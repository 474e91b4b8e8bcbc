"""Records how the agent's previous run ended.

A running agent updates the file's modification time twice a minute. After a crash or a power cut,
that time shows when the agent stopped.
"""

from __future__ import annotations

import json
import os
import sys
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any, NamedTuple

from priomon_node.state.directory import replace_file

VERSION = 1
HISTORY_RUN_FILE = "history.json"


class LastRun(NamedTuple):
    """The last known state of an agent's run. Times are Unix seconds."""

    seen_at: float  # when the agent was last known to be running
    has_shut_down: bool  # whether it stopped cleanly
    missing_since: float | None = None  # the start of a gap in the history that is not filled yet
    gaps: Sequence[Any] = ()  # those of single machines, as JSON rows
    boot: str = ""  # see `read_boot_id`


def read_boot_id() -> str:
    """Return a text that stays the same until the machine restarts, or "" if it is hidden."""
    if sys.platform == "linux":
        with suppress(OSError):
            return Path("/proc/sys/kernel/random/boot_id").read_text("ascii").strip()
        return ""
    import psutil

    return str(round(psutil.boot_time(), -1))  # it varies by a second on Windows


class LastRunFile:
    """Reads and writes the file `name` in `folder`. Its methods may block on the disk."""

    def __init__(self, folder: Path, name: str = HISTORY_RUN_FILE) -> None:
        self._path = folder / name
        self._written: str | None = None

    def read(self) -> LastRun | None:
        """Return the previous run, or None if the file is missing, damaged or too new."""
        try:
            content = json.loads(self._path.read_bytes())
            if content["version"] != VERSION:
                return None
            missing_since = content["missing_since"]
            if missing_since is not None:
                missing_since = float(missing_since)
            seen_at, has_shut_down = self._path.stat().st_mtime, bool(content["has_shut_down"])
            gaps, boot = content.get("gaps", ()), content.get("boot", "")
            return LastRun(seen_at, has_shut_down, missing_since, gaps, boot)
        except (OSError, ValueError, TypeError, LookupError):
            return None

    def write(self, run: LastRun) -> None:
        """Record the current run.

        To spare flash storage, the content is written only if it has changed. Raises `OSError`.
        """
        text = json.dumps(
            {
                "version": VERSION,
                "has_shut_down": run.has_shut_down,
                "missing_since": run.missing_since,
            }
            | ({"gaps": run.gaps} if run.gaps else {})
            | ({"boot": run.boot} if run.boot else {})
        )
        if text != self._written or not self._path.exists():
            replace_file(self._path, text + "\n")
            self._written = text
        os.utime(self._path, (run.seen_at, run.seen_at))

"""Reads the file in which the optional root service leaves its results for the agent.

A node needs only the space of file systems and ZFS pools. The monitor does the rest.
"""

from __future__ import annotations

import time
from collections.abc import Callable
from pathlib import Path
from typing import Any, TypeVar

from priomon_node.state.file import Stored, StoredError, unchanged

SNAPSHOT_PATH = "run/priomon-inspect/health.json"  # relative to the root directory
# A run can take several minutes if every source times out.
MAX_AGE_SECONDS = 300.0
MAX_FILE_BYTES = 4_000_000

Content = TypeVar("Content")


def snapshot_format(parse: Callable[[Any], Content]) -> Stored[Content]:
    """Return the file's format for a reader that interprets its content with `parse`."""
    return Stored(Path(SNAPSHOT_PATH).name, parse, (unchanged,))


def is_fresh(written_at: float, now: float) -> bool:
    """Return whether a snapshot still describes the machine. Times are monotonic seconds."""
    return abs(now - written_at) <= MAX_AGE_SECONDS


def read_snapshot_file(root: Path, parse: Callable[[Any], Content]) -> Content | None:
    """Return the parsed file, or None if there is none. Raises `StoredError`."""
    try:
        with (root / SNAPSHOT_PATH).open("rb") as file:
            text = file.read(MAX_FILE_BYTES + 1)
    except FileNotFoundError:
        return None
    except OSError as error:
        raise StoredError(error.strerror) from None
    if len(text) > MAX_FILE_BYTES:
        raise StoredError(f"the file is larger than {MAX_FILE_BYTES:,} bytes")
    return snapshot_format(parse).read(text)


def read_recorded_space(root: Path, key: str) -> dict[str, tuple[int, ...]]:
    """Return the table "pool_space" or "mount_space" of a recent snapshot, or an empty one."""

    def parse(content: Any) -> dict[str, tuple[int, ...]]:
        if not is_fresh(float(content["monotonic_seconds"]), time.monotonic()):
            return {}
        return {name: tuple(map(int, row)) for name, row in dict(content.get(key, ())).items()}

    try:
        return read_snapshot_file(root, parse) or {}
    except StoredError:  # reported as a health item
        return {}

"""Sets a cluster's history aside when this machine joins another, which may reuse its names."""

from __future__ import annotations

import sqlite3
import sys
from contextlib import closing, suppress
from pathlib import Path

from priomon_monitor.history.archive import FILE_NAME, Archive, ArchiveError, RepairedError
from priomon_monitor.history.blocks import TIERS
from priomon_monitor.history.silent_periods import DOWNTIME_PREFIX
from priomon_node.state.directory import make_private
from priomon_node.state.last_run import HISTORY_RUN_FILE


def set_history_aside(archive: Archive, target: Path, own_name: str) -> str:
    """Copy the file into the folder `target`, and keep only this machine's rows in the original.

    Return a message, or "" if the file has no other machine, and so stays as it is.
    """
    others = "node != ? AND node NOT GLOB 'check:*' AND node NOT GLOB 'heartbeat:*'"
    with archive.transaction() as database:
        queries = (f"SELECT 1 FROM {tier.name} WHERE {others} LIMIT 1" for tier in TIERS)
        if not any(database.execute(query, [own_name]).fetchall() for query in queries):
            return ""
    copy = target / FILE_NAME
    make_private(copy)
    with closing(sqlite3.connect(copy)) as destination:
        database.backup(destination)
    with archive.transaction() as database:
        for tier in TIERS:
            database.execute(f"DELETE FROM {tier.name} WHERE node != ?", [own_name])
        # The rows at time 0 are backups of the lists of metrics.
        database.execute(
            "DELETE FROM event WHERE at > 0 AND node != ? AND kind != ?",
            [own_name, DOWNTIME_PREFIX + own_name],
        )
    return f"The previous cluster's history is in {copy}; this machine still shows its own."


def leave_while_stopped(folder: Path, target: Path, own_name: str) -> str:
    """Like `set_history_aside`, for the state directory of a stopped agent. Raises `OSError`."""
    file = folder / FILE_NAME
    if not file.exists():
        return ""
    try:
        with closing(Archive(file, sys.maxsize)) as archive:
            with suppress(RepairedError):
                archive.check()
            message = set_history_aside(archive, target, own_name)
    except (ArchiveError, sqlite3.Error, OSError) as error:
        _move_whole_file(folder, target)
        message = (
            f"The history could not be copied ({error}), so all of it, including this machine's "
            f"own, was moved to {target / FILE_NAME}."
        )
    if message:
        with suppress(FileNotFoundError):  # it lists the gaps of the previous cluster's machines
            (folder / HISTORY_RUN_FILE).replace(target / HISTORY_RUN_FILE)
    return message


def _move_whole_file(folder: Path, target: Path) -> None:
    """Replace any unfinished copy with the original, which needs no space for its contents."""
    target.mkdir(mode=0o700, exist_ok=True)
    for unfinished in target.glob(f"{FILE_NAME}*"):
        unfinished.unlink()
    for name in (f"{FILE_NAME}-wal", FILE_NAME):
        with suppress(FileNotFoundError):
            (folder / name).replace(target / name)

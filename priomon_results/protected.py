"""The files that no output may replace: those that the running command has read, and databases."""

import re
import sys
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

SQLITE_HEADER = b"SQLite format 3\0"

_inputs: list[set[Path]] = []  # of each command that is under way


@contextmanager
def protecting_inputs() -> Iterator[None]:
    """Run a command, and remember its input files until it ends."""
    _inputs.append(set())
    try:
        yield
    finally:
        _inputs.pop()


def note_input(path: Path) -> Path:
    """Note that the running command reads a file, and return its path."""
    for paths in _inputs:
        paths.add(path)
    return path


def is_input(path: Path) -> bool:
    """Return whether the running command has read or imported a file, under any name."""
    if not (_inputs and path.is_file()):
        return False
    paths = set[Path]().union(*_inputs)
    if path.resolve().suffix == ".py":
        files = (getattr(module, "__file__", None) for module in [*sys.modules.values()])
        paths |= {Path(file) for file in files if isinstance(file, str)}
    return any(each.exists() and each.samefile(path) for each in paths)


def is_database(path: Path) -> bool:
    """Return whether a path is an SQLite database, or one of the files that belong to it."""
    with suppress(OSError):
        database = Path(re.sub("-(wal|shm|lock)$", "", str(path.resolve())))
        # A database with a log must not be opened: closing it would release SQLite's locks.
        if Path(f"{database}-wal").exists():
            return True
        if database.is_file():
            with database.open("rb") as file:
                return file.read(len(SQLITE_HEADER)) == SQLITE_HEADER
    return False

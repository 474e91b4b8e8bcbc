"""Resolves the argument of a subcommand that takes either a stored run or a scenario."""

from collections.abc import Sequence
from pathlib import Path

from priomon_core.errors import SettingError
from priomon_sim.shipped import locate_scenario

SQLITE_MAGIC = b"SQLite format 3\0"


def locate_run(
    path: Path, overrides: Sequence[str], seed: int | None, run_id: int | None
) -> tuple[Path, bool]:
    """Return the file that `path` means, and whether it is a database.

    Raises `SettingError` if there is no such file, or if the options do not suit it.
    """
    source = _find_database(path) if path.is_dir() else locate_scenario(path)
    is_stored = _is_database(source)
    if is_stored and (overrides or seed is not None):
        raise SettingError(f"{source}: --set and --seed need a scenario, but this is a database")
    if not is_stored and run_id is not None:
        raise SettingError(f"{source}: --run needs a database, but this is a scenario")
    return source, is_stored


def _find_database(folder: Path) -> Path:
    databases = sorted(folder.glob("*.db"))
    if len(databases) != 1:
        raise SettingError(
            f"{folder}: found {len(databases)} databases in this folder, expected one; "
            "give the path of a database or a scenario"
        )
    return databases[0]


def _is_database(path: Path) -> bool:
    try:
        with path.open("rb") as file:
            return file.read(len(SQLITE_MAGIC)) == SQLITE_MAGIC
    except FileNotFoundError:
        raise SettingError(
            f"{path}: no such file; give a scenario or a database, such as results/quick/quick.db"
        ) from None

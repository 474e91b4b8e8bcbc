"""Finds the scenarios that come with PrioMon, so that they run from any folder."""

from pathlib import Path

FOLDER_NAME = "scenarios"
PACKAGE = Path(__file__).parent


def find_shipped_folder() -> Path:
    """Return the folder of the shipped scenarios."""
    # A wheel has the folder inside the package (see setup.py), and a checkout next to it.
    folders = [root / FOLDER_NAME for root in (PACKAGE, PACKAGE.parent)]
    return next(filter(Path.exists, folders), Path(FOLDER_NAME))


def find_scenario_folder() -> Path:
    """Return the current folder's `scenarios` if it has one, and otherwise the shipped folder."""
    return Path(FOLDER_NAME) if Path(FOLDER_NAME).exists() else find_shipped_folder()


def locate_scenario(path: Path) -> Path:
    """Return the shipped file for a path such as scenarios/quick.yaml, or else `path` itself.

    If the current folder has its own `scenarios`, a file that is missing there stays an error.
    """
    if path.parts[:1] != (FOLDER_NAME,):
        return path
    file = find_scenario_folder().parent / path
    return file if file.is_file() else path

"""Finds the files of a recording that has one file per machine."""

import re
from pathlib import Path

from priomon_results.protected import note_input
from priomon_sim.inputs.cells import normalise_name

# Files that come with a data set, or that a user keeps beside it.
OTHER_FILES = re.compile(
    r"(readme|licen[cs]e|copying|citation)\b.*|thumbs\.db|desktop\.ini"
    r"|.*\.(md|pdf|html|py|ipynb|json|ya?ml|png|svg|zip)",
    re.IGNORECASE,
)
TABLE_SUFFIXES = re.compile(r"(\.(csv|tsv|txt|dat))?(\.gz)?$", re.IGNORECASE)


def list_data_files(folder: Path) -> list[Path]:
    """Return a folder's data files by name, with vm2 before vm10. Raises `OSError`."""
    return [*map(note_input, split_entries(folder)[0])]


def split_entries(folder: Path) -> tuple[list[Path], list[Path]]:
    """Return a folder's data files, and its subfolders and other files. Raises `OSError`."""
    data: list[Path] = []
    others: list[Path] = []
    for path in sorted(folder.iterdir(), key=_rank):
        if not path.name.startswith("."):
            (others if path.is_dir() or OTHER_FILES.fullmatch(path.name) else data).append(path)
    return data, others


def name_machine(file: Path) -> str:
    """Return the name of the machine that a file is named after."""
    return normalise_name(TABLE_SUFFIXES.sub("", file.name))


def _rank(path: Path) -> tuple[str, str]:
    return re.sub(r"\d+", lambda digits: digits[0].zfill(20), path.name), path.name

"""The copies of input files in a results folder: their names, and the encodings that they have."""

from __future__ import annotations

import re
from codecs import getincrementaldecoder
from functools import lru_cache, partial
from hashlib import blake2b, file_digest
from json import detect_encoding
from pathlib import Path

from priomon_core.errors import SettingError
from priomon_sim.inputs.folders import list_data_files

INPUTS_FOLDER = "inputs"
LARGE_FILE_BYTES = 10_000_000  # the hash of a larger file is kept until the file changes


def hash_file(path: Path, digest_size: int = 6) -> str:
    """Hash a file's content, or a folder's data files. Raises `SettingError`."""
    try:
        if path.is_dir():
            files = [(file.name, hash_file(file)) for file in list_data_files(path)]
            return blake2b(repr(files).encode(), digest_size=6).hexdigest()[: 2 * digest_size]
        status = path.stat()
        compute = _hash_content if status.st_size > LARGE_FILE_BYTES else _hash_content.__wrapped__
        version = status.st_ino, status.st_size, status.st_mtime_ns, status.st_ctime_ns
        return compute(path.absolute(), digest_size, version)
    except OSError as error:
        raise SettingError(
            f"{path}: cannot be read ({error.strerror}); the scenario needs this file"
        ) from error


@lru_cache(maxsize=1024)
def _hash_content(path: Path, digest_size: int, version: object) -> str:
    with path.open("rb") as file:
        return file_digest(file, partial(blake2b, digest_size=digest_size)).hexdigest()


def name_copy(path: Path) -> str:
    """Return the name for the copy of a file or folder. It starts with a hash of the content."""
    prefix = f"{hash_file(path, 4)}-"
    return prefix + path.name.removeprefix(prefix)


def choose_decoding(path: Path, start: bytes) -> tuple[str, str]:
    """Return the encoding and the error handler for a file that starts with these bytes.

    A user's file must be Unicode. Up to 0.13.0, runs read any other file as Windows-1252 and
    replaced stray bytes, so their copies are read in that way.
    """
    encoding = detect_encoding(start)
    if not is_stored_input(path):
        return encoding, "strict"
    try:
        getincrementaldecoder("utf-8")().decode(start)  # accepts a character that is cut off
    except UnicodeDecodeError:
        if encoding.startswith("utf-8"):
            return "cp1252", "replace"
    return encoding, "replace"


def is_stored_input(path: Path) -> bool:
    """Return whether a file is a run's copy of an input, or is in the copy of a folder."""
    return _is_copy(path.absolute()) or _is_copy(path.absolute().parent)


@lru_cache(maxsize=8)  # a folder is hashed once, and not for each of its files
def _is_copy(path: Path) -> bool:
    is_named_so = path.parent.name == INPUTS_FOLDER and re.match("[0-9a-f]{8}-", path.name)
    return bool(is_named_so) and path.name == name_copy(path)

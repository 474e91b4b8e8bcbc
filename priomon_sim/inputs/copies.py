"""The copies of input files in a results folder: their names, and how they are read.

Releases up to 0.13.0 accepted more than today's, and read some files differently. A copy is
therefore exempt from today's limits, and is read as in the run that stored it.
"""

import re
from codecs import getincrementaldecoder, register_error
from collections.abc import Mapping
from functools import lru_cache, partial
from hashlib import blake2b, file_digest
from json import detect_encoding
from pathlib import Path

lazy import networkx as nx

from priomon_core.errors import SettingError
from priomon_sim.inputs.folders import list_data_files
from priomon_sim.network.topology import EDGE_ROWS

INPUTS_FOLDER = "inputs"
LARGE_FILE_BYTES = 10_000_000  # the hash of a larger file is kept until the file changes
CUT_FILE_BYTES, CUT_FILE_LINES = 50_000_000, 100_000
GZIP_RATIO = 5  # as those releases assumed
# Stands for bytes that are not Unicode. The invisible joiner tells it from a file's own U+FFFD.
STRAY_BYTES = "\N{REPLACEMENT CHARACTER}\N{WORD JOINER}"
register_error("priomon.mark", lambda error: (STRAY_BYTES, error.end))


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

    A user's file is read as Unicode, and readers refuse `STRAY_BYTES` in the cells that they use.
    Up to 0.13.0, runs read any other file as Windows-1252, so copies are read in that way.
    """
    encoding = detect_encoding(start)
    if not is_stored_input(path):
        return encoding, "priomon.mark"
    try:
        getincrementaldecoder("utf-8")().decode(start)  # accepts a character that is cut off
    except UnicodeDecodeError:
        if encoding.startswith("utf-8"):
            return "cp1252", "replace"
    return encoding, "replace"


def limit_recording(path: Path) -> tuple[int | None, str]:
    """Return how many lines runs up to 0.13.0 read without `whole_file`, and a note if not all."""
    files = list_data_files(path) if path.is_dir() else [path]
    sizes = (file.stat().st_size * (GZIP_RATIO if file.suffix == ".gz" else 1) for file in files)
    if sum(sizes) <= CUT_FILE_BYTES:
        return None, ""
    part = "lines of each file" if path.is_dir() else f"{CUT_FILE_LINES:,} lines"
    return CUT_FILE_LINES, f"as in the stored run, only the first {part} were read"


def convert_graph(graph: nx.Graph, attributes: Mapping[str, str]) -> dict[str, str]:
    """Keep the values of edges that runs up to 0.13.0 used, and return the attributes they read.

    The first of parallel edges counted, and the last of an edge list's rows. No attribute with a
    similar name stood in for a missing one.
    """
    edges = [(a, b, data) for a, b, data in graph.edges(data=True) if a != b]
    first = {(a, b): data for a, b, data in reversed(edges)}
    graph.graph[EDGE_ROWS] = [(*pair, data) for pair, data in first.items()]
    present = {str(name) for _, _, data in edges for name in data}
    return {key: text for key, text in attributes.items() if text != key or text in present}


def is_stored_input(path: Path) -> bool:
    """Return whether a file is a run's copy of an input, or is in the copy of a folder."""
    return _is_copy(path.absolute()) or _is_copy(path.absolute().parent)


@lru_cache(maxsize=8)  # a folder is hashed once, and not for each of its files
def _is_copy(path: Path) -> bool:
    is_named_so = path.parent.name == INPUTS_FOLDER and re.match("[0-9a-f]{8}-", path.name)
    return bool(is_named_so) and path.name == name_copy(path)

"""Notes the files that the user's code reads during a run. Native libraries read unseen."""

from __future__ import annotations

import os
import sys
from collections.abc import Collection, Iterator
from contextlib import contextmanager
from functools import cache
from pathlib import Path
from traceback import walk_stack
from typing import Any

from priomon_sim.inputs.copies import hash_file
from priomon_sim.user_code.imports import OWN_PACKAGES

FILES_READ_KEY = "files_read"  # in the summary of a sweep's run
_watches: list[tuple[Collection[str], dict[str, str], set[str]]] = []


@contextmanager
def noting_reads(modules: Collection[str]) -> Iterator[dict[str, str]]:
    """Yield a dict that gets the hash of each file that these modules read, by its path.

    A file that the run also writes is not an input, and gets "".
    """
    _add_hook()
    hashes: dict[str, str] = {}
    _watches.append((modules, hashes, set()))
    try:
        yield hashes
    finally:
        _watches.pop()


@cache
def _add_hook() -> None:
    sys.addaudithook(_note_read)


def _note_read(event: str, arguments: tuple[Any, ...]) -> None:
    if event != "open" or not _watches or isinstance(arguments[0], int):
        return
    (modules, hashes, written), name = _watches[-1], os.fsdecode(arguments[0])
    if is_written := arguments[2] & (os.O_WRONLY | os.O_RDWR):
        written.add(name)
        if name in hashes:
            hashes[name] = ""
    if is_written or name in hashes or name.startswith(("/proc/", "/sys/")):
        return
    for frame, _ in walk_stack(sys._getframe(1)):
        module = frame.f_globals.get("__name__", "")
        if module in modules and Path(name).is_file() and os.access(name, os.R_OK):
            hashes[name] = "" if name in written else hash_file(Path(name))
        if module in modules or module.partition(".")[0] in {*OWN_PACKAGES, "importlib"}:
            return

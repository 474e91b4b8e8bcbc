"""Fixes Python's hashes of strings, which decide the order in which a set of strings is iterated.

Python draws new hashes for each process, unless `PYTHONHASHSEED` is set when the process starts.
PrioMon's own code does not depend on them, but a user's code easily does.
"""

import os
import sys
from collections.abc import Iterator
from contextlib import contextmanager

VARIABLE = "PYTHONHASHSEED"
DEFAULT_SEED = "6640"  # that of Dask's workers, so that a cluster gives the same results
MACHINE_KEY = VARIABLE  # in a stored run's description of its machine
RANDOM = "random"


def _read_own_seed() -> str:
    seed = os.environ.get(VARIABLE) or RANDOM
    seed = str(int(seed)) if seed.isdecimal() else seed
    was_set_late = seed == "0" and sys.flags.hash_randomization  # as in a notebook's first cell
    return RANDOM if was_set_late or sys.flags.ignore_environment else seed


OWN_SEED = _read_own_seed()  # Python reads it only once, so a later change has no effect


def choose_seed() -> str:
    """Return the seed for new processes: the user's, or else the default."""
    return os.environ.get(VARIABLE) or DEFAULT_SEED


@contextmanager
def fixed_for_children() -> Iterator[None]:
    """Give `choose_seed()` to the processes that start in this block."""
    if os.environ.get(VARIABLE):
        yield
        return
    os.environ[VARIABLE] = DEFAULT_SEED
    try:
        yield
    finally:
        del os.environ[VARIABLE]


def explain_difference(before: str | None, now: str) -> str | None:
    """Return how hashes can make two runs of a user's code differ, or None if they were equal.

    `before` is None for a run of a release that did not store its seed.
    """
    if before == now != RANDOM:
        return None
    if before in (None, RANDOM):
        remedy = f"set {VARIABLE}={DEFAULT_SEED} before Python starts, and make a new run"
    else:
        remedy = f"set {VARIABLE}={before} before Python starts"
    return f"your code may iterate over a set of strings, whose order differed ({remedy})"

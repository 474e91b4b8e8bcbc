"""Keeps Python's cyclic garbage collector off during a run, unless a user's code needs it.

The simulator creates no garbage cycles until a run ends, and scanning its objects would take a
third of the run time. A user's code may create them, for example with a networkx graph per probe.
"""

import gc
from collections.abc import Callable, Iterator
from contextlib import contextmanager

import psutil

from priomon_sim.host.resources import available_memory

MAX_PROBES_BETWEEN_CHECKS = 16
MANY_OBJECTS = 200_000  # scanning these takes longer than a small run
TOLERATED_GROWTH = 0.5  # as a share of the memory of a large cluster, before its first check


@contextmanager
def gc_disabled() -> Iterator[None]:
    """Disable the cyclic garbage collector, and restore its state afterwards."""
    restore = gc.enable if gc.isenabled() else gc.disable
    gc.disable()
    try:
        yield
    finally:
        restore()


def watch_for_garbage() -> Callable[[int], None]:
    """Return a listener for probes that enables the collector once there is garbage.

    A check scans only the objects that were created since the previous one. The first one scans
    the whole cluster, so in a large one it waits until the memory has grown or is running out.
    """
    probes = 0
    next_check = 1
    at_start = 0

    def after_probe(now: int) -> None:
        nonlocal probes, next_check, at_start
        if not probes and gc.get_count()[0] > MANY_OBJECTS:
            used = psutil.Process().memory_info().rss
            at_start = at_start or used
            if used < at_start + min(TOLERATED_GROWTH * at_start, available_memory() / 2):
                return
        probes += 1
        if probes == next_check:
            next_check += min(probes, MAX_PROBES_BETWEEN_CHECKS)
            # The first check also finds what building the cluster has left behind.
            if gc.collect(0) and probes > 1:
                gc.enable()

    return after_probe

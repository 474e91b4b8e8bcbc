"""Keeps the user's matplotlib settings away from PrioMon's charts."""

import os
import sys
from collections.abc import Iterator
from contextlib import contextmanager, suppress


@contextmanager
def matplotlib_defaults() -> Iterator[None]:
    """Import matplotlib, and use its default settings until the block ends."""
    # A notebook passes MPLBACKEND on to its commands, and the import fails if they lack that one.
    backend = None if "matplotlib" in sys.modules else os.environ.pop("MPLBACKEND", None)
    from matplotlib import rcParams, style  # a lazy import would come after the next line

    if backend:
        os.environ["MPLBACKEND"] = backend
        with suppress(ValueError):
            rcParams["backend"] = backend
    with style.context("default"):
        yield

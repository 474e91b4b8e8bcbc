"""A pytest plugin that lets xdist's workers share the work of compiling the tests.

Rewriting assertions takes half of a first collection. pytest caches the result, but the workers
reach each file at the same time, so each of them would find the cache empty.
"""

import fcntl
from contextlib import suppress

import pytest


@pytest.hookimpl(wrapper=True)
def pytest_make_collect_report(collector):
    if not isinstance(collector, pytest.Module):
        return (yield)
    path = collector.path
    with path.open("rb") as file:
        with suppress(OSError):  # some network file systems have no locks
            fcntl.flock(file, fcntl.LOCK_EX)
            if any(path.parent.glob(f"__pycache__/{path.stem}.*.pyc")):
                fcntl.flock(file, fcntl.LOCK_UN)
        return (yield)

"""Tests of the pool of worker processes."""

import gc
import sys
from contextlib import closing

from priomon_sim.workers.pools import ProcessPool


def test_worker_that_died_while_idle_fails_one_task_and_prints_nothing(monkeypatch) -> None:
    printed = []
    with closing(ProcessPool(abs, 1)) as pool:
        assert pool.submit(-1).result() == 1
        (worker,) = pool.processes
        worker.kill()
        worker.join()
        failed = pool.submit(-2)
        assert "exited with code -9" in str(failed.exception())
        assert pool.submit(-3).result() == 3
    monkeypatch.setattr(sys, "unraisablehook", lambda error: printed.append(repr(error.exc_value)))
    failed.cycle = failed  # as when a caller catches its error, so only the collector frees it
    del failed
    gc.collect()
    assert printed == []

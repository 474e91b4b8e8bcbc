"""Where runs are computed: in this process, in processes of this machine, or on a Dask cluster.

The simulator is imported by workers only, so that a verb can start them before it loads anything
itself.
"""

from __future__ import annotations

import os
import signal
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import Future, ThreadPoolExecutor, as_completed
from contextlib import closing, suppress
from functools import partial
from multiprocessing import forkserver, get_context
from multiprocessing.connection import Connection
from multiprocessing.process import BaseProcess
from queue import SimpleQueue
from typing import TYPE_CHECKING, Any, Generic, TypeVar

from priomon_core.errors import PriomonError

if TYPE_CHECKING:
    from priomon_results.sweep.store import Outcome, Point
    from priomon_sim.sweeps.plan import BaseScenario

T = TypeVar("T")
R = TypeVar("R")

# Of libraries; one worker takes one core.
THREAD_COUNT_VARIABLES = ("OMP_NUM_THREADS", "OPENBLAS_NUM_THREADS", "MKL_NUM_THREADS")
GRACE_SECONDS = 30.0  # seconds beyond the time limit, in which a worker should notice it by itself

EXIT_CODE_HINTS = {
    -signal.SIGKILL: ", as when memory runs out",
    1: """, as when a script starts runs outside of `if __name__ == "__main__":`""",
}
"""What a worker may have died of, by its exit code."""


class WorkerDiedError(PriomonError):
    """A worker ended before its run did."""


class RunTimeoutError(PriomonError):
    """A run exceeded the time limit and did not notice."""


class Pool(Generic[T, R]):
    """Does one kind of work in this process, a task at a time."""

    slots = 1

    def __init__(self, work: Callable[[T], R]) -> None:
        self.work = work

    def compute(self, task: T) -> R:
        """Do a task and wait for it. Raises `WorkerDiedError` and `RunTimeoutError`."""
        return self.work(task)

    def submit(self, task: T) -> Future[R]:
        """Begin a task, of at most `slots` at a time. The future gives what `compute` does."""
        future: Future[R] = Future()
        try:
            future.set_result(self.compute(task))
        except PriomonError as error:
            future.set_exception(error)
        return future

    def close(self) -> None:
        """Stop everything that still runs."""


class WorkerPool(Pool[T, R]):
    """Workers elsewhere, with a thread here for each that waits for its answers, at most `patience`
    seconds (None: for ever).
    """

    def __init__(self, work: Callable[[T], R], slots: int, patience: float | None = None) -> None:
        super().__init__(work)
        self.slots = slots
        self.threads = ThreadPoolExecutor(slots)
        self.timeout = patience

    def submit(self, task: T) -> Future[R]:
        return self.threads.submit(self.compute, task)

    def timeout_error(self) -> RunTimeoutError:
        """The error for a run that takes longer than `patience`."""
        return RunTimeoutError(
            f"gave no sign of life for {self.timeout:g} s, {GRACE_SECONDS:g} s more than "
            "sweep.time_limit, and was given up"
        )


def start_fork_server() -> None:
    """Start the process that workers are forked from, unless it runs.

    It loads the simulator once for all, while the caller goes on.
    """
    for name in THREAD_COUNT_VARIABLES:
        os.environ.setdefault(name, "1")
    get_context("forkserver").set_forkserver_preload(["priomon_sim.sweeps.worker"])
    forkserver.ensure_running()


class ProcessPool(WorkerPool[T, R]):
    """Processes of this machine."""

    def __init__(self, work: Callable[[T], R], jobs: int, patience: float | None = None) -> None:
        super().__init__(work, jobs, patience)
        start_fork_server()
        self.processes: list[BaseProcess] = []
        self._idle: SimpleQueue[tuple[BaseProcess, Connection] | None] = SimpleQueue()
        for _ in range(jobs):
            self._idle.put(None)  # to be started

    def _start(self) -> tuple[BaseProcess, Connection]:
        context = get_context("forkserver")
        ours, theirs = context.Pipe()
        process = context.Process(target=_work, args=(theirs, self.work), daemon=True)
        process.start()
        theirs.close()
        self.processes.append(process)
        return process, ours

    def compute(self, task: T) -> R:
        """Hand a task to an idle worker; another one takes the place of a worker that dies or
        hangs.
        """
        worker = self._idle.get() or self._start()
        process, pipe = worker
        answered = False
        try:
            pipe.send(task)
            if not pipe.poll(self.timeout):
                raise self.timeout_error()
            result: R = pipe.recv()
            answered = True
            return result
        except (EOFError, OSError):
            process.join()
            advice = EXIT_CODE_HINTS.get(process.exitcode or 0, "")
            raise WorkerDiedError(
                f"its process ended with exit code {process.exitcode}{advice}"
            ) from None
        finally:
            if not answered:
                process.kill()
            self._idle.put(worker if answered else None)

    def close(self) -> None:
        """Kill all workers: whatever they still do is not wanted any more."""
        self.threads.shutdown(wait=False, cancel_futures=True)
        for process in self.processes:
            process.kill()
            process.join()


def compute_all(work: Callable[[T], R], tasks: Sequence[T], jobs: int) -> Iterator[R]:
    """Do many tasks, `jobs` at a time; results come as they are there. Raises `WorkerDiedError`."""
    if jobs == 1:
        yield from map(work, tasks)
        return
    with closing(ProcessPool(work, jobs)) as pool:
        try:
            for done in as_completed([pool.submit(task) for task in tasks]):
                yield done.result()
        except WorkerDiedError as error:
            advice = "perhaps because memory ran out; try again with fewer --jobs"
            raise WorkerDiedError(f"a process was ended from outside, {advice}") from error


def _work(pipe: Connection, work: Callable[[Any], Any]) -> None:
    """The life of a worker process: it ends when its pipe does, as when the sweep was killed."""
    # Ctrl-C reaches the whole group; the sweep decides what becomes of its workers.
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    with suppress(EOFError, OSError):
        while True:
            pipe.send(work(pipe.recv()))


def make_pool(base: BaseScenario, on: str, jobs: int) -> Pool[Point, Outcome]:
    """Where to compute variants of `base`: `serial`, `processes`, `dask`, or `dask://host:port`.

    Raises `ClusterError` and `CodeMismatchError`.
    """
    from priomon_sim.sweeps.worker import run_point

    work, patience = (
        partial(run_point, base),
        None if base.time_limit is None else base.time_limit / 1e9 + GRACE_SECONDS,
    )
    if on == "serial":
        return Pool(work)
    if on == "processes":
        return ProcessPool(work, jobs, patience)
    from priomon_sim.runner.dask_pool import DaskPool

    return DaskPool(base.code_version, work, on, jobs, patience)

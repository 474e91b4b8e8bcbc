"""A pool on Dask: a cluster of this machine, or any whose scheduler can be reached.

On Kubernetes, with the Dask operator (helm install --repo https://helm.dask.org --create-namespace
-n dask-operator --generate-name dask-kubernetes-operator) and an image that has PrioMon, `pip
install dask-kubernetes` and run:

    from dask_kubernetes.operator import KubeCluster

    KubeCluster(name="priomon", image="registry.example/priomon-dask:0.2.0", n_workers=16,
                resources={"requests": {"cpu": "1", "memory": "1Gi"}}, shutdown_on_close=False)

Then `kubectl port-forward service/priomon-scheduler 8786:8786` and sweep with `--on
dask://127.0.0.1:8786`.

On SLURM, `pip install dask-jobqueue` and run this from a login node. It must run as long as the
sweep; jobs that the queue ends and starts again lose only the runs in progress:

    from dask_jobqueue import SLURMCluster

    with SLURMCluster(cores=32, processes=32, memory="64GB", walltime="02:00:00", queue="compute") as cluster:
        cluster.scale(jobs=4)
        address = cluster.scheduler_address.replace("tcp://", "dask://")
        subprocess.run([sys.executable, "-m", "priomon_sim", "sweep", "scenarios/fanout-loss.yaml", "--on", address])

Both follow Dask's documentation and were not run.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from concurrent.futures import CancelledError
from contextlib import ExitStack, contextmanager
from importlib import import_module

from priomon_core.errors import PriomonError
from priomon_results.sweep.store import Outcome, Point
from priomon_sim.runner.experiment import code_version
from priomon_sim.runner.pools import WorkerDiedError, WorkerPool

CONNECT_TIMEOUT_SECONDS = 10
WORKER_TIMEOUT_SECONDS = 60  # within which the first worker has to appear


class ClusterError(PriomonError):
    """There is no Dask cluster to run on, or no longer one."""


class CodeMismatchError(PriomonError):
    """A worker would compute something else, because it runs another version of the code."""


class DaskPool(WorkerPool[Point, Outcome]):
    """A Dask cluster, which replaces lost workers by itself and repeats their runs, three times at
    most.
    """

    def __init__(
        self,
        code: str,
        work: Callable[[Point], Outcome],
        on: str,
        jobs: int,
        patience: float | None,
    ) -> None:
        """Connect to the scheduler at `dask://host:port`, or start `jobs` workers here for `dask`.

        Raises `ClusterError`, and `CodeMismatchError` if a worker runs another version than `code`.
        """
        self._on, self._code = on, code
        with self._told(
            ImportError,
            "dask.distributed is not installed; in a clone of PrioMon: pip install '.[dask]'",
        ):
            self._dask = import_module("distributed")
        with ExitStack() as opened:
            address = on.replace("dask://", "tcp://", 1)
            if on == "dask":
                local = self._dask.LocalCluster(
                    n_workers=jobs, threads_per_worker=1, dashboard_address="127.0.0.1:0"
                )
                address = opened.enter_context(local)
            with self._told(
                (OSError, ValueError),
                (
                    f"no Dask scheduler answers within {CONNECT_TIMEOUT_SECONDS} s; start one: "
                    "dask scheduler"
                ),
            ):
                self._client = self._dask.Client(
                    address, timeout=CONNECT_TIMEOUT_SECONDS, set_as_default=False
                )
            opened.enter_context(self._client)
            with self._told(
                TimeoutError,
                (
                    f"the scheduler has no workers after {WORKER_TIMEOUT_SECONDS} s; start some: "
                    "dask worker"
                ),
            ):
                self._client.wait_for_workers(1, timeout=WORKER_TIMEOUT_SECONDS)
            with self._told(
                Exception,
                (
                    "a worker cannot run PrioMon; where workers run, in a clone of PrioMon: "
                    "pip install '.[sim,dask]'"
                ),
            ):
                self._client.run(_check_code, code)
            super().__init__(work, sum(self._client.nthreads().values()), patience)
            self._opened = opened.pop_all()

    @contextmanager
    def _told(
        self, errors: type[Exception] | tuple[type[Exception], ...], message: str
    ) -> Iterator[None]:
        """Turn Dask's errors into one that says what to do."""
        try:
            yield
        except PriomonError:
            raise
        except errors as error:
            raise ClusterError(f"--on {self._on}: {message} ({error})") from None

    def compute(self, task: Point) -> Outcome:
        """Hand a run to the scheduler.

        Raises also `ClusterError` if that is gone, and `CodeMismatchError`.
        """
        with self._told(
            (CancelledError, RuntimeError),
            "the Dask scheduler is gone; what was done is stored: repeat this command",
        ):
            future = self._client.submit(_compute, self._code, self.work, task, pure=False)
            try:
                outcome: Outcome = future.result(self.timeout)
                return outcome
            except self._dask.KilledWorker:
                raise WorkerDiedError(
                    "its Dask workers ended again and again; their logs say why, "
                    "often that memory ran out"
                ) from None
            except TimeoutError:
                # Dask cannot stop what a worker has begun; it stays busy until that ends.
                future.cancel()
                raise self.timeout_error() from None

    def close(self) -> None:
        """Leave the cluster, and stop it if it was started here."""
        self.threads.shutdown(wait=False, cancel_futures=True)
        self._opened.close()


def _compute(code: str, work: Callable[[Point], Outcome], task: Point) -> Outcome:
    _check_code(code)
    return work(task)


def _check_code(wanted: str) -> None:
    if code_version() != wanted:
        raise CodeMismatchError(
            f"a worker runs PrioMon {code_version()}, this sweep is of {wanted}; "
            "their results cannot be mixed: "
            "install the same code on all workers and start them again"
        )

"""Starts the worker processes of a run on real sockets, and collects what their nodes measure."""

import math
import time
from collections import Counter
from contextlib import ExitStack, suppress
from multiprocessing import get_context
from multiprocessing.connection import Connection
from typing import Any

from priomon_core.errors import PriomonError
from priomon_lab.sockets.codec import Codec
from priomon_lab.sockets.worker import LATE_NS, read_pipe, run_worker, write_pipe
from priomon_results.measure.purposes import PurposeCounts, add_counts
from priomon_sim.faults.actions import change_links
from priomon_sim.protocol import ClusterObserver
from priomon_sim.runner.building.lean import LeanSimulation

NODES_PER_PROCESS = 200  # macOS allows a process 256 open files by default
START_DELAY_NS = 200_000_000  # time for all workers to learn when the run starts
REPLY_TIMEOUT_SECONDS = 120


class WorkerError(PriomonError):
    """A node raised an error, or a worker process died or hangs."""


def count_processes(model: LeanSimulation) -> int:
    """Return the number of worker processes for a run.

    There are at least two, which exposes protocols that share state through global variables.
    However, queues and NAT routers depend on the traffic of all senders, so they need one process.
    """
    scenario, plan = model.scenario, model.plan
    links = plan.network.create_links()
    is_shared = links.limited or bool(scenario.network.nat_groups(plan.names, scenario.seed))
    for _, action in plan.timeline.actions:
        change_links(links, action)
        is_shared |= links.limited
    return 1 if is_shared else max(2, math.ceil(scenario.nodes / NODES_PER_PROCESS))


class SocketCluster:
    """The workers of one run, as the `MeasuredCluster` of a `LeanProber`.

    `model` is a simulation of idle nodes. It provides the faults and the measures of the run, and
    keeps pace with the real time because each probe waits for the workers. Methods raise
    `WorkerError`.
    """

    def __init__(self, model: LeanSimulation) -> None:
        scenario, driver = model.scenario, model.driver
        protocol_class = scenario.gossip.load_class()
        self.processes = count_processes(model)
        self._model = model
        self._codec = Codec(protocol_class)
        self._observer = ClusterObserver(
            protocol_class,
            scenario.gossip.settings(),
            driver.measures,
            scenario.nodes,
            driver.clock.stop,
        )
        self._pipes: list[Connection] = []
        self._probes: list[dict[str, Any]] = []  # the latest one of each worker
        self._dropped_by_sockets = 0
        self._opened = ExitStack()

    def start(self) -> None:
        """Start the workers, connect them, and tell them when the run starts."""
        scenario = self._model.scenario
        context = get_context("spawn")
        for first in range(self.processes):
            pipe, remote = context.Pipe()
            self._pipes.append(self._opened.enter_context(pipe))
            nodes = range(first, scenario.nodes, self.processes)
            arguments = remote, scenario.source(), scenario.locate(""), nodes
            process = context.Process(target=run_worker, args=arguments, daemon=True)
            with remote:
                process.start()
            self._opened.callback(process.join)
            self._opened.callback(process.kill)
        self._tell(self._collect("listening"))
        self._collect("connected")
        self._tell(time.monotonic_ns() + START_DELAY_NS)

    def measure(self) -> None:
        """Wait for the next probe of every worker, and record its measures."""
        driver = self._model.driver
        self._probes = self._collect("probe")
        reports: dict[int, bytes] = {}
        for probe in self._probes:
            reports |= probe["reports"]
            for at, method, *arguments in probe["measures"]:
                if method == "add_event":
                    arguments[1] = self._codec.decode(arguments[1])
                driver.measures.backdate(at, getattr(driver.measures, method), *arguments)
            if probe["stop"]:
                driver.clock.stop()
        decoded = {node: self._codec.decode(reports[node]) for node in sorted(reports)}
        self._observer.measure(decoded, int(driver.clock.now))

    def end(self) -> None:
        """Tell the observer that the run is over."""
        self._observer.end(int(self._model.driver.clock.now))

    def count_bytes(self) -> list[int]:
        """Return the bytes that each node has sent."""
        counts = [probe["bytes"] for probe in self._probes] or [self._model.driver.count_bytes()]
        return [*map(sum, zip(*counts, strict=True))]

    def count_by_purpose(self) -> PurposeCounts:
        """Return the same bytes by purpose."""
        return add_counts(row for probe in self._probes for row in probe["purposes"])

    @property
    def datagrams_sent(self) -> int:
        """The number of messages sent."""
        return sum(probe["datagrams"] for probe in self._probes)

    @property
    def lost(self) -> Counter[str]:
        """The number of lost datagrams, by cause."""
        lost = Counter(socket=self._dropped_by_sockets)
        for probe in self._probes:
            lost.update(probe["lost"])
        return lost

    def finish(self) -> dict[str, Any]:
        """End the run, and return the entries of its summary that only a live run has."""
        self._tell("halt")
        self._collect("halted")
        self._tell("close")
        totals = self._collect("closed")
        self._dropped_by_sockets = sum(each["unreceived"] for each in totals)

        def add_up(section: str, key: str) -> int:
            return sum(each[section].get(key, 0) for each in totals)

        longest_delay = max(each["timers"]["longest_delay"] for each in totals)
        return {
            "payload_bytes": {key: add_up("payload_bytes", key) for key in ("declared", "encoded")},
            "timers": {
                "late_after_seconds": LATE_NS / 1e9,
                "late_share": add_up("timers", "late") / add_up("timers", "count"),
                "longest_delay_seconds": longest_delay / 1e9,
            },
        }

    def close(self) -> None:
        """Stop all workers."""
        self._opened.close()

    def _tell(self, value: Any) -> None:
        for pipe in self._pipes:
            with suppress(ConnectionError):  # the next `_collect` reports why the worker has gone
                write_pipe(pipe, value)

    def _collect(self, kind: str) -> list[Any]:
        return [self._await_reply(pipe, kind) for pipe in self._pipes]

    def _await_reply(self, pipe: Connection, wanted: str) -> Any:
        """Return a worker's next message of one kind. Probes after an early stop are skipped."""
        while pipe.poll(self._model.scenario.measure.every / 1e9 + REPLY_TIMEOUT_SECONDS):
            try:
                kind, body = read_pipe(pipe)
            except EOFError, ConnectionError:
                raise WorkerError("a worker process has died, perhaps for lack of memory") from None
            if kind == "error":
                raise WorkerError(body)
            if kind == wanted:
                return body
        raise WorkerError(
            f"a worker process is more than {REPLY_TIMEOUT_SECONDS} s late; "
            "look for an endless loop in the protocol, or use fewer nodes"
        )

"""Runs an `ArrayProtocol` in virtual time, one step at a time.

A step is one event on the clock. It delivers the messages that are due, fires the timers, and then
starts the rounds of the nodes whose phase falls into the step. Steps without any are skipped.
"""

from bisect import bisect_left
from collections import defaultdict
from collections.abc import Set
from hashlib import blake2b
from typing import Any

import numpy as np
from numpy.typing import ArrayLike, NDArray

from priomon_core.config import GossipSettings
from priomon_core.errors import SettingError
from priomon_results.measure.custom import CustomMeasures
from priomon_sim.array_protocol import ArrayProtocol, Handler, Nodes, check_nodes
from priomon_sim.engine.batches import LOST, Batch, PendingBatches, select_rows
from priomon_sim.engine.clock import Clock, Scheduled
from priomon_sim.faults.actions import Action, CutLinks, HealLinks, StartNode, StopNode
from priomon_sim.network.conditions import MTU
from priomon_sim.network.sparse import Adjacency
from priomon_sim.planning.steps import SteppedLatency, round_to_steps
from priomon_sim.user_code.hooks import find_method
from priomon_sim.user_code.message_checks import check_size

type Mask = NDArray[np.bool_]


class ArrayDriver:
    """A cluster whose state is in the arrays of one `ArrayProtocol`.

    The step of `latency` must divide the gossip period. `loss` is the packet loss.
    `together` and `overhead` are as for `Driver`.
    """

    def __init__(
        self,
        clock: Clock,
        protocol: ArrayProtocol,
        settings: GossipSettings,
        graph: Adjacency,
        latency: SteppedLatency,
        loss: float,
        seed: int,
        together: bool,
        overhead: int,
    ) -> None:
        self.clock = clock
        self.protocol = protocol
        self.measures = CustomMeasures()
        self.running = np.ones(len(graph), bool)
        self.datagrams_sent = 0
        self.bytes_sent = 0
        self.events = 0  # rounds, deliveries and timers
        self.lost = {"loss": 0, "queue": 0, "unreachable": 0}
        self.step = latency.step
        self._period_steps = settings.period // self.step
        self._together = together
        self._fanout = settings.fanout
        self.graph = graph
        self._loss = loss
        self._overhead = overhead
        self._latency = latency
        self._sent = np.zeros(len(graph), np.int64)
        self._down = 0
        self._generations = np.zeros(len(graph), np.int32)
        self._restarted: list[int] = []  # since the last step
        self._cuts: dict[int, tuple[Mask, Mask]] = {}
        self._hash = blake2b(digest_size=16)
        self._in_flight = PendingBatches("send", self._wake)
        self._timers = PendingBatches("set_timer", self._wake)
        self._scheduled: set[int] = set()  # the steps that have an event on the clock
        self._last_step = -1

        # Separate generators give protocols with the same seed the same phases and peers.
        self._rounds, self._network, own = np.random.default_rng(seed).spawn(3)
        self._phases = _assign_phases(len(graph), self._period_steps, together, self._rounds)
        self._used_phases = list(self._phases)
        self._phase = self._used_phases[0]  # of the latest round
        self._sent_by_phase: dict[int, int] = defaultdict(int)  # the bytes of each of its nodes

        running = self.running.view()
        running.flags.writeable = False
        protocol._core_attach(
            running, own, graph, self.send, self.set_timer, clock.stop, self.measures
        )

    def start(self) -> None:
        """Set up the protocol and schedule the first step. Schedule the faults before this."""
        find_method(self.protocol, "setup")()
        self._wake(0)

    def _wake(self, number: int) -> None:
        """Make sure that a step runs."""
        if number not in self._scheduled:
            self._scheduled.add(number)
            self.clock.call_at(number * self.step, self._run_step)

    def _run_step(self, event: Scheduled) -> None:
        self.protocol.now = event.at
        number = self._last_step = event.at // self.step
        self._scheduled.remove(number)
        self._report_restarts()
        for handler, batch in self._in_flight.take(number):
            self._deliver(handler, batch)
        for handler, (generations, *batch) in self._timers.take(number):
            self._fire_timers(handler, batch, generations)
        for phase in self._find_due(number):
            self._begin_rounds(phase)

        periods, phase = divmod(number + 1, self._period_steps)
        wraps, index = divmod(bisect_left(self._used_phases, phase), len(self._used_phases))
        self._wake((periods + wraps) * self._period_steps + self._used_phases[index])

    def _find_due(self, number: int) -> list[int]:
        """Return the phases whose rounds start in a step.

        As in `GossipNode`, all nodes have a round at the start, and the next one between a half and
        one and a half periods later. If they run `together`, the first round is after one period.
        """
        if number == 0:
            return [] if self._together else self._used_phases
        phase = number % self._period_steps
        return [phase] if number >= self._period_steps // 2 and phase in self._phases else []

    def _begin_rounds(self, phase: int) -> None:
        self._phase = phase
        nodes = self._phases[phase].astype(np.intp)
        # Nodes that are down draw peers too, so that a crash does not change those of the others.
        peers = self.graph.choose_peers(nodes, self._fanout, self._rounds)
        if self._down:
            nodes, peers = select_rows([nodes, peers], self.running.take(nodes))
        if len(nodes):
            self.events += len(nodes)
            find_method(self.protocol, "begin")(nodes, peers)

    def _deliver(self, handler: Handler, batch: Batch) -> None:
        if self._down:
            arrived = len(batch[0])
            batch = select_rows(batch, self.running.take(batch[0]))
            self.lost["down"] = self.lost.get("down", 0) + arrived - len(batch[0])
        targets, sources = batch[:2]
        if len(targets):
            self.events += len(targets)
            self._hash.update(f"{self.clock.now} {targets.sum()} {sources.sum()};".encode())
            handler(*batch)

    def set_timer(
        self,
        handler: Handler,
        delay: NDArray[np.int64],
        nodes: ArrayLike,
        columns: tuple[ArrayLike, ...],
    ) -> None:
        """Start timers of `delay` ns; see `ArrayProtocol.set_timer`. Raises `SettingError`."""
        owners = check_nodes("set_timer", "nodes", nodes, len(self.running))
        delays = delay if delay.ndim else np.full(len(owners), delay)
        batch: Batch = [self._generations[owners], owners, *map(np.atleast_1d, columns)]
        if (
            owners.ndim > 1
            or delays.shape != owners.shape
            or any(len(column) != len(owners) for column in batch)
        ):
            raise SettingError(
                "set_timer: expected one item per node in the delays and the columns"
            )
        if len(owners):
            number, elapsed = divmod(int(self.clock.now), self.step)
            self._timers.add(handler, batch, number, round_to_steps(delays + elapsed, self.step))

    def _fire_timers(self, handler: Handler, batch: Batch, generations: NDArray[np.int32]) -> None:
        nodes = batch[0]
        batch = select_rows(batch, self.running[nodes] & (self._generations[nodes] == generations))
        if len(batch[0]):
            self.events += len(batch[0])
            handler(*batch)

    def send(
        self,
        handler: Handler,
        nodes: ArrayLike,
        peers: ArrayLike,
        columns: tuple[ArrayLike, ...],
        size: ArrayLike,
    ) -> None:
        """Send a batch of messages; see `ArrayProtocol.send`. Raises `SettingError`."""
        sources = check_nodes("send", "nodes", nodes, len(self.running))
        targets = check_nodes("send", "peers", peers, len(self.running))
        sizes = np.asarray(size, np.int64)
        check_size(sizes.min(initial=0))
        batch = [sources, *map(np.atleast_1d, columns)]
        if sizes.ndim:
            batch.append(sizes)
        if sources.ndim > 1 or any(len(column) != len(targets) for column in batch):
            shapes = ", ".join(str(np.shape(column)) for column in (nodes, peers, *columns))
            raise SettingError(
                f"send: found arrays of the shapes {shapes}; expected one item or row per node in "
                "the peers, the columns and the size"
            )
        if targets.size != len(targets):
            batch = [column.repeat(targets[0].size, axis=0) for column in batch]
        batch.insert(0, targets.ravel())
        if self._down:
            batch = select_rows(batch, self.running.take(batch[1]))
        sizes = (batch.pop() if sizes.ndim else sizes) + self._overhead
        targets, sources = batch[:2]
        self._count_sent(sources, sizes)
        delays = self._draw_delays(sources, targets, sizes)
        self._in_flight.add(handler, batch, int(self.clock.now) // self.step, delays)

    def _count_sent(self, sources: Nodes, sizes: NDArray[np.int64]) -> None:
        self.datagrams_sent += len(sources)
        # Often, all nodes of a round send alike. Counting them one by one would miss the cache.
        if not sizes.ndim and np.array_equal(sources, self._phases[self._phase]):
            self._sent_by_phase[self._phase] += int(sizes)
        else:
            np.add.at(self._sent, sources, sizes)
        self.bytes_sent += int(sizes.sum() if sizes.ndim else sizes * len(sources))

    def _draw_delays(
        self, sources: Nodes, targets: Nodes, sizes: NDArray[np.int64]
    ) -> NDArray[Any]:
        """Return each message's delay in steps, or `LOST`."""
        count = len(sources)
        delays = self._latency.draw(sources, targets, self._network)
        for senders, receivers in self._cuts.values():
            delays[senders[sources] & receivers[targets]] = LOST
        reachable = int(np.count_nonzero(delays))
        self.lost["unreachable"] += count - reachable
        if self._loss:
            packets = (sizes + MTU - 1) // MTU
            delays[self._network.random(count) < 1 - (1 - self._loss) ** packets] = LOST
            self.lost["loss"] += reachable - int(np.count_nonzero(delays))
        return delays

    def apply(self, action: Action) -> None:
        """Apply a fault action now. Raises `SettingError` if this level does not support it."""
        match action:
            case StopNode(node):
                self.running[node] = False
                self._down += 1
            case StartNode(node):
                self._restart([node])
            case CutLinks(cut, sources, targets):
                self._cuts[cut] = self._to_mask(sources), self._to_mask(targets)
            case HealLinks(cut):
                del self._cuts[cut]
            case _:
                raise SettingError(
                    "an ArrayProtocol supports only crashes, restarts and partitions"
                )

    def churn(self, stopped: Nodes, started: Nodes) -> None:
        """Stop those of `stopped` that are running, then start those of `started` that are down."""
        self._down += int(np.count_nonzero(self.running[stopped]))
        self.running[stopped] = False
        if nodes := started[~self.running[started]].tolist():
            self._restart(nodes)

    def _restart(self, nodes: list[int]) -> None:
        check_can_restart(type(self.protocol))
        self.running[nodes] = True
        self._down -= len(nodes)
        if not self._restarted:
            self._wake(max(self._last_step + 1, -(-int(self.clock.now) // self.step)))
        self._restarted += nodes

    def _to_mask(self, nodes: Set[int]) -> Mask:
        mask = np.zeros(len(self.running), bool)
        mask[np.fromiter(nodes, np.intp, len(nodes))] = True
        return mask

    def _report_restarts(self) -> None:
        if self._restarted:
            nodes = np.unique(self._restarted)
            self._generations[nodes] += 1
            find_method(self.protocol, "restarted")(nodes)
            self._restarted.clear()

    def measure(self) -> None:
        """Let the protocol record its measures."""
        self.protocol.now = int(self.clock.now)
        self._report_restarts()
        find_method(self.protocol, "measure")()

    def protocol_state(self) -> ArrayProtocol:
        """Return the object that holds the state of all nodes."""
        return self.protocol

    def count_awake(self) -> int:
        """Return the number of running nodes."""
        return len(self.running) - self._down

    def count_bytes(self) -> NDArray[np.int64]:
        """Return the bytes that each node has sent."""
        sent = self._sent.astype(np.int64)
        for phase, nodes in self._phases.items():
            sent[nodes] += self._sent_by_phase[phase]
        return sent

    def count_by_purpose(self) -> dict[tuple[int, str], tuple[int, int, int]]:
        """Return the traffic as `TrafficLedger.totals` does. Messages in arrays have no classes."""
        count = self.datagrams_sent
        return {(0, "messages"): (count, self.bytes_sent, count * self._overhead)}

    def trace_hash(self) -> str:
        """Return a hash of the time of each batch so far, and the sums of its node numbers."""
        return self._hash.hexdigest()


def check_can_restart(protocol_class: type[ArrayProtocol]) -> None:
    """Raise `SettingError` if restarted nodes would keep their state."""
    if protocol_class.restarted is ArrayProtocol.restarted:
        raise SettingError(
            f"{protocol_class.__name__}: nodes restart in this run, and lose their state; "
            "define restarted(self, nodes) to reset it"
        )


def _assign_phases(
    nodes: int, steps: int, together: bool, random: np.random.Generator
) -> dict[int, NDArray[np.int32]]:
    """Return the steps of a period in which rounds start, in order, with the nodes of each."""
    phases = random.integers(1 if together else steps, size=nodes, dtype=np.min_scalar_type(steps))
    order = np.argsort(phases, kind="stable").astype(np.int32)
    in_order = phases[order]
    groups = np.split(order, np.flatnonzero(in_order[1:] != in_order[:-1]) + 1)
    return {int(phases[group[0]]): group for group in groups}

"""Expands a scenario's faults into a timeline of actions, for the simulator and for real agents.

Random targets and times depend on the seed and on earlier faults, but never on what the protocol
does. The whole timeline is therefore known before the run, including every restart of every node.
Without replicas, churn is not stored, but generated again while the run advances.
"""

from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping, Sequence, Set
from dataclasses import replace
from functools import partial
from heapq import heappop, heappush
from itertools import chain, compress, count, islice
from random import Random
from typing import Literal, NamedTuple

import numpy as np

from priomon_core.errors import SettingError
from priomon_sim.faults.actions import (
    Action,
    CutLinks,
    DegradeEdges,
    DegradeLinks,
    HealLinks,
    PauseNode,
    RestoreLinks,
    ResumeNode,
    SkewClock,
    StartNode,
    StopNode,
    TimedAction,
    find_joins,
)
from priomon_sim.faults.targets import parse_targets
from priomon_sim.network.conditions import LinkChange
from priomon_sim.network.links import LinkModel
from priomon_sim.planning.array_churn import NO_NODES, ArrayChurn, ChurnBatch
from priomon_sim.planning.departures import ChurnStart, Departures
from priomon_sim.scenario.faults import (
    Churn,
    Crash,
    Degrade,
    Fault,
    Join,
    Leave,
    NetworkFault,
    Partition,
    Pause,
    Restart,
    Skew,
    Spike,
    Starve,
    TimedFault,
)
from priomon_sim.scenario.network import Conditions
from priomon_sim.scenario.units import DURATION

NOT_PAUSED = -1
MAX_STEPS = 1_000_000  # the most actions that the faults of one run may have pending
# A random count near `MAX_STEPS` has a standard deviation of 0.1%, so it always exceeds this share
# of its mean.
CERTAIN_SHARE = 0.99
# Listing the running nodes for each departure would be slow in a larger cluster. There, churn draws
# among all nodes until it finds a running one, and makes the list only after `MAX_DRAWS` attempts.
MAX_LISTED_NODES = 10_000
MAX_DRAWS = 100


class TimelineError(SettingError):
    """Some of a scenario's faults cannot happen, for example because they start after the run ends.

    The attribute `findings` maps the index of each such fault to the reason.
    """

    def __init__(self, findings: Mapping[int, str]) -> None:
        self.findings = findings
        messages = [f"faults[{index}]: {reason}" for index, reason in sorted(findings.items())]
        super().__init__("; ".join(messages))


class EdgeEnd(NamedTuple):
    """One end of an edge, and the nodes whose traffic can enter the edge there."""

    node: int
    side: frozenset[int]


type FindModel = Callable[[Conditions], LinkModel | LinkChange]
type FindEdge = Callable[[NetworkFault], tuple[EdgeEnd, EdgeEnd]]


class Timeline:
    """The schedule of a run's faults, expanded into actions such as stopping a node.

    The attribute `actions` has (time in ns, action) pairs in time order, and the attribute
    `generations` has the number of times that each node starts. `first_actions` has the first
    action of each fault that has any, by the fault's index. Spikes change samples and need no
    action, so `spikes` lists each with a node and its end (ns). `joins` has the time at which each
    node starts that is absent at first. `removals` has the time at which a node leaves with
    `removed: true`, by node and generation.

    With `streams_churn`, `actions` leaves out churn, which comes from `stream_churn` instead. With
    a `step` (ns) as well, it comes in batches.
    """

    def __init__(
        self,
        faults: Sequence[Fault],
        names: Sequence[str],
        seed: int,
        duration: int,
        model: FindModel,
        find_edge: FindEdge | None = None,
        streams_churn: bool = False,
        step: int | None = None,
    ) -> None:
        """Expand `faults` into timed actions. Raises `TimelineError` if a fault cannot happen."""
        self.actions: list[TimedAction] = []
        self.first_actions: dict[int, Action | ChurnBatch] = {}
        self._streamed = {
            index
            for index, fault in enumerate(faults)
            if streams_churn and isinstance(fault, Churn)
        }
        self._expand = partial(
            _Expansion, faults, names, seed, duration, model, find_edge, self._streamed, step
        )
        expansion = self._expand()
        self.generations = expansion.generations
        self.spikes = expansion.spikes
        self.removals = expansion.removals
        self.departures = Departures(expansion.churn_starts)
        # Streamed churn matters here for as long as other faults depend on which nodes are running.
        for now, index, action in expansion.run():
            self.first_actions.setdefault(index, action)
            if index not in self._streamed and not isinstance(action, ChurnBatch):
                self.actions.append((now, action))
                self.departures.add_planned(index, action, now)
            elif not expansion.stored_steps and self._streamed <= self.first_actions.keys():
                break
        if expansion.findings:
            raise TimelineError(expansion.findings)
        self.joins = find_joins(self.actions)

    def has_restarts(self) -> bool:
        """Return whether any node restarts during the run."""
        return any(
            len(action.started) if isinstance(action, ChurnBatch) else isinstance(action, StartNode)
            for _, action in chain(self.actions, self.stream_churn())
        )

    def stream_churn(self) -> Iterator[tuple[int, Action | ChurnBatch]]:
        """Yield the churn that `actions` leaves out. At equal times, it comes after `actions`."""
        self.departures.begin_stream()
        if self._streamed:
            for now, index, action in self._expand().run():
                if index in self._streamed:
                    yield now, action
                    self.departures.add_streamed(index, action)


class _Expansion:
    """One pass through a run's faults. It tracks which nodes are running or paused."""

    def __init__(
        self,
        faults: Sequence[Fault],
        names: Sequence[str],
        seed: int,
        duration: int,
        model: FindModel,
        find_edge: FindEdge | None,
        streamed: Set[int],
        step: int | None,
    ) -> None:
        self.generations = [1] * len(names)
        self.removals: dict[tuple[int, int], int] = {}
        self.spikes: list[tuple[Spike, int, int]] = []
        self.findings: dict[int, str] = {}
        self.churn_starts: dict[int, ChurnStart] = {}
        self.stored_steps = 0  # the pending steps of the faults that are not streamed
        self._names = names
        self._running = bytearray([True]) * len(names)
        self._absent: set[int] = set()  # the nodes that have yet to join
        self._joined_by_share: dict[frozenset[int], float] = defaultdict(float)  # by their pool
        self._paused_until: dict[int, int] = defaultdict(lambda: NOT_PAUSED)
        self._model = model
        self._find_edge = find_edge
        self._duration = duration
        self._streamed = streamed
        self._step = step
        self._emitted: list[tuple[int, int, Action | ChurnBatch]] = []
        self._pending: list[tuple[int, bool, int, int, Callable[[int], None]]] = []
        self._numbers = count(1)
        self._fault_index = 0  # the index of the fault that is being expanded
        for index, fault in enumerate(faults):
            self._fault_index = index
            if fault.at >= duration:
                self.findings[index] = (
                    f"starts at {DURATION.format(fault.at)}, but the run ends at "
                    f"{DURATION.format(duration)}"
                )
            random = Random(f"{seed} fault {index}")
            if isinstance(fault, Join):
                try:
                    self._hold_back(fault, random)
                except SettingError as error:
                    self.findings[index] = str(error)
            else:
                self._schedule(fault.at, partial(self._expand, fault, random))

    def run(self) -> Iterator[tuple[int, int, Action | ChurnBatch]]:
        """Yield the time, the fault's index and the action, for all actions in time order."""
        while self._pending:
            now, is_streamed, _, self._fault_index, step = heappop(self._pending)
            self.stored_steps -= not is_streamed
            try:
                step(now)
            except SettingError as error:
                self.findings.setdefault(self._fault_index, str(error))
            yield from self._emitted
            self._emitted.clear()

    @property
    def _is_streamed(self) -> bool:
        return self._fault_index in self._streamed

    def _check_steps(self, steps: float) -> None:
        if steps > MAX_STEPS:
            self._pending.clear()
            raise SettingError(
                f"the faults would occur more than {MAX_STEPS:,} times; "
                "lower their rate or shorten the run"
            )

    def _expect_steps(self, mean: float) -> None:
        """Refuse a random number of steps before drawing them, if it is sure to be too large."""
        if not self._is_streamed:
            self._check_steps(self.stored_steps + CERTAIN_SHARE * mean)

    def _schedule(self, when: int, step: Callable[[int], None]) -> None:
        """Call `step(when)` in time order, unless `when` is past the end of the run."""
        self._check_steps(self.stored_steps)
        if when < self._duration:
            self.stored_steps += not self._is_streamed
            heappush(
                self._pending,
                (when, self._is_streamed, next(self._numbers), self._fault_index, step),
            )

    def _emit(self, action: Action | ChurnBatch, now: int) -> None:
        self._emitted.append((now, self._fault_index, action))

    def _expand(self, fault: Fault, random: Random, now: int) -> None:
        end = self._duration
        if isinstance(fault, TimedFault) and fault.lasts:
            end = now + fault.lasts
        if isinstance(fault, Churn):
            self._expand_churn(fault, random, now, min(end, self._duration))
            return
        if isinstance(fault, NetworkFault) and not fault.nodes:
            self._expand_on_edge(fault, now, end)
            return
        nodes = self._choose(fault.nodes, random)
        match fault:
            case Crash() | Leave():
                for node in nodes:
                    if isinstance(fault, Leave) and fault.removed and self._running[node]:
                        self.removals[node, self.generations[node]] = now
                    self._stop(node, isinstance(fault, Leave), now)
                    if fault.back_after is not None:
                        self._schedule(now + fault.back_after, partial(self._start, node))
            case Restart():
                for node in nodes:
                    self._start(node, now)
            case Pause():
                for node in nodes:
                    self._pause(node, end, "pause", now)
            case Starve():
                cycles = (min(end, self._duration) - now) / (fault.running + fault.blocked)
                self._expect_steps(len(nodes) * cycles)
                for node in nodes:
                    for begin, until in _starved_intervals(
                        now, end, fault.running, fault.blocked, random
                    ):
                        self._schedule(begin, partial(self._pause, node, until, "starve"))
            case Partition():
                inside = frozenset(nodes)
                outside = frozenset(self._choose(fault.peers, random)) - inside
                if self._is_empty_group(fault.nodes) or self._is_empty_group(fault.peers):
                    return
                if not inside or not outside:
                    raise SettingError("a partition needs at least one node on each side")
                if fault.direction != "in":
                    self._cut(inside, outside, now, end)
                if fault.direction != "out":
                    self._cut(outside, inside, now, end)
            case Degrade() if nodes:
                number = next(self._numbers)
                self._emit(
                    DegradeLinks(number, frozenset(nodes), self._model(fault.conditions)), now
                )
                self._schedule(end, partial(self._emit, RestoreLinks(number)))
            case Skew():
                for node in nodes:
                    self._emit(SkewClock(node, fault.rate), now)
            case Spike():
                self.spikes += [(fault, node, end) for node in nodes]

    def _hold_back(self, fault: Join, random: Random) -> None:
        """Keep the nodes of a join out of the cluster until its time."""
        selector = parse_targets(str(fault.nodes))
        if selector.share is not None:  # rounding the sum lets four quarters add up to all
            pool = selector.match(self._names)
            before = self._joined_by_share[key := frozenset(pool)]
            after = self._joined_by_share[key] = before + selector.share * len(pool)
            selector = replace(selector, share=None, count=round(after) - round(before))
        nodes = selector.choose(self._names, self._running, random)
        if twice := self._absent.intersection(nodes):
            name = min(self._names[node] for node in twice)
            raise SettingError(f"{name} can join only once; to bring it back, use kind: restart")
        if len(self._absent) + len(nodes) == len(self._names):
            raise SettingError("no node would run from the start; let fewer nodes join")
        self._absent.update(nodes)
        for node in nodes:
            self._running[node] = False
            self._schedule(fault.at, partial(self._join, node))

    def _join(self, node: int, now: int) -> None:
        self._absent.remove(node)
        self._running[node] = True
        self._emit(StartNode(node, 1), now)

    def _expand_on_edge(self, fault: NetworkFault, now: int, end: int) -> None:
        if self._find_edge is None:
            raise SettingError("a fault on a site or an edge needs a topology")
        near, far = self._find_edge(fault)
        if fault.direction == "in":
            near, far = far, near
        edges = {(near.node, far.node)}
        if fault.direction == "both":
            edges.add((far.node, near.node))
        change = (
            LinkChange.of(self._model(fault.conditions)) if isinstance(fault, Degrade) else None
        )
        number = next(self._numbers)
        self._emit(DegradeEdges(number, frozenset(edges), change, (near.side, far.side)), now)
        self._schedule(end, partial(self._emit, RestoreLinks(number)))

    def _choose(self, targets: str | int, random: Random) -> list[int]:
        selector, running = parse_targets(str(targets)), self._running
        if selector.down and self._absent:  # a node that has yet to join is not down
            running = bytearray(runs or node in self._absent for node, runs in enumerate(running))
        return selector.choose(self._names, running, random)

    def _is_empty_group(self, targets: str | int | None) -> bool:
        return parse_targets(str(targets)).is_empty_group(self._names)

    def _cut(self, sources: frozenset[int], targets: frozenset[int], now: int, end: int) -> None:
        number = next(self._numbers)
        self._emit(CutLinks(number, sources, targets), now)
        self._schedule(end, partial(self._emit, HealLinks(number)))

    def _stop(self, node: int, announced: bool, now: int) -> None:
        if self._running[node]:
            self._running[node] = False
            self._emit(StopNode(node, announced), now)

    def _start(self, node: int, now: int) -> None:
        if not self._running[node] and node not in self._absent:
            self._running[node] = True
            self._paused_until[node] = NOT_PAUSED
            self.generations[node] += 1
            self._emit(StartNode(node, self.generations[node]), now)

    def _pause(self, node: int, until: int, kind: Literal["pause", "starve"], now: int) -> None:
        """Pause a running node, or extend its current pause."""
        if self._running[node]:
            if self._paused_until[node] == NOT_PAUSED:
                self._emit(PauseNode(node, kind), now)
            self._paused_until[node] = max(self._paused_until[node], until)
            self._schedule(until, partial(self._resume, node, self.generations[node]))

    def _resume(self, node: int, generation: int, now: int) -> None:
        """Resume a node, unless it has stopped or its pause was extended in the meantime."""
        if (
            self._running[node]
            and self.generations[node] == generation
            and self._paused_until[node] == now
        ):
            self._paused_until[node] = NOT_PAUSED
            self._emit(ResumeNode(node), now)

    def _expand_churn(self, fault: Churn, random: Random, now: int, end: int) -> None:
        """Stop nodes at random times until `end`, and restart each after a random downtime."""
        targets = parse_targets(str(fault.nodes))
        is_sample = targets.down or targets.is_random
        nodes = self._choose(fault.nodes, random) if is_sample else targets.match(self._names)
        if not nodes:
            return
        down = self._choose_initially_down(fault, nodes, random) if fault.steady else []
        self.churn_starts[self._fault_index] = ChurnStart(fault, len(nodes), len(down))
        if self._step:
            running = np.frombuffer(self._running, bool)
            generator = np.random.default_rng(random.getrandbits(64))
            churn = ArrayChurn(fault, nodes, running, end, self._step, generator)
            if down:
                batch = ChurnBatch(np.array(down, np.intp), NO_NODES)
                churn.begin_downtimes(batch.stopped, now)
                self._emit(batch, now)
            self._advance_batches(churn, now)
            return
        restarts = {node: self._depart(fault, node, random, now) for node in down}
        if fault.lifetime:
            self._churn_by_lifetime(fault, nodes, restarts, random, end)
        else:
            self._churn_by_rate(fault, nodes, random, end)

    def _choose_initially_down(
        self, fault: Churn, nodes: Sequence[int], random: Random
    ) -> list[int]:
        generator = np.random.default_rng(random.getrandbits(64))
        chosen = compress(nodes, fault.draw_initially_down(generator, len(nodes)))
        return [node for node in chosen if self._running[node]]

    def _advance_batches(self, churn: ArrayChurn, now: int) -> None:
        batch = churn.advance(now)
        if len(batch.stopped) or len(batch.started):
            self._emit(batch, now)
        self._schedule(now + churn.interval, partial(self._advance_batches, churn))

    def _depart(self, fault: Churn, node: int, random: Random, now: int) -> int:
        """Stop a node, and return the time at which it restarts."""
        self._stop(node, random.random() < fault.leave, now)
        back = now + _exponential(fault.down, random)
        self._schedule(back, partial(self._start, node))
        return back

    def _churn_by_rate(self, fault: Churn, nodes: Sequence[int], random: Random, end: int) -> None:
        assert fault.per_minute is not None
        mean_interval = 60e9 / fault.per_minute
        self._expect_steps((end - fault.at) / mean_interval)
        times = _poisson_times(fault.at, end, mean_interval, random)

        def choose_running_node() -> int | None:
            if self._is_streamed or len(self._names) > MAX_LISTED_NODES:
                for _ in range(MAX_DRAWS):
                    if self._running[node := random.choice(nodes)]:
                        return node
            running = [node for node in nodes if self._running[node]]
            return random.choice(running) if running else None

        def schedule_departures() -> None:
            for when in islice(times, 1) if self._is_streamed else times:
                self._schedule(when, stop_random_node)

        def stop_random_node(now: int) -> None:
            if (node := choose_running_node()) is not None:
                self._depart(fault, node, random, now)
            schedule_departures()

        schedule_departures()

    def _churn_by_lifetime(
        self,
        fault: Churn,
        nodes: Sequence[int],
        restarts: Mapping[int, int],
        random: Random,
        end: int,
    ) -> None:
        """Schedule the lifetimes. `restarts` has the times at which absent nodes come back."""
        lifetime = fault.lifetime
        assert lifetime is not None
        if not self._is_streamed:
            self._check_steps(len(nodes) * (end - fault.at) / (lifetime.mean + fault.down))
        generator = np.random.default_rng(random.getrandbits(64))

        def begin_lifetime(node: int, now: int) -> None:
            schedule_departure(node, now + round(lifetime.draw(generator, 1).item()))

        def schedule_departure(node: int, departure: int) -> None:
            if departure < end:
                self._schedule(departure, partial(end_lifetime, node))

        def end_lifetime(node: int, now: int) -> None:
            # A node that another fault has stopped stays down.
            begin_lifetime(
                node, self._depart(fault, node, random, now) if self._running[node] else now
            )

        first_lifetimes = fault.draw_first_lifetimes(generator, len(nodes)).tolist()
        for node, first in zip(nodes, first_lifetimes, strict=True):
            if node in restarts:
                begin_lifetime(node, restarts[node])
            else:
                schedule_departure(node, fault.at + round(first))


def _poisson_times(now: int, end: int, mean_interval: float, random: Random) -> Iterator[int]:
    while (now := now + _exponential(mean_interval, random)) < end:
        yield now


def _starved_intervals(
    now: int, end: int, running: int, blocked: int, random: Random
) -> Iterator[tuple[int, int]]:
    """Yield the (start, end) of each pause of a CPU-starved node.

    `running` and `blocked` are the mean lengths (ns) of the running and the paused periods.
    """
    while True:
        now += _exponential(running, random)
        until = min(now + _exponential(blocked, random), end)
        if now >= end:
            return
        yield now, until
        now = until


def _exponential(mean: float, random: Random) -> int:
    return round(random.expovariate(1 / mean))

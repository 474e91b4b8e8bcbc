"""Finds out what became of each spike of a simulated or live run, without affecting the run.

A value *shows* a spike if it is within the error bound of the spike's value, and on the same side
of the alarm threshold. A node *knows* of a spike once it has such a value that was sampled during
the spike. Having a later version is not enough, because that may be from after the spike.
"""

import math
from collections import Counter, defaultdict
from collections.abc import Callable, Iterable, Sequence
from typing import Any, NamedTuple

import numpy as np

from priomon_core.config import NEVER, SECOND
from priomon_core.helpers.formatting import format_count
from priomon_core.metrics import ABSENT, Metric
from priomon_results.measure.arrays import Booleans, Integers
from priomon_results.measure.intervals import (
    OBSERVER,
    ORIGIN,
    Arrivals,
    ClusterSnapshot,
    Sample,
)
from priomon_results.measure.staleness import Publications
from priomon_results.overview.spikes import Outcome
from priomon_sim.engine.true_values import TrueValues
from priomon_sim.faults.spikes import Spike
from priomon_sim.runner.building.replicas import ClusterPlan

MAX_PAIRS = 250_000  # of a spiking node and another node, at a time
MAX_WAIT_ROUNDS = 100  # after a spike's end, so that a lasting partition causes no lasting work
PUBLICATION_DELAY_NS = SECOND // 20  # a real agent publishes a little after its sample
MAX_GROUPS = 3  # beyond this, all spikes of a metric form one group


class SpikeResult(NamedTuple):
    """The outcome of one spike on one node."""

    node: int
    spike: Spike
    before: float  # the true value just before the spike, or NaN
    outcome: Outcome
    knew: int = 0  # the other nodes that learned of it
    observers: int = 0  # those, and the others that kept running
    seconds: float | None = None  # until the last of them knew, if all did
    closest_sample: float = math.nan


class SpikeWatch:
    """Follows one spike of a node, from the last snapshot before its start."""

    def __init__(self, node: int, spike: Spike, metric: Metric, workload: TrueValues) -> None:
        self.node, self.spike = node, spike
        self._metric = metric
        self._spikes = workload.spikes_of(node)
        self._closest_sample = math.nan
        self._was_down = False
        self._was_shown_before = False
        self._first_shown: dict[int, int] = {}  # by slot: the first version that shows the spike
        self._waiting: Booleans = np.arange(len(workload.series)) != node
        self._knew = 0
        self._skipped = 0  # the nodes that got a later value instead
        self._last_knew_at = spike.start

    @property
    def _end(self) -> int:
        return self._spikes.last_readable(self.spike)

    def advance(
        self, before: _Previous, history: Publications, arrivals: Arrivals, samples: list[Sample]
    ) -> None:
        """Process the node's samples and updates since the previous snapshot, and the arrivals."""
        for at, _, _, values in samples:
            if self.spike.start <= at <= self._end:
                candidates = self._closest_sample, values[self.spike.metric]
                self._closest_sample = min(candidates, key=self._distance)
        is_under_way = before.now <= self._end or (self._first_shown and not self._knew)
        if is_under_way and not before.live[self.node]:
            self._was_down = True
        slot = int(before.slots[self.node])
        if slot not in self._first_shown:
            self._find_first_shown(history, slot, int(before.newest[self.node]))
        if slot in self._first_shown:
            self._add_arrivals(history, slot, arrivals)

    def _find_first_shown(self, history: Publications, slot: int, oldest: int) -> None:
        for version in range(max(1, oldest), int(history.newest[slot]) + 1):
            if history.times[slot, version] < self.spike.start:
                self._was_shown_before = self._version_shows(history, slot, version)
            elif self._version_shows(history, slot, version):
                self._first_shown[slot] = version
                return

    def _add_arrivals(self, history: Publications, slot: int, arrivals: Arrivals) -> None:
        """Handle all receivers of a version at once. A node receives versions in rising order."""
        times, observers, _, _, versions = arrivals[self._waiting[arrivals[:, OBSERVER]]].T
        for version in sorted(set(versions[versions >= self._first_shown[slot]].tolist())):
            chosen = (versions == version) & self._waiting[observers]
            receivers = observers[chosen]
            if self._version_shows(history, slot, version):
                self._waiting[receivers] = False
                self._knew += len(receivers)
                self._last_knew_at = int(times[chosen].max(initial=self._last_knew_at))
            elif history.times[slot, version] > self._end:
                self._waiting[receivers] = False
                self._skipped += len(receivers)

    def _version_shows(self, history: Publications, slot: int, version: int) -> bool:
        cell = slot, version, self.spike.metric
        changed_in, level = int(history.last_change[cell]), int(history.levels[cell])
        is_late = int(history.times[slot, changed_in]) > self._end + PUBLICATION_DELAY_NS
        has_value = changed_in > 0 and level < ABSENT
        return has_value and not is_late and self._shows(self._metric.value(level))

    def _shows(self, value: float) -> bool:
        return self._distance(value) < 1 and self._is_on_same_side(value)

    def _is_on_same_side(self, value: float) -> bool:
        alarm = math.inf if self._metric.alarm is None else self._metric.alarm
        return (value >= alarm) == (self.spike.value >= alarm)

    def _distance(self, value: float) -> float:
        """Return how many error bounds a value is from the spike's."""
        if not math.isfinite(value):
            return math.inf
        return abs(self._metric.position(value) - self._metric.position(self.spike.value))

    def excuse(self, nodes: Booleans) -> None:
        """Stop waiting for the nodes that are down, or have been."""
        self._waiting &= ~nodes

    def is_decided(self, now: int, timeout: int) -> bool:
        """Return whether the outcome is final. An update may arrive `timeout` ns after the end."""
        if self._was_shown_before:
            return True
        if self._first_shown:
            return not self._waiting.any() or now > self._end + timeout
        return now > self._end + PUBLICATION_DELAY_NS

    def conclude(self, before: float, is_decided: bool) -> SpikeResult:
        """Return the result so far. `before` is the true value before the spike."""
        outcome = self._find_outcome(before, is_decided)
        return SpikeResult(
            self.node,
            self.spike,
            before,
            outcome,
            self._knew,
            self._knew + self._skipped + int(self._waiting.sum()),
            (self._last_knew_at - self.spike.start) / SECOND if outcome == "known" else None,
            self._closest_sample,
        )

    def _find_outcome(self, before: float, is_decided: bool) -> Outcome:
        if self._was_down and not self._knew:
            return "down"
        if self._was_shown_before:
            return "unchanged"
        if not is_decided:
            return "unfinished"
        if self._first_shown:
            is_known = self._knew and not self._skipped and not self._waiting.any()
            return "known" if is_known else "undelivered"
        if self._shows(self._closest_sample):
            return "filtered"
        if self._spikes.is_overridden(self.spike):
            return "overridden"
        if not self.spike.step or math.isnan(self._closest_sample):
            return "unsampled"
        has_crossed = self._is_on_same_side(self._closest_sample) and not self._is_on_same_side(
            before
        )
        return "flattened" if has_crossed else "averaged"


class _Previous(NamedTuple):
    """The time of the previous snapshot, and the state of each node in it."""

    now: int
    live: Booleans
    slots: Integers
    newest: Integers


class SpikeTracker:
    """Follows the `spikes` of the `workload`, each given with its node. That list may grow.

    `find_stopped` returns the nodes that have crashed or left at the time of a snapshot. Snapshots
    are at most `lookahead` ns apart.
    """

    def __init__(
        self,
        plan: ClusterPlan,
        spikes: Sequence[tuple[int, Spike]],
        workload: TrueValues,
        find_stopped: Callable[[int], Iterable[int]],
        lookahead: int = 0,
    ) -> None:
        self._metrics = plan.metrics
        self._timeout = MAX_WAIT_ROUNDS * plan.gossip.period
        self._max_origins = MAX_PAIRS // len(plan.names)
        self._spikes = spikes
        self._workload = workload
        self._find_stopped = find_stopped
        self._lookahead = lookahead
        self._queued = 0  # how many of `spikes` have been added to `_upcoming`
        self._upcoming: list[tuple[int, Spike]] = []  # the earliest is last
        self._watches: list[SpikeWatch] = []
        self._untracked: list[tuple[int, Spike]] = []
        self._results: list[SpikeResult] = []
        self._previous: _Previous | None = None

    @property
    def origins(self) -> set[int]:
        """The nodes whose samples and arrivals the next call of `add` needs."""
        return {watch.node for watch in self._watches}

    def add(self, snapshot: ClusterSnapshot, arrivals: Arrivals, samples: Sequence[Sample]) -> None:
        """Add a snapshot, and the events since the previous one."""
        newest = snapshot.publications.newest
        current = _Previous(snapshot.now, snapshot.live, snapshot.slots, newest)
        previous = self._previous or current._replace(now=0, newest=np.zeros_like(newest))
        self._previous = current
        self._start_watches(snapshot.now + self._lookahead)
        started = [watch for watch in self._watches if watch.spike.start <= snapshot.now]
        if not started:
            return
        is_excused = snapshot.slots != previous.slots
        is_excused[[*self._find_stopped(snapshot.now)]] = True
        history = snapshot.history or snapshot.publications
        samples_of = defaultdict(list)
        for sample in samples:
            samples_of[sample[1]].append(sample)
        arrivals = arrivals[arrivals[:, ORIGIN].argsort(kind="stable")]
        edges = arrivals[:, ORIGIN].searchsorted(np.arange(len(newest) + 1))
        for watch in started:
            own = arrivals[edges[watch.node] : edges[watch.node + 1]]
            if snapshot.now == 0:
                own = _list_warm_start(snapshot, watch.node)
            watch.advance(previous, history, own, samples_of[watch.node])
            watch.excuse(is_excused)
            if watch.is_decided(snapshot.now, self._timeout):
                self._watches.remove(watch)
                self._results.append(self._conclude(watch, is_decided=True))

    def _start_watches(self, until: int) -> None:
        if new := self._spikes[self._queued :]:
            self._queued += len(new)
            self._upcoming = sorted([*self._upcoming, *new], key=lambda each: -each[1].start)
        origins = self.origins
        while self._upcoming and self._upcoming[-1][1].start <= until:
            node, spike = self._upcoming.pop()
            if node in origins or len(origins) < self._max_origins:
                origins.add(node)
                metric = self._metrics[spike.metric]
                self._watches.append(SpikeWatch(node, spike, metric, self._workload))
            else:
                self._untracked.append((node, spike))

    def _conclude(self, watch: SpikeWatch, is_decided: bool) -> SpikeResult:
        return watch.conclude(self._read_before(watch.node, watch.spike), is_decided)

    def _read_before(self, node: int, spike: Spike) -> float:
        return self._workload.steps(node, spike.start - 1, spike.start)[1].item(0, spike.metric)

    def list_results(self) -> list[SpikeResult]:
        """Return the results of the spikes that have started, in time order."""
        results = self._results + [self._conclude(each, is_decided=False) for each in self._watches]
        for node, spike in self._untracked:
            results.append(SpikeResult(node, spike, self._read_before(node, spike), "untracked"))
        now = self._previous.now if self._previous else 0
        started = [result for result in results if result.spike.start < now]
        return sorted(started, key=lambda result: (result.spike.start, result.node))


def _list_warm_start(snapshot: ClusterSnapshot, origin: int) -> Arrivals:
    """Return the versions of an origin that the nodes have without any message, as arrivals."""
    held = enumerate(snapshot.versions[:, origin].tolist())
    return np.array([(0, node, origin, 0, version) for node, version in held], np.int64)


def summarise_spikes(plan: ClusterPlan, results: Sequence[SpikeResult]) -> dict[str, Any]:
    """Return the summary's `spike_groups`, if there were spikes. `results` are in time order."""
    if not results:
        return {}
    are_few = len({result.spike for result in results}) <= MAX_GROUPS
    groups = defaultdict(list)
    for result in results:
        groups[result.spike if are_few else result.spike.metric].append(result)
    return {"spike_groups": [_describe_group(plan, group) for group in groups.values()]}


def _describe_group(plan: ClusterPlan, results: Sequence[SpikeResult]) -> dict[str, Any]:
    spikes = [result.spike for result in results]
    nodes = {result.node for result in results}
    metric = plan.metrics[spikes[0].metric]
    outcomes = Counter(result.outcome for result in results)
    lengths = [(spike.end - spike.start) / SECOND for spike in spikes if spike.end != NEVER]
    return {
        "who": plan.names[min(nodes)] if len(nodes) == 1 else format_count(len(nodes), "node"),
        "nodes": len(nodes),
        "metric": metric.name,
        "unit": metric.unit,
        "count": len(results),
        "at": spikes[0].start / SECOND,
        "last_at": spikes[-1].start / SECOND,
        "lasted_seconds": _find_range(lengths) if len(lengths) == len(spikes) else None,
        "value": _find_range(spike.value for spike in spikes),
        "direction": _find_direction(results),
        "outcomes": dict(outcomes),
        "seconds": max(
            (each.seconds for each in results if each.seconds is not None), default=None
        ),
        "knew": sum(result.knew for result in results),
        "observers": sum(result.observers for result in results),
        "means": {
            outcome: _find_range(each.closest_sample for each in results if each.outcome == outcome)
            for outcome in ("averaged", "flattened")
            if outcome in outcomes
        },
    }


def _find_range(values: Iterable[float]) -> dict[str, float] | None:
    ordered = sorted(values)
    return {"min": ordered[0], "max": ordered[-1]} if ordered else None


def _find_direction(results: Sequence[SpikeResult]) -> str | None:
    if all(result.spike.value > result.before for result in results):
        return "up"
    return "down" if all(result.spike.value < result.before for result in results) else None

"""The traffic cut: how much more a run sends without the filter, and at which accuracy.

The figures come from a run and its *unfiltered twin*, which has the same scenario and seed but
publishes every sample. They are stored in the run's summary, under `CUT_KEY`. The cut is not in the
catalog of measures, because most runs have no twin: sweeps, goals and comparisons ignore it.
"""

from collections.abc import Mapping
from dataclasses import asdict, dataclass
from typing import Any, NamedTuple

from priomon_results.formatting import (
    format_less_or_more,
    format_moment,
    format_percent,
)
from priomon_results.measure.bottleneck import is_congested
from priomon_results.measure.built_in import BYTES_KEY
from priomon_results.measure.caveats import UNDELIVERED
from priomon_results.measure.entry import Summary, spreads_metrics
from priomon_results.measure.event_times import list_events
from priomon_results.measure.observer import Observer

CUT_KEY = "traffic_cut"
MIN_SHARED_SHARE = 0.1  # of a twin's length; fewer seconds in common are left to chance


class Totals(NamedTuple):
    """The sums from the start of a run, up to a constant. Only their differences have a meaning.

    `uptime` is in seconds. Views were `within` their bound for a part of the `observed` time.
    """

    bytes_sent: int
    uptime: float
    within: float
    observed: float


class Measured(NamedTuple):
    """The summary of a run, and its `totals` by time (ns), if it has kept them."""

    summary: Summary
    totals: Mapping[int, Totals]


@dataclass(frozen=True, slots=True)
class Figures:
    """The traffic and the accuracy of one of the two runs."""

    bytes_per_node_per_second: float
    accuracy: float | None

    @classmethod
    def of(cls, summary: Summary) -> Figures:
        """Return the figures in a run's summary."""
        return cls(summary[BYTES_KEY], (summary.get("truth") or {}).get("accuracy"))

    @classmethod
    def between(cls, first: Totals, last: Totals) -> Figures:
        """Return the figures for the time between two totals."""
        sent, uptime, within, observed = (new - old for old, new in zip(first, last, strict=True))
        return cls(sent / uptime if uptime else 0, within / observed if observed else None)


@dataclass(frozen=True, slots=True)
class TrafficCut:
    """The figures of a run with and without the filter.

    Both cover the `seconds` from the first to the second, or else each run after its warm-up.
    `is_from_simulation` says that a live run has taken them from its simulation, and
    `precedes_faults` that the run has faults, but none in those seconds or before.
    """

    with_filter: Figures
    without_filter: Figures
    seconds: tuple[float, float] | None = None
    is_from_simulation: bool = False
    precedes_faults: bool = False

    @property
    def factor(self) -> float:
        """The traffic without the filter, divided by the traffic with it."""
        without, own = self.without_filter, self.with_filter
        return without.bytes_per_node_per_second / own.bytes_per_node_per_second

    def document(self) -> dict[str, Any]:
        """Return the value for a summary's `CUT_KEY`."""
        fields = asdict(self)
        del fields["precedes_faults"]  # the summary has the times of the faults
        return {"factor": self.factor, **fields, "seconds": self.seconds and [*self.seconds]}

    def describe_seconds(self) -> str:
        """Return " from 20 s to 30 s", or "" if the figures cover the whole runs."""
        text = " from {} to {}".format(*map(format_moment, self.seconds)) if self.seconds else ""
        return text + ", before the first fault" * self.precedes_faults

    def describe_price(self) -> str:
        """Return "; accuracy 92% (93% without)", or "" if the accuracy is unknown."""
        own, without = self.with_filter.accuracy, self.without_filter.accuracy
        if own is None or without is None:
            return ""
        return f"; accuracy {format_percent(own)} ({format_percent(without)} without)"

    def describe(self) -> str:
        """Return a sentence without its full stop, which can also be a title."""
        subject = "a simulated node" if self.is_from_simulation else "a node"
        return (
            f"With the filter, {subject} sends {format_less_or_more(self.factor)} than "
            f"without it{self.describe_seconds()}{self.describe_price()}"
        )


def read_cut(summary: Summary) -> TrafficCut | None:
    """Return the traffic cut that a summary has stored, if it was measured."""
    stored = summary.get(CUT_KEY)
    if not stored or stored["factor"] is None:
        return None
    first_fault = min((event["at"] for event in list_events(summary)), default=0)
    return TrafficCut(
        Figures(**stored["with_filter"]),
        Figures(**stored["without_filter"]),
        tuple(stored["seconds"]) if stored["seconds"] else None,
        stored["is_from_simulation"],
        bool(stored["seconds"]) and stored["seconds"][1] <= first_fault,
    )


def not_measured(reason: str) -> dict[str, Any]:
    """Return the value for the `CUT_KEY` of a run whose twin gave no figures."""
    return {"factor": None, "reason": reason}


def has_filtered(summary: Summary) -> bool:
    """Return whether a run has sent metrics, and its filter has skipped any sample."""
    return spreads_metrics(summary) and any(summary.get("filtered", {}).values())


def find_obstacle(summary: Summary) -> str:
    """Return why a run's traffic says nothing about what the protocol needs, or else ""."""
    if is_congested(summary):
        return "a line is saturated"
    if UNDELIVERED.applies(summary):
        return "most updates never arrive"
    return "" if summary[BYTES_KEY] else "nothing is sent"


def list_totals(observer: Observer, nodes: int) -> dict[int, Totals]:
    """Return the totals of a summarised run at the end of each of its windows (ns)."""
    everything, totals = observer.fleet.select(), {}
    for window in observer.windows:
        remaining = observer.tracking.accuracy.durations(everything, window.end)
        totals[window.end] = Totals(
            sum(window.traffic.bytes_sent),
            (nodes * window.end - window.downtime) / 1e9,
            -remaining.within,
            -remaining.total,
        )
    return totals


def compare_with_twin(run: Measured, twin: Measured, is_shortened: bool) -> dict[str, Any]:
    """Return the value for the `CUT_KEY` of a run that has no obstacle.

    Two summaries are compared as they are, unless the twin `is_shortened` or only one of them
    includes its warm-up. Then the figures cover the seconds that both have after their warm-ups.
    """
    if obstacle := find_obstacle(twin.summary):
        return not_measured(f"without the filter, {obstacle}")
    warmups = [(each.summary["start_up"] or {}).get("seconds", 0) for each in (run, twin)]
    if not is_shortened and any(warmups) == all(warmups):
        return TrafficCut(Figures.of(run.summary), Figures.of(twin.summary)).document()
    times = sorted(time for time in run.totals.keys() & twin.totals if time / 1e9 >= max(warmups))
    if times and times[-1] - times[0] >= MIN_SHARED_SHARE * max(twin.totals):
        first, last = times[0], times[-1]
        own, without = (
            Figures.between(each.totals[first], each.totals[last]) for each in (run, twin)
        )
        if own.bytes_per_node_per_second and without.bytes_per_node_per_second:
            return TrafficCut(own, without, (first / 1e9, last / 1e9)).document()
    return not_measured("too little time after the warm-up")

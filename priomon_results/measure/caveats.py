"""Lists the warnings that runs, sweeps and comparisons all give.

A caveat is something that went wrong in a run, or that limits the meaning of its figures. The
summary of a single run adds its own numbers to each; see overview/run.py.
"""

from collections.abc import Callable, Sequence
from typing import NamedTuple

from priomon_results.measure.bottleneck import is_congested
from priomon_results.measure.entry import Summary
from priomon_results.measure.overload import is_overloaded
from priomon_results.measure.pending import count_pending_crashes, is_pending

MIN_COVERAGE = 0.5  # below this, most nodes have not even received each other's first update
ROUNDING_SECONDS = 2  # a warm-up of half a run is rounded up to a probe
# Many nodes imagine a firewall if this share of them, and this number, do so at the same time.
MISTAKEN_SHARE = 0.1
MIN_MISTAKEN_NODES = 3
VERDICT_KEY = "against_simulation"  # of a live run in a sweep; None until that is simulated


class Caveat(NamedTuple):
    """A warning about the runs to which it `applies`: a `mark` for table cells, and its `text`."""

    mark: str
    text: str
    applies: Callable[[Summary], bool]

    def __str__(self) -> str:
        return f"{self.text[0].upper()}{self.text[1:]}."


def _lacks_convergence(summary: Summary) -> bool:
    return summary.get("spreads_metrics", True) and summary.get("convergence_seconds", 0) is None


def _loses_most_updates(summary: Summary) -> bool:
    """Return whether fewer than half of the updates arrived, however late."""
    if not summary.get("spreads_metrics", True):
        return False
    delivery, coverage = summary.get("delivery") or {}, summary.get("coverage_final")
    has_no_median = bool(delivery.get("count")) and delivery["p50"] is None
    if coverage == 0 and summary.get("convergence_seconds") is not None:
        return has_no_median  # no pair of nodes was left at the end
    return has_no_median or (coverage is not None and coverage < MIN_COVERAGE)


def _has_false_deaths(summary: Summary) -> bool:
    detection = summary.get("detection")
    return bool(detection and any(detection["false_deaths"].values()))


def _disagrees(summary: Summary) -> bool:
    verdict = summary.get(VERDICT_KEY)
    return bool(verdict and verdict["outside"]) and not is_overloaded(summary.get("timers"))


def _has_violation(summary: Summary) -> bool:
    return VERDICT_KEY in summary and bool((summary.get("examination") or {}).get("finding"))


def count_incomplete_crashes(summary: Summary) -> int | None:
    """Return how many crashes some node had time to learn of, but did not; None if uncounted."""
    count: int | None = summary["detection"]["never"]["t100"]
    return count and count - count_pending_crashes("t100", summary)


def count_unnoticed_crashes(summary: Summary) -> int:
    """Return how many crashes no node learned of, although there was time."""
    return int(summary["detection"]["unnoticed"]) - count_pending_crashes("first", summary)


def _has_unnoticed_crashes(summary: Summary) -> bool:
    if not (detection := summary.get("detection")):
        return False
    count = count_incomplete_crashes(summary)
    return bool(detection["missed"]) if count is None else count > 0


def _lacks_recovery(summary: Summary) -> bool:
    return summary.get("spreads_metrics", True) and any(
        summary.get(key) and summary[key]["seconds"] is None and not is_pending(key, summary)
        for key in ("recovery", "agreement")
    )


def _is_mostly_warmup(summary: Summary) -> bool:
    """Return whether a warm-up that the scenario did not set took more than half of the run."""
    if not summary.get("start_up") or summary.get("settled") is None:
        return False
    return bool(summary["start_up"]["seconds"] > summary["virtual_seconds"] / 2 + ROUNDING_SECONDS)


def _is_short_for_budget(summary: Summary) -> bool:
    basis = summary.get("budget_basis")
    return bool(basis and basis["seconds"] < basis["needed_seconds"])


def _imagines_firewalls(summary: Summary) -> bool:
    if not (imagined := summary.get("imagined_firewalls")):
        return False
    many = max(MIN_MISTAKEN_NODES, MISTAKEN_SHARE * summary["nodes"])
    return bool(imagined["most_at_once"] >= many)


SPLIT_TREE = Caveat(
    "split tree",
    "the protocol left a connected cluster split into several trees",
    lambda summary: bool((summary.get("tree") or {}).get("split")),
)
IMAGINED_FIREWALLS = Caveat(
    "imagined firewalls",
    "many nodes believed in a firewall that the scenario does not have",
    _imagines_firewalls,
)
SLOW_START = Caveat(
    "slow start",
    "the start was slow, because nodes tried addresses behind firewalls in turn "
    "(`start: seed` avoids that, if all nodes reach one)",
    lambda summary: bool(summary.get("slow_start")),
)
NOT_CONVERGED = Caveat("not converged", "the cluster did not converge", _lacks_convergence)
UNDELIVERED = Caveat(
    "undelivered", "most updates never arrived, so there is no saving", _loses_most_updates
)
FALSE_DEATHS = Caveat(
    "false deaths", "running, reachable nodes were declared dead", _has_false_deaths
)
DELAYED_AGREEMENT = Caveat(
    "delayed agreement",
    "later false deaths, and not the faults, delayed the agreement",
    lambda summary: bool((summary.get("aftermath") or {}).get("delayed_by_false_deaths")),
)
UNNOTICED = Caveat(
    "unnoticed crashes",
    "crashes went unnoticed by some or all nodes, which the median detection time may hide",
    _has_unnoticed_crashes,
)
NOT_RECOVERED = Caveat(
    "not recovered", "the cluster had not recovered from its faults by the end", _lacks_recovery
)
SPLIT = Caveat(
    "split overlay",
    "faults split the overlay, which stops gossip but not probes and reads "
    "(`role: underlay` models a physical cut)",
    lambda summary: bool(summary.get("overlay_split")),
)
SATURATED = Caveat(
    "saturated",
    "a line was the bottleneck and limited the traffic, so there is no saving",
    is_congested,
)
TOO_SHORT = Caveat(
    "too short",
    "there was too little time to reach a steady state before the end or any fault, "
    "so the warm-up may distort the figures",
    lambda summary: summary.get("settled") is False,
)
MOSTLY_WARMUP = Caveat(
    "mostly warm-up",
    "more than half of the time was left out as warm-up "
    "(repeat a run of an earlier release, or else lower `measure.every`)",
    _is_mostly_warmup,
)
ROUGH_BUDGET = Caveat(
    "rough budget", "the time was too short to predict a month's data", _is_short_for_budget
)
SAVES_DATA = Caveat(
    "saves data",
    "a node used its data budget too fast, and slowed down",
    lambda summary: "saving" in (summary.get("budget_basis") or {}),
)
OVERLOADED = Caveat(
    "inconclusive",
    "the host was overloaded, so the result is inconclusive",
    lambda summary: is_overloaded(summary.get("timers")),
)
DISAGREES = Caveat("disagrees", "a live run is outside a tolerance of its simulation", _disagrees)
VIOLATION = Caveat("violation", "a live run violated an invariant of the protocol", _has_violation)
NOT_COMPARED = Caveat(
    "not compared",
    "a live run has not been simulated yet",
    lambda summary: VERDICT_KEY in summary and summary[VERDICT_KEY] is None,
)
AGENT_LOST = Caveat(
    "agent lost",
    "an agent stopped responding, so a live run and its simulation had an unplanned crash",
    lambda summary: VERDICT_KEY in summary and bool(summary.get("killed")),
)
LIVE_CAVEATS = (VIOLATION, NOT_COMPARED, OVERLOADED, DISAGREES)  # the first names a run's outcome
FAULT_CAVEATS = (FALSE_DEATHS, UNNOTICED, NOT_RECOVERED, DELAYED_AGREEMENT, SPLIT)
PROTOCOL_CAVEATS = (SPLIT_TREE, IMAGINED_FIREWALLS)  # wrong states, which explain other caveats
CAVEATS = (
    *PROTOCOL_CAVEATS,
    NOT_CONVERGED,
    SLOW_START,
    UNDELIVERED,
    *FAULT_CAVEATS,
    SATURATED,
    TOO_SHORT,
    MOSTLY_WARMUP,
    ROUGH_BUDGET,
    SAVES_DATA,
    AGENT_LOST,
    *LIVE_CAVEATS,
)
WITHOUT_SAVING = (SATURATED, UNDELIVERED)


def find_caveats(summary: Summary) -> list[Caveat]:
    """Return the caveats that apply to a run."""
    return [caveat for caveat in CAVEATS if caveat.applies(summary)]


def allows_saving(summary: Summary) -> bool:
    """Return whether a run did its job. One that did not sends little, which is no saving."""
    return not any(caveat.applies(summary) for caveat in WITHOUT_SAVING)


def describe_caveats(summaries: Sequence[Summary], when: str = "") -> list[str]:
    """Return a sentence for each caveat of some runs, such as "In 2 of 6 runs, ...".

    `when` tells these runs from others, such as "before the change".
    """
    sentences = []
    for caveat in CAVEATS:
        if count := sum(map(caveat.applies, summaries)):
            runs = f"{count:,} of {len(summaries):,} runs" if len(summaries) > 1 else "the run"
            sentences.append(f"In {runs} {when}".rstrip() + f", {caveat.text}.")
    return sentences

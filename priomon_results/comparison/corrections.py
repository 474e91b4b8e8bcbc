"""Lists the measures that a release has corrected. Stored runs keep their earlier figures."""

import re
from collections.abc import Callable, Sequence
from typing import NamedTuple

from priomon_results.measure.entry import Summary
from priomon_results.measure.names import DETECTION_TIME


class Correction(NamedTuple):
    """What runs from before a `release` got wrong, if it `affects` them.

    The error is too large to compare the `incomparable` measures at all. They stand for the same
    measures of a metric or a group too, such as "cpu: accuracy".
    """

    release: str
    text: str
    affects: Callable[[Summary], object]
    incomparable: Sequence[str] = ()

    def __str__(self) -> str:
        return f"Before {self.release}, {self.text}."

    def rules_out(self, measure: str) -> bool:
        """Return whether the measure with this name cannot be compared across the release."""
        return measure.rpartition(": ")[2] in self.incomparable

    def is_missing_in(self, code_version: str) -> bool:
        """Return whether a version is older than the correction."""
        return _parse_release(code_version) < _parse_release(self.release)


def _has_alarms(summary: Summary) -> bool:
    return bool((summary.get("alarm_seconds") or {}).get("count"))


def _has_downtime(summary: Summary) -> bool:
    if "fault_groups" not in summary:  # before 0.9.0
        return bool(summary.get("faults"))
    kinds = {group["kind"] for group in summary["fault_groups"]}
    return bool(summary.get("churn") or kinds & {"crash", "leave"})


def _has_early_fault(summary: Summary) -> bool:
    has_fault = summary.get("faults") or summary.get("spike_groups")
    return bool(has_fault) and summary.get("settled") is False and not summary.get("start_up")


def _has_early_restart(summary: Summary) -> bool:
    """Return whether a node may have come back while its peers were still noticing its crash."""
    return bool(summary.get("churn") and summary.get("detection")) or any(
        group["lasted_seconds"]["min"] < 2 * (group["detection"].get("seconds") or 0)
        for group in summary.get("fault_groups", ())
        if group["kind"] == "crash" and group.get("lasted_seconds") and group.get("detection")
    )


VARYING_WAIT = Correction(
    "0.12.0",
    "all changes of a node waited equally long for a sample, so reaction times, accuracy and "
    "errors are not comparable",
    lambda summary: (summary.get("truth") or {}).get("against") == "workload",
    [
        "reaction time p50",
        "reaction time p99",
        "accuracy",
        "alarm reaction time p50",
        "alarm reaction time p99",
        "alarm accuracy",
        "mean error",
        "rms error",
        "true error p99",
    ],
)
CORRECTIONS = (
    Correction(
        "0.11.0",
        "the data budget used included the start, so it is not comparable",
        lambda summary: summary.get("budget_used"),
        ["data budget used max"],
    ),
    Correction(
        "0.11.0",
        "the accuracy and reaction time of alarms also counted nodes that got only the all-clear",
        _has_alarms,
    ),
    Correction("0.11.0", "the busiest node's rate included its downtime", _has_downtime),
    Correction("0.11.0", "an early fault left the warm-up in all figures", _has_early_fault),
    Correction(
        "0.12.0",
        "a group did not take the recorded machines that are named after it",
        lambda summary: summary.get("node_groups") and summary.get("replayed_machines"),
    ),
    VARYING_WAIT,
    Correction(
        "0.14.0",
        "a `degrade` with 100% loss did not count as a cut, so its verdicts were false deaths",
        lambda summary: (
            any(group["kind"] == "degrade" for group in summary.get("fault_groups", ()))
            and any((summary.get("detection") or {}).get("false_deaths", {}).values())
        ),
    ),
    Correction(
        "0.14.0",
        "probes could be in step with the rounds, which biased the age, the lags of single nodes "
        "and the error against the samples",
        lambda summary: summary.get("age_seconds"),
    ),
    Correction(
        "0.14.0",
        "the detection time and `seconds_to_all` left out the peers that first heard of a restart, "
        "so they are not comparable",
        _has_early_restart,
        [DETECTION_TIME, "all hold it dead"],
    ),
    Correction(
        "0.14.0",
        "a trace's idle shares and counters could be replayed unconverted, and its machines be "
        "merged or given to other nodes",
        lambda summary: summary.get("replayed_machines"),
    ),
)


def find_corrections(*sides: tuple[str, Sequence[Summary]]) -> list[Correction]:
    """Return the corrections that lie between two sides, given as a code version and summaries."""
    (old, summaries), (new, _) = sorted(sides, key=lambda side: _parse_release(side[0]))
    return [
        correction
        for correction in CORRECTIONS
        if correction.is_missing_in(old)
        and not correction.is_missing_in(new)
        and any(map(correction.affects, summaries))
    ]


def _parse_release(version: str) -> list[int]:
    return [int(number) for number in re.findall(r"\d+", version)[:3]]

"""Records the states of all checks in the uptime log and in the history."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from typing import TYPE_CHECKING

from priomon_core.alerting.freshness import CATCH_UP_NS
from priomon_core.config import SECOND
from priomon_core.metrics import Metric
from priomon_monitor.checks.uptime import UptimeLog, availability_of
from priomon_monitor.checks.views import CheckView
from priomon_monitor.history.timeline import subject_key

if TYPE_CHECKING:
    from priomon_monitor.history.service import History
    from priomon_node.agent import Agent

INTERVAL_NS = 5 * SECOND
# The series that the history has for each shared check and heartbeat.
METRICS = (
    Metric("uptime", "%", 0.1),
    Metric("response_time", "ms", 1.1, scale="log", floor=0.1),
)


class CheckRecorder:
    """Records the states of all checks at regular intervals.

    `rows` returns the current states. They are trusted only while `sees_majority` returns True,
    meaning that this agent can reach most machines. `pop_slowest` returns the highest response
    times of this machine's own probes since its last call, by check.
    """

    def __init__(
        self,
        agent: Agent,
        rows: Callable[[], Sequence[CheckView]],
        sees_majority: Callable[[], bool],
        uptime: UptimeLog,
        history: History | None,
        pop_slowest: Callable[[], Mapping[str, float]] = dict,
    ) -> None:
        self._agent = agent
        self._rows = rows
        self._sees_majority = sees_majority
        self._uptime = uptime
        self._history = history
        self._pop_slowest = pop_slowest
        self._response_times: dict[str, set[float]] = {}  # of each check's machines, last time
        self._due_at = agent.started_ns + CATCH_UP_NS

    def poll(self) -> None:
        """Record the checks' states if a new sample is due. Call this once a second."""
        now = self._agent.now_ns()
        if now < self._due_at:
            return
        self._due_at = now + INTERVAL_NS - SECOND // 2  # calls can be slightly early
        is_current = self._agent.last_round is not None and self._sees_majority()
        rows = self._rows() if is_current else ()
        clock = self._agent.cluster_clock
        is_dated = clock is None or clock.store_offset == clock.offset  # no step is in doubt
        self._uptime.record(rows if is_dated else (), now / SECOND, self._agent.unix_time())
        own_times = self._pop_slowest()
        if self._history is not None:
            self._record_history(self._history, rows, own_times)

    def _record_history(
        self, history: History, rows: Sequence[CheckView], own_times: Mapping[str, float]
    ) -> None:
        """Record the median response time of each check, and each slower new one as a peak."""
        values, peaks = {}, {}
        previous, self._response_times = self._response_times, {}
        for row in rows:
            availability = availability_of(row)
            # A machine's own checks are metrics of that machine, which the history has already.
            if row["node"] is not None or availability is None:
                continue
            subject = subject_key(subject_kind(row), row["name"])
            values[subject] = 100 * availability, _to_milliseconds(row["response_seconds"])
            times = {seconds for each in row["results"] if (seconds := each["response_seconds"])}
            self._response_times[row["name"]] = times
            new_times = times - previous.get(row["name"], set())
            slowest = max([own_times.get(row["name"], 0.0), *new_times])
            peaks[subject] = None, _to_milliseconds(slowest or None)
        history.record_subjects(METRICS, values, peaks)


def describe_metrics() -> list[dict[str, str]]:
    """Return the name, unit and scale of each series in a check's history."""
    return [{"name": metric.name, "unit": metric.unit, "scale": metric.scale} for metric in METRICS]


def subject_kind(row: CheckView) -> str:
    """Return "heartbeat" or "check": the kind that alerts and the history use for this row."""
    return "heartbeat" if row["kind"] == "heartbeat" else "check"


def _to_milliseconds(seconds: float | None) -> float | None:
    return None if seconds is None else 1000 * seconds

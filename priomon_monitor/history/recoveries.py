"""Finds the healthy time within open incidents.

An episode stays open for a while after its condition has ended, so that a flapping one is sent only
once. The history follows this agent's alert instead, which ends and returns with the condition.
When it returns, a row records the healthy time before, at the time of the relapse:

    kind   healthy KEY
    text   START

Agents date these rows differently, and a backfill mixes them, so readers take their union.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, field

from priomon_core.alerting.ledger import Ledger
from priomon_core.config import SECOND
from priomon_monitor.history.blocks import HistoryEvent
from priomon_monitor.history.timeline import shorten
from priomon_node.agent import Agent

HEALTHY_PREFIX = "healthy "

Period = tuple[int, int | None]  # the end is None while it lasts


@dataclass(eq=False)
class Recoveries:
    """Follows the alerts of the open episodes.

    `find_period` returns an alert's times (ns), and `find_reason` why it has ended.
    """

    agent: Agent
    ledger: Ledger
    find_period: Callable[[str], Period | None]
    find_reason: Callable[[str], str]
    # The ends of the alerts that were resolved at the last look (ns).
    _ended_at: dict[str, int] = field(default_factory=dict)

    def find_end(self, incident: str) -> int | None:
        """Return the Unix time at which an open incident's condition ended, if it has."""
        return self._to_unix(self._ended_at[incident]) if incident in self._ended_at else None

    def pop_relapses(self) -> list[HistoryEvent]:
        """Return a row for each condition that has returned since the last call."""
        periods = {key: it for key in self.ledger.firing if (it := self.find_period(key))}
        rows = []
        for key, (since, ended) in periods.items():
            if since > self._ended_at.get(key, since) and since != ended:
                start, end = self._to_unix(self._ended_at[key]), self._to_unix(since)
                rows.append(HistoryEvent(float(end), "", shorten(HEALTHY_PREFIX + key), str(start)))
        self._ended_at = {key: end for key, (_, end) in periods.items() if end is not None}
        return rows

    def _to_unix(self, at: int) -> int:
        return round(self.agent.store_time() - (self.agent.now_ns() - at) / SECOND)


def index_healthy_periods(rows: Iterable[HistoryEvent]) -> dict[str, list[tuple[int, int]]]:
    """Return the healthy periods among the rows of incidents, by incident and in order."""
    periods: dict[str, list[tuple[int, int]]] = {}
    for at, _, kind, text in rows:
        if kind.startswith(HEALTHY_PREFIX) and text.isdecimal():
            periods.setdefault(kind.removeprefix(HEALTHY_PREFIX), []).append((int(text), int(at)))
    return {incident: sorted(each) for incident, each in periods.items()}


def subtract_periods(whole: Period, healthy: Iterable[tuple[int, int]]) -> Iterator[Period]:
    """Yield the parts of an incident in which its condition held. `healthy` must be in order."""
    start, end = whole
    for since, until in healthy:
        if since >= whole[0] and (end is None or until <= end) and since < until:
            if since > start:
                yield start, since
            start = max(start, until)
    yield start, end

"""Derives the parts of the status page from a report: its headline, days, incidents and windows.

An outage that no agent with a majority observed for over a minute is listed as two incidents.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from heapq import nlargest
from itertools import chain
from math import floor
from typing import Literal, NamedTuple

from priomon_core.helpers.formatting import format_names
from priomon_monitor.alerts.maintenance import Window
from priomon_monitor.checks.uptime_record import DAY_SECONDS, DAYS, MAX_OUTAGES, Totals
from priomon_monitor.status.report import Report, Service, State

MAX_INCIDENTS = 100
MINOR_DOWNTIME_UPTIME = 0.99  # a day with less uptime is drawn as a major outage
FULL_DAY_COVERAGE = 0.9  # a day of which less was observed is drawn as incomplete
# A check that is down is recorded every few seconds, so an older outage is not the current one.
ONGOING_SECONDS = 60
MAX_LEAD_SECONDS = 60  # what begins further in the future was recorded with a wrong clock

_HEADLINES = {  # for one service, and for several
    State.DOWN: ("{} is down", "{} are down"),
    State.DEGRADED: ("{} is degraded", "{} are degraded"),
    State.UNKNOWN: ("The status of {} is unknown",) * 2,
    State.MAINTENANCE: ("{} is under maintenance", "{} are under maintenance"),
}


class Day(NamedTuple):
    """One bar of a service's uptime. `start` is midnight UTC in Unix seconds."""

    start: int
    totals: Totals
    level: Literal["up", "minor", "major", "none"]
    is_partial: bool


class Incident(NamedTuple):
    """An outage of the service `name`, in Unix seconds. Without a name, nothing was observed."""

    start: int
    end: int
    name: str
    has_ended: bool
    """Whether the service has been observed since. If not, it may still be down."""
    is_ongoing: bool


def worst_state(states: Iterable[State]) -> State:
    """Return the worst of some states."""
    return min(states, key=list(State).index)


def headline(report: Report) -> tuple[State, str]:
    """Return the overall state, and a sentence that says it."""
    state = worst_state(service.state for service in report.services)
    if not report.is_current:
        return State.UNKNOWN, "The current status is unknown"
    if state is State.OPERATIONAL:
        if report.is_complete:
            return state, "All services are operational"
        return State.UNKNOWN, "Some services may be missing from this page"
    names = [full_name(report, each) for each in report.services if each.state is state]
    subject = format_names(names) if len(names) <= 2 else f"{len(names)} services"
    return state, _HEADLINES[state][len(names) > 1].format(subject)


def full_name(report: Report, service: Service) -> str:
    """Return a service's name, followed by its group if another service has the same name."""
    is_shared = any(each.name == service.name and each is not service for each in report.services)
    return f"{service.name} ({service.group})" if is_shared and service.group else service.name


def list_days(
    service: Service, now: float, unobserved: Sequence[tuple[int, int]] = ()
) -> Iterator[Day]:
    """Yield the last 90 days, ending with today. A day with an `unobserved` period is partial."""
    interrupted = {time // DAY_SECONDS for period in unobserved for time in period}
    for day in _last_days(now):
        start, totals = day * DAY_SECONDS, service.record.days.get(day, Totals())
        is_partial = totals.observed < FULL_DAY_COVERAGE * min(now - start, DAY_SECONDS)
        is_partial |= day in interrupted
        if totals.uptime is None:
            yield Day(start, totals, "none", False)
        elif not totals.down:
            yield Day(start, totals, "up", is_partial)
        elif totals.uptime >= MINOR_DOWNTIME_UPTIME:
            yield Day(start, totals, "minor", is_partial)
        else:
            yield Day(start, totals, "major", is_partial)


def total_of(service: Service, now: float) -> Totals:
    """Return the uptime and downtime of the last 90 days."""
    days = _last_days(now)
    totals = [each for day, each in service.record.days.items() if day in days]
    return Totals(sum(each.up for each in totals), sum(each.down for each in totals))


def _last_days(now: float) -> range:
    today = int(now // DAY_SECONDS)
    return range(today - DAYS + 1, today + 1)


def format_uptime(totals: Totals) -> str:
    """Format an uptime as a percentage. It is rounded down, so 100% means no downtime at all."""
    if not totals.observed:
        return "no data"
    if not totals.down:
        return "100%"
    return f"{floor(10_000 * totals.up / totals.observed) / 100:g}%"


def list_incidents(report: Report) -> tuple[list[Incident], bool]:
    """Return the incidents of the last 90 days, latest first, and whether some are omitted."""
    since, until = report.now - DAYS * DAY_SECONDS, report.now + MAX_LEAD_SECONDS
    incidents = chain(
        (each for service in report.services for each in _incidents_of(report, service)),
        (Incident(*period, "", has_ended=True, is_ongoing=False) for period in report.unobserved),
    )
    latest = nlargest(
        MAX_INCIDENTS + 1,
        (each for each in incidents if each.end > since and each.start < until),
        key=lambda incident: (incident.is_ongoing, incident.start),
    )
    records = (service.record for service in report.services)
    is_full = any(
        len(each.outages) == MAX_OUTAGES and each.outages[0].start > since for each in records
    )
    return latest[:MAX_INCIDENTS], is_full or len(latest) > MAX_INCIDENTS


def _incidents_of(report: Report, service: Service) -> Iterator[Incident]:
    name, record = full_name(report, service), service.record
    until = report.now + MAX_LEAD_SECONDS
    observed_until = max((each.end for each in record.intervals if each.start < until), default=0)
    for start, end in record.outages:
        has_ended = end < observed_until
        is_recent = report.now - end <= ONGOING_SECONDS
        yield Incident(start, end, name, has_ended, service.state is State.DOWN and is_recent)


def list_maintenance(report: Report) -> list[tuple[Window, list[str]]]:
    """Return the current and coming maintenance windows, each with the names of its services."""
    names = defaultdict(list)
    for service in report.services:
        for window in service.maintenance:
            names[window].append(full_name(report, service))
    return sorted(names.items())

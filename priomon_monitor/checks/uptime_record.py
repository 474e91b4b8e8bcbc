"""The uptime of one check, in a form that agents can merge without counting any time twice.

A record has a counter for each of the last 90 days (UTC), and a list of intervals that says exactly
which parts of the last 24 hours were observed. Time is counted only if no interval covers it yet,
whether this agent observed it or a peer did. Merging is therefore idempotent.

A record also lists the latest outages. Merging forms the union of two such lists.

Beyond those 24 hours, a day's counter comes from the agent that observed most of that day.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from sys import maxsize
from typing import Any, NamedTuple

DAY_SECONDS = 86_400
DAYS = 90
SHOWN_DAYS = 30
MAX_INTERVALS = 200
MAX_OUTAGES = 50
OUTAGE_GAP_SECONDS = 60  # outages that are at most this far apart count as one
DIGITS = 6


class Interval(NamedTuple):
    """An observed period in Unix seconds, and the share of it in which the check was up."""

    start: int
    end: int
    availability: float

    def totals(self) -> Totals:
        """Return the seconds of uptime and downtime in this interval."""
        seconds = self.end - self.start
        return Totals(seconds * self.availability, seconds * (1 - self.availability))


class Outage(NamedTuple):
    """A period in Unix seconds in which the check was observed to be down."""

    start: int
    end: int


class Totals(NamedTuple):
    """Seconds of uptime and downtime."""

    up: float = 0.0
    down: float = 0.0

    @property
    def observed(self) -> float:
        """The seconds in which the state was known."""
        return self.up + self.down

    @property
    def uptime(self) -> float | None:
        """The share of the observed time that was up, or None if nothing was observed."""
        return round(self.up / self.observed, DIGITS) if self.observed else None


class Summary(NamedTuple):
    """The fields of the same names in a check's API row."""

    uptime: dict[str, float | None]
    observed_seconds: dict[str, int]
    days: list[float | None]


@dataclass(slots=True)
class Record:
    """The uptime of one check.

    Old entries are dropped by count and not by age, so that a wrong clock cannot erase the record.
    """

    intervals: list[Interval] = field(default_factory=list)  # ordered, and without overlaps
    days: dict[int, Totals] = field(default_factory=dict)  # by days since 1970
    outages: list[Outage] = field(default_factory=list)  # ordered, and without overlaps

    def add(self, interval: Interval, now: int) -> None:
        """Count the parts of an interval that are not yet covered. `now` is in Unix seconds."""
        for part in list(self._uncovered_parts(interval)):
            self._insert(part)
            for day in range(part.start // DAY_SECONDS, (part.end - 1) // DAY_SECONDS + 1):
                (piece,) = _clip([part], day * DAY_SECONDS, (day + 1) * DAY_SECONDS)
                self.days[day] = _sum((self.days.get(day, Totals()), piece.totals()))
        if interval.availability == 0 and interval.start < interval.end:
            self._add_outages([Outage(interval.start, interval.end)])
        self._limit_size(now)

    def merge(self, other: Record, now: int) -> None:
        """Add what another agent has observed and this one has not.

        Before the last 24 hours, it is unknown which parts of a day each agent observed. The
        counter that covers more of the day is then used.
        """
        for interval in other.recent_intervals(now):
            self.add(interval, now)
        for day, totals in other.days.items():
            if totals.observed > self.days.get(day, Totals()).observed:
                self.days[day] = totals
        self._add_outages(other.outages)
        self._limit_size(now)

    def begins_before(self, moment: float) -> bool:
        """Return whether the check is known to have been observed before a Unix time."""
        has_earlier_day = any(day < moment // DAY_SECONDS for day in self.days)
        return has_earlier_day or any(interval.start < moment for interval in self.intervals)

    def split(self, moment: int) -> tuple[Record, Record]:
        """Return the parts of this record before and after a Unix time."""
        day = moment // DAY_SECONDS
        earlier = Record(
            list(_clip(self.intervals, 0, moment)),
            {each: totals for each, totals in self.days.items() if each <= day},
            [Outage(start, min(end, moment)) for start, end in self.outages if start < moment],
        )
        later = Record(
            list(_clip(self.intervals, moment, maxsize)),
            {each: totals for each, totals in self.days.items() if each > day},
            [Outage(max(start, moment), end) for start, end in self.outages if end > moment],
        )
        # Only the intervals tell which part of that day's counter is from after the moment.
        rest = _sum(part.totals() for part in _clip(later.intervals, 0, (day + 1) * DAY_SECONDS))
        if rest.observed:
            up, down = self.days.get(day, rest)
            earlier.days[day] = Totals(max(up - rest.up, 0), max(down - rest.down, 0))
            later.days[day] = rest
        return earlier, later

    def recent_intervals(self, now: int) -> list[Interval]:
        """Return the observed parts of the 24 hours before `now`."""
        return list(_clip(self.intervals, now - DAY_SECONDS, now))

    def by_step(self, starts: range) -> list[float | None]:
        """Return the uptime in each step of a range of Unix times, or None if it is unknown."""
        relevant = list(_clip(self.intervals, starts.start, starts.stop))
        return [
            _sum(part.totals() for part in _clip(relevant, start, start + starts.step)).uptime
            for start in starts
        ]

    def summarize(self, now: int) -> Summary:
        """Return the uptime of the last 1, 30 and 90 days, and that of each recent day."""
        today = now // DAY_SECONDS
        unobserved = Totals()
        days = [self.days.get(day, unobserved) for day in range(today - DAYS + 1, today + 1)]
        periods = {
            "1d": _sum(interval.totals() for interval in self.recent_intervals(now)),
            "30d": _sum(days[-SHOWN_DAYS:]),
            "90d": _sum(days),
        }
        return Summary(
            {period: totals.uptime for period, totals in periods.items()},
            {period: round(totals.observed) for period, totals in periods.items()},
            [totals.uptime for totals in days[-SHOWN_DAYS:]],
        )

    def to_json(self) -> list[Any]:
        """Return the lists of intervals, days and outages.

        Their items are [start, end, availability], [day, seconds up, seconds down], [start, end].
        """
        return [
            [[start, end, round(share, DIGITS)] for start, end, share in self.intervals],
            [[day, round(up), round(down)] for day, (up, down) in self.days.items()],
            [list(outage) for outage in self.outages],
        ]

    @classmethod
    def from_json(
        cls, intervals: Iterable[Any], days: Iterable[Any], outages: Iterable[Any] = ()
    ) -> Record:
        """Parse the lists that `to_json` returns. Raises `ValueError` or `TypeError`."""
        record = cls()
        previous_end = 0
        for start, end, share in intervals:
            if not (previous_end <= int(start) < int(end) and 0 <= share <= 1):
                raise ValueError(f"expected an ordered interval, found {[start, end, share]}")
            record.intervals.append(Interval(int(start), int(end), float(share)))
            previous_end = int(end)
        for day, up, down in days:
            if int(up) < 0 or int(down) < 0:
                raise ValueError(f"expected seconds, found {up!r} and {down!r}")
            record.days[int(day)] = Totals(float(up), float(down))
        record._add_outages(Outage(int(start), int(end)) for start, end in outages)
        return record

    def _add_outages(self, outages: Iterable[Outage]) -> None:
        joined: list[Outage] = []
        for start, end in sorted([*self.outages, *outages]):
            if joined and start <= joined[-1].end + OUTAGE_GAP_SECONDS:
                joined[-1] = Outage(joined[-1].start, max(end, joined[-1].end))
            else:
                joined.append(Outage(start, end))
        self.outages = joined[-MAX_OUTAGES:]

    def _uncovered_parts(self, interval: Interval) -> Iterator[Interval]:
        start, end, share = interval
        if self.intervals and start < self.intervals[-1].end:
            for covered in _clip(self.intervals, start, end):
                if start < covered.start:
                    yield Interval(start, covered.start, share)
                start = covered.end
        if start < end:
            yield Interval(start, end, share)

    def _insert(self, new: Interval) -> None:
        """Insert an interval that overlaps no other, and join it to neighbours of equal value."""
        intervals = self.intervals
        index = len(intervals)
        while index and intervals[index - 1].start > new.start:
            index -= 1
        intervals.insert(index, new)
        for later in (index + 1, index):
            if 0 < later < len(intervals):
                first, second = intervals[later - 1 : later + 1]
                if (first.end, first.availability) == (second.start, second.availability):
                    intervals[later - 1 : later + 1] = [first._replace(end=second.end)]

    def _limit_size(self, now: int) -> None:
        while len(self.days) > DAYS:
            del self.days[max(self.days, key=lambda day: abs(day - now // DAY_SECONDS))]
        intervals = self.intervals
        while len(intervals) > MAX_INTERVALS:
            if intervals[0].end <= now - DAY_SECONDS:
                del intervals[0]
                continue
            # Average the two neighbours that are closest together, which keeps the totals.
            later = min(
                range(1, len(intervals)), key=lambda i: intervals[i].end - intervals[i - 1].start
            )
            first, second = intervals[later - 1 : later + 1]
            totals = _sum((first.totals(), second.totals()))
            end = first.start + round(totals.observed)
            intervals[later - 1 : later + 1] = [
                Interval(first.start, end, totals.up / totals.observed)
            ]


def _clip(intervals: Iterable[Interval], since: int, until: int) -> Iterator[Interval]:
    """Yield the parts of the intervals that lie between two times."""
    for start, end, share in intervals:
        if start < until and end > since:
            yield Interval(max(start, since), min(end, until), share)


def _sum(parts: Iterable[Totals]) -> Totals:
    return Totals(*map(sum, zip(*parts, strict=True)))

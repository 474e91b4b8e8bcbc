"""What an agent costs its machine, and what it spends of its data budget.

The budget counts all datagrams in a calendar month, both ways, as a network interface counts them,
and across restarts. An agent that is ahead of its share tells its neighbours less (see
priomon_core/data_budget.py), so that the month ends within the budget. HTTP is not counted: an
agent sends nothing by itself there, apart from messages to people.

A clock that jumps to another month may be wrong before the jump or after it. So the month that it
leaves is remembered, and goes on if the clock comes back. A jump backwards keeps the count.
"""

from __future__ import annotations

import time
from collections.abc import Callable
from functools import lru_cache
from pathlib import Path
from resource import getpagesize
from typing import TYPE_CHECKING, Any, NamedTuple

from priomon_core.config import SECOND, UDP_IPV4_HEADERS
from priomon_core.data_budget import budget_for, throttle_factor
from priomon_node.measure import read_or_empty
from priomon_node.settings.values import format_megabytes
from priomon_node.state import SavedFile, Stored, unchanged

if TYPE_CHECKING:
    from priomon_node.agent import Agent

SAVE_INTERVAL_SECONDS = 60  # seconds between two times that it is remembered
MAX_VALUE_AGE_NS = 15 * 60 * SECOND  # ns; a budget under which values get older is called too small
CLOCK_JUMP_SECONDS = 3600  # seconds between two looks from which the clock may have been set
MAX_SAVED_MONTHS = 4  # that are remembered


class Month(NamedTuple):
    """A month, such as 2026-06, in which bytes have been counted `since` a time (Unix seconds)."""

    month: str
    since: float
    spent_bytes: int


def _months(content: Any) -> list[Month]:
    months = [
        Month(str(each["month"]), float(each["since"]), int(each["spent_bytes"]))
        for each in (content, *content.get("left", ()))
    ]
    for each in months:
        _bounds(each.month)  # raises ValueError if it is no month
    return months


FILE = Stored("data.json", _months, (unchanged,))


class DataUsage:
    """Counts for `agent`, which has so many bytes a month, 0 without a budget.

    `report` is told of a budget that is too small.
    """

    def __init__(
        self,
        agent: Agent,
        budget: int,
        report: Callable[..., None],
        clock: Callable[[], float] = time.time,
    ) -> None:
        self.budget = budget
        self._agent = agent
        self._report = report
        self._clock = clock
        self._looked: float | None = None  # when, by the clock
        self._months = [
            Month(_month(clock()), clock(), 0)
        ]  # this one, then those that the clock left; each without `agent.interface_bytes`
        self._warned = False

    def set_budget(self, budget: int) -> None:
        """Keep to another budget from now on."""
        self.budget, self._agent.node.strategy.thrift = budget, 1

    @property
    def spent_bytes(self) -> int:
        """Bytes spent this month."""
        return self._months[0].spent_bytes + self._agent.interface_bytes

    @property
    def required_budget(self) -> int | None:
        """The smallest budget that suits the cluster, if this one does not; else None."""
        replica = self._agent.replica
        fits = replica.pace(replica.key) <= MAX_VALUE_AGE_NS
        return None if fits else budget_for(MAX_VALUE_AGE_NS, replica.roster_size, replica.metered)

    def status(self) -> dict[str, Any]:
        """{spent_bytes, budget_bytes, smallest_bytes}: of this month; the others are null without a
        budget, or if it is large enough.
        """
        return {
            "spent_bytes": self.spent_bytes,
            "budget_bytes": self.budget or None,
            "smallest_bytes": self.required_budget,
        }

    def restore(self, saved: list[Month] | None) -> None:
        """Go on counting where the last start ended."""
        self._months = saved or self._months
        self._follow_clock(self._clock())

    @property
    def saved_file(self) -> SavedFile:
        """What the next start needs."""
        return SavedFile(FILE, self._content, lambda: self._clock() // SAVE_INTERVAL_SECONDS)

    def _content(self) -> dict[str, Any]:
        this, *left = (
            each._replace(spent_bytes=each.spent_bytes + self._agent.interface_bytes)._asdict()
            for each in self._months
        )
        return this | {"left": left}

    def _follow_clock(self, now: float) -> None:
        """Go to the month that the clock shows."""
        this, looked, self._looked = self._months[0], self._looked, now
        begin, end = _bounds(this.month)
        if begin <= now < end:
            if now < this.since:
                self._months[0] = this._replace(since=now)
            return
        name = _month(now)
        new = (
            Month(name, now, -self._agent.interface_bytes)
            if now >= end
            else Month(name, _bounds(name)[0], this.spent_bytes)
        )
        if looked is not None and 0 < now - looked < CLOCK_JUMP_SECONDS:
            self._months = [new]
        else:
            self._months = [each for each in self._months if each.month == name] or [
                new,
                *self._months,
            ][:MAX_SAVED_MONTHS]

    def update(self) -> None:
        """Begin a new month if it has come, and slow down or go on as usual; to be called once a
        second.
        """
        self._follow_clock(now := self._clock())
        if not self.budget:
            return
        month, since, _ = self._months[0]
        begin, end = _bounds(month)
        share = self.budget * (now - max(begin, since)) / (end - begin)
        self._agent.node.strategy.thrift = throttle_factor(self.spent_bytes, share, self.budget)
        if (smallest := self.required_budget) is None:
            self._warned = False
        elif not self._warned:
            self._warned = True
            nodes = self._agent.replica.roster_size
            effect = f"values will be more than {MAX_VALUE_AGE_NS // SECOND // 60} minutes old"
            advice = f"{effect}; give it at least --data {format_megabytes(smallest)}/month"
            self._report(
                "data budget is too small",
                budget=f"{format_megabytes(self.budget)}/month",
                nodes=nodes,
                advice=advice,
            )


def _month(now: float) -> str:
    return time.strftime("%Y-%m", time.localtime(now))


@lru_cache(maxsize=1)
def _bounds(month: str) -> tuple[float, float]:
    """When a month begins and ends (Unix seconds)."""
    year, number = map(int, month.split("-"))
    # Month 13 is the next January.
    begin, end = (time.mktime((year, each, 1, 0, 0, 0, 0, 0, -1)) for each in (number, number + 1))
    return begin, end


def process_memory() -> tuple[int, int]:
    """Bytes of memory that this process has reserved, and those that it uses. psutil would add 1
    MB.
    """
    reserved, used = (read_or_empty(Path("/proc/self/statm")) or "0 0").split()[:2]
    return int(reserved) * getpagesize(), int(used) * getpagesize()


class ResourceUsage:
    """Measures when it is asked, so it costs nothing itself.

    It counts from when the agent serves, without what its start took.
    """

    def __init__(self) -> None:
        self._began, self._used = time.monotonic(), time.process_time()

    def __call__(self, agent: Agent) -> dict[str, Any]:
        """{sent_bytes_per_second, received_bytes_per_second, cpu_percent, memory_bytes}: means
        since the start, and the memory now.

        `cpu_percent` is a share of one core.
        """
        counters, seconds = agent.counters, max((agent.now_ns() - agent.started_ns) / SECOND, 1.0)

        def rate(way: str) -> float:
            return round(
                (
                    counters.get(f"bytes_{way}", 0)
                    + UDP_IPV4_HEADERS * counters.get(f"datagrams_{way}", 0)
                )
                / seconds,
                1,
            )

        return {
            "sent_bytes_per_second": rate("sent"),
            "received_bytes_per_second": rate("received"),
            "cpu_percent": round(
                100 * (time.process_time() - self._used) / max(time.monotonic() - self._began, 1.0),
                2,
            ),
            "memory_bytes": process_memory()[1],
        }

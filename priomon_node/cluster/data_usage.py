"""Tracks an agent's use of its monthly data budget, and of CPU, memory and bandwidth.

The budget covers all datagrams sent and received in a calendar month, including headers, and the
HTTP requests between agents. The count survives restarts, and starts anew when a machine gets a
budget. priomon_core/budget/account.py keeps the limit.

When the clock jumps to another month, either the old time or the new time may be wrong. The byte
count of the old month is therefore kept, and resumes if the clock returns to that month. After a
jump backwards, the new month starts with the current byte count, and as long ago as the budget
needs to pay for it. A machine that boots in 1970 thus does not start to save.
"""

from __future__ import annotations

import time
from collections.abc import Callable
from functools import lru_cache
from typing import Any, NamedTuple

from priomon_core.budget.account import Hold
from priomon_core.budget.data_budget import RESERVE_SHARE, budget_for
from priomon_core.config import SECOND, UDP_IPV4_HEADERS
from priomon_core.state.identity import Address
from priomon_node.agent import Agent
from priomon_node.cluster.saving import describe_saving
from priomon_node.platform.processes import process_memory
from priomon_node.settings.values import format_megabytes
from priomon_node.state.directory import SavedFile, Stored, unchanged

SAVE_INTERVAL_SECONDS = 60
SAVES_PER_RESERVE = 100  # so that a machine that keeps crashing counts its bytes too
MAX_VALUE_AGE_NS = 15 * 60 * SECOND  # a budget that lets values get older is reported as too small
CLOCK_JUMP_SECONDS = 3600  # a longer gap between two updates may mean that the clock was set
MAX_SAVED_MONTHS = 4
REJOIN_COMPARISONS = 3  # fetch the shared entries that saving has withheld


class Month(NamedTuple):
    """The bytes used in a month, such as "2026-06", counted from the Unix time `since`."""

    month: str
    since: float
    spent_bytes: int


class Saved(NamedTuple):
    """The content of data.json. The `hold` counts from the Unix time `saved_at`."""

    months: list[Month]
    had_budget: bool = True
    hold: Hold = Hold()
    saved_at: float = 0.0


def _parse(content: Any) -> Saved:
    months = []
    for entry in (content, *content.get("left", ())):
        month = Month(str(entry["month"]), float(entry["since"]), int(entry["spent_bytes"]))
        _month_bounds(month.month)  # raises ValueError if the name is invalid
        months.append(month)
    saved = Saved(months, bool(content.get("metered", True)))
    if not (hold := content.get("hold")):
        return saved
    peers = frozenset(Address(str(host), int(port)) for host, port in hold["peers"])
    wait, price, timeout = map(int, hold["ns"])
    alarms, is_gateway = tuple(hold.get("alarms", ())), bool(hold.get("gateway"))
    kept = Hold(wait, price, timeout, peers, bool(hold["saving"]), alarms, is_gateway)
    return saved._replace(hold=kept, saved_at=int(hold["at"]))


FILE = Stored("data.json", _parse, (unchanged,))


class DataUsage:
    """Counts an agent's traffic, and settles its account.

    `budget` is in bytes per month, and 0 means unlimited. `clock` returns Unix seconds.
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
        self._last_update: float | None = None
        # The current month, followed by any months that a clock jump interrupted. Add
        # `agent.interface_bytes` to a month's `spent_bytes` to get its total.
        self._months = [Month(_month_name(clock()), clock(), 0)]
        self._had_budget = bool(budget)  # at the last update
        self._has_warned = False
        self._described: object = None  # see `_describe`
        self.saving: str | None = None
        """The cause and the price of overspending the budget, or None while it is kept."""

    def set_budget(self, budget: int) -> None:
        """Set the monthly data budget in bytes."""
        self.budget = budget

    @property
    def spent_bytes(self) -> int:
        """The bytes used this month."""
        return self._months[0].spent_bytes + self._agent.interface_bytes

    @property
    def required_budget(self) -> int | None:
        """The smallest monthly data budget that would suffice, or None if the current one does."""
        replica = self._agent.replica
        if replica.base_pace(replica.key) <= MAX_VALUE_AGE_NS:
            return None
        return budget_for(MAX_VALUE_AGE_NS, replica.roster_size, replica.metered)

    def status(self) -> dict[str, Any]:
        """Return {spent_bytes, budget_bytes, smallest_bytes, gateway, saving} for this month.

        `budget_bytes` is None if there is no budget. `smallest_bytes` is `required_budget`, which
        is None if the current budget is enough.
        """
        return {
            "spent_bytes": self.spent_bytes,
            "budget_bytes": self.budget or None,
            "smallest_bytes": self.required_budget,
            "gateway": self._agent.replica.key in self._agent.replica.gateways,
            "saving": self.saving,
        }

    def restore(self, saved: Saved | None) -> None:
        """Restore the monthly byte counts and the hold that the previous run saved."""
        if saved is not None:
            self._months, self._had_budget = saved.months, saved.had_budget
            passed = round(max(self._clock() - saved.saved_at, 0) * SECOND)
            if saved.hold != Hold():
                until = self._agent.now_ns() + saved.hold.until - passed
                self._agent.node.account.hold = saved.hold._replace(until=until)
        self._select_month(self._clock())

    @property
    def saved_file(self) -> SavedFile:
        """The state file that preserves the monthly byte counts across restarts."""
        return SavedFile(FILE, self._file_content, self._change_marker)

    def _change_marker(self) -> object:
        step = self.budget * RESERVE_SHARE / SAVES_PER_RESERVE
        hold = self._agent.node.account.choose_next_hold(self._agent.now_ns())
        return self._clock() // SAVE_INTERVAL_SECONDS, step and self.spent_bytes // step, hold

    def _file_content(self) -> dict[str, Any]:
        current, *earlier = (
            month._replace(spent_bytes=month.spent_bytes + self._agent.interface_bytes)._asdict()
            for month in self._months
        )
        content = current | {"left": earlier, "metered": self._had_budget}
        now = self._agent.now_ns()
        if (hold := self._agent.node.account.choose_next_hold(now)) != Hold():
            content["hold"] = {
                "at": int(self._clock()),
                "ns": [hold.until - now, hold.price, hold.timeout],
                "peers": sorted(hold.peers),
                "saving": hold.is_saving,
                "alarms": hold.alarms,
                "gateway": hold.is_gateway,
            }
        return content

    def _select_month(self, now: float) -> None:
        """Make the month that contains `now` the current one."""
        current = self._months[0]
        last_update = self._last_update
        self._last_update = now
        start, end = _month_bounds(current.month)
        if start <= now < end:
            if now < current.since:
                self._months[0] = current._replace(since=now)
            return
        name = _month_name(now)
        if now >= end:
            new = Month(name, now, -self._agent.interface_bytes)  # a total of zero
        else:
            used = min(self.spent_bytes / self.budget, 1) if self.budget else 0
            start, end = _month_bounds(name)
            new = Month(name, now - used * (end - start) / (1 - RESERVE_SHARE), current.spent_bytes)
        has_clock_jumped = last_update is None or not 0 < now - last_update < CLOCK_JUMP_SECONDS
        if not has_clock_jumped:
            self._months = [new]
            return
        resumed = [month for month in self._months if month.month == name]
        self._months = resumed or [new, *self._months][:MAX_SAVED_MONTHS]

    def update(self) -> None:
        """Start a new month if it is due, and settle the account. Call this once a second."""
        now = self._clock()
        self._select_month(now)
        if self.budget and not self._had_budget:
            self._months = [Month(_month_name(now), now, -self._agent.interface_bytes)]
        self._had_budget = bool(self.budget)
        account = self._agent.node.account
        if not (self.budget or self.saving or account.hold.is_saving):
            return
        current = self._months[0]
        start, end = _month_bounds(current.month)
        share = self.budget * (now - current.since) / (end - start)
        account.settle(self.spent_bytes, share, self.budget, self._agent.now_ns())
        self._describe()
        required = self.required_budget
        if required is not None and not self._has_warned:
            self._report(
                "data budget is too small",
                budget=f"{format_megabytes(self.budget)}/month",
                nodes=self._agent.replica.roster_size,
                advice=(
                    f"values will be more than {MAX_VALUE_AGE_NS // SECOND // 60} minutes old; "
                    f"give it at least --data {format_megabytes(required)}/month"
                ),
            )
        self._has_warned = required is not None

    def _describe(self) -> None:
        """Renew `saving` if its facts have changed. Every new text is sent to all machines."""
        node = self._agent.node
        account, replica = node.account, node.replica
        if not account.level:
            if self.saving:
                node.stores.start(REJOIN_COMPARISONS)
            self.saving = self._described = None
            return
        minimal = account.list_minimal_peers()
        facts = account.level, minimal, replica.key in replica.gateways, replica.roster_size > 1
        if facts == self._described:
            return
        self._described = facts
        was_saving, self.saving = self.saving, describe_saving(node, self.budget)
        if not was_saving:
            self._report("data budget is used too fast", reason=self.saving)


def _month_name(now: float) -> str:
    return time.strftime("%Y-%m", time.localtime(now))


@lru_cache(maxsize=1)
def _month_bounds(month: str) -> tuple[float, float]:
    """Return the Unix times at which a month starts and ends, in the local time zone."""
    year, number = map(int, month.split("-"))
    start = time.mktime((year, number, 1, 0, 0, 0, 0, 0, -1))
    end = time.mktime((year, number + 1, 1, 0, 0, 0, 0, 0, -1))  # month 13 is next January
    return start, end


class ResourceUsage:
    """Reports an agent's resource usage on demand. CPU time counts from this object's creation."""

    def __init__(self) -> None:
        self._started = time.monotonic()
        self._cpu_at_start = time.process_time()

    def __call__(self, agent: Agent) -> dict[str, Any]:
        """Return mean traffic and CPU usage since the start, and the current memory usage.

        `cpu_percent` is a percentage of one core.
        """
        uptime = max((agent.now_ns() - agent.started_ns) / SECOND, 1.0)

        def bytes_per_second(direction: str) -> float:
            payload = agent.counters.get(f"bytes_{direction}", 0)
            headers = UDP_IPV4_HEADERS * agent.counters.get(f"datagrams_{direction}", 0)
            return round((payload + headers) / uptime, 1)

        cpu_seconds = time.process_time() - self._cpu_at_start
        elapsed = max(time.monotonic() - self._started, 1.0)
        _, resident = process_memory()
        return {
            "sent_bytes_per_second": bytes_per_second("sent"),
            "received_bytes_per_second": bytes_per_second("received"),
            "cpu_percent": round(100 * cpu_seconds / elapsed, 2),
            "memory_bytes": resident,
        }

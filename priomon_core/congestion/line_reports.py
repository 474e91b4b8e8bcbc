"""Reports about the slow network links in a cluster.

In identifiers, `line` means a machine's network link, as opposed to a link of the broadcast tree. A
node that has to limit its rate (see controller.py) publishes a `LineReport`, which spreads by
gossip on `Echo` messages (see echoes/). Other nodes then send less to that node, and wait longer
for its answers. A cluster without slow links has no reports and spends no bandwidth on them.

*Hearsay* is a report that one node makes about another: a guess that a suspect is only slow,
because it answers late. The subject replaces the guess with its real rate limit, or denies it.
"""

from __future__ import annotations

from collections.abc import Container
from itertools import islice
from typing import NamedTuple

from priomon_core.config import SECOND
from priomon_core.encoding import Reader, put_bits, put_integer, put_varint
from priomon_core.errors import WireError
from priomon_core.state.identity import KEY_BYTES
from priomon_core.state.messages import decode_age
from priomon_core.state.table import varint_size

REFRESH_NS = 120 * SECOND  # the report of a limited node is spread again at least this often
REPORT_TTL_NS = 3 * REFRESH_NS
HEARSAY = 0  # `LineReport.number` of another node's guess; the node's own report replaces it
HEARSAY_TTL_NS = 40 * SECOND
MANY_GUESSES = 4  # with this much hearsay, spreading more would only load a shared line
FORWARD_COUNT = 5  # echoes on which each node forwards a report; this reaches 99% of the nodes
MAX_RATE = (1 << 35) - 1  # bytes per second
MIN_REPORT_BYTES = KEY_BYTES + 6  # bytes


class LineStatus(NamedTuple):
    """The status of one machine's network link, as shown to users.

    Attributes:
        rate: The node's limit in each direction, in bytes per second with headers, or 0 for none.
        is_bottleneck: Whether the link is delaying updates.
        is_overloaded: Whether the link is too slow even for the critical updates.
        behind: How long the oldest update has been waiting to be sent, in ns.
    """

    rate: int = 0
    is_bottleneck: bool = False
    is_overloaded: bool = False
    behind: int = 0


class LineReport(NamedTuple):
    """A report about the network link of the node `key`.

    A report with a higher `number` replaces a lower one, and a `rate` of 0 ends the limit. If
    `is_bottleneck` is set too, the report does not rule out a guess that the node is still slow.
    `links` is the number of neighbours that share the rate. `round_trip` and `behind` are encoded
    with `messages.encode_age`.
    """

    key: int
    number: int
    rate: int
    links: int
    round_trip: int
    behind: int
    is_bottleneck: bool
    is_overloaded: bool

    @property
    def size(self) -> int:
        """The encoded size in bytes."""
        return KEY_BYTES + varint_size(self.number) + varint_size(self.rate) + 4

    @property
    def status(self) -> LineStatus:
        """The status of the network link, in the form that is shown to users."""
        behind = decode_age(self.behind) if self.behind else 0
        return LineStatus(self.rate, self.is_bottleneck, self.is_overloaded, behind)

    def differs_visibly(self, other: LineReport) -> bool:
        """Return whether the link's status or rate differs enough from `other` to gossip again."""
        if (self.is_bottleneck, self.is_overloaded) != (other.is_bottleneck, other.is_overloaded):
            return True
        return max(self.rate, other.rate) > 2 * min(self.rate, other.rate)


def put_report(out: bytearray, report: LineReport) -> None:
    """Append a report to a datagram."""
    put_integer(out, report.key)
    put_varint(out, report.number)
    put_varint(out, report.rate)
    out += bytes((report.links, report.round_trip, report.behind))
    put_bits(out, (report.is_bottleneck, report.is_overloaded))


def read_report(reader: Reader, previous_key: int) -> LineReport:
    """Read a report whose key is greater than `previous_key`. Raises `WireError`."""
    key = reader.key_after(previous_key)
    number = reader.varint("number of a report")
    rate = reader.varint("rate")
    if rate > MAX_RATE:
        raise WireError(f"expected a rate up to {MAX_RATE} B/s, found {rate}")
    links = reader.byte("links")
    round_trip = reader.byte("round trip")
    behind = reader.byte("backlog")
    is_bottleneck, is_overloaded = reader.bits(2, "flags of a report")
    return LineReport(key, number, rate, links, round_trip, behind, is_bottleneck, is_overloaded)


class _Entry(NamedTuple):
    newest: LineReport
    received_at: int
    forwarded: LineReport  # the last report that was worth forwarding
    forwarded_at: int


class LineReports:
    """The newest `LineReport` of each node. All times are in ns.

    `limited` holds the reports of the nodes that currently have a limit, by key.
    """

    def __init__(self) -> None:
        self.limited: dict[int, LineReport] = {}
        self._entries: dict[int, _Entry] = {}
        self._forwards_left: dict[int, int] = {}

    def __bool__(self) -> bool:
        return bool(self._entries)

    @property
    def has_unforwarded(self) -> bool:
        """Whether any report still has to be forwarded."""
        return bool(self._forwards_left)

    def confirmed(self, key: int) -> LineReport | None:
        """Return a node's own report of its rate limit, or None if there is at most hearsay."""
        report = self.limited.get(key)
        return None if report is None or report.number == HEARSAY else report

    def age(self, key: int, now: int) -> int:
        """Return how long ago the newest report about a limited node arrived."""
        return now - self._entries[key].received_at

    def has_hearsay(self) -> bool:
        """Return whether any node is thought to be slow but has not confirmed it yet."""
        return any(report.number == HEARSAY for report in self.limited.values())

    def count_hearsay(self) -> int:
        """Return the number of nodes for which there is only hearsay."""
        return [report.number for report in self.limited.values()].count(HEARSAY)

    def add(self, report: LineReport, now: int) -> bool:
        """Store a report, and return whether it is newer than the stored one.

        Small changes of the rate are not forwarded.
        """
        known = self._entries.get(report.key)
        is_guess = report.number == HEARSAY and report.key not in self.limited
        if is_guess and known is not None:  # noqa: SIM102
            if known.newest.is_bottleneck or now - known.received_at > REFRESH_NS:
                known = None  # the link may have become slow again since its last report
        if known is not None and known.newest.number >= report.number:
            return False
        if (
            known is None
            or report.differs_visibly(known.forwarded)
            or now - known.forwarded_at > REFRESH_NS * 3 // 4
        ):
            self._entries[report.key] = _Entry(report, now, report, now)
            self._forwards_left[report.key] = FORWARD_COUNT
        else:
            self._entries[report.key] = known._replace(newest=report, received_at=now)
        if report.rate:
            self.limited[report.key] = report
        else:
            self.limited.pop(report.key, None)
        return True

    def take_unforwarded(self, count: int) -> list[LineReport]:
        """Return up to `count` reports to forward in one message, the least often sent first."""
        keys = sorted(self._forwards_left, key=self._forwards_left.__getitem__, reverse=True)
        del keys[count:]
        for key in keys:
            self._forwards_left[key] -= 1
            if not self._forwards_left[key]:
                del self._forwards_left[key]
        return [self._entries[key].newest for key in keys]

    def take_in_turn(self, count: int, exclude: Container[int]) -> list[LineReport]:
        """Return up to `count` reports of limited nodes, round-robin, except those in `exclude`."""
        others = (report for key, report in self.limited.items() if key not in exclude)
        reports = list(islice(others, count))
        for report in reports:
            self.limited[report.key] = self.limited.pop(report.key)
        return reports

    def expire(self, now: int) -> None:
        """Drop the reports that were not refreshed, such as those of dead or restarted nodes."""
        for key, entry in list(self._entries.items()):
            age = now - entry.received_at
            if age > (HEARSAY_TTL_NS if entry.newest.number == HEARSAY else REPORT_TTL_NS):
                self.limited.pop(key, None)
                self._forwards_left.pop(key, None)
            # Keep an expired entry for a while, so that gossip cannot bring the report back.
            if age > 2 * REPORT_TTL_NS:
                del self._entries[key]

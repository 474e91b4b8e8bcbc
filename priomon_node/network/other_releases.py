"""Nodes whose release shares no wire format with this one: each learns who the other is, so that
both logs can name it.

Whoever gets a message of its cluster that it cannot read answers with a notice that says who it is
and asks the same of the sender. All releases read notices, whatever else they speak:

    notice    1 B format, 1 B: 1 to be answered, else 0; then an identity, described by its release alone, and perhaps more

A notice that answers one is never answered itself.

The first release knows no notices, and belongs to a time before releases talked to each other. Its
agents are known by their datagrams.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace

from priomon_core.config import SECOND
from priomon_core.encoding import Reader, put_identity
from priomon_core.errors import WireError
from priomon_core.identity import Address, Identity, Release, format_description
from priomon_core.metrics import BUILT_IN
from priomon_node.network import BoundedDict

FORMAT = b"\xe4"  # the first byte, which no gossip has
ANSWER, QUESTION = 0, 1
NOTICE_INTERVAL_NS = 60 * SECOND  # between two notices to one address
MAX_ADDRESSES = 256  # addresses that are remembered
LEGACY_FORMATS = (2, 3)  # what the first release had in the upper half of a datagram's first byte
# In which a machine of the first release was heard; such agents try a silent one every minute.
LEGACY_PEER_TTL_NS = 600 * SECOND
TOO_OLD = "runs a PrioMon that is too old to talk to this one; install this release there"


class OtherReleases:
    """Writes and reads notices.

    `own` tells who this node is, `clock` the time (ns). `report` is told of each such node once.
    """

    def __init__(
        self, own: Callable[[], Identity], clock: Callable[[], int], report: Callable[..., None]
    ) -> None:
        self._own = own
        self._clock = clock
        self._report = report
        self._told: dict[Address, int] = {}  # when each address got a notice, in that order
        self._known = BoundedDict[Address, Identity](MAX_ADDRESSES)
        # When each agent of the first release was heard last.
        self._first = BoundedDict[Address, int](MAX_ADDRESSES)

    def classify_error(self, error: WireError, payload: bytes, source: Address) -> WireError:
        """The error with a datagram, or another one if it comes from an agent of the first release.

        That one is remembered.
        """
        if not payload or payload[0] >> 4 not in LEGACY_FORMATS:
            return error
        if source not in self._first:
            self._report(
                "node speaks no common format",
                address=str(source),
                release="PrioMon 0.1.0 or older",
                advice=f"it {TOO_OLD}",
            )
        self._first[source] = self._clock()
        return WireError(f"its sender {TOO_OLD}", "too old")

    def legacy_addresses(self) -> list[str]:
        """The addresses of agents of the first release that were heard lately."""
        now = self._clock()
        return sorted(
            str(source) for source, heard in self._first.items() if now - heard < LEGACY_PEER_TTL_NS
        )

    def receive(self, datagram: bytes, source: Address) -> list[tuple[Address, bytes]]:
        """Take a notice; returns what to send, and where. Raises `WireError`."""
        reader = Reader(datagram)
        reader.skip(len(FORMAT), "format")
        asks, other = reader.byte("question"), reader.identity()
        if self._known.get(source) != other:
            self._known[source] = other
            self._report(
                "node speaks no common format",
                name=other.name,
                address=str(source),
                release=f"PrioMon {other.release.version}",
                advice=upgrade_advice(other, self._own().release),
            )
        answer = self.build_notice(source, ANSWER) if asks == QUESTION else None
        return [] if answer is None else [(source, answer)]

    def identity_at(self, address: str) -> Identity | None:
        """Who was found at an address."""
        return next(
            (other for source, other in self._known.items() if str(source) == address), None
        )

    def build_notice(self, source: Address, asks: int = QUESTION) -> bytes | None:
        """A notice for whoever sent what this node cannot read; None if it got one lately."""
        now = self._clock()
        while self._told and now - next(iter(self._told.values())) >= NOTICE_INTERVAL_NS:
            del self._told[next(iter(self._told))]
        if source in self._told or len(self._told) >= MAX_ADDRESSES:
            return None
        self._told[source] = now
        out, own = bytearray((*FORMAT, asks)), self._own()
        put_identity(out, replace(own, about=format_description(BUILT_IN, release=own.release)))
        return bytes(out)


def upgrade_advice(other: Identity, own: Release) -> str:
    """What to do about a node that shares no format with this one."""
    return (
        "install a newer PrioMon "
        f"{'here' if other.release.highest > own.highest else f'on {other.name}'}"
    )

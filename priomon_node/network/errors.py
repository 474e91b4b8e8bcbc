"""Tracks recent errors in sending and receiving datagrams, and explains their likely causes.

Removed machines are recognized by address, so one at a new address is reported like a stranger, and
a stranger at its old address is only logged.
"""

from __future__ import annotations

import errno
from collections.abc import Container
from typing import NamedTuple

from priomon_core.config import SECOND
from priomon_node.runtime.bounded_dict import BoundedDict

ERROR_TTL_NS = 60 * SECOND  # an error that has not recurred for this long is forgotten
MAX_TOLERATED_ERRORS = 3  # a few errors, such as stray datagrams, are not yet a problem
MAX_PEERS_PER_ERROR = 64

# The kinds of error. These are also event names in the log.
SEND_FAILED = "datagrams cannot be sent"
BOUNCED = "datagrams come back"
UNREADABLE = "datagrams cannot be read"
FROM_FORMER_MEMBER = "a former member still sends"

REJOIN_ADVICE = (
    "restore the key file, or run `priomon invite` on another machine, "
    "and here the `priomon join` command that it prints, with --replace"
)
FORMER_MEMBER_ADVICE = "it was removed, and its datagrams are dropped; stop its agent if you can"
LIKELY_CAUSES = {
    # Why datagrams could not be sent or caused an ICMP error, by errno.
    "EPERM": "a firewall on this machine blocks UDP",
    "EACCES": "a route on this machine prohibits it, or the address is a broadcast address",
    "ENETUNREACH": "this machine has no route there, or has lost the address of --bind",
    "EHOSTUNREACH": "the other machine is off, or a firewall rejects UDP",
    "ENETDOWN": "the network interface is down",
    "ECONNREFUSED": "no agent runs at that address",
    "EINVAL": (
        "there is no route from the address of --bind; a loopback address reaches only this machine"
    ),
    "EADDRNOTAVAIL": "this machine has lost the address of --bind",
    # Why received datagrams could not be read, by `WireError.cause`.
    "plain": "the sender has no key",
    "unknown key": (
        "the sender has a different key; compare the output of `priomon keys` on both machines, "
        "and run `priomon doctor` on the one whose key is outdated"
    ),
    "forged": "the sender has a different cluster name",
    "sealed": "the sender has a key, and this agent has none",
    "other cluster": "the sender has a different cluster name or declares different metrics",
    "other release": "the sender runs a different release",
}


def error_name(error: Exception) -> str:
    """Return the name of an error's errno, such as EPERM, or else the name of its type."""
    number = getattr(error, "errno", None) or 0
    return errno.errorcode.get(number, type(error).__name__).removeprefix("WSA")  # on Windows


class Problem(NamedTuple):
    """A problem that prevents an agent from talking to its peers.

    `what` is the symptom, `cause` a short error code, `peer` one affected peer, and `likely` the
    probable explanation. The field names appear in the log and the HTTP API.
    """

    what: str
    cause: str
    peer: str
    likely: str


class _ErrorRecord(NamedTuple):
    occurrences: int
    last_time: int
    peers: BoundedDict[str, None]  # an ordered set, with the most recent peer last


class DatagramErrors:
    """Recent datagram errors, counted by kind and cause.

    Kinds and causes come from small fixed sets, so peers cannot make the table grow.
    """

    def __init__(self) -> None:
        self.active: dict[tuple[str, str], _ErrorRecord] = {}
        self._former_members: set[str] = set()

    def set_former_members(self, peers: set[str]) -> None:
        """Count the unreadable datagrams of these peers as `FROM_FORMER_MEMBER` from now on."""
        for peer in peers - self._former_members:
            self.clear(UNREADABLE, peer)
        self._former_members = peers

    def record(self, kind: str, cause: str, peer: str, now: int) -> None:
        """Count an error with a datagram to or from `peer`."""
        self._expire(now)
        if kind == UNREADABLE and peer in self._former_members:
            kind = FROM_FORMER_MEMBER
        record = self.active.get((kind, cause))
        if record is None:
            record = _ErrorRecord(0, now, BoundedDict(MAX_PEERS_PER_ERROR))
        record.peers[peer] = None
        self.active[kind, cause] = _ErrorRecord(record.occurrences + 1, now, record.peers)

    def clear(self, kind: str, peer: str) -> None:
        """Forget errors of this kind for `peer`, after a datagram to or from it has succeeded."""
        for (recorded_kind, cause), record in list(self.active.items()):
            if recorded_kind == kind and peer in record.peers:
                del record.peers[peer]
                # Send errors originate on this machine, so they end for all peers at once.
                if kind == SEND_FAILED or not record.peers:
                    del self.active[kind, cause]

    def lacks_route(self, peer: str) -> bool:
        """Return whether datagrams to `peer` fail because this machine has lost its network."""
        causes = "ENETUNREACH", "ENETDOWN", "EADDRNOTAVAIL"
        records = (self.active.get((SEND_FAILED, cause)) for cause in causes)
        return any(record and peer in record.peers for record in records)

    def recent(self, now: int, blocked: Container[str] = ()) -> list[Problem]:
        """Return the recurring errors that have a known likely cause.

        Datagrams to the `blocked` peers are expected to fail, and are left out.
        """
        self._expire(now)
        problems = []
        for (kind, cause), record in self.active.items():
            is_outgoing = kind in (SEND_FAILED, BOUNCED)
            peers = [peer for peer in record.peers if not (is_outgoing and peer in blocked)]
            if peers and cause in LIKELY_CAUSES and record.occurrences > MAX_TOLERATED_ERRORS:
                is_former = kind == FROM_FORMER_MEMBER
                likely = FORMER_MEMBER_ADVICE if is_former else LIKELY_CAUSES[cause]
                problems.append(Problem(kind, cause, peers[-1], likely))
        return problems

    def _expire(self, now: int) -> None:
        self.active = {
            key: record
            for key, record in self.active.items()
            if now - record.last_time <= ERROR_TTL_NS
        }

"""Events that a node reports about the cluster. Its driver drains them from `Membership.events`."""

from __future__ import annotations

from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class Event:
    """The base class of membership events, such as a node joining or dying.

    The field `at` is the time (ns). The fields `key` and `name` identify the node concerned.
    """

    at: int
    key: int
    name: str


@dataclass(frozen=True, slots=True)
class Joined(Event):
    """A new node became known. Only real agents emit this event; simulated nodes do not."""


@dataclass(frozen=True, slots=True)
class Restarted(Event):
    """The node restarted: a newer generation replaced the one whose key is `before`."""

    before: int


@dataclass(frozen=True, slots=True)
class Suspected(Event):
    """The node is suspected by the node named `accuser`. `rule` is the reason, if it is known."""

    accuser: str
    rule: str


@dataclass(frozen=True, slots=True)
class Refuted(Event):
    """A node, possibly the local one, refuted a claim that it is suspect or (`was_dead`) dead."""

    incarnation: int
    was_dead: bool


@dataclass(frozen=True, slots=True)
class Died(Event):
    """The node was declared dead. `rule` is the reason."""

    rule: str


@dataclass(frozen=True, slots=True)
class Left(Event):
    """The node announced that it is leaving."""


@dataclass(frozen=True, slots=True)
class Forgotten(Event):
    """The node's tombstone expired, and its values were dropped."""


@dataclass(frozen=True, slots=True)
class Flapping(Event):
    """The node died and came back `times` times recently."""

    times: int


@dataclass(frozen=True, slots=True)
class Stalled(Event):
    """The local node woke `late` ns after its deadline, and postponed all suspicion timeouts."""

    late: int

"""Events that a node reports about the cluster. Its driver drains them from `Membership.events`."""

from __future__ import annotations

from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class Event:
    """The base class of events: at time `at` (ns), about the node with this `key` and `name`."""

    at: int
    key: int
    name: str


@dataclass(frozen=True, slots=True)
class Joined(Event):
    """A new node became known. Only agents report this; a simulation reads it from the rows."""


@dataclass(frozen=True, slots=True)
class Restarted(Event):
    """A newer generation of the node replaced the one with the key `before`."""

    before: int


@dataclass(frozen=True, slots=True)
class Suspected(Event):
    """The node is suspected by the node named `accuser`. `rule` is the reason, if it is known."""

    accuser: str
    rule: str


@dataclass(frozen=True, slots=True)
class Refuted(Event):
    """The node, which may be this one, refuted a suspicion or, if `was_dead`, its death."""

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
    """The node died and came back `times` times recently, so its suspicions now last longer."""

    times: int


@dataclass(frozen=True, slots=True)
class Stalled(Event):
    """This node itself woke `late` ns after its deadline, and postponed all suspicion timeouts."""

    late: int

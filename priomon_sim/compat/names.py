"""Keeps names of earlier releases importable. PrioMon itself does not use them."""

from __future__ import annotations

import math
from collections.abc import Iterable

from priomon_core.state.messages import Message
from priomon_core.strategy import Outbox, Peer, Receiver, Strategy
from priomon_results.formatting import PLACEHOLDER, format_number


class _IncludesStrategies(type):
    """A metaclass that makes every `Strategy` count as an `Exchange`, as it did in 0.1.0."""

    def __instancecheck__(cls, instance: object) -> bool:
        return cls.__subclasscheck__(type(instance))

    def __subclasscheck__(cls, subclass: type) -> bool:
        return super().__subclasscheck__(subclass) or (
            cls is Exchange and issubclass(subclass, Strategy)
        )


class Exchange(Receiver, metaclass=_IncludesStrategies):
    """The base class of `Strategy` and of strategy wrappers in 0.1.0.

    Subclasses send by appending (peer, message) to `outbox`.
    """

    outbox: Outbox

    def greet(self, peer: Peer, now: int) -> None:
        """Start an exchange with a newly discovered node."""
        raise NotImplementedError

    def request(self, slots: Iterable[int], peer: Peer, key: int, now: int) -> None:
        """Ask a peer for newer data about the nodes whose replica indexes are in `slots`.

        `key` is the peer's ID, and `peer` is the peer's address.
        """
        raise NotImplementedError


STREAM = -1  # `priomon_sim.links` exported this marker of TCP messages
NO_MESSAGE = Message(0, 0)  # `priomon_sim.driver` exported this placeholder
START_SECONDS = 60  # `priomon_sim.sweeps.cluster` waited this long for the first worker


# The measures that sweeps showed by default.
SWEEP_MEASURES = (
    "bytes per node",
    "lag p99",
    "error p99",
    "convergence",
    "alarms in time",
    "99 % hold it dead",
    "saving",
)


# The orchestrator's pages exported these two functions.
def format_figure(value: float | None) -> str:
    """Format a number to three significant digits, and infinity as "never"."""
    return "never" if value == math.inf else format_number(value)


def format_share(value: float | None, sign: str = "") -> str:
    """Format a fraction as a percentage. Pass `sign="+"` for a difference."""
    return PLACEHOLDER if value is None else f"{value * 100:{sign}.4g}%"

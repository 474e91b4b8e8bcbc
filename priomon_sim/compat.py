"""Support for users' classes that were written for earlier releases."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from dis import get_instructions
from functools import cache
from inspect import getattr_static, getmembers, isfunction, signature
from itertools import pairwise
from typing import Any

from priomon_core.state.messages import Message
from priomon_core.strategy import Outbox, Peer, Receiver, Strategy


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


@cache
def takes_deltas(send: Callable[..., Any]) -> bool:
    """Return whether a `send` method has the 0.1.0 signature, `send(draft, peer, now)`.

    Such a method expects to be called with every delta (a message that carries updates). Since
    0.2.0 the signature is `send(peer, message, size)`. Both have three parameters, so only the
    names distinguish them.
    """
    names = [*signature(send).parameters][1:]
    return names[:1] in (["draft"], ["delta"]) or names[1:2] == ["peer"] or names[2:3] == ["now"]


# The attributes that 0.2.0 assigned to every protocol, and the values that stand for "not set yet".
_PLACEHOLDERS = {"me": (None, 0, -1), "neighbours": (None, [], ()), "random": (None,)}
_PLACEHOLDER_TYPES = (int, list, tuple, type(None))

STREAM = -1  # `priomon_sim.links` exported this marker of TCP messages
NO_MESSAGE = Message(0, 0)  # `priomon_sim.driver` exported this placeholder


def fill_placeholders(protocol: object, base: type) -> None:
    """Replace placeholders such as `self.neighbours = []` with the values that `base` provides.

    0.2.0 overwrote these attributes, so a subclass could declare them. In other releases the names
    are free, and a subclass keeps any other value, and any list that it fills itself.
    """
    subclass: type = type(protocol)
    attributes = vars(protocol)
    for name, placeholders in _PLACEHOLDERS.items():
        declared = attributes.get(name, _class_attribute(subclass, name))
        is_placeholder = isinstance(declared, _PLACEHOLDER_TYPES) and declared in placeholders
        if is_placeholder and not _adds_to(subclass, name):
            setattr(protocol, name, vars(base)[name].__get__(protocol))


@cache
def _class_attribute(subclass: type, name: str) -> object:
    return getattr_static(subclass, name)


@cache
def _adds_to(subclass: type, name: str) -> bool:
    """Return whether a method of `subclass` adds items to the list in the attribute `name`."""
    return any(
        first.argval == name and second.argval in ("append", "extend", "insert")
        for _, method in getmembers(subclass, isfunction)
        for first, second in pairwise(get_instructions(method))
    )

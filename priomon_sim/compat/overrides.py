"""Recognises methods that protocols written for 0.1.0 override with another meaning."""

from collections.abc import Callable
from functools import cache
from inspect import signature
from typing import Any


@cache
def takes_deltas(send: Callable[..., Any]) -> bool:
    """Return whether a protocol's `send` overrides `Scuttlebutt.send(draft, peer, now)`.

    Such a method expects to be called with every delta (a message that carries updates).
    `Protocol.send(peer, message, size)` also has three parameters, so only their names differ.
    Neither kind of override is marked, and each fails on the other's calls: 0.1.0 passed deltas
    to the first kind, and 0.2.0 kept them from the second.
    """
    names = [*signature(send).parameters][1:]
    return names[:1] in (["draft"], ["delta"]) or names[1:2] == ["peer"] or names[2:3] == ["now"]

"""Prepares each new protocol in the way that earlier releases did."""

from collections.abc import Callable

from priomon_sim.compat.placeholders import fill_placeholders

join_listeners: list[Callable[[object, type], None]] = [fill_placeholders]
"""Programs written for earlier releases may append to this list."""


def call_join_listeners(protocol: object, base: type) -> None:
    """Give each listener a new protocol and its built-in base class, before the hook `setup`."""
    for listener in join_listeners:
        listener(protocol, base)

"""Records that a majority has outlived a node, so that the node stops counting towards a majority.

A `down` episode proves that, because it follows a roll call. But a rule such as `for: 2m` delays
the episode, and an agent without alerts writes none. For such a death, one node holds a roll call
and records the result in the incident store. The nodes take turns, so the others need not ask.

A record names the node's incarnation, so it does not apply to a later death.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from contextlib import suppress

from priomon_core.cluster.live_nodes import rank_of, turn_delay
from priomon_core.config import SECOND
from priomon_core.node import GossipNode
from priomon_core.shared.store import StoreFullError

PREFIX = "dead:"  # of keys in the incident store
LIFETIME_NS = 3600 * SECOND  # a node that has read a record remembers it
ROLL_CALL_NS = 2 * SECOND
MIN_PAUSE_NS, MAX_PAUSE_NS = 15 * SECOND, 900 * SECOND  # between roll calls that fail


class ConfirmedDeaths:
    """The deaths that a majority has confirmed. `confirm_majority` holds the roll calls."""

    def __init__(self, node: GossipNode, confirm_majority: Callable[[int, int], bool]) -> None:
        self._node = node
        self._confirm_majority = confirm_majority
        self._call_at: int | None = None  # when the next or current roll call begins
        self._pause = 0

    def has(self, key: int, incarnation: int, now: int) -> bool:
        """Return whether the death of a node is recorded."""
        entry = self._node.stores.incidents.get(f"{PREFIX}{key}", now)
        return entry is not None and entry.text == str(incarnation)

    def confirm(self, incarnations: Mapping[int, int], now: int) -> None:
        """Record these deaths, by key, when a majority has answered. Call this once a second."""
        node = self._node
        if not incarnations:
            self._call_at, self._pause = None, 0
            return
        if self._call_at is None:
            wait = turn_delay(node, rank_of(node)) + node.replica.pace(node.replica.key)
            self._call_at = now + wait
        if now < self._call_at:
            return
        if self._confirm_majority(self._call_at, now):
            texts = {f"{PREFIX}{key}": str(number) for key, number in incarnations.items()}
            with suppress(StoreFullError):  # the page shows that
                node.stores.incidents.put(texts, now, LIFETIME_NS)
                self._call_at, self._pause = None, 0
                return
        elif now - self._call_at < ROLL_CALL_NS:
            return
        self._pause = min(max(2 * self._pause, MIN_PAUSE_NS), MAX_PAUSE_NS)
        self._call_at = now + self._pause

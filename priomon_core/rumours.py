"""Spreads critical updates as rumours, which depend on no single node (Demers et al., 1987).

A node forwards an update that is new to it once, at once, to a few random peers. The strategy's
other messages reach the nodes that a rumour misses. `Gossip` spreads every critical update in this
way, and the tree spreads crossings, within a ration (tree/ration.py).

A rumour is a luxury, so it takes only the paths that are free: none to or from a node with a data
budget, through a relay, or over a line that has a rate limit or has lately had a queue.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence

from priomon_core.config import NEVER, GossipSettings
from priomon_core.metrics import Priority
from priomon_core.pacing import Pacer
from priomon_core.repair import Scuttlebutt
from priomon_core.state.identity import KEY_BYTES
from priomon_core.state.messages import (
    DELTA_HEADER_BYTES,
    RUMOUR_MARK_BYTES,
    Delta,
    Message,
    Rumour,
)
from priomon_core.state.replica import Replica
from priomon_core.state.table import Row, copy_versions, uninitialized_row, varint_size, zero_row
from priomon_core.strategy import ChooseDirect, Peer, Strategy

# A rumour misses about exp(-TARGETS * (1 - loss)) of the nodes, whatever their number. That is
# under 1% at up to 20% loss.
TARGETS = 6
OVERHEAD_BYTES = DELTA_HEADER_BYTES + 2 + RUMOUR_MARK_BYTES  # all but the updates and their count


class Rumours:
    """The rumours that a strategy has yet to send. All times are in ns.

    Attributes:
        choose: Draws the peers. The node sets it.
        waiting: The origins whose newest updates are to be sent, as an ordered set of keys.
    """

    def __init__(self, strategy: Strategy) -> None:
        self.choose: ChooseDirect = lambda count, is_wanted: []
        self.waiting: dict[int, None] = {}
        self._replica = strategy.replica
        self._outbox = strategy.outbox
        self._congestion = strategy._core_congestion
        self._room = strategy.settings.datagram_limit - OVERHEAD_BYTES - 2

    def add(self, slot: int) -> None:
        """Send an origin's newest update with the next `spread`."""
        self.waiting[self._replica.values.keys[slot]] = None

    def may_send(self, now: int) -> bool:
        """Return whether this node can afford rumours."""
        is_metered = self._replica.has_budget(self._replica.key)
        return not is_metered and self._congestion.has_room_for_rumours(now)

    def spread(self, is_wanted: Callable[[int], bool], now: int) -> None:
        """Send the waiting updates to random peers for whose keys `is_wanted` returns True."""
        keys, self.waiting = self.waiting, {}
        replica = self._replica
        sizes = self._choose_entries(keys) if self.may_send(now) else {}
        if not sizes:
            return

        def is_target(key: int) -> bool:
            if (key in keys and len(keys) == 1) or replica.has_budget(key):
                return False
            return not self._congestion.line_rate(key) and is_wanted(key)

        for peer, key in self.choose(TARGETS, is_target):
            if slots := [slot for slot in sizes if replica.values.keys[slot] != key]:
                self._outbox.append((peer, self._build(key, slots, sizes)))

    def _choose_entries(self, keys: dict[int, None]) -> dict[int, int]:
        """Return the sizes of the oldest updates that fit into one datagram, by slot."""
        replica, sizes, room = self._replica, {}, self._room
        for key in keys:
            slot = replica.known(key)
            if slot is not None and (version := replica.versions[slot]) > 1:
                size = KEY_BYTES + varint_size(version)
                size += replica.values.size_of_changes(slot, 1, version)
                if size <= room:
                    sizes[slot], room = size, room - size
        return sizes

    def _build(self, recipient: int, slots: Sequence[int], sizes: dict[int, int]) -> Rumour:
        start = min(slots)
        count = max(slots) - start + 1
        row, since = zero_row(count), zero_row(count)
        size = OVERHEAD_BYTES + varint_size(len(slots) + 1)
        for slot in slots:
            row[slot - start], since[slot - start] = self._replica.versions[slot], 1
            size += sizes[slot]
        sender = self._replica.key
        return Rumour(sender, recipient, start, count, row, since, 0, len(slots), 0, size)


class Gossip(Scuttlebutt):
    """The `scuttlebutt` strategy: anti-entropy, and a rumour for each critical update."""

    def __init__(self, replica: Replica, settings: GossipSettings) -> None:
        super().__init__(replica, settings)
        self._rumours = Rumours(self)
        self._pacer = Pacer(settings.period)

    def _core_connect(self, choose: ChooseDirect) -> None:
        self._rumours.choose = choose

    def published(self, now: int) -> None:
        """Spread the node's own update at once if it is critical."""
        replica = self.replica
        version = replica.versions[replica.own]
        if replica.values.classify(replica.own, version - 1, version) == Priority.CRITICAL:
            self._rumours.add(replica.own)
            self._spread(None, now)

    def receive(self, message: Message, source: Peer, now: int) -> None:
        """Handle a message, and forward the critical updates that are new to this node."""
        if not isinstance(message, Delta):
            Scuttlebutt.receive(self, message, source, now)
            return
        delta = message
        values = self.replica.values
        before = uninitialized_row(delta.count)
        copy_versions(self.replica.interval(delta.start, delta.count), before)
        Scuttlebutt.receive(self, message, source, now)
        if values.has_critical or values.has_crossed:
            self._add_critical(delta.start, before)
            if self._rumours.waiting and self._core_forward_due == NEVER:
                self._pace(delta.sender, now)

    def _add_critical(self, start: int, before: Row) -> None:
        """Add the critical updates since the versions `before`. New origins can wait."""
        for offset in range(before.length):
            slot = start + offset
            since, version = before.cells[offset], self.replica.versions.cells[slot]
            if 0 < since < version and self.replica.values.classify(slot, since, version) == 0:
                self._rumours.add(slot)

    def _core_forward(self, now: int) -> None:
        self._pace(None, now)

    def _pace(self, informant: int | None, now: int) -> None:
        """Spread the waiting updates, unless they come in a flood and can share a datagram."""
        self._core_forward_due = self._pacer.acquire(now)
        if self._core_forward_due == now:
            self._spread(informant, now)

    def _spread(self, informant: int | None, now: int) -> None:
        self._core_forward_due = NEVER
        self._rumours.spread(lambda key: key != informant, now)

"""Decides when a node sends a channel what that channel is owed.

Any node that has the channel may send:

1. *Wait* for its turn. The node that wrote the episode comes first, and a node whose last attempt
   has failed comes last.
2. *Lease.* Take the channel's lease, which expires within seconds unless it is renewed. If two
   nodes take it at once, the later entry wins, and after `SETTLE_TIME_NS` both know the winner.
3. *Send*, and write the receipts. After a failure, release the lease and back off.

If the sender dies, its lease expires and the next node sends. A message is therefore sent twice
only if its receipt is lost, or if the cluster is partitioned. There is no elected leader, because
consensus needs a majority, and an alert must not. Nor does each rank simply wait a fixed time, as
in Alertmanager: a message that takes longer than that would be sent twice.

A channel may have a filter. It is told only about the incidents that pass, but it follows those to
their end, even if the filter or the incident changes. An incident that ends without having passed
is recorded as *skipped*, so that a wider filter does not bring it up as missed.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import suppress
from typing import NamedTuple

from priomon_core.cluster.episodes import Episode
from priomon_core.cluster.freshness import Freshness, Standing
from priomon_core.cluster.incidents import CLUSTER, live_keys, rank_of, turn_delay
from priomon_core.cluster.ledger import Ledger
from priomon_core.cluster.receipts import Kind, Receipt, owed
from priomon_core.config import NEVER, SECOND
from priomon_core.node import GossipNode
from priomon_core.shared.entry import MAX_LIFE_SECONDS
from priomon_core.shared.store import StoreFullError

LEASE_TIME_NS = 4 * SECOND
SETTLE_TIME_NS = SECOND // 2
BACKOFF_NS = (10 * SECOND, 30 * SECOND, 60 * SECOND, 120 * SECOND, 300 * SECOND)  # the last repeats


class Notification(NamedTuple):
    """One item of a message: an incident, its episode, and what the channel was sent before."""

    kind: Kind
    incident: str
    episode: Episode
    receipt: Receipt


class Reminders(NamedTuple):
    """The interval (ns) at which a channel is reminded of open incidents.

    With `is_keep_alive`, the channel forgets an incident that is not repeated that often.
    """

    interval: int
    is_keep_alive: bool = False


class Outbox:
    """The messages that `node` sends to one channel.

    `channel` identifies the channel on all nodes. `scope` is `CLUSTER` or
    `MACHINES`.
    """

    def __init__(
        self,
        node: GossipNode,
        ledger: Ledger,
        freshness: Freshness,
        channel: str,
        scope: str = CLUSTER,
    ) -> None:
        self.channel = channel
        self.failures = 0
        """The number of attempts that have failed since the last success."""
        self.accepts: Callable[[str, Episode], bool] = lambda incident, episode: True
        """The channel's filter, which may be replaced at any time."""
        self._node = node
        self._ledger = ledger
        self._freshness = freshness
        self._scope = scope
        self._lease_key = f"sending {channel}"
        # Skips are not stored as the channel's own receipts, or one could overwrite the receipt of
        # a message that was sent on the other side of a partition.
        self._skips = f"{channel} skipped"
        self._skip_at = NEVER
        self._changed = ledger.watch(channel)
        self._owed: dict[str, Notification] = {}  # before the filter is applied
        self._sent_alone: dict[str, Receipt] = {}  # what this node sent without a majority
        self._oldest_receipt_at = NEVER  # no open incident was sent before this time
        self._is_sending = False
        self._retry_at = 0
        self._waiting_since: int | None = None
        self._leased_at: int | None = None

    def close(self) -> None:
        """Stop following the ledger."""
        self._ledger.unwatch(self._changed)

    # What is owed

    def owed(self, now: int) -> list[Notification]:
        """Return the notifications that the channel is owed."""
        self._ledger.refresh(now)
        added_at = self._added_at(now)
        for incident in sorted(self._changed):
            episode = self._ledger.episode(incident)
            receipt, stamp = self._ledger.receipt(incident, self.channel, self._scope)
            if receipt.is_firing:
                self._oldest_receipt_at = min(self._oldest_receipt_at, stamp.at)
            kind = owed(episode, receipt)
            if kind == Kind.MISSED and self._is_history(incident, episode, added_at):
                kind = None
            if kind is None:
                self._owed.pop(incident, None)
            else:
                self._owed[incident] = Notification(kind, incident, episode, receipt)
        self._changed.clear()
        return [
            item
            for item in self._owed.values()
            if item.receipt.is_firing or self.accepts(item.incident, item.episode)
        ]

    def receipt(self, incident: str) -> Receipt:
        """Return what the channel was last sent about an incident."""
        return self._ledger.receipt(incident, self.channel, self._scope)[0]

    def _is_history(self, incident: str, episode: Episode, added_at: int) -> bool:
        """Return whether an incident ended before the channel was added, or was skipped."""
        skipped, _ = self._ledger.receipt(incident, self._skips, self._scope)
        return self._ledger.episode_stamp(incident).at < added_at or skipped == _receipt_for(
            episode
        )

    def _record_skips(self, now: int) -> None:
        """Record the incidents that have ended without passing the filter, in this node's turn."""
        skipped = {
            incident: _receipt_for(episode)
            for kind, incident, episode, _ in self._owed.values()
            if kind == Kind.MISSED and not self.accepts(incident, episode)
        }
        if not skipped or self._freshness.standing(now) != Standing.CURRENT:
            self._skip_at = NEVER
            return
        self._skip_at = min(self._skip_at, now + turn_delay(self._node, rank_of(self._node)))
        if now >= self._skip_at:
            with suppress(StoreFullError):  # the page shows that
                self._ledger.put_receipts(self._skips, skipped, now)

    def _added_at(self, now: int) -> int:
        """Return when the cluster first had the channel (ns), and record that if it is new."""
        store, key = self._ledger.store, f"channel:{self.channel}"
        entry = store.get(key, now)
        if entry is None and self._freshness.may_act(now):
            with suppress(StoreFullError):  # the page shows that
                store.put({key: "added"}, now, MAX_LIFE_SECONDS * SECOND)
        return now if entry is None else now - entry.age * SECOND

    def _reminders(
        self, may_send: Callable[[Notification], bool], reminders: Reminders, now: int
    ) -> list[Notification]:
        """Return the open incidents that the channel knows, if it is time to repeat them."""
        first_due = self._oldest_receipt_at + reminders.interval
        if not self._ledger.firing or now < first_due or self._was_reminded(reminders, now):
            return []
        self._oldest_receipt_at = now
        items = []
        overdue = []
        for incident, episode in self._ledger.firing.items():
            receipt, stamp = self._ledger.receipt(incident, self.channel, self._scope)
            if receipt.phase != episode.phase:
                continue
            self._oldest_receipt_at = min(self._oldest_receipt_at, stamp.at)
            if reminders.is_keep_alive or self.accepts(incident, episode):
                items.append(Notification(Kind.REMINDER, incident, episode, receipt))
                if now - stamp.at >= reminders.interval:
                    overdue.append(items[-1])
        return list(filter(may_send, items)) if any(map(may_send, overdue)) else []

    def _was_reminded(self, reminders: Reminders, now: int) -> bool:
        stores, key = self._node.stores, f"reminded:{self.channel}"
        entry = stores.incidents.get(key, now) or stores.leases.get(key, now)
        return entry is not None and entry.age * SECOND < reminders.interval

    def _correct_receipts(self, now: int) -> None:
        """Restore the receipts of messages that this node sent while it had no majority.

        The other side may have sent something else meanwhile, and the clocks may not tell which
        message was the last. The channel is then sent the current state.
        """
        stale = {
            incident: receipt
            for incident, receipt in self._sent_alone.items()
            if receipt.is_firing != self._ledger.episode(incident).is_firing
            and receipt.phase < self._ledger.episode(incident).phase
        }
        self._sent_alone = {}
        with suppress(StoreFullError):
            self._ledger.put_receipts(self.channel, stale, now)

    # Sending

    def poll(
        self, may_send: Callable[[Notification], bool], reminders: Reminders | None, now: int
    ) -> list[Notification]:
        """Return the items of a message to send now. Call this once a second, also while sending.

        `may_send` leaves out what must wait, such as silenced incidents. Report the outcome of a
        message to `delivered` or `abandon`.
        """
        if self._is_sending:
            self._take_lease(now)
            return []
        if self._sent_alone and self._freshness.standing(now) == Standing.CURRENT:
            self._correct_receipts(now)
        items = self._next_message(may_send, reminders, now)
        self._record_skips(now)
        if not items or now < self._retry_at or not self._freshness.may_act(now):
            self._waiting_since = self._leased_at = None
            return []
        if not self._holds_lease(items, now):
            return []
        self._take_lease(now)  # again, for the nodes that have missed it
        self._is_sending = True
        return items

    def _next_message(
        self, may_send: Callable[[Notification], bool], reminders: Reminders | None, now: int
    ) -> list[Notification]:
        """Return the news, or else the summary of missed incidents, or else a reminder."""
        items = list(filter(may_send, self.owed(now)))
        news = [item for item in items if item.kind != Kind.MISSED]
        if items or reminders is None:
            return news or items
        return self._reminders(may_send, reminders, now)

    def _holds_lease(self, items: Sequence[Notification], now: int) -> bool:
        """Take the lease when it is this node's turn, and return whether it has settled."""
        lease = self._node.stores.leases.get(self._lease_key, now)
        if lease is not None and lease.writer != self._node.replica.key:
            self._waiting_since, self._leased_at = now, None
            return False
        if lease is not None and self._leased_at is not None:
            return now - self._leased_at >= SETTLE_TIME_NS
        if self._waiting_since is None:
            self._waiting_since = now
        if lease is not None or now - self._waiting_since >= self._delay(items):
            self._take_lease(now)
            self._leased_at = now
        return False

    def _delay(self, items: Sequence[Notification]) -> int:
        """Return how long (ns) this node waits before it takes the lease."""
        node = self._node
        alive = live_keys(node)
        writer = max(self._ledger.episode_stamp(item.incident) for item in items).writer
        if writer == node.replica.key and not self.failures:
            return 0  # it has waited for its turn already
        rank = rank_of(node)
        if writer in alive and writer > node.replica.key:
            rank += 1
        if self.failures and len(alive) > 1:
            rank += 2 * len(alive)
        return turn_delay(node, rank)

    def _take_lease(self, now: int) -> None:
        self._node.stores.leases.put({self._lease_key: "claimed"}, now, LEASE_TIME_NS)

    def delivered(
        self, items: Sequence[Notification], reminders: Reminders | None, now: int
    ) -> None:
        """Record that a message has arrived. The driver must then send the node's outbox."""
        self._end_attempt()
        self.clear_failures()
        if items[0].kind == Kind.REMINDER and reminders is not None:
            stores = self._node.stores
            # Leases are not saved, so a repeat every minute wakes no disk.
            store = stores.leases if reminders.is_keep_alive else stores.incidents
            lifetime = min(max(reminders.interval, SECOND), MAX_LIFE_SECONDS * SECOND)
            with suppress(StoreFullError):
                store.put({f"reminded:{self.channel}": "sent"}, now, lifetime)
            return
        receipts = {incident: _receipt_for(episode) for _, incident, episode, _ in items}
        if self._freshness.standing(now) != Standing.CURRENT:
            self._sent_alone |= receipts
        try:
            self._ledger.put_receipts(self.channel, receipts, now)
        except StoreFullError:  # the message will be sent again, but not in a tight loop
            self.back_off(now, BACKOFF_NS[-1])

    def abandon(self, now: int) -> None:
        """End an attempt that has failed or has become outdated, and let another node try."""
        self._node.stores.leases.remove([self._lease_key], now)
        self._end_attempt()

    def _end_attempt(self) -> None:
        self._is_sending = False
        self._waiting_since = self._leased_at = None

    def back_off(self, now: int, pause: int = 0) -> None:
        """Record a failure, and postpone the next attempt by at least `pause` (ns)."""
        self._retry_at = now + max(pause, BACKOFF_NS[min(self.failures, len(BACKOFF_NS) - 1)])
        self.failures += 1

    def clear_failures(self) -> None:
        """Record that the channel works."""
        self.failures = self._retry_at = 0

    def is_idle(self, now: int) -> bool:
        """Return whether the last failure's backoff is over, and there is nothing to send."""
        return now >= self._retry_at and not self._is_sending and not self.owed(now)


def _receipt_for(episode: Episode) -> Receipt:
    return Receipt(episode.phase, episode.severity, episode.since)

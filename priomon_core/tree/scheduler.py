"""Priority scheduling for a tree link that runs over a slow network link.

A link is throttled while it is short of room under a rate limit (see congestion/). A throttled
link does not send in step with the root's heartbeats (pulses). It sends only while the node's
network link is idle, so updates wait in the replica, where they can be batched, and not in a
network queue.

- Critical updates leave as soon as the network is idle, and may use all of its bandwidth. The tree
  link whose critical updates have waited longest goes first. Headers take about 90 bytes per
  datagram, so batching matters, and it needs no timer: the busier the network, the more each
  datagram carries.
- Ordinary (non-critical) updates are limited by a token bucket that fills at the link's share of
  the rate. Critical updates drain the same bucket, so ordinary ones get only what is left.
  Towards a child, they travel with the pulse unless they have fallen behind; see `awaits_pulse`.

Ordinary updates are ordered by priority class. The class improves by one for every `ageing`
that an update has waited for this link, but never reaches critical. A small part of every
datagram is reserved for ordinary updates, so critical traffic cannot starve them.
"""

from __future__ import annotations

from collections.abc import Container
from math import ceil
from typing import NamedTuple

from priomon_core.config import NEVER, SECOND, GossipSettings
from priomon_core.congestion import Congestion
from priomon_core.congestion.meter import DATAGRAM_OVERHEAD
from priomon_core.congestion.path_limits import QUEUED_BYTES
from priomon_core.metrics import Priority
from priomon_core.state import update_log
from priomon_core.state.dense import make_dense
from priomon_core.state.identity import KEY_BYTES
from priomon_core.state.messages import Pulse, Push
from priomon_core.state.replica import Replica
from priomon_core.state.table import Values, varint_size
from priomon_core.state.update_log import Entries, PeerGroup, new_entries

PUSH_OVERHEAD = DATAGRAM_OVERHEAD + 26  # bytes on the wire for a push without entries
MIN_BATCH = PUSH_OVERHEAD + 120  # bytes; smaller pushes of ordinary updates would be mostly headers
MAX_BATCHES = 4  # per period; the link is polled twice as often
ORIGIN_BITS = 4  # about this many name an origin in a dense push, depending on its other entries
MAX_CRITICAL_PAYLOAD = 400  # bytes per push, unless the bucket holds more
# Every push has room for RESERVED_BYTES of ordinary updates, within these transmission times.
RESERVED_BYTES = 64
MIN_RESERVED_NS = SECOND // 50
MAX_RESERVED_NS = SECOND // 15
IDLE_BACKLOG_NS = SECOND // 30  # a network link with a shorter backlog counts as idle
PEER_BURST_NS = SECOND // 2  # idle time of the peer's link that critical updates may use as credit
MAX_PULSE_WAIT_NS = SECOND  # at a longer period, one small push per second costs little
MIN_RETRY_NS = 2 * SECOND

# Looking up a member of an enum is slow.
_CRITICAL = Priority.CRITICAL
_HIGH = Priority.HIGH


class Throttle:
    """A rate limiter for the broadcast tree link to the neighbour `key`. All times are in ns.

    Attributes:
        critical_since: When the oldest unsent critical update was noticed, or `NEVER`.
        pulse: The last heartbeat of the tree's root that was sent over the link.
        lost: The range of pushes that the peer has reported missing.
        owes_ack: Whether the peer is waiting for an acknowledgement.
        unanswered: How many pushes with alarms a parent was sent since its last push.
    """

    def __init__(
        self,
        replica: Replica,
        congestion: Congestion,
        settings: GossipSettings,
        link: int,
        key: int,
        now: int,
    ) -> None:
        self.critical_since = NEVER
        self.pulse: Pulse | None = None
        self.lost: tuple[int, int] | None = None
        self.owes_ack = False
        self.unanswered = 0
        self._replica = replica
        self._congestion = congestion
        self._period = settings.period
        self._ageing = settings.ageing
        self._link = link
        self._key = key
        self._rate = 1  # bytes per second
        self._absorbs_bursts = False
        self._batch = MIN_BATCH  # the size of the bucket, and of a push of ordinary updates
        self._tokens = 0.0  # bytes; negative after critical updates have overdrawn the bucket
        self._filled_at = now
        self._peer_busy_until = now  # when the peer can take more critical updates
        self._tried_at: dict[str, int] = {}  # by action; see `try_again`
        self._scanned_length = 0  # the update log's length at the last scan for critical updates

        # By the key of the origin
        self._waiting_since: dict[int, int] = {}
        self._critical_since: dict[int, int] = {}
        self._sent_origins: set[int] = set()

    def set_rate(self, rate: int) -> None:
        """Set the rate at which this node may send to the neighbour, in bytes per second."""
        self._rate = rate
        self._absorbs_bursts = self._congestion.absorbs_bursts(self._key)
        per_period = rate * self._period // SECOND
        # A batch leaves at once, so a large one is a queue by itself.
        max_batch = max(QUEUED_BYTES, per_period // MAX_BATCHES)
        self._batch = max(min(per_period, max_batch), MIN_BATCH)

    def poll(self, group: PeerGroup, now: int) -> None:
        """Refill the token bucket, and note whether critical updates are waiting to be sent."""
        earned = self._rate * (now - self._filled_at) / SECOND
        self._tokens = min(self._tokens + earned, self._batch)
        self._filled_at = now
        if self.critical_since != NEVER or group.unsent.count == self._scanned_length:
            return
        critical = group.pending(self._replica.withheld, _CRITICAL, now, NEVER, False)
        self._scanned_length = group.unsent.count
        if any(base > 0 and source != self._link for _, _, _, base, _, source in critical):
            self.critical_since = now

    def is_line_idle(self, now: int) -> bool:
        """Return whether the node's network link has (nearly) finished sending its datagrams."""
        return self._congestion.time_until_idle(now) <= IDLE_BACKLOG_NS

    def has_tokens(self) -> bool:
        """Return whether the token bucket is not overdrawn, so a control message may be sent."""
        return self._tokens >= 0

    def has_spare(self) -> bool:
        """Return whether the token bucket holds enough for a batch of non-critical updates."""
        return self._tokens >= max(MIN_BATCH, self._batch // 2)

    def awaits_pulse(self, sent_at: int, now: int) -> bool:
        """Return whether the updates for a child should wait for the next pulse.

        Small pushes in between would fill any rate with headers. They are worth that only on a
        line that is too slow to take a round's datagrams all at once.
        """
        if self.critical_since != NEVER or self._waiting_since:
            return False
        max_wait = min(self._period, MAX_PULSE_WAIT_NS) * 9 // 8  # the pulse may be a little late
        return now - sent_at <= max_wait and self._absorbs_bursts

    def spend(self, size: int, now: int) -> None:
        """Charge a message of `size` bytes to the token bucket and to the node's send backlog."""
        self._tokens = max(self._tokens - size - DATAGRAM_OVERHEAD, -self._batch)
        self._congestion.reserve(size, now)

    def try_again(self, action: str, now: int) -> bool:
        """Return whether the last attempt at `action` timed out, and if so, record a new one."""
        timeout = max(2 * self._congestion.answer_time(self._key, now), MIN_RETRY_NS)
        if now - self._tried_at.get(action, -timeout) < timeout:
            return False
        self._tried_at[action] = now
        return True

    def note_push(self, push: Push, acked: int) -> int:
        """Record a push's ack and retransmission requests, and return the new `acked` number.

        Replies wait until the network link is idle. There is no retransmission timer, because the
        next push reveals the loss of the previous one.
        """
        self.owes_ack |= push.asks
        self.unanswered = 0
        if not push.got or push.got - 1 < acked:
            return acked
        acked = push.got - 1
        missing = int(push.missing)
        self.lost = (acked, acked + missing.bit_length()) if missing else None
        return acked

    def select(
        self, group: PeerGroup, keyed: bool, is_due: bool, now: int, slack: int = 0
    ) -> Entries | None:
        """Return the updates for the next push, or None if they should wait.

        Set `is_due` if a push is being sent anyway. The updates then do not wait. A nonzero `slack`
        means that the link uses the dense format.
        """
        sends_critical = self.critical_since != NEVER and now >= self._peer_busy_until
        if not (is_due or sends_critical or self._tokens >= self._batch):
            return None
        # New critical updates queue up behind those that the last push had no room for.
        noticed_at = now if self._critical_since else min(self.critical_since, now)
        self.critical_since = NEVER
        self._scanned_length = 0
        if not group.unsent.count:
            return None

        updates = group.pending(self._replica.withheld, Priority.LOW, now, NEVER, keyed)
        critical, ordinary = self._classify(updates, slack, noticed_at, now)
        budget = int(self._tokens) - PUSH_OVERHEAD
        critical_bytes, critical = _take_in_order(critical, max(budget, MAX_CRITICAL_PAYLOAD))
        ordinary_budget = self._reserved_bytes()
        if critical_bytes:  # keep the push short, because each hop must receive all of it first
            self._pace_critical(PUSH_OVERHEAD + critical_bytes, now)
        else:
            ordinary_budget = max(budget, ordinary_budget)
        _, ordinary = _take_in_order(ordinary, ordinary_budget)

        # `critical` and `ordinary` now hold the updates that have to wait.
        self._critical_since = {each.key: self._critical_since[each.key] for each in critical}
        self.critical_since = min(self._critical_since.values(), default=NEVER)
        waiting = critical + ordinary
        self._waiting_since = {each.key: self._waiting_since.get(each.key, now) for each in waiting}
        self._report_backlog(now)
        return self._copy_selected(updates, {each.position for each in waiting})

    def _reserved_bytes(self) -> int:
        """Return the bytes that non-critical updates may add to a push that is sent anyway."""
        rate = self._congestion.line_rate(self._key)
        at_least = rate * MIN_RESERVED_NS // SECOND
        at_most = rate * MAX_RESERVED_NS // SECOND
        return max(at_least, min(RESERVED_BYTES, at_most))

    def _classify(
        self, updates: Entries, slack: int, noticed_at: int, now: int
    ) -> tuple[list[_Candidate], list[_Candidate]]:
        """Split the pending updates into critical and ordinary ones."""
        values = self._replica.values
        classes = update_log.classify_entries(updates, values, now, NEVER)
        sizes = _estimate_sizes(updates, values, slack)
        critical = []
        ordinary = []
        for position, (slot, _, _, base, _, source) in enumerate(updates):
            if source == self._link:
                continue  # the peer sent this itself, and `Flow.build_pushes` leaves it out
            key = values.keys[slot]
            # New origins have no base version. They are large, and may contain nothing urgent.
            if classes[position] == _CRITICAL and base > 0:
                since = self._critical_since.setdefault(key, noticed_at)
                critical.append(_Candidate(since, position, key, sizes[position]))
            else:
                since = self._waiting_since.get(key, now)
                order = max(classes[position], _HIGH) + since / self._ageing
                ordinary.append(_Candidate(order, position, key, sizes[position]))
        return critical, ordinary

    def _pace_critical(self, size: int, now: int) -> None:
        """Delay the next critical push until the peer has had time to receive `size` bytes."""
        rate = self._congestion.critical_rate(self._key)
        if rate:
            start = max(self._peer_busy_until, now - PEER_BURST_NS)
            self._peer_busy_until = start + size * SECOND // rate

    def _copy_selected(self, updates: Entries, waiting: Container[int]) -> Entries:
        """Return the updates whose position is not in `waiting`.

        The first time that a node's update is sent over this link, the update is widened to all
        changes since version 1. The peer may have missed updates while the network was overloaded,
        and requesting each would cost far more.
        """
        values = self._replica.values
        selected = new_entries(updates.count)
        selected.keyed = updates.keyed
        for position, (slot, rank, version, base, size, source) in enumerate(updates):
            if position in waiting:
                continue
            if base > 1 and source != self._link and values.keys[slot] not in self._sent_origins:
                self._sent_origins.add(values.keys[slot])
                base = 1
                size = values.size_of_changes(slot, base, version)
                size += varint_size(version) + varint_size(version - base)
                size += KEY_BYTES if updates.keyed else 1
            selected.put(slot, rank, version, base, size, source)
            selected.size += size
        if len(self._sent_origins) > 2 * self._replica.roster_size:  # most of them have departed
            self._sent_origins.clear()
        return selected

    def _report_backlog(self, now: int) -> None:
        """Tell congestion control how long the oldest waiting updates have waited."""
        waited = 0
        if self._waiting_since:  # these wait for at least one more push
            waited = now - min(self._waiting_since.values()) + self._batch * SECOND // self._rate
        critical_waited = now - min(self._critical_since.values(), default=now)
        self._congestion.note_backlog(self._key, waited, now, critical_waited)


class _Candidate(NamedTuple):
    """A pending update. Updates with a lower `order` are sent first."""

    order: float
    position: int  # in the list of pending updates
    key: int  # of the origin
    size: float  # bytes


def _estimate_sizes(updates: Entries, values: Values, slack: int) -> list[float]:
    """Return the bytes that each update adds to a push, in the format that the link uses."""
    if not slack or updates.keyed or not updates.count:
        return [size for *_, size, _ in updates]
    dense = updates.part(0, updates.count)
    make_dense(dense, values, slack)
    return [(bits + ORIGIN_BITS) / 8 for *_, bits, _ in dense]


def _take_in_order(updates: list[_Candidate], budget: int) -> tuple[int, list[_Candidate]]:
    """Take updates in order while they fit in `budget` bytes, but always at least one.

    Returns the number of bytes used, and the remaining updates.
    """
    updates.sort()
    used = 0.0
    for taken, update in enumerate(updates):
        if used and used + update.size > budget:
            return ceil(used), updates[taken:]
        used += update.size
    return ceil(used), []

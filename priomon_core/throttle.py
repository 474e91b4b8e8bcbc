"""Priority scheduling for a tree link that crosses a slow line.

A link is throttled while the node at either end has a rate limit (see congestion.py). A
throttled link does not follow the rhythm of the pulses. It sends only while the node's line is
idle, so updates wait in the replica, where they can be batched, and not in a network queue.

- Critical updates leave as soon as the line is idle, and may use the whole line. The link whose
  critical updates have waited longest goes first. Headers take about 90 bytes per datagram, so
  batching matters, and it needs no timer: the busier the line, the more each datagram carries.
- Ordinary (non-critical) updates are limited by a token bucket that fills at the link's share of
  the rate. Critical updates drain the same bucket, so ordinary ones get only what is left.

Ordinary updates are ordered by priority class. The class improves by one for every `ageing`
that an update has waited for this link, but never reaches critical. A small part of every
datagram is reserved for ordinary updates, so critical traffic cannot starve them.
"""

from __future__ import annotations

from collections.abc import Container

from priomon_core import update_log
from priomon_core.config import NEVER, SECOND, GossipSettings
from priomon_core.congestion import DATAGRAM_OVERHEAD, Congestion
from priomon_core.identity import KEY_BYTES
from priomon_core.messages import Pulse
from priomon_core.metrics import Priority
from priomon_core.replica import Replica
from priomon_core.table import varint_size
from priomon_core.update_log import Entries, PeerGroup, new_entries

PUSH_OVERHEAD = DATAGRAM_OVERHEAD + 26  # bytes on the line of a push without entries
MIN_BATCH = PUSH_OVERHEAD + 120  # bytes; smaller pushes of ordinary updates would be mostly headers
MAX_CRITICAL_PAYLOAD = 400  # bytes per push, unless the bucket holds more
RESERVED_NS = SECOND // 50  # line time in every push that is reserved for ordinary updates
IDLE_BACKLOG_NS = SECOND // 30  # a line with less than this left to send counts as idle
PEER_BURST_NS = SECOND // 2  # unused time of the peer's line that critical updates may catch up on
MIN_RETRY_NS = 2 * SECOND


class Throttle:
    """The send schedule of link number `link`, which leads to the node `key`. Times are in ns.

    Attributes:
        critical_since: When the oldest unsent critical update was noticed, or `NEVER`.
        pulse: The last pulse that was sent over the link.
        lost: The range of pushes that the peer has reported missing.
        owes_answer: Whether the peer is waiting for an acknowledgement.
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
        self.owes_answer = False
        self._replica = replica
        self._congestion = congestion
        self._period = settings.period
        self._ageing = settings.ageing
        self._link = link
        self._key = key
        self._rate = 1  # bytes per second
        self._batch = MIN_BATCH  # bytes that the bucket saves up for a push of ordinary updates
        self._tokens = 0.0  # bytes; negative after critical updates have overdrawn the bucket
        self._filled_at = now
        self._peer_busy_until = now  # when the peer has room for more critical updates
        self._tried_at: dict[str, int] = {}
        self._waiting_since: dict[int, int] = {}  # by the key of the origin
        self._critical_since: dict[int, int] = {}
        self._told: set[int] = set()  # the keys of the origins that have gone over this link
        # The length of the audience's log at the last search for critical updates.
        self._scanned = 0

    def set_rate(self, rate: int) -> None:
        """Set the link's share of the slower line, in bytes per second."""
        self._rate = rate
        self._batch = max(rate * self._period // SECOND, MIN_BATCH)

    def poll(self, audience: PeerGroup, now: int) -> None:
        """Refill the bucket, and look for critical updates if the audience's log has changed."""
        self._tokens = min(
            self._tokens + self._rate * (now - self._filled_at) / SECOND, self._batch
        )
        self._filled_at = now
        if self.critical_since != NEVER or audience.unsent.count == self._scanned:
            return
        critical = audience.pending(self._replica.withheld, Priority.CRITICAL, now, NEVER, False)
        self._scanned = audience.unsent.count
        if any(base > 0 and source != self._link for _, _, _, base, _, source in critical):
            self.critical_since = now

    def is_line_idle(self, now: int) -> bool:
        """Return whether the node's line has sent, or nearly sent, all earlier datagrams."""
        return self._congestion.backlog(now) <= IDLE_BACKLOG_NS

    def has_tokens(self) -> bool:
        """Return whether the link is within its share, so that it can afford a control message."""
        return self._tokens >= 0

    def has_spare(self) -> bool:
        """Return whether the bucket holds enough for a worthwhile push of ordinary updates."""
        return self._tokens >= max(MIN_BATCH, self._batch // 2)

    def spend(self, size: int, now: int) -> None:
        """Charge a message of `size` bytes to the bucket and to the node's line."""
        self._tokens = max(self._tokens - size - DATAGRAM_OVERHEAD, -self._batch)
        self._congestion.reserve_line(size, now)

    def may_retry(self, what: str, now: int) -> bool:
        """Return whether the answer to the last attempt at something is overdue.

        A yes counts as the next attempt.
        """
        timeout = max(2 * self._congestion.answer_time(self._key, now), MIN_RETRY_NS)
        if now - self._tried_at.get(what, -timeout) < timeout:
            return False
        self._tried_at[what] = now
        return True

    def select(self, audience: PeerGroup, keyed: bool, is_due: bool, now: int) -> Entries | None:
        """Return the updates for the next push, or None if they should wait.

        They never wait if a push `is_due` for another reason.
        """
        sends_critical = self.critical_since != NEVER and now >= self._peer_busy_until
        if not (is_due or sends_critical or self._tokens >= self._batch):
            return None
        noticed_at = min(self.critical_since, now)
        self.critical_since, self._scanned = NEVER, 0
        if not audience.unsent.count:
            return None
        values = self._replica.values
        listed = audience.pending(self._replica.withheld, Priority.LOW, now, NEVER, keyed)
        classes = update_log.classify_entries(listed, values, now, NEVER)
        waiting_since: dict[int, int] = {}
        critical: list[tuple[float, int, int, int]] = []  # order, index, key of the origin, bytes
        ordinary: list[tuple[float, int, int, int]] = []
        for index, (slot, _, _, base, size, source) in enumerate(listed):
            if source == self._link:
                continue  # the peer sent this itself, and `Flow.build_pushes` leaves it out
            key = values.keys[slot]
            since = waiting_since[key] = self._waiting_since.get(key, now)
            if classes[index] == Priority.CRITICAL and base > 0:
                critical.append(
                    (self._critical_since.setdefault(key, noticed_at), index, key, size)
                )
            else:  # an introduction is large and its origin may have nothing urgent to say
                ordinary.append(
                    (max(classes[index], Priority.HIGH) + since / self._ageing, index, key, size)
                )

        room = int(self._tokens) - PUSH_OVERHEAD
        left_out, used = _fill(critical, max(room, MAX_CRITICAL_PAYLOAD))
        self._critical_since = {key: self._critical_since[key] for key in left_out.values()}
        self.critical_since = min(self._critical_since.values(), default=NEVER)
        if used and (peer_rate := self._congestion.critical_rate_to(self._key)):
            self._peer_busy_until = (
                max(self._peer_busy_until, now - PEER_BURST_NS)
                + (PUSH_OVERHEAD + used) * SECOND // peer_rate
            )
        reserved = self._congestion.line_rate(self._key) * RESERVED_NS // SECOND
        left_out |= _fill(ordinary, reserved if used else max(room, reserved))[0]
        self._waiting_since = {key: waiting_since[key] for key in left_out.values()}
        self._report_backlog(now)
        return self._without(listed, left_out)

    def _without(self, listed: Entries, left_out: Container[int]) -> Entries:
        """Return the entries whose index is not left out.

        The first entry about an origin carries everything since its first version. The peer may
        have missed updates while the line was overloaded, and asking for each of them would cost
        far more.
        """
        values = self._replica.values
        chosen = new_entries(listed.count)
        chosen.keyed = listed.keyed
        for index, (slot, rank, version, base, size, source) in enumerate(listed):
            if index in left_out:
                continue
            if base > 1 and source != self._link and values.keys[slot] not in self._told:
                base = 1
                size = (
                    values.size_of_changes(slot, base, version)
                    + varint_size(version)
                    + varint_size(version - base)
                )
                size += KEY_BYTES if listed.keyed else 1
                self._told.add(values.keys[slot])
            chosen.put(slot, rank, version, base, size, source)
            chosen.size += size
        if len(self._told) > 2 * self._replica.roster_size:  # most of these origins are gone
            self._told.clear()
        return chosen

    def _report_backlog(self, now: int) -> None:
        waited = 0
        if self._waiting_since:  # what is left out now waits for at least one more push
            waited = now - min(self._waiting_since.values()) + self._batch * SECOND // self._rate
        critical_waited = now - min(self._critical_since.values(), default=now)
        self._congestion.note_backlog(self._key, waited, now, critical_waited)


def _fill(updates: list[tuple[float, int, int, int]], room: int) -> tuple[dict[int, int], int]:
    """Fill `room` bytes with updates in their order; the first one always fits.

    Returns the keys of the rest by index, and the bytes.
    """
    updates.sort()
    used = 0
    for position, (_, _, _, size) in enumerate(updates):
        if used and used + size > room:
            return {index: key for _, index, key, _ in updates[position:]}, used
        used += size
    return {}, used

"""Spends the rate of one slow link of the tree by priority.

A link is throttled while the node at either end has a limit (see congestion.py). It then leaves the
rhythm of the tree and follows a token bucket. Headers take about 90 bytes of every datagram, so the
bucket also decides how updates are batched:

- A critical update leaves as soon as the bucket holds enough for one worthwhile datagram. Whatever
  has become critical meanwhile shares that datagram. Nothing else may spend this reserve, so an
  occasional critical update does not wait at all.
- Other updates ride along with critical ones and with pulses, or leave by themselves once the
  bucket is full.

Critical updates always come first, and may overdraw the bucket. The others are ordered by their
class, which improves by one for every `ageing` that they have waited for this link, but never
reaches critical. They keep a small part of every datagram, so that they do not starve even if
critical updates never end.
"""

from __future__ import annotations

from collections.abc import Container

from priomon_core import update_log
from priomon_core.config import NEVER, SECOND, GossipSettings
from priomon_core.congestion import DATAGRAM_OVERHEAD, MAX_BACKLOG_NS, Congestion
from priomon_core.identity import KEY_BYTES
from priomon_core.messages import Pulse
from priomon_core.metrics import Priority
from priomon_core.replica import Replica
from priomon_core.table import varint_size
from priomon_core.update_log import Entries, PeerGroup, new_entries

PUSH_OVERHEAD = DATAGRAM_OVERHEAD + 26  # bytes of a push without entries, on the line
MIN_PAYLOAD = 60  # bytes of entries that make a datagram worthwhile
RESERVED_PAYLOAD = 24  # bytes of every datagram for updates that are not critical
MAX_CRITICAL_PAYLOAD = 400  # bytes up to which critical updates may overdraw the bucket
MAX_PUSHES_PER_PERIOD = 4
MAX_ORDINARY_BACKLOG_NS = SECOND // 10
MIN_RETRY_NS = 2 * SECOND


class Throttle:
    """The token bucket of the link with the number `link`, which leads to the node `key`. All times
    are in ns.

    `rate` is in bytes per second; the tree keeps it up to date. `pulse` is the last one that went
    over the link. `lost` is the range of pushes that the peer has reported missing, and
    `owes_answer` says that the peer waits for an acknowledgement.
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
        self.rate = 1
        self.pulse: Pulse | None = None
        self.lost: tuple[int, int] | None = None
        self.owes_answer = False
        self._replica = replica
        self._congestion = congestion
        self._period = settings.period
        self._ageing = settings.ageing
        self._link = link
        self._key = key
        self._tokens = 0.0  # bytes; below 0 after an overdraft
        self._filled_at = now
        self._tried_at: dict[str, int] = {}
        self._waiting_since: dict[int, int] = {}  # by the key of the origin
        self._critical_since: dict[int, int] = {}
        self._told: set[int] = set()  # the keys of the origins that have gone over this link
        # The length of the audience's log when it was last found to hold nothing critical.
        self._examined = -1

    def _batch(self) -> float:
        """Return the bytes that the link saves up for ordinary updates."""
        return max(self.rate * self._period / SECOND, PUSH_OVERHEAD + 2 * MIN_PAYLOAD)

    def _reserve(self) -> float:
        """Return the bytes of one worthwhile datagram, which only critical updates may spend."""
        return max(PUSH_OVERHEAD + MIN_PAYLOAD, self._batch() / MAX_PUSHES_PER_PERIOD)

    def _capacity(self) -> float:
        return self._batch() + self._reserve()

    def has_spare(self, now: int) -> bool:
        """Return whether a worthwhile datagram would leave the reserve untouched."""
        return self._tokens >= 2 * self._reserve() and not self._is_crowded(now)

    def _is_crowded(self, now: int) -> bool:
        """Return whether other datagrams are still on the line.

        Ordinary updates would build a queue in front of the next critical one.
        """
        return self._congestion.backlog(now) > MAX_ORDINARY_BACKLOG_NS

    def is_ready(self, now: int) -> bool:
        """Return whether the link, and the line that it shares with others, have room for a
        worthwhile datagram.
        """
        self._tokens = min(
            self._tokens + self.rate * (now - self._filled_at) / SECOND, self._capacity()
        )
        self._filled_at = now
        return self._tokens >= self._reserve() and self._congestion.backlog(now) <= MAX_BACKLOG_NS

    def spend(self, size: int) -> None:
        """Take a message of `size` bytes out of the bucket."""
        self._tokens = max(self._tokens - size - DATAGRAM_OVERHEAD, -2 * self._batch())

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

        If a push `is_due` anyway, they never wait.
        """
        needs_critical = not is_due and (self._tokens < self._capacity() or self._is_crowded(now))
        if not audience.unsent.count or (
            needs_critical and audience.unsent.count == self._examined
        ):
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
                critical.append((self._critical_since.setdefault(key, now), index, key, size))
            else:  # an introduction is large and its origin may have nothing urgent to say
                ordinary.append(
                    (max(classes[index], Priority.HIGH) + since / self._ageing, index, key, size)
                )
        self._waiting_since = waiting_since
        if needs_critical and not critical:
            self._examined = audience.unsent.count
            return None
        self._examined = -1

        room = int(self._tokens) - PUSH_OVERHEAD
        left_out, used = _fill(critical, max(room, MAX_CRITICAL_PAYLOAD))
        self._critical_since = {key: self._critical_since[key] for key in left_out.values()}
        spare = 0 if self._is_crowded(now) else room - used - int(self._reserve())
        left_out |= _fill(ordinary, max(spare, RESERVED_PAYLOAD))[0]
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
            waited = (
                now - min(self._waiting_since.values()) + int(self._batch() * SECOND / self.rate)
            )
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

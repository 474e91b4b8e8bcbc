"""Exchanges clock readings with peers, and corrects the stores when the time turns out wrong.

The entries that a node restores from its files are aged by its downtime, which only a clock can
tell. Their ages stay provisional until a peer has confirmed the time and NTP has had its chance.
A reading travels with the first message of a comparison and with its answer, so the ages are
corrected before the comparison passes any entry on.
"""

from __future__ import annotations

from collections.abc import Sequence

from priomon_core.config import SECOND
from priomon_core.shared.clock import STEADY_NS, ClusterClock, Reading, Trust
from priomon_core.shared.kinds import MAX_INCIDENT_DOWNTIME_SECONDS, IncidentStore
from priomon_core.shared.replication import Replicator
from priomon_core.shared.status import StatusStore
from priomon_core.shared.store import Store, Writer
from priomon_core.shared.sync import EntryItem, Sync

READING = 63  # the store number of a reading on the wire
MIN_CORRECTION_NS = 5 * SECOND


class Timekeeper:
    """Applies the time of `clock` to `writer` and the `persistent` stores, from `now` (ns) on."""

    def __init__(
        self,
        clock: ClusterClock,
        writer: Writer,
        replicator: Replicator,
        persistent: Sequence[Store],
        status: StatusStore,
        incidents: IncidentStore,
        now: int,
    ) -> None:
        self.clock = clock
        self.corrections = 0
        """Grows whenever the time of the stores jumps."""
        self._replicator = replicator
        self._persistent = persistent
        self._status = status
        self._incidents = incidents
        self._writer = writer
        self._started = self._awake_at = now
        self._started_in_doubt = clock.is_in_doubt
        self._is_provisional = True
        self._offset = self._applied_offset = clock.store_offset
        writer.set_wall_clock(now + clock.store_offset, now)

    def tick(self, unix_ns: int, now: int) -> None:
        """Read the system clock. Call this once a second."""
        self._notice_suspend(now)
        if self.clock.tick(unix_ns, now, self._status.table.members):
            self._replicator.catch_up()
            self._replicator.announce_clock(now)  # or they take their own step for a pause
        self._follow_clock(now)

    def readings(self, now: int) -> tuple[EntryItem, ...]:
        """Return the items with which a message carries this machine's clock."""
        reading = self.clock.reading(self._status.own_name(), now)
        return (EntryItem(READING, reading.to_entry()),)

    def receive(self, message: Sync, now: int) -> bool:
        """Count the reading in a message. Return whether its sender needs this machine's."""
        self._notice_suspend(now)
        entry = next((entry for store, entry in message.entries if store == READING), None)
        reading = None if entry is None else Reading.from_entry(entry, now)
        if reading is not None:
            if self.clock.hear(reading):
                self._replicator.catch_up()
            self._follow_clock(now)
        if not message.ranges:
            return False
        if self._is_provisional:  # the comparison is about to pass them on
            self._incidents.drop_if_outdated(self.clock.downtime_seconds)
        own = self.clock.reading("", now)
        return reading is not None and (
            reading.trust < Trust.STEADY or not reading.agrees_with(own.offset)
        )

    def _notice_suspend(self, now: int) -> None:
        """After a long suspend, drop the incidents, which peers may have resolved and forgotten."""
        if now - self._awake_at > MAX_INCIDENT_DOWNTIME_SECONDS * SECOND:
            self._incidents.clear()
        self._awake_at = now

    def _follow_clock(self, now: int) -> None:
        clock, offset = self.clock, self.clock.store_offset
        self._writer.set_wall_clock(now + offset, now)
        if abs(offset - self._offset) >= MIN_CORRECTION_NS:
            self._offset = offset
            self.corrections += 1
        if not self._is_provisional:
            return
        is_early = now - self._started <= STEADY_NS
        # A late step of a clock that seemed right is as likely to be an error itself.
        is_credible = is_early or clock.is_confirmed or self._started_in_doubt
        if is_credible and abs(offset - self._applied_offset) >= MIN_CORRECTION_NS:
            self._applied_offset = offset
            for store in self._persistent:
                store.correct_times(now)
            self._replicator.catch_up()
        if clock.is_confirmed and not is_early:
            self._is_provisional = False
            self._incidents.drop_if_outdated(clock.downtime_seconds)
            for store in self._persistent:
                store.confirm_times()

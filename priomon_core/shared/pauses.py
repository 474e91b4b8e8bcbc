"""Tells a pause of this machine from a correction of the time.

The boot clock of a paused virtual machine may stand still. When the machine resumes, the time seems
to leap ahead, just as when a slow clock is corrected. But a correction changes one clock after the
other, whereas a pause makes all other clocks leap at once, although none of them has been set.

So a leap counts as a pause only if a steady peer shows it, and no peer contradicts that by still
showing the old time, or by having been set to the new one. Offsets are explained in clock.py.

A node with a data budget can miss the news that all other clocks were corrected. It then takes its
own late correction for a pause, which leaves a gap in its history.
"""

from __future__ import annotations

from collections import deque
from dataclasses import dataclass

from priomon_core.config import SECOND

TOLERANCE_NS = 30 * SECOND  # clocks that differ by no more than this agree
STEADY_NS = 3600 * SECOND  # by then, NTP has usually corrected a clock that was wrong at the start
MAX_LEAPS = 4
MAX_CONFIRMERS = 256


@dataclass
class _Leap:
    """A later time that some clock has shown, for the first time at the node's time `at`."""

    offset: int
    at: int
    has_witness: bool = False
    is_contradicted: bool = False


class PauseDetector:
    """Explains the jumps of a node's time, which has `offset` at the node's time `now` (ns)."""

    def __init__(self, offset: int, now: int) -> None:
        self.paused_at: int | None = None
        """The node's time of the pause that caused the latest jump, or None if none did."""
        self._offset = offset
        self._corrected_at = now
        self._confirmers: set[str] = set()  # the peers whose clocks have agreed since then
        self._leaps: deque[_Leap] = deque(maxlen=MAX_LEAPS)

    def note_step(self, offset: int, now: int) -> None:
        """Record that this machine's system clock has been stepped."""
        self._note_leap(offset, now)

    def note_peer(self, name: str, offset: int, is_steady: bool, now: int) -> None:
        """Record the clock of a peer. It `is_steady` unless it was just set, or is overruled."""
        if abs(offset - self._offset) <= TOLERANCE_NS:
            if len(self._confirmers) < MAX_CONFIRMERS:
                self._confirmers.add(name)
            for each in self._leaps:
                each.is_contradicted = True
        elif leap := self._note_leap(offset, now):
            # Machines that boot together may agree on a wrong time until they meet the others.
            is_settled = bool(self._confirmers) and leap.at - self._corrected_at >= STEADY_NS
            leap.has_witness |= is_settled or name in self._confirmers
            leap.is_contradicted |= not is_steady

    def follow(self, offset: int, now: int) -> None:
        """Record the node's time, and update `paused_at` if that time has jumped."""
        if abs(offset - self._offset) > TOLERANCE_NS:
            leap = self._find_leap(offset)
            if leap is not None and leap.has_witness and not leap.is_contradicted:
                self.paused_at = leap.at
            else:
                self.paused_at, self._corrected_at = None, now
                self._confirmers.clear()
            self._leaps.clear()
        self._offset = offset

    def _note_leap(self, offset: int, now: int) -> _Leap | None:
        if offset - self._offset > TOLERANCE_NS and self._find_leap(offset) is None:
            self._leaps.append(_Leap(offset, now))
        return self._find_leap(offset)

    def _find_leap(self, offset: int) -> _Leap | None:
        return next((it for it in self._leaps if abs(it.offset - offset) <= TOLERANCE_NS), None)

"""Decides what time it is, although the system clock of any one machine may be wrong.

Nodes send a `Reading` of their system clocks whenever they compare their stores. A node uses its
own clock unless the clocks of its peers overrule it: more of them agree with each other, or as many
agree and have a higher `Trust`. The system clock itself is never changed.

A node without peers can only compare its clock with the last time that it believed, such as the
time in its state files. If the two do not fit, the clock is *in doubt* for a while, so that NTP or
a peer can answer. Meanwhile the stores count on from that last time, and nothing expires early.

A clock is represented by its *offset*: its Unix time minus the node's time `now`, in ns. An offset
stays the same until its clock is stepped.
"""

from __future__ import annotations

from collections.abc import Container
from enum import IntEnum
from typing import NamedTuple

from priomon_core.config import SECOND
from priomon_core.shared.entry import Entry
from priomon_core.shared.pauses import STEADY_NS as STEADY_NS
from priomon_core.shared.pauses import TOLERANCE_NS as TOLERANCE_NS
from priomon_core.shared.pauses import PauseDetector

EPOCH_NS = 1_577_836_800 * SECOND  # the start of 2020; a clock that shows less has not been set
MAX_UNIX_DIGITS = 10  # of a time in seconds
MAX_LEAP_NS = 7 * 24 * 3600 * SECOND  # a longer downtime or step forward makes a clock suspect
# How long a suspect clock is in doubt. A long downtime is possible, but time never goes back.
DOUBT_IF_AHEAD_NS = 300 * SECOND
DOUBT_IF_BEHIND_NS = 3600 * SECOND
JUST_STEPPED_NS = 60 * SECOND  # peers are told of a step for this long, even if they agree with it
MAX_PEERS = 4  # the number of peers whose latest readings count
MAX_READING_AGE_NS = 2 * 24 * 3600 * SECOND
# After a pause, the datagrams that have waited in the socket carry old readings.
MIN_PAUSE_NS = 15 * SECOND
DRAIN_NS = 2 * SECOND


class Trust(IntEnum):
    """The credibility of a system clock. The values are sent to peers."""

    SUSPECT = 0  # it has gone back or leapt ahead, or was overruled
    NEW = 1  # its machine has just started, or it has just been stepped
    STEADY = 2  # another clock has agreed with it, or it has run for `STEADY_NS`


class Reading(NamedTuple):
    """The system clock of the machine `name`, as it was at the node's time `at`."""

    name: str
    offset: int
    trust: Trust
    at: int

    @property
    def is_set(self) -> bool:
        """Whether the clock shows a possible time."""
        return self.at + self.offset >= EPOCH_NS

    def agrees_with(self, offset: int) -> bool:
        """Return whether another clock shows about the same time."""
        return abs(self.offset - offset) <= TOLERANCE_NS

    def to_entry(self) -> Entry:
        """Return the reading in the form in which a `Sync` message carries it."""
        unix_seconds = max(0, self.at + self.offset) // SECOND
        return Entry(self.name, f"{unix_seconds} {self.trust:d}", counter=1, writer=0, life=1)

    @classmethod
    def from_entry(cls, entry: Entry, now: int) -> Reading | None:
        """Parse the result of `to_entry`, or return None. Later releases may append fields."""
        try:
            seconds, trust, *_ = entry.text.split(" ")
            reading = cls(entry.key, int(seconds) * SECOND - now, Trust(int(trust)), now)
        except ValueError:
            return None
        return reading if len(seconds) <= MAX_UNIX_DIGITS else None


class ClusterClock:
    """The time of one node, whose system clock shows `unix_ns` at the node's time `now`.

    `saved_ns` is the Unix time at which the node last saved its state, if it did.
    """

    def __init__(self, unix_ns: int, now: int, saved_ns: int | None = None) -> None:
        self.offset = unix_ns - now
        """The best estimate of the time, for schedules and for labelling events."""
        self.store_offset = self.offset
        """The time by which entries age and get their versions. It ignores a clock in doubt."""
        self.is_confirmed = False
        """Whether the clock of a peer agrees with `offset`."""
        self.error_seconds = 0
        """The lead of the system clock over the clocks that contradict it, or 0 if none do."""
        self._saved_offset = None if saved_ns is None or saved_ns < EPOCH_NS else saved_ns - now
        self._believed = self._saved_offset  # the last offset that was not suspect
        self._earliest = self._saved_offset  # the last one that was steady, or was saved
        self._peers: dict[str, Reading] = {}  # the oldest first
        self._own = self._judge_step(self.offset, now)
        self._stepped_at = self._listens_at = self._is_new_until = now
        self.pauses = PauseDetector(self.offset, now)
        """Tells whether `offset` has last jumped because this machine was paused."""
        self._decide(now)

    @property
    def is_set(self) -> bool:
        """Whether the system clock shows a possible time."""
        return self._own.is_set

    @property
    def is_in_doubt(self) -> bool:
        """Whether the system clock is suspect, and nothing has confirmed or overruled it yet."""
        return self.store_offset != self.offset or not (self._own.is_set or self.is_confirmed)

    @property
    def is_system_clock_wrong(self) -> bool:
        """Whether the system clock has not been set, or other clocks contradict it."""
        return bool(self.error_seconds) or not self._own.is_set

    @property
    def downtime_seconds(self) -> int:
        """The time between the last save of the node's state and its start, or 0 if unknown."""
        if self._saved_offset is None:
            return 0
        return max(0, self.offset - self._saved_offset) // SECOND

    def reading(self, name: str, now: int) -> Reading:
        """Return the system clock of this machine, which is called `name`."""
        limit = Trust.NEW if now < self._is_new_until else Trust.STEADY
        return self._own._replace(name=name, trust=min(self._own.trust, limit), at=now)

    def tick(self, unix_ns: int, now: int, members: Container[str] | None = None) -> bool:
        """Read the system clock, and return whether it was stepped. Call this once a second.

        If `members` is given, the clocks of all other machines are forgotten.
        """
        if now - self._own.at >= MIN_PAUSE_NS:
            self._listens_at = now + DRAIN_NS
        was_stepped = not self._own.agrees_with(unix_ns - now)
        if was_stepped:
            self._own, self._stepped_at = self._judge_step(unix_ns - now, now), now
            self._is_new_until = now + JUST_STEPPED_NS
            self.pauses.note_step(self._own.offset, now)
        else:
            self._own = self._own._replace(offset=unix_ns - now, at=now)
        self._peers = {
            name: reading
            for name, reading in self._peers.items()
            if now - reading.at < MAX_READING_AGE_NS and (members is None or name in members)
        }
        self._decide(now)
        return was_stepped

    def hear(self, reading: Reading) -> bool:
        """Count a peer's clock. Return whether it is a reason to ask more peers for theirs."""
        if not self._listens_at <= reading.at < self._own.at + MIN_PAUSE_NS:
            return False
        previous = self._peers.pop(reading.name, None)
        is_news = previous is None or not reading.agrees_with(previous.offset)
        contradicts = reading.trust > Trust.SUSPECT and not reading.agrees_with(self.offset)
        if reading.is_set:
            self._peers[reading.name] = reading
            is_steady = reading.trust == Trust.STEADY
            self.pauses.note_peer(reading.name, reading.offset, is_steady, reading.at)
        if len(self._peers) > MAX_PEERS:
            del self._peers[next(iter(self._peers))]
        self._decide(reading.at)
        return is_news and contradicts

    def _judge_step(self, offset: int, now: int) -> Reading:
        """Return the system clock after a start or a step."""
        reading = Reading("", offset, Trust.NEW, now)
        has_gone_back = self._earliest is not None and offset < self._earliest - TOLERANCE_NS
        has_leapt = self._believed is not None and offset > self._believed + MAX_LEAP_NS
        is_plausible = reading.is_set and not (has_gone_back or has_leapt)
        return reading if is_plausible else reading._replace(trust=Trust.SUSPECT)

    def _decide(self, now: int) -> None:
        own = self._own
        if own.trust == Trust.NEW and now - self._stepped_at >= STEADY_NS:
            own = own._replace(trust=Trust.STEADY)
        clocks = [*self._peers.values(), own] if own.is_set else [*self._peers.values()]
        allies = [each for each in clocks if each.agrees_with(own.offset)]
        others = [each for each in clocks if each not in allies]
        groups = ([each for each in others if each.agrees_with(one.offset)] for one in others)
        rivals = max(groups, key=_weight, default=[])
        is_overruled = _weight(rivals) > _weight(allies)

        self.error_seconds = 0
        if rivals and _weight(rivals) >= _weight(allies):
            seconds = (own.offset - rivals[-1].offset) // SECOND
            if is_overruled or seconds > 0:  # in a tie, only one side reports the difference
                self.error_seconds = seconds
        self.is_confirmed = is_overruled or len(allies) > 1
        if self.is_confirmed:
            own = own._replace(trust=Trust.SUSPECT if is_overruled else Trust.STEADY)
        self._own = own
        self.offset = self.store_offset = rivals[-1].offset if is_overruled else own.offset
        if self.is_confirmed or own.trust == Trust.STEADY:
            self._believed = self._earliest = self.offset
        elif own.trust == Trust.NEW:
            self._believed = self.offset
        elif self._believed is not None:
            self._fall_back(self._believed, now)
        self.pauses.follow(self.offset, now)

    def _fall_back(self, believed: int, now: int) -> None:
        """Count on from the last time that was believed, for as long as the clock is in doubt."""
        doubt = DOUBT_IF_AHEAD_NS if self.offset > believed else DOUBT_IF_BEHIND_NS
        if not self._own.is_set:
            self.offset = self.store_offset = believed
        elif now - self._stepped_at < doubt:
            self.store_offset = believed


def _weight(group: list[Reading]) -> tuple[int, Trust]:
    """Return a value that is higher for the more credible of two groups of clocks that agree."""
    return len(group), max((each.trust for each in group), default=Trust.SUSPECT)

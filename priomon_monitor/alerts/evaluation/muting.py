"""Holds back alerts during maintenance, and afterwards until there is a new result.

    covered by a silence, or its machine is rebooting   -> MUTED
    that ends                                           -> RECHECKING
    a result from after the end shows the problem       -> released
    no such result for `MAX_RECHECK_NS`                 -> released, with the age of the last one

Results are gossiped only when they change, so only a machine that measures a subject knows whether
its result is new. It marks the episode as due, which releases the alert on all other machines.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Container, Iterable, Mapping
from enum import Enum, auto
from typing import NamedTuple

from priomon_core.alerting.incidents import Incident, Subject
from priomon_core.alerting.ledger import Ledger
from priomon_core.config import NEVER, SECOND
from priomon_core.helpers.formatting import format_duration
from priomon_monitor.alerts.evaluation.sources import Holds, Observation
from priomon_monitor.alerts.silences import Silence

MAX_RECHECK_NS = 60 * SECOND
# The results of other machines get this long to arrive, because they may change the verdict.
SETTLE_NS = 3 * SECOND
MAX_SKEW_NS = 10 * SECOND  # between the times at which two agents see a silence end

Mute = Silence | Subject  # a silence, or a check or job whose machine is rebooting


class Instrument(NamedTuple):
    """Something that measures only now and then, such as the probes of checks."""

    measures: Callable[[Incident, Holds], bool]
    """Returns whether an incident rests on this kind of measurement, on any machine."""
    measured_at: Callable[[Incident, Holds], int | None]
    """Returns when this machine last measured an incident's problem (ns), if it did."""
    measure_again: Callable[[Callable[[Incident], bool]], None]
    """Starts new measurements. Its argument returns whether an incident needs one."""


class State(Enum):
    """The states of an incident during and just after maintenance."""

    MUTED = auto()
    RECHECKING = auto()


class Muting:
    """The states of the incidents on an agent that started at `started` (ns)."""

    def __init__(
        self, ledger: Ledger, is_silenced: Callable[[str, Collection[Silence]], bool], started: int
    ) -> None:
        self.instruments: list[Instrument] = []
        self._ledger = ledger
        self._is_silenced = is_silenced
        self._started = started
        self._ends: dict[Mute, int] = {}  # of the recent ones (ns); `NEVER` while they last
        self._states: dict[str, State] = {}
        self._new_result_at: dict[str, int] = {}  # when this agent first had one, by incident
        self._notes: dict[str, str] = {}

    @property
    def mutes(self) -> Mapping[Mute, int]:
        """The current and recent mutes, with their ends. The object is never modified."""
        return self._ends

    def set_mutes(
        self, silences: Iterable[Silence], rebooting: Iterable[Subject], now: int
    ) -> None:
        """Replace the current mutes, and measure again what those that have ended covered."""
        current: list[Mute] = [*map(_as_mute, silences)]
        current += rebooting
        if not current and not self._ends:
            return
        ended = [mute for mute, end in self._ends.items() if end == NEVER and mute not in current]
        recent = {mute: end for mute, end in self._ends.items() if now - end < 2 * MAX_RECHECK_NS}
        self._ends = recent | dict.fromkeys(ended, now) | dict.fromkeys(current, NEVER)
        for instrument in self.instruments if ended else ():
            instrument.measure_again(lambda it: any(self._covers(mute, it.key) for mute in ended))

    def keep_silences(self, real: Iterable[Silence]) -> None:
        """Forget all other silences, which were in effect only by a clock that was wrong."""
        kept = set(map(_as_mute, real))
        self._ends = {
            mute: end
            for mute, end in self._ends.items()
            if end != NEVER or isinstance(mute, Subject) or mute in kept
        }

    def update(self, fresh: Mapping[str, Observation], resting: Container[str], now: int) -> None:
        """Find the states of the incidents that have just been observed."""
        self._states = {key: state for key, state in self._states.items() if key in resting}
        self._notes = {key: note for key, note in self._notes.items() if key in resting}
        if not self._ends:
            self._new_result_at = {}
        for key, seen in fresh.items():
            if state := self._find_state(key, seen, now):
                self._states[key] = state

    def holds_back(self, key: str) -> bool:
        """Return whether an incident must not be announced yet."""
        return key in self._states

    def unconfirmed_silences(self, key: str, now: int) -> list[Silence]:
        """Return the silences that last or have just ended, if an incident is still held back."""
        recent = (mute for mute, end in self._ends.items() if now - end < MAX_RECHECK_NS)
        return [mute for mute in recent if isinstance(mute, Silence)] if key in self._states else []

    def describe_age(self, key: str) -> str:
        """Return a sentence if an incident's result is from before the end of its mute, or ""."""
        return self._notes.get(key, "")

    def _covers(self, mute: Mute, key: str) -> bool:
        if isinstance(mute, Subject):
            return Incident.parse(key).subject == mute
        return self._is_silenced(key, [mute])

    def _find_state(self, key: str, seen: Observation, now: int) -> State | None:
        end = max(
            (end for mute, end in self._ends.items() if self._covers(mute, key)), default=None
        )
        if end is None:
            return State.RECHECKING if self._may_have_missed_mute(key, seen, now) else None
        if end == NEVER:
            self._new_result_at.pop(key, None)
            return State.MUTED
        if self._was_confirmed(key, end):
            return None
        measured_at = None
        if isinstance(seen, Holds):
            incident = Incident.parse(key)
            instrument = next((it for it in self.instruments if it.measures(incident, seen)), None)
            if instrument is None:  # it is always current, like the lateness of a job
                return None
            measured_at = instrument.measured_at(incident, seen)
        if measured_at is not None and measured_at >= end:
            has_settled = now - self._new_result_at.setdefault(key, now) >= SETTLE_NS
            return None if has_settled else State.RECHECKING
        if now - end < MAX_RECHECK_NS:
            return State.RECHECKING
        age = format_duration((now - (end if measured_at is None else measured_at)) / SECOND)
        self._notes[key] = f"The last result is at least {age} old."
        return None

    def _may_have_missed_mute(self, key: str, seen: Observation, now: int) -> bool:
        """Return whether an incident's mute may have ended just before this agent started."""
        if now - self._started >= MAX_RECHECK_NS or isinstance(seen, Holds):
            return False
        episode = self._ledger.firing.get(key)
        return episode is not None and not episode.is_due

    def _was_confirmed(self, key: str, end: int) -> bool:
        """Return whether some agent has marked an episode as due because of a new result."""
        episode = self._ledger.firing.get(key)
        delay = self._ledger.episode_stamp(key).at - end
        return episode is not None and episode.is_due and 0 <= delay < MAX_RECHECK_NS - MAX_SKEW_NS


def _as_mute(silence: Silence) -> Silence:
    return silence._replace(seconds=0, reason="")

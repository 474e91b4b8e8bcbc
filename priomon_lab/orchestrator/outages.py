"""Works out what happened to an agent that the orchestrator gave up, and that returned.

Its trace tells the cases apart. If its timers stood still, it was paused. If they ran, and its
peers lost it too, it was cut off. Otherwise, only the orchestrator's link to it was down.

Nothing else becomes a fault, or a run could explain away its false deaths and its overload.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from itertools import pairwise
from typing import Any, Literal, NamedTuple

from priomon_core.config import SECOND
from priomon_lab.experiment.run_clock import MAX_STALL_NS
from priomon_node.runtime.types import Json
from priomon_results.formatting import format_seconds

MILLISECOND = SECOND // 1000  # times are rounded to it, because people read them in scenarios


class Outage(NamedTuple):
    """A fault that nobody ordered, and that has ended. Times are ns since the start of the run."""

    start: int
    end: int
    node: int
    kind: Literal["pause", "partition"]

    def describe(self, names: Sequence[str]) -> Json:
        """Return an entry of the summary's key `outages`."""
        name, at, seconds = names[self.node], self.start / SECOND, (self.end - self.start) / SECOND
        state = "paused" if self.kind == "pause" else "cut off"
        text = f"{name} was {state} for {format_seconds(seconds)} at {format_seconds(at)}"
        return {"name": name, "kind": self.kind, "at_seconds": at, "seconds": seconds, "text": text}


@dataclass(slots=True)
class _Absence:
    """The time from an agent's last report to its return, and the evidence about that time."""

    since: int
    heard_at: list[int] = field(default_factory=list)  # when peers received updates from it
    until: int | None = None
    is_lost_by_peers: bool = False
    stalls: list[tuple[int, int]] = field(default_factory=list)

    def covers(self, time: int) -> bool:
        return self.since <= time and (self.until is None or time <= self.until)


class OutageFinder:
    """Collects the evidence about the agents that were given up."""

    def __init__(self) -> None:
        self._absences: dict[int, list[_Absence]] = defaultdict(list)  # by node
        self._last_heard: dict[int, int] = defaultdict(int)  # by node

    @property
    def has_returns(self) -> bool:
        """Whether any agent has returned after it was given up."""
        return any(each.until is not None for own in self._absences.values() for each in own)

    def note_absence(self, node: int, since: int, is_lost_by_peers: bool) -> None:
        """Record that an agent is given up, and whether only an outage explains its peers' view."""
        absences = self._absences[node]
        if not absences or absences[-1].until is not None:
            since = max(since, self._last_heard[node])
            absences.append(_Absence(since))
        absences[-1].is_lost_by_peers |= is_lost_by_peers

    def note_return(self, node: int, now: int) -> None:
        """Record that an agent that was given up has responded."""
        self._absences[node][-1].until = now

    def add_entries(self, node: int, entries: Sequence[Sequence[Any]]) -> None:
        """Take in new entries of a node's trace; see participant.py."""
        for entry in entries:
            match entry:
                case ["arrived", at, _, int(sender)]:
                    self._last_heard[sender] = max(self._last_heard[sender], at)
                    for absence in self._absences[sender]:
                        if absence.covers(at):
                            absence.heard_at.append(at)
                case ["late", due, delay] if delay > MAX_STALL_NS:
                    for absence in self._absences[node]:
                        # Each timer that was due during a stall reports the rest of it.
                        is_new = not absence.stalls or due > absence.stalls[-1][1]
                        if is_new and absence.covers(due + delay // 2):
                            absence.stalls.append((due, due + delay))

    def list_outages(self) -> list[Outage]:
        """Return the outages that have ended, the latest last."""
        outages = (
            outage
            for node, absences in self._absences.items()
            for absence in absences
            for outage in _explain(node, absence)
        )
        return sorted(outages, key=lambda outage: outage.end)


def _explain(node: int, absence: _Absence) -> Iterator[Outage]:
    for stall in absence.stalls:
        yield Outage(*_round_outwards(*stall), node, "pause")
    if absence.until is not None and absence.is_lost_by_peers and not absence.stalls:
        contacts = sorted([absence.since, *absence.heard_at, absence.until])
        silence = max(pairwise(contacts), key=lambda gap: gap[1] - gap[0])
        yield Outage(*_round_outwards(*silence), node, "partition")


def _round_outwards(start: int, end: int) -> tuple[int, int]:
    return start - start % MILLISECOND, end + -end % MILLISECOND

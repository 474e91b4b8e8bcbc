"""Works out what happened to an agent that was silent for a while, and that returned.

The trace of an agent that the orchestrator gave up tells the cases apart. If its timers stood
still, it was paused. If they ran, and its peers lost it too, it was cut off. Otherwise, only the
orchestrator's link to it was down. An agent that was not given up was paused if its timers stood
still for long, while those of another agent ran.

Nothing else becomes a fault, or a run could explain away its false deaths and its overload.
"""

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
MIN_LONE_STALL_NS = 5 * SECOND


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

    def covers(self, time: int) -> bool:
        return self.since <= time and (self.until is None or time <= self.until)


class OutageFinder:
    """Collects the evidence about the agents that were given up, or that stood still."""

    def __init__(self) -> None:
        self._absences: dict[int, list[_Absence]] = defaultdict(list)  # by node
        self._last_heard: dict[int, int] = defaultdict(int)  # by node
        self._stalls: dict[int, list[tuple[int, int]]] = defaultdict(list)  # by node
        self._watched: set[int] = set()  # the seconds in which some agent's timers ran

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
                case ["look", at, _]:
                    self._watched.add(at // SECOND)
                case ["late", due, delay] if delay > MAX_STALL_NS:
                    # Each timer that was due during a stall reports the rest of it.
                    stalls = self._stalls[node]
                    if not stalls or due > stalls[-1][1]:
                        stalls.append((due, due + delay))

    def list_outages(self) -> list[Outage]:
        """Return the outages that have ended, the latest last."""
        nodes = sorted({*self._absences, *self._stalls})
        outages = (outage for node in nodes for outage in self._explain(node))
        return sorted(outages, key=lambda outage: outage.end)

    def _explain(self, node: int) -> Iterator[Outage]:
        unexplained = absences = self._absences[node]
        for start, end in self._stalls[node]:
            middle = (start + end) // 2
            is_lone = end - start >= MIN_LONE_STALL_NS and middle // SECOND in self._watched
            if is_lone or any(absence.covers(middle) for absence in absences):
                yield Outage(*_round_outwards(start, end), node, "pause")
                unexplained = [absence for absence in unexplained if not absence.covers(middle)]
        for absence in unexplained:
            if absence.until is not None and absence.is_lost_by_peers:
                contacts = sorted([absence.since, *absence.heard_at, absence.until])
                silence = max(pairwise(contacts), key=lambda gap: gap[1] - gap[0])
                yield Outage(*_round_outwards(*silence), node, "partition")


def _round_outwards(start: int, end: int) -> tuple[int, int]:
    return start - start % MILLISECOND, end + -end % MILLISECOND

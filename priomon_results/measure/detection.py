"""Judges failure detection: how soon the end of a node is noticed, and which live nodes are wrongly
suspected or declared dead.

A *life* is one generation of a node, from its start until it crashes or leaves. The caller numbers
the lives and reports everything that happens and that nodes notice, in the order of time, in
nanoseconds.

The *audience* of an end are the lives that ran and knew the node then, with no cut between them.
One leaves the audience when it stops itself or hears of the node's next life first.

An accusation is a *false positive* if its subject was running, not paused, and not cut off from the
observer then or lately: so shortly ago that an old suspicion may still be on its way. Those among
healthy nodes are the ones that a detector has no excuse for.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from typing import Any, Literal, NamedTuple

from priomon_results.stats.quantiles import percentiles

Accusation = Literal["suspicion", "death"]
Circumstances = Literal["healthy", "starved observer", "starved subject", "parted"]
"""Of a false positive: both were well, one had been paused lately, or a cut separates one of them
from others, now or lately.
"""
CIRCUMSTANCES: tuple[Circumstances, ...] = (
    "healthy",
    "starved observer",
    "starved subject",
    "parted",
)
MAX_CRASHED_NAMES = 12  # in a summary
DETECTION_STAGES = ("suspected", "first", "t50", "t99", "t100")


class FalsePositive(NamedTuple):
    """An accusation of a live node (`subject`) by another node (`observer`) at `at` (ns), as in the
    table `false_positive`.
    """

    at: int
    kind: Accusation
    observer: int
    subject: int
    circumstances: Circumstances


class Detection(NamedTuple):
    """How the end of a life at `at` (ns) became known to its `audience`, as in the table
    `detection`; `missed` of them did not notice it.

    Seconds from the end until the first suspicion, and until the first, 50 %, 99 % and all of the
    audience considered it dead or gone; None for what did not happen.
    """

    at: int
    node: int
    kind: Literal["crash", "leave"]
    audience: int
    missed: int
    suspected: float | None
    first: float | None
    t50: float | None
    t99: float | None
    t100: float | None


@dataclass(slots=True)
class _End:
    """The end of a life: who has not noticed it yet, and when others did."""

    at: int
    node: int
    kind: Literal["crash", "leave"]
    waiting: set[int]
    suspected: int | None = None
    noticed: list[int] = field(default_factory=list)

    def detection(self) -> Detection:
        audience = len(self.noticed) + len(self.waiting)
        times = [
            self.suspected,
            *(self._reached(-(-audience * percent // 100)) for percent in (0, 50, 99, 100)),
        ]
        seconds = [None if time is None else (time - self.at) / 1e9 for time in times]
        return Detection(self.at, self.node, self.kind, audience, len(self.waiting), *seconds)

    def _reached(self, count: int) -> int | None:
        """When `count` observers, one at least, had noticed."""
        place = max(count, 1) - 1
        return self.noticed[place] if place < len(self.noticed) else None


@dataclass(slots=True)
class _Cut:
    """No datagram passes from `sources` to `targets`, until a time if the cut is over."""

    sources: frozenset[int]
    targets: frozenset[int]
    until: int | None = None

    def lies_between(self, a: int, b: int) -> bool:
        return (a in self.sources and b in self.targets) or (
            b in self.sources and a in self.targets
        )


class DetectionTracker:
    """Follows a run; `nodes[life]` is the node of a life, and all nodes run their `first` life from
    the start.

    `lately` (ns) is how long an old suspicion may live. The caller takes the `false_positives`
    away; `counts` has their number so far, by (kind, circumstances).
    """

    def __init__(self, nodes: Sequence[int], first: Sequence[int], lately: int) -> None:
        self.false_positives: list[FalsePositive] = []
        self.counts: Counter[tuple[Accusation, Circumstances]] = Counter()
        self._accused: dict[Accusation, set[int]] = {"suspicion": set(), "death": set()}
        self._nodes = nodes
        self._present: dict[int, int] = dict(enumerate(first))  # node -> life, of those that run
        self._running = set(first)
        self._lately = lately
        self._down: dict[int, int] = {}  # node -> since when
        self._lost = 0
        self._still: set[int] = set()
        self._thawed: dict[int, int] = {}
        self._cuts: dict[int, _Cut] = {}
        # Running life -> who considers it dead.
        self._held: defaultdict[int, set[int]] = defaultdict(set)
        self._ends: dict[int, _End] = {}
        self._detections: list[Detection] = []

    def current_instance(self, node: int) -> int:
        """The life of a node that runs."""
        return self._present[node]

    def on_stop(self, node: int, at: int, *, announced: bool, knowing: Iterable[int]) -> None:
        """A node's life ends; `knowing` are the lives that know it."""
        life = self._present.pop(node)
        self._running.discard(life)
        self._still.discard(life)
        self._thawed.pop(life, None)
        self._down[node] = at
        for end in self._ends.values():
            end.waiting.discard(life)
        for observers in self._held.values():
            observers.discard(life)
        self._finish_ends()
        asked = (self._running & set(knowing)) - self._held.pop(life, set())
        cuts = [cut for cut in self._cuts.values() if cut.until is None]
        asked = {
            other
            for other in asked
            if not any(cut.lies_between(self._nodes[other], node) for cut in cuts)
        }
        self._ends[life] = _End(at, node, "leave" if announced else "crash", asked)

    def on_start(self, life: int, at: int) -> None:
        """A node that was down begins a life."""
        node = self._nodes[life]
        self._present[node] = life
        self._running.add(life)
        self._lost += at - self._down.pop(node)

    def on_pause(self, node: int) -> None:
        """A running node is paused."""
        self._still.add(self._present[node])

    def on_resume(self, node: int, at: int) -> None:
        """A node goes on."""
        self._still.discard(self._present[node])
        self._thawed[self._present[node]] = at

    def on_partition(self, number: int, sources: frozenset[int], targets: frozenset[int]) -> None:
        """No datagram passes from the nodes `sources` to `targets` any more."""
        self._cuts[number] = _Cut(sources, targets)

    def on_heal(self, number: int, at: int) -> None:
        """A cut is over."""
        self._cuts[number].until = at
        self._cuts = {
            number: cut for number, cut in self._cuts.items() if self._is_fresh(cut.until, at)
        }

    def on_suspicion(self, at: int, observer: int, subject: int) -> None:
        """A life suspects another."""
        if subject in self._running:
            self._judge("suspicion", at, observer, subject)
        elif (
            (end := self._ends.get(subject)) is not None
            and end.suspected is None
            and observer in end.waiting
        ):
            end.suspected = at

    def on_declared_dead(self, at: int, observer: int, subject: int) -> None:
        """A life considers another dead or gone."""
        if subject in self._running:
            self._held[subject].add(observer)
            self._judge("death", at, observer, subject)
        elif (end := self._ends.get(subject)) is not None and observer in end.waiting:
            end.waiting.remove(observer)
            end.noticed.append(at)

    def on_declared_alive(self, observer: int, subject: int) -> None:
        """A life considers another alive again."""
        if subject in self._held:
            self._held[subject].discard(observer)

    def on_newer_generation(self, observer: int, subject: int) -> None:
        """A life has heard of the next life of the same node."""
        if (end := self._ends.get(subject)) is not None:
            end.waiting.discard(observer)

    def detections(self) -> list[Detection]:
        """All ends so far, in order."""
        self._finish_ends()
        return sorted(
            [*self._detections, *(end.detection() for end in self._ends.values())],
            key=lambda end: end[:2],
        )

    def downtime(self, now: int) -> int:
        """Nanoseconds in which nodes did not run, added up over all nodes."""
        return self._lost + sum(now - since for since in self._down.values())

    def summary(self, period: int, names: Sequence[str] = ()) -> dict[str, Any]:
        """For a run's summary: counts, and the times of crashes in seconds and in gossip periods
        (`period` in ns).

        `crashed` are the `names` of the first nodes that did, `accused` says how many nodes were
        wrongly suspected or held dead. In quantiles, what did not happen comes last; mean and
        maximum are of what did.
        """
        ends = self.detections()
        crashes = [end for end in ends if end.kind == "crash" and end.audience]
        seconds = {name: [getattr(end, name) for end in crashes] for name in DETECTION_STAGES}
        return {
            "crashes": sum(end.kind == "crash" for end in ends),
            "crashed": [
                names[end.node] for end in ends if end.kind == "crash" and end.node < len(names)
            ][:MAX_CRASHED_NAMES],
            "accused": {kind: len(nodes) for kind, nodes in self._accused.items()},
            "leaves": sum(end.kind == "leave" for end in ends),
            "unnoticed": sum(end.first is None for end in crashes),
            "missed": sum(end.missed for end in ends),
            "seconds": {name: _described(values, 1) for name, values in seconds.items()},
            "periods": {name: _described(values, period / 1e9) for name, values in seconds.items()},
            "false_suspicions": self._counted("suspicion"),
            "false_deaths": self._counted("death"),
        }

    def _counted(self, kind: Accusation) -> dict[str, int]:
        return {circumstances: self.counts[kind, circumstances] for circumstances in CIRCUMSTANCES}

    def _finish_ends(self) -> None:
        """Keep only the figures of ends that the whole audience has noticed."""
        for life in [life for life, end in self._ends.items() if not end.waiting]:
            self._detections.append(self._ends.pop(life).detection())

    def _judge(self, kind: Accusation, at: int, observer: int, subject: int) -> None:
        """Count an accusation of a running life if it is a false positive."""
        nodes = self._nodes[observer], self._nodes[subject]
        fresh = [cut for cut in self._cuts.values() if self._is_fresh(cut.until, at)]
        if subject in self._still or any(cut.lies_between(*nodes) for cut in fresh):
            return
        circumstances: Circumstances = "healthy"
        if self._starved(subject, at):
            circumstances = "starved subject"
        elif self._starved(observer, at):
            circumstances = "starved observer"
        elif any(node in cut.sources or node in cut.targets for cut in fresh for node in nodes):
            circumstances = "parted"
        self.counts[kind, circumstances] += 1
        self._accused[kind].add(nodes[1])
        self.false_positives.append(FalsePositive(at, kind, *nodes, circumstances))

    def _starved(self, life: int, at: int) -> bool:
        return life in self._still or (
            life in self._thawed and self._is_fresh(self._thawed[life], at)
        )

    def _is_fresh(self, until: int | None, at: int) -> bool:
        return until is None or at - until <= self._lately


def _described(seconds: Sequence[float | None], unit: float) -> dict[str, float | None] | None:
    """Mean, median, 99th percentile and largest of some times in units of so many seconds, None if
    there are none.
    """
    times = [None if time is None else time / unit for time in seconds]
    known = [time for time in times if time is not None]
    return (
        {"mean": sum(known) / len(known), **percentiles(times), "max": max(known)}
        if known
        else None
    )

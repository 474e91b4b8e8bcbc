"""From the faults of a scenario to a timeline of single actions, the same for the simulator and for
real agents.

Who is struck, and when a random fault happens, depends on the seed and on earlier faults, never on
what the protocol does. So the whole timeline is known before the run, and with it every generation
that a node will ever have.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from functools import partial
from heapq import heappop, heappush
from itertools import count
from random import Random
from typing import Literal

from priomon_core.errors import SettingError
from priomon_sim.faults.actions import (
    Action,
    CutLinks,
    DegradeLinks,
    HealLinks,
    PauseNode,
    RestoreLinks,
    ResumeNode,
    SkewClock,
    StartNode,
    StopNode,
    TimedAction,
)
from priomon_sim.faults.targets import parse_targets
from priomon_sim.network.links import LinkModel
from priomon_sim.scenario.faults import (
    Churn,
    Crash,
    Degrade,
    Fault,
    Leave,
    Partition,
    Pause,
    Restart,
    Skew,
    Starve,
    TimedFault,
)
from priomon_sim.scenario.network import Conditions
from priomon_sim.scenario.units import DURATION

NOT_PAUSED = -1
MAX_STEPS = 1_000_000  # that the faults of one run may schedule


class TimelineError(SettingError):
    """Faults that cannot strike: `findings` says by their numbers, from 0 on, what is wrong with
    them.
    """

    def __init__(self, findings: Mapping[int, str]) -> None:
        self.findings = findings
        super().__init__(
            "; ".join(
                f"faults[{number}]: {message}" for number, message in sorted(findings.items())
            )
        )


class Timeline:
    """All `actions` of a run in their order, as (when in ns, action), and how many `generations`
    each node has in it.
    """

    def __init__(
        self,
        faults: Sequence[Fault],
        names: Sequence[str],
        seed: int,
        duration: int,
        model: Callable[[Conditions], LinkModel],
    ) -> None:
        """Raises `TimelineError` for faults that cannot strike."""
        self.actions: list[TimedAction] = []
        self.generations = [1] * len(names)
        self._names = names
        self._running = [True] * len(names)
        self._frozen_until = [NOT_PAUSED] * len(names)
        self._model = model
        self._duration = duration
        self._due: list[tuple[int, int, int, Callable[[int], None]]] = []
        self._numbers = count(1)
        self._fault = 0  # which fault acts
        findings: dict[int, str] = {}
        for self._fault, fault in enumerate(faults):
            if fault.at >= duration:
                findings[self._fault] = (
                    f"found at: {DURATION.format(fault.at)}, expected before the end, "
                    f"{DURATION.format(duration)}"
                )
            self._at(fault.at, partial(self._begin, fault, Random(f"{seed} fault {self._fault}")))
        while self._due:
            now, _, self._fault, act = heappop(self._due)
            try:
                act(now)
            except SettingError as error:
                findings.setdefault(self._fault, str(error))
        if findings:
            raise TimelineError(findings)

    def _at(self, when: int, act: Callable[[int], None]) -> None:
        if len(self._due) > MAX_STEPS:
            self._due.clear()
            raise SettingError(
                f"found faults that strike more than {MAX_STEPS:,} times; "
                "lower their rate or shorten the run"
            )
        if when < self._duration:
            heappush(self._due, (when, next(self._numbers), self._fault, act))

    def _do(self, action: Action, now: int) -> None:
        self.actions.append((now, action))

    def _begin(self, fault: Fault, random: Random, now: int) -> None:
        end = now + fault.lasts if isinstance(fault, TimedFault) and fault.lasts else self._duration
        if isinstance(fault, Churn):
            self._churn(fault, random, now, min(end, self._duration))
            return
        nodes = self._choose(fault.nodes, random)
        match fault:
            case Crash() | Leave():
                for node in nodes:
                    self._stop(node, isinstance(fault, Leave), now)
                    if fault.back_after is not None:
                        self._at(now + fault.back_after, partial(self._start, node))
            case Restart():
                for node in nodes:
                    self._start(node, now)
            case Pause():
                for node in nodes:
                    self._freeze(node, end, "pause", now)
            case Starve():
                for node in nodes:
                    for begin, until in _spells(now, end, fault.running, fault.blocked, random):
                        self._at(begin, partial(self._freeze, node, until, "starve"))
            case Partition():
                inside = frozenset(nodes)
                others = frozenset(self._choose(fault.peers, random)) - inside
                if not inside or not others:
                    raise SettingError(
                        "found a partition with nobody on one side, expected nodes on both"
                    )
                for sources, targets, spared in ((inside, others, "in"), (others, inside, "out")):
                    if fault.direction != spared:
                        number = next(self._numbers)
                        self._do(CutLinks(number, sources, targets), now)
                        self._at(end, partial(self._do, HealLinks(number)))
            case Degrade():
                number = next(self._numbers)
                self._do(DegradeLinks(number, frozenset(nodes), self._model(fault.conditions)), now)
                self._at(end, partial(self._do, RestoreLinks(number)))
            case Skew():
                for node in nodes:
                    self._do(SkewClock(node, fault.rate), now)

    def _choose(self, targets: str | int, random: Random) -> list[int]:
        return parse_targets(str(targets)).choose(self._names, self._running, random)

    def _stop(self, node: int, announced: bool, now: int) -> None:
        if self._running[node]:
            self._running[node] = False
            self._do(StopNode(node, announced), now)

    def _start(self, node: int, now: int) -> None:
        if not self._running[node]:
            self._running[node] = True
            self._frozen_until[node] = NOT_PAUSED
            self.generations[node] += 1
            self._do(StartNode(node, self.generations[node]), now)

    def _freeze(self, node: int, until: int, kind: Literal["pause", "starve"], now: int) -> None:
        """Freeze a node that runs, or keep it frozen for longer."""
        if self._running[node]:
            if self._frozen_until[node] == NOT_PAUSED:
                self._do(PauseNode(node, kind), now)
            self._frozen_until[node] = max(self._frozen_until[node], until)
            self._at(until, partial(self._thaw, node, self.generations[node]))

    def _thaw(self, node: int, generation: int, now: int) -> None:
        if (
            self._running[node]
            and self.generations[node] == generation
            and self._frozen_until[node] == now
        ):
            self._frozen_until[node] = NOT_PAUSED
            self._do(ResumeNode(node), now)

    def _churn(self, fault: Churn, random: Random, now: int, end: int) -> None:
        parse_targets(str(fault.nodes)).check(self._names)
        mean = 60e9 / fault.per_minute

        def strike(then: int) -> None:
            if there := [node for node in self._choose(fault.nodes, random) if self._running[node]]:
                node = random.choice(there)
                self._stop(node, random.random() < fault.leave, then)
                self._at(
                    then + round(random.expovariate(1 / fault.down)), partial(self._start, node)
                )

        while (now := now + round(random.expovariate(1 / mean))) < end:
            self._at(now, strike)


def _spells(
    now: int, end: int, running: int, blocked: int, random: Random
) -> Iterator[tuple[int, int]]:
    """(Begin, end) of the times in which a starved node stands still."""
    while True:
        now += round(random.expovariate(1 / running))
        until = min(now + round(random.expovariate(1 / blocked)), end)
        if now >= end:
            return
        yield now, until
        now = until

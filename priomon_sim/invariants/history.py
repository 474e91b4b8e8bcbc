"""What checkers look at: the history of a cluster as moments and messages, which a simulation and a
live run can both tell.

Rows and columns are *lives* (see engine/generations.py), generations of nodes, in the order of
their keys. A checker is shown all moments and all messages in their order, and yields what is
wrong, in words. What goes wrong by the timeline of faults, and excuses nodes, is the weather.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass

import numpy as np
from numpy.typing import NDArray

from priomon_core.config import DetectionSettings, GossipSettings
from priomon_core.messages import State
from priomon_sim.engine.generations import Generations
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

UNKNOWN = -1  # in `Snapshot.states`, beside the values of `State`


@dataclass(frozen=True, slots=True)
class ClusterInfo:
    """What stays as it is in a run. `peers[i]` are the nodes that node i gossips with, `loss` the
    usual share of datagrams lost.

    A datagram weighs `overhead` bytes beside its message.
    """

    generations: Generations
    peers: Sequence[Sequence[int]]
    gossip: GossipSettings
    detection: DetectionSettings
    loss: float
    overhead: int
    is_only_slow: bool = False

    @property
    def nodes(self) -> int:
        """How many nodes there are."""
        return len(self.generations.slots)

    @property
    def has_detector(self) -> bool:
        """Whether nodes find out who is alive."""
        return self.detection.detector != "none"

    def name(self, slot: int) -> str:
        """How a life is called in a message."""
        identity = self.generations.origins[slot]
        name = self.generations.names[self.generations.node[slot]]
        return name if identity.generation == 1 else f"{name} (generation {identity.generation})"


@dataclass(frozen=True, slots=True)
class TableSizes:
    """How many entries a node keeps for detection; `strays` are beliefs about lives of which it
    knows nothing.
    """

    unknown_members: int
    claims: int
    tombstones: int
    refusals: int


@dataclass(frozen=True, slots=True)
class Snapshot:
    """A cluster at `now` (ns).

    Per life: `present` bool (it runs, perhaps without moving), `begun` bool (it has run by now),
    `newest` (its publications so far) and `kept` (None where nothing is told).

    Per pair (observer, origin): `versions`, and `held`, int8: for what the observer holds the
    origin, `UNKNOWN` if it does not know it. Lines of lives that are not present mean nothing.

    `undisturbed` int64 [nodes, nodes]: since when (ns) both nodes run and datagrams pass as usual
    between them. `calm_since` (ns): since when nothing is wrong but that nodes may be down; None:
    something is wrong now. `bytes_sent` is what each node counts.
    """

    now: int
    running: NDArray[np.bool_]
    started: NDArray[np.bool_]
    newest: NDArray[np.int64]
    versions: NDArray[np.integer]
    states: NDArray[np.int8]
    healthy_since: NDArray[np.int64]
    fault_free_since: int | None
    bytes_sent: Sequence[int]
    table_sizes: Sequence[TableSizes | None]


@dataclass(frozen=True, slots=True)
class SentMessage:
    """A message that node `source` sends at `at` (ns). `size` is what it claims to weigh, `encoded`
    what its bytes do.

    Streams have no encoding: None.
    """

    at: int
    source: int
    size: int
    encoded: int | None


def member_states(
    known: NDArray[np.bool_], beliefs: Iterable[tuple[int | None, int]]
) -> tuple[NDArray[np.int8], int]:
    """An observer's line of `Snapshot.states`, and how many of its beliefs are about strangers.

    `known` bool [lives] are those that it knows something of; `beliefs` its (life or None, state),
    beside which it holds all alive.
    """
    line, strays = np.where(known, State.ALIVE, UNKNOWN).astype(np.int8), 0
    for slot, state in beliefs:
        if slot is None or not known[slot]:
            strays += 1
        else:
            line[slot] = state
    return line, strays


class Checker:
    """Base of all checkers: sees everything and objects to nothing."""

    def __init__(self, cluster: ClusterInfo) -> None:
        self.cluster = cluster

    def check_snapshot(self, moment: Snapshot) -> Iterator[str]:
        """What is wrong at this moment."""
        return iter(())

    def check_message(self, sending: SentMessage) -> Iterator[str]:
        """What is wrong with this message."""
        return iter(())


class FaultState:
    """Lets the actions of a timeline pass. `present`, `begun`, `undisturbed` and `calm_since` are
    as in `Snapshot`.

    `homes` says behind which router each node is, as in `Links`. Nodes behind two of them need the
    others as relays.
    """

    def __init__(
        self, actions: Sequence[TimedAction], lives: Generations, homes: Sequence[int] | None = None
    ) -> None:
        count = len(lives.slots)
        home = np.array(homes or [0] * count)
        self._in_the_open = home == 0
        self._apart = (home[:, None] != home) & (home[:, None] > 0) & (home > 0)
        self.running: NDArray[np.bool_] = np.zeros(len(lives.origins), np.bool_)
        self.started: NDArray[np.bool_] = np.zeros(len(lives.origins), np.bool_)
        self.healthy_since: NDArray[np.int64] = np.zeros((count, count), np.int64)
        self.fault_free_since: int | None = 0
        self._actions = actions
        self._done = 0
        self._slots = lives.slots
        self._generation = [1] * count
        self._running: NDArray[np.bool_] = np.ones(count, np.bool_)
        self._frozen: set[int] = set()
        self._cuts: dict[int, CutLinks] = {}
        self._changes: dict[int, DegradeLinks] = {}
        self._note()

    @property
    def finished(self) -> bool:
        """Whether nothing more will happen."""
        return self._done == len(self._actions)

    def advance_to(self, now: int) -> None:
        """Let happen what happens up to and including `now` (ns)."""
        while self._done < len(self._actions) and self._actions[self._done][0] <= now:
            when, action = self._actions[self._done]
            self._done += 1
            before = self._disturbed()
            self._happen(action, when)
            self.healthy_since[before | self._disturbed()] = when
            lasting = self._frozen or self._cuts or self._changes
            self.fault_free_since = None if lasting else when
            self._note()
        self.healthy_since[self._disturbed()] = now

    def mark_missing(self, nodes: Sequence[int], now: int) -> None:
        """These nodes should run and do not, though no action says so: as far as they go, it was
        not calm until `now` (ns).
        """
        missing = [node for node in nodes if self._running[node]]
        if missing:
            self.healthy_since[missing] = self.healthy_since[:, missing] = now
            self.fault_free_since = None if self.fault_free_since is None else now

    def _note(self) -> None:
        self.running[:] = False
        for node in np.flatnonzero(self._running).tolist():
            self.running[self._slots[node][self._generation[node] - 1]] = True
        self.started |= self.running

    def _happen(self, action: Action, when: int) -> None:
        match action:
            case StopNode(node):
                self._running[node] = False
                self._frozen.discard(node)
            case StartNode(node, generation):
                self._running[node] = True
                self._generation[node] = generation
            case PauseNode(node):
                self._frozen.add(node)
            case ResumeNode(node):
                self._frozen.discard(node)
            case SkewClock(node):
                self.healthy_since[node] = self.healthy_since[:, node] = when
            case CutLinks(cut):
                self._cuts[cut] = action
            case HealLinks(cut):
                del self._cuts[cut]
            case DegradeLinks(change):
                self._changes[change] = action
            case RestoreLinks(change):
                del self._changes[change]

    def _disturbed(self) -> NDArray[np.bool_]:
        """Which pairs of nodes do not run both, or not as usual."""
        down = ~self._running
        for nodes in (self._frozen, *(change.nodes for change in self._changes.values())):
            down[list(nodes)] = True
        pairs = down[:, None] | down
        for cut in self._cuts.values():
            pairs[np.ix_(list(cut.sources), list(cut.targets))] = True
        if pairs[self._in_the_open].any():
            pairs |= self._apart
        return pairs | pairs.T

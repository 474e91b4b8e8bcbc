"""What checkers look at: the history of a cluster as moments and messages, which a simulation and a live run can both tell.

Rows and columns are *lives* (see lives.py), generations of nodes, in the order of their keys. A checker is shown all moments and all
messages in their order, and yields what is wrong, in words. What goes wrong by the timeline of faults, and excuses nodes, is the weather.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass

import numpy as np
from numpy.typing import NDArray

from priomon_core.config import DetectionSettings, GossipSettings
from priomon_core.messages import State
from priomon_sim.faults.actions import Action, Alters, Cuts, Freezes, Mends, Planned, Restores, Skews, Starts, Stops, Thaws
from priomon_sim.lives import Lives

UNKNOWN = -1  # in `Moment.held`, beside the values of `State`


@dataclass(frozen=True, slots=True)
class Cluster:
    """What stays as it is in a run. `peers[i]` are the nodes that node i gossips with, `loss` the usual share of datagrams lost.

    A datagram weighs `overhead` bytes beside its message.
    """

    lives: Lives
    peers: Sequence[Sequence[int]]
    gossip: GossipSettings
    detection: DetectionSettings
    loss: float
    overhead: int

    @property
    def nodes(self) -> int:
        """How many nodes there are."""
        return len(self.lives.slots)

    @property
    def judged(self) -> bool:
        """Whether nodes find out who is alive."""
        return self.detection.detector != "none"

    def name(self, slot: int) -> str:
        """How a life is called in a message."""
        identity = self.lives.origins[slot]
        name = self.lives.names[self.lives.node[slot]]
        return name if identity.generation == 1 else f"{name} (generation {identity.generation})"


@dataclass(frozen=True, slots=True)
class Kept:
    """How many entries a node keeps for detection; `strays` are beliefs about lives of which it knows nothing."""

    strays: int
    claims: int
    tombstones: int
    refusals: int


@dataclass(frozen=True, slots=True)
class Moment:
    """A cluster at `now` (ns).

    Per life: `present` bool (it runs, perhaps without moving), `begun` bool (it has run by now), `newest` (its publications so far) and
    `kept` (None where nothing is told).

    Per pair (observer, origin): `versions`, and `held`, int8: for what the observer holds the origin, `UNKNOWN` if it does not know it.
    Lines of lives that are not present mean nothing.

    `undisturbed` int64 [nodes, nodes]: since when (ns) both nodes run and datagrams pass as usual between them. `calm_since` (ns): since
    when nothing is wrong but that nodes may be down; None: something is wrong now. `bytes_sent` is what each node counts.
    """

    now: int
    present: NDArray[np.bool_]
    begun: NDArray[np.bool_]
    newest: NDArray[np.int64]
    versions: NDArray[np.integer]
    held: NDArray[np.int8]
    undisturbed: NDArray[np.int64]
    calm_since: int | None
    bytes_sent: Sequence[int]
    kept: Sequence[Kept | None]


@dataclass(frozen=True, slots=True)
class Sending:
    """A message that node `source` sends at `at` (ns). `size` is what it claims to weigh, `encoded` what its bytes do.

    Streams have no encoding: None.
    """

    at: int
    source: int
    size: int
    encoded: int | None


def held_as(known: NDArray[np.bool_], beliefs: Iterable[tuple[int | None, int]]) -> tuple[NDArray[np.int8], int]:
    """An observer's line of `Moment.held`, and how many of its beliefs are about strangers.

    `known` bool [lives] are those that it knows something of; `beliefs` its (life or None, state), beside which it holds all alive.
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

    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster

    def see(self, moment: Moment) -> Iterator[str]:
        """What is wrong at this moment."""
        return iter(())

    def sent(self, sending: Sending) -> Iterator[str]:
        """What is wrong with this message."""
        return iter(())


class Weather:
    """Lets the actions of a timeline pass. `present`, `begun`, `undisturbed` and `calm_since` are as in `Moment`.

    `homes` says behind which router each node is, as in `Links`. Nodes behind two of them need the others as relays.
    """

    def __init__(self, actions: Sequence[Planned], lives: Lives, homes: Sequence[int] | None = None) -> None:
        count = len(lives.slots)
        home = np.array(homes or [0] * count)
        self._in_the_open = home == 0
        self._apart = (home[:, None] != home) & (home[:, None] > 0) & (home > 0)
        self.present: NDArray[np.bool_] = np.zeros(len(lives.origins), np.bool_)
        self.begun: NDArray[np.bool_] = np.zeros(len(lives.origins), np.bool_)
        self.undisturbed: NDArray[np.int64] = np.zeros((count, count), np.int64)
        self.calm_since: int | None = 0
        self._actions = actions
        self._done = 0
        self._slots = lives.slots
        self._generation = [1] * count
        self._running: NDArray[np.bool_] = np.ones(count, np.bool_)
        self._frozen: set[int] = set()
        self._cuts: dict[int, Cuts] = {}
        self._changes: dict[int, Alters] = {}
        self._note()

    @property
    def over(self) -> bool:
        """Whether nothing more will happen."""
        return self._done == len(self._actions)

    def pass_to(self, now: int) -> None:
        """Let happen what happens up to and including `now` (ns)."""
        while self._done < len(self._actions) and self._actions[self._done][0] <= now:
            when, action = self._actions[self._done]
            self._done += 1
            before = self._disturbed()
            self._happen(action, when)
            self.undisturbed[before | self._disturbed()] = when
            lasting = self._frozen or self._cuts or self._changes
            self.calm_since = None if lasting else when
            self._note()
        self.undisturbed[self._disturbed()] = now

    def missed(self, nodes: Sequence[int], now: int) -> None:
        """These nodes should run and do not, though no action says so: as far as they go, it was not calm until `now` (ns)."""
        missing = [node for node in nodes if self._running[node]]
        if missing:
            self.undisturbed[missing] = self.undisturbed[:, missing] = now
            self.calm_since = None if self.calm_since is None else now

    def _note(self) -> None:
        self.present[:] = False
        for node in np.flatnonzero(self._running).tolist():
            self.present[self._slots[node][self._generation[node] - 1]] = True
        self.begun |= self.present

    def _happen(self, action: Action, when: int) -> None:
        match action:
            case Stops(node):
                self._running[node] = False
                self._frozen.discard(node)
            case Starts(node, generation):
                self._running[node] = True
                self._generation[node] = generation
            case Freezes(node):
                self._frozen.add(node)
            case Thaws(node):
                self._frozen.discard(node)
            case Skews(node):
                self.undisturbed[node] = self.undisturbed[:, node] = when
            case Cuts(cut):
                self._cuts[cut] = action
            case Mends(cut):
                del self._cuts[cut]
            case Alters(change):
                self._changes[change] = action
            case Restores(change):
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

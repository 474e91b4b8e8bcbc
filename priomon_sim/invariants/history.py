"""The input of invariant checkers: the history of a cluster, as snapshots and sent messages.

Simulations and live runs both produce such a history. Its rows and columns are *slots*, one for
each generation of each node, sorted by key (see engine/generations.py). A checker sees all
snapshots and messages in order, and yields a description of each violation. `FaultState` tracks the
injected faults, during which some invariants need not hold.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence, Set
from dataclasses import dataclass

import numpy as np
from numpy.typing import NDArray

from priomon_core.config import DetectionSettings, GossipSettings
from priomon_core.state.messages import State
from priomon_sim.engine.generations import Generations
from priomon_sim.faults.actions import (
    Action,
    CutLinks,
    DegradeEdges,
    DegradeLinks,
    HealLinks,
    PauseNode,
    RestoreLinks,
    ResumeNode,
    SkewClock,
    StartNode,
    StopNode,
    TimedAction,
    find_joins,
)
from priomon_sim.network.links import find_cut_edges

UNKNOWN = -1  # in `Snapshot.states`, in addition to the values of `State`


@dataclass(frozen=True, slots=True)
class ClusterInfo:
    """The properties of a cluster that do not change during a run.

    `peers[i]` are the gossip peers of node i, `loss` is the packet loss without faults, and
    `overhead` is the header bytes that a datagram adds to its message. `is_only_slow` means that
    a slow network, moderate packet loss and crashes are the only problems, and that the strategy
    has congestion control. `all_watch` means that no node is of an older release or has a data
    budget, so that each takes part in the watch of priomon_core/failure/watch.py. `blocked` has the
    pairs of nodes that a firewall separates, and `is_only_firewalled` means that nothing else
    excuses a false death; see firewalls.py.
    """

    generations: Generations
    peers: Sequence[Sequence[int]]
    gossip: GossipSettings
    detection: DetectionSettings
    loss: float
    overhead: int
    is_only_slow: bool = False
    all_watch: bool = True
    blocked: frozenset[tuple[int, int]] = frozenset()
    is_only_firewalled: bool = False

    @property
    def nodes(self) -> int:
        """The number of nodes."""
        return len(self.generations.slots)

    @property
    def has_detector(self) -> bool:
        """Whether the nodes run a failure detector."""
        return self.detection.detector != "none"

    def name(self, slot: int) -> str:
        """Return a label such as "node3 (generation 2)" for the node generation at index `slot`."""
        identity = self.generations.origins[slot]
        name = self.generations.names[self.generations.node[slot]]
        return name if identity.generation == 1 else f"{name} (generation {identity.generation})"


@dataclass(frozen=True, slots=True)
class TableSizes:
    """The number of entries that a node stores for failure detection.

    `unknown_members` counts the members for which the node has a membership state but no data.
    """

    unknown_members: int
    claims: int
    tombstones: int
    refusals: int


@dataclass(frozen=True, slots=True)
class Snapshot:
    """The state of a cluster at one instant, `now`. All times are in ns.

    A slot is the index of one generation (start to stop) of a node. An observer is a generation
    that stores data, and an origin is the generation that published the data.

    Attributes:
        running: By slot, whether the node is running or paused.
        started: By slot, whether the generation has started.
        newest: By slot, the latest published version.
        versions: By observer and origin, the stored version. Only running observers count.
        states: By observer and origin, the membership state, or `UNKNOWN`.
        healthy_since: By pair of nodes, since when both have run and communicated normally.
        fault_free_since: Since when no fault but stopped nodes has been active, or None.
        bytes_sent: By node, the bytes sent so far.
        table_sizes: By slot, the failure detector's table sizes, or None if unknown.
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
    """A message that node `source` sent at time `at` (ns).

    `size` is the size that the message reports. `encoded` is the length of its encoding, or None
    for a message over TCP.
    """

    at: int
    source: int
    size: int
    encoded: int | None


def member_states(
    known: NDArray[np.bool_], states: Iterable[tuple[int | None, int]]
) -> tuple[NDArray[np.int8], int]:
    """Return one node's view of each member's state, and its `TableSizes.unknown_members`.

    `known[i]` says whether the node has data from member i. `states` are the node's stored (member
    index or None, state) pairs. A known member without a stored state is alive.
    """
    row = np.where(known, State.ALIVE, UNKNOWN).astype(np.int8)
    unknown_members = 0
    for slot, state in states:
        if slot is None or not known[slot]:
            unknown_members += 1
        else:
            row[slot] = state
    return row, unknown_members


class Checker:
    """The base class of invariant checkers. It reports no violations."""

    def __init__(self, cluster: ClusterInfo) -> None:
        self.cluster = cluster

    def check_snapshot(self, snapshot: Snapshot) -> Iterator[str]:
        """Yield the violations in a snapshot."""
        return iter(())

    def check_message(self, message: SentMessage) -> Iterator[str]:
        """Yield the violations in a sent message."""
        return iter(())


class FaultState:
    """A tracker of the faults that are active as a run's scheduled fault actions are applied.

    The public attributes have the same meaning as the `Snapshot` fields of the same names.

    `nat_groups` gives each node's NAT group, or 0 for a public node. Nodes in different groups
    reach each other only through public nodes. In an underlay, `cost` returns the cost of the
    route between two nodes, and `routers` forward traffic only while they run.
    """

    def __init__(
        self,
        actions: Sequence[TimedAction],
        generations: Generations,
        nat_groups: Sequence[int] | None = None,
        cost: Callable[[int, int], int] | None = None,
        routers: Mapping[int, Set[tuple[int, int]]] | None = None,
    ) -> None:
        count = len(generations.slots)
        self._routers = routers or {}
        self._costs: NDArray[np.int64] | None = None
        if cost is not None:
            self._costs = np.array([[cost(a, b) for b in range(count)] for a in range(count)])
        group = np.array(nat_groups or [0] * count)
        self._is_public = group == 0
        self._needs_relay = (group[:, None] != group) & (group[:, None] > 0) & (group > 0)
        self.running: NDArray[np.bool_] = np.zeros(len(generations.origins), np.bool_)
        self.started: NDArray[np.bool_] = np.zeros(len(generations.origins), np.bool_)
        self.healthy_since: NDArray[np.int64] = np.zeros((count, count), np.int64)
        self.fault_free_since: int | None = 0
        self._actions = actions
        self._applied = 0
        self._slots = generations.slots
        self._generation = [1] * count
        self._running: NDArray[np.bool_] = np.ones(count, np.bool_)
        self._running[[*find_joins(actions)]] = False
        self._paused: set[int] = set()
        self._cuts: dict[int, CutLinks] = {}
        self._degradations: dict[int, DegradeLinks | DegradeEdges] = {}
        self._update_slots()

    @property
    def finished(self) -> bool:
        """Whether all scheduled fault actions have been applied."""
        return self._applied == len(self._actions)

    def advance_to(self, now: int) -> None:
        """Apply the scheduled fault actions up to and including `now` (ns)."""
        while self._applied < len(self._actions) and self._actions[self._applied][0] <= now:
            when, action = self._actions[self._applied]
            self._applied += 1
            before = self._affected_pairs()
            self._apply(action, when)
            self.healthy_since[before | self._affected_pairs()] = when
            has_active_fault = self._paused or self._cuts or self._degradations
            is_faulty = has_active_fault or self._find_stopped_routers()
            self.fault_free_since = None if is_faulty else when
            self._update_slots()
        self.healthy_since[self._affected_pairs()] = now

    def mark_missing(self, nodes: Sequence[int], now: int) -> None:
        """Treat `nodes` as faulty until `now` (ns) if the timeline expects them to be running."""
        missing = [node for node in nodes if self._running[node]]
        if missing:
            self.healthy_since[missing] = self.healthy_since[:, missing] = now
            self.fault_free_since = None if self.fault_free_since is None else now

    def _update_slots(self) -> None:
        self.running[:] = False
        for node in np.flatnonzero(self._running).tolist():
            self.running[self._slots[node][self._generation[node] - 1]] = True
        self.started |= self.running

    def _apply(self, action: Action, when: int) -> None:
        match action:
            case StopNode(node):
                self._running[node] = False
                self._paused.discard(node)
            case StartNode(node, generation):
                self._running[node] = True
                self._generation[node] = generation
            case PauseNode(node):
                self._paused.add(node)
            case ResumeNode(node):
                self._paused.discard(node)
            case SkewClock(node):
                self.healthy_since[node] = self.healthy_since[:, node] = when
            case CutLinks(cut):
                self._cuts[cut] = action
            case HealLinks(cut):
                del self._cuts[cut]
            case DegradeLinks(change) | DegradeEdges(change):
                self._degradations[change] = action
            case RestoreLinks(change):
                del self._degradations[change]

    def _find_stopped_routers(self) -> set[int]:
        return {node for node in self._routers if not self._running[node]}

    def _affected_pairs(self) -> NDArray[np.bool_]:
        """Return the pairs of nodes that cannot communicate normally."""
        down = ~self._running
        for nodes in (self._paused, *(change.nodes for change in self._degradations.values())):
            down[list(nodes)] = True
        pairs = down[:, None] | down
        if self._costs is not None:  # a node's edges also carry the traffic that it only forwards
            degraded = {node for change in self._degradations.values() for node in change.nodes}
            for node in degraded | self._find_stopped_routers():
                pairs |= self._costs[:, node, None] + self._costs[node] == self._costs
        for cut in self._cuts.values():
            pairs[np.ix_(list(cut.sources), list(cut.targets))] = True
            if (costs := self._costs) is not None:
                for a, b in find_cut_edges(self._routers, cut.sources, cut.targets):
                    pairs |= costs[:, a, None] + costs[a, b] + costs[b] == costs
        if pairs[self._is_public].any():
            pairs |= self._needs_relay
        return pairs | pairs.T

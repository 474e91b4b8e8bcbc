"""Watches a simulated tree, and finds the times at which a connected cluster stayed split.

Several trees are normal at the start, after a crash and during a partition. The protocol is at
fault only if two peers that can talk to each other stay in different trees. Such a pair is a
*bridge*. The watch keeps one for each tree but the largest, and times it until its trees merge.
"""

from collections import defaultdict
from dataclasses import dataclass
from typing import Any

import numpy as np

from priomon_core.config import SECOND
from priomon_core.tree import Tree
from priomon_results.measure.bottleneck import BUSY_UTILIZATION
from priomon_results.measure.tree import TreeHistory
from priomon_sim.runner.building.replicas import ReplicaSimulation

# Two trees may take this long to merge. A data budget lengthens a node's period.
MERGE_PERIODS = 15
MIN_MERGE_NS = 15 * SECOND


@dataclass(slots=True)
class Bridge:
    """Two peers in different trees. All times are in ns.

    `usable` leaves out the time with a burst of loss or a saturated line between them.
    """

    node: int
    peer: int
    since: int
    until: int
    usable: int = 0


class TreeWatch:
    """Reads the nodes' parents into `history`, without affecting the nodes."""

    def __init__(self, simulation: ReplicaSimulation) -> None:
        self.history = TreeHistory()
        self._plan, self._driver = simulation.plan, simulation.driver
        self._has_tree = any(isinstance(node.strategy, Tree) for node in self._driver.nodes)
        self._bridges: list[Bridge] = []
        self._longest: Bridge | None = None  # of those that lasted too long
        self._busy_times: dict[int, int] = {}  # by line, at the last look that had several trees
        self._searched: object = None  # the trees and the faults at the last search for bridges

    def look(self) -> None:
        """Note the tree as it is now."""
        if not self._has_tree:
            return
        nodes: list[Any] = self._driver.nodes
        awake = np.flatnonzero(self._driver.awake_mask()).tolist()
        parents = {index: nodes[index].strategy._core_parent() for index in awake}
        self.history.add(self._driver.now, parents)
        if self.history.roots <= 1:
            self._bridges, self._searched = [], None
            return
        roots = {node: place.root for node, place in self.history.places.items()}
        self._bridges = [each for each in self._bridges if self._joins(each.node, each.peer, roots)]
        busy_times = self._driver.links.busy_times(self._driver.now)
        for bridge in self._bridges:
            self._time(bridge, busy_times)
        self._busy_times = busy_times
        state = roots, self._driver.links.list_faults()
        if state != self._searched:  # during a partition, a search tries all pairs in vain
            self._searched = state
            self._add_bridges(roots)

    def _joins(self, node: int, peer: int, roots: dict[int, int]) -> bool:
        """Return whether two running nodes are in different trees, and can talk to each other."""
        if node not in roots or peer not in roots or roots[node] == roots[peer]:
            return False
        return self._driver.links.can_talk(node, peer)

    def _add_bridges(self, roots: dict[int, int]) -> None:
        """Look for a bridge from each tree that has none, except from the largest."""
        trees = defaultdict(list)
        for node, root in roots.items():
            trees[root].append(node)
        del trees[max(trees, key=lambda root: len(trees[root]))]
        for bridge in self._bridges:
            trees.pop(roots[bridge.node], None)
        now, peers = self._driver.now, self._plan.peers
        for nodes in trees.values():
            pairs = ((a, b) for a in nodes for b in peers[a] if self._joins(a, b, roots))
            if pair := next(pairs, None):
                self._bridges.append(Bridge(*pair, now, now))

    def _time(self, bridge: Bridge, busy_times: dict[int, int]) -> None:
        """Extend a bridge's time to now, and keep the bridge if it is the longest so far."""
        driver, longest = self._driver, self._longest
        elapsed = driver.now - bridge.until
        is_saturated = any(
            busy_times.get(line, 0) - self._busy_times.get(line, 0) > BUSY_UTILIZATION * elapsed
            for line in driver.links.list_lines(bridge.node, bridge.peer)
        )
        if not (is_saturated or driver.links.is_in_burst(bridge.node, bridge.peer, driver.now)):
            bridge.usable += elapsed
        bridge.until = driver.now
        if bridge.usable < MIN_MERGE_NS or (longest and bridge.usable <= longest.usable):
            return
        replicas = [driver.nodes[node].replica for node in (bridge.node, bridge.peer)]
        period = max(self._plan.gossip.period, *(each.pace(each.key) for each in replicas))
        if bridge.usable >= MERGE_PERIODS * period:
            self._longest = bridge

    def summarise(self) -> dict[str, Any] | None:
        """Return the summary's `tree`, with its longest `split`; None for another strategy."""
        names, bridge = self._plan.names, self._longest
        tree = self.history.summarise(names)
        split = bridge and {
            "peers": [names[bridge.node], names[bridge.peer]],
            "from": bridge.since / 1e9,
            "to": bridge.until / 1e9,
            "ended": bridge not in self._bridges,
        }
        return tree and tree | {"split": split}

"""Finds out whether a cold start was slow because firewalls hid most of a node's addresses.

A node that knows only addresses tries them in turn, and cannot tell which of them it can reach.
"""

from __future__ import annotations

from typing import Any

from priomon_core.config import SECOND
from priomon_core.errors import SettingError
from priomon_core.tree import Tree
from priomon_sim.planning.seed_node import choose_seed_node
from priomon_sim.runner.building.replicas import ReplicaSimulation

MIN_SEARCH_NS = 10 * SECOND  # a shorter search for the first link is not worth a warning


class StartWatch:
    """Times the longest search for a first link in the tree, without affecting the nodes."""

    def __init__(self, simulation: ReplicaSimulation) -> None:
        self._simulation = simulation
        self._alone: list[int] = []  # the nodes that have run from the start, and had no link yet
        self._last_node = self._last_at = 0  # the last of them, and when it was still alone (ns)
        if simulation.scenario.start == "cold" and simulation.plan.network.firewalls:
            nodes = enumerate(simulation.driver.nodes)
            self._alone = [index for index, node in nodes if isinstance(node.strategy, Tree)]

    def look(self) -> None:
        """Note which nodes are still alone."""
        driver = self._simulation.driver
        nodes: list[Any] = driver.nodes
        running = [index for index in self._alone if driver.running[index]]
        self._alone = [each for each in running if not nodes[each].strategy._core_list_neighbours()]
        if self._alone:
            self._last_node, self._last_at = self._alone[0], driver.now

    def summarise(self, converged_at: int | None) -> dict[str, Any] | None:
        """Return the summary's `slow_start`, or None unless that search took most of the start."""
        plan, node = self._simulation.plan, self._last_node
        took = self._simulation.driver.now if converged_at is None else converged_at
        if self._last_at < max(MIN_SEARCH_NS, took // 2):
            return None
        peers = plan.peers[node]
        reachable = sum(plan.network.allows(node, peer) for peer in peers)
        if not 0 < 2 * reachable < len(peers):
            return None
        return {
            "node": plan.names[node],
            "seconds": self._last_at / 1e9,
            "addresses": len(peers),
            "reachable": reachable,
            "has_seed": self._has_seed(),
        }

    def _has_seed(self) -> bool:
        """Return whether the scenario would accept `start: seed`."""
        simulation = self._simulation
        try:
            choose_seed_node(simulation.plan, simulation.driver.traffic.budgets)
        except SettingError:
            return False
        return True

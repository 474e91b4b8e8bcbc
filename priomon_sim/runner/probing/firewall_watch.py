"""Finds the simulated nodes that imagine a firewall, or start slowly because of a real one.

A node assumes a firewall while it has closed any peer (see priomon_core/failure/reach.py). That is
*imagined* unless a firewall, NAT or a fault has kept the node from one of those peers.

A node that knows only addresses tries them in turn, and cannot tell which of them it can reach.
"""

from collections.abc import Sequence
from dataclasses import dataclass, field
from itertools import accumulate
from typing import Any

from priomon_core.config import SECOND
from priomon_core.errors import SettingError
from priomon_core.tree import Tree
from priomon_sim.faults.actions import Action, CutLinks, DegradeEdges, DegradeLinks, TimedAction
from priomon_sim.network.links import MAX_USABLE_LOSS
from priomon_sim.planning.seed_node import choose_seed_node
from priomon_sim.runner.building.replicas import ReplicaSimulation

MIN_SEARCH_NS = 10 * SECOND  # a shorter search for the first link is not worth a warning


@dataclass(slots=True)
class Assumption:
    """The time (ns) in which a node believed in a firewall, and the peers behind that."""

    node: int
    since: int
    until: int
    peers: set[Any] = field(default_factory=set)


class FirewallWatch:
    """Reads what the nodes believe about firewalls, without affecting them."""

    def __init__(self, simulation: ReplicaSimulation) -> None:
        self._simulation = simulation
        self._has_detection = simulation.scenario.detection.detector != "none"
        self._assumptions: list[Assumption] = []
        self._current: dict[int, Assumption] = {}  # by node

    def look(self) -> None:
        """Record which nodes assume a firewall now."""
        if not self._has_detection:
            return
        driver = self._simulation.driver
        now, earlier, self._current = driver.now, self._current, {}
        for index, node in enumerate(driver.nodes):
            detection = node.detection
            if detection is None or not detection.reach.closed or not driver.running[index]:
                continue
            assumption = earlier.get(index)
            if assumption is None:
                assumption = Assumption(index, now, now)
                self._assumptions.append(assumption)
            assumption.until = now
            assumption.peers.update(detection.reach.closed)
            self._current[index] = assumption

    def summarise(self) -> dict[str, Any] | None:
        """Return the summary's `imagined_firewalls`, or None if no node imagined one."""
        actions = self._simulation.dispatcher.applied
        cuts = [(at, action) for at, action in actions if _blocks_traffic(action)]
        imagined = [each for each in self._assumptions if not self._is_founded(each, cuts)]
        if not imagined:
            return None
        longest = max(imagined, key=lambda each: each.until - each.since)
        steps = [(each.since, 1) for each in imagined] + [(each.until + 1, -1) for each in imagined]
        names = self._simulation.plan.names
        return {
            "nodes": len({each.node for each in imagined}),
            "most_at_once": max(accumulate(step for _, step in sorted(steps))),
            "longest": {
                "node": names[longest.node],
                "peer": names[min(longest.peers)],
                "from": longest.since / 1e9,
                "to": longest.until / 1e9,
            },
        }

    def _is_founded(self, assumption: Assumption, cuts: Sequence[TimedAction]) -> bool:
        """Return whether the scenario keeps a node from one of its closed peers, or once did."""
        links, node = self._simulation.driver.links, assumption.node
        return any(
            not (links.can_connect(node, peer) and links.can_connect(peer, node))
            or not links.can_talk(node, peer)
            or any(at <= assumption.until and _separates(cut, node, peer) for at, cut in cuts)
            for peer in assumption.peers
        )


def _blocks_traffic(action: Action) -> bool:
    if not isinstance(action, DegradeLinks | DegradeEdges):
        return isinstance(action, CutLinks)
    change = action.fault.change
    return change is None or ("loss" in change.keys and change.values.loss.usual > MAX_USABLE_LOSS)


def _separates(cut: Action, node: int, peer: int) -> bool:
    """Return whether a fault lies between two nodes, in either direction."""
    pair = {node, peer}
    match cut:
        case CutLinks(_, one, other) | DegradeEdges(_, _, _, (one, other)):
            return bool(pair & one and pair & other)
        case DegradeLinks(_, nodes):
            return bool(pair & nodes)
    return False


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

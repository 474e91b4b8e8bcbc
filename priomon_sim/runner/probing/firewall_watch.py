"""Finds the simulated nodes that believe in a firewall which the scenario does not have.

A node assumes a firewall while it has closed any peer (see priomon_core/failure/reach.py). That is
*imagined* unless a firewall, NAT or a fault has kept the node from one of those peers.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field
from itertools import accumulate
from typing import Any

from priomon_sim.faults.actions import Action, CutLinks, DegradeEdges, DegradeLinks, TimedAction
from priomon_sim.network.links import MAX_USABLE_LOSS
from priomon_sim.runner.building.replicas import ReplicaSimulation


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

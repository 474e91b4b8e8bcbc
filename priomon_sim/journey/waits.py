"""Reads from a node's state why it does not send an update to a peer at this moment."""

from __future__ import annotations

from priomon_core.config import NEVER
from priomon_core.tree.strategy import Tree
from priomon_sim.faults.actions import (
    CutLinks,
    HealLinks,
    PauseNode,
    ResumeNode,
    StartNode,
    StopNode,
)
from priomon_sim.journey.model import Wait
from priomon_sim.runner.build import Simulation


class WaitReader:
    """Finds the reasons for which updates of the origin `slot` wait."""

    def __init__(self, simulation: Simulation, slot: int, is_urgent: bool) -> None:
        self._driver = simulation.driver
        self._timeline = simulation.plan.timeline
        self._slot = slot
        self._is_urgent = is_urgent

    def list_links(self, node: int) -> list[int] | None:
        """Return a node's neighbours in the tree, or None if its strategy has no tree."""
        strategy = self._driver.nodes[node].strategy
        return [*strategy.links] if isinstance(strategy, Tree) else None

    def list_outages(
        self, source: int, target: int, is_direct: bool
    ) -> list[tuple[int, int, Wait]]:
        """Return the start and end (ns) of each time in which a fault kept two nodes apart."""
        outages = {
            Wait.SENDER_DOWN: self._list_downtimes(source),
            Wait.RECEIVER_DOWN: self._list_downtimes(target),
            Wait.NO_PATH: self._list_cuts(source, target) if is_direct else [],
        }
        return [(*outage, wait) for wait, times in outages.items() for outage in times]

    def _list_cuts(self, source: int, target: int) -> list[tuple[int, int]]:
        cuts: dict[int, tuple[int, int]] = {}
        for at, action in self._timeline.actions:
            if isinstance(action, CutLinks):
                if source in action.sources and target in action.targets:
                    cuts[action.cut] = at, NEVER
            elif isinstance(action, HealLinks) and action.cut in cuts:
                cuts[action.cut] = cuts[action.cut][0], at
        return [*cuts.values()]

    def _list_downtimes(self, node: int) -> list[tuple[int, int]]:
        down_since, outages = 0 if node in self._timeline.joins else None, []
        for at, action in self._timeline.actions:
            if isinstance(action, StopNode | PauseNode) and action.node == node:
                down_since = at if down_since is None else down_since
            elif isinstance(action, StartNode | ResumeNode) and action.node == node:
                outages += [] if down_since is None else [(down_since, at)]
                down_since = None
        return outages if down_since is None else [*outages, (down_since, NEVER)]

    def read(self, node: int, peer: int, since: int) -> Wait:
        """Return why `node`, which has had the update `since` then (ns), keeps it from `peer`."""
        driver = self._driver
        core = driver.nodes[node]
        if isinstance(core.strategy, Tree):
            return self._read_tree(core.strategy, node, peer, since)
        if not (driver.links.can_connect(node, peer) or driver.links.can_connect(peer, node)):
            return Wait.NO_PATH
        if driver.members[node].adapter is not None:
            return Wait.PROTOCOL
        is_limited = any(driver.nodes[end].congestion.rate for end in (node, peer))
        return Wait.SLOW_LINE if is_limited else Wait.ROUND

    def _read_tree(self, tree: Tree, node: int, peer: int, since: int) -> Wait:
        driver = self._driver
        withheld, link = tree.replica.withheld, tree.links.get(peer)
        if withheld is not None and withheld[self._slot]:
            return Wait.ORIGIN_DEAD
        if link is None or not link.is_open():
            return Wait.NO_LINK
        if link.created_at > driver.clocks.to_local(node, since):
            return Wait.NO_LINK
        if link.interval:
            return Wait.BUDGET
        if link.throttle is not None:
            return Wait.SLOW_LINE
        if self._is_urgent and driver.nodes[node].forward_due != NEVER:
            now = driver.clocks.to_local(node, driver.now)
            has_queue = any(each.queue.delay(now) for each in tree.links.values())
            return Wait.SLOW_LINE if has_queue else Wait.PACING
        return Wait.ROUND

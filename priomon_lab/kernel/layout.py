"""Translates a scenario's network into routers, shapers and drop rules, without building anything.

Every node has a router with the same number. In an underlay, the routers are joined as the topology
says. In an overlay, each is joined to one more router, the *hub*, and the two directions of that
edge are the node's uplink and downlink.
"""

from collections.abc import Iterator, Set
from dataclasses import dataclass
from itertools import pairwise, permutations
from typing import Literal, NamedTuple, NoReturn

import networkx as nx

from priomon_core.errors import SettingError
from priomon_sim.faults.actions import CutLinks, HealLinks, TimedAction, change_links
from priomon_sim.network.conditions import MTU, LinkModel
from priomon_sim.network.latency import CONSTANT, Distribution
from priomon_sim.network.routes import Pair
from priomon_sim.runner.building.replicas import ClusterPlan

MAX_RATE_ERROR = 0.01


class Shaper(NamedTuple):
    """A token bucket and its queue. The bandwidth is in bit/s, and the sizes are in bytes."""

    bandwidth: int
    burst: int
    queue: int

    @staticmethod
    def of(model: LinkModel) -> Shaper | None:
        """Return the shaper of a link, or None if its bandwidth is unlimited."""
        return Shaper(model.bandwidth, model.burst, model.queue) if model.bandwidth else None

    def slowed(self, factor: int) -> Shaper:
        """Return the shaper for a clock that is `factor` times slower, in whole bytes a second."""
        return self._replace(bandwidth=8 * round(self.bandwidth / 8 / factor))


class Drop(NamedTuple):
    """A rule that drops a `share` of the packets at the far end of an `edge`.

    `targets` limits the rule to packets for these nodes, and `sources` to packets from these.
    An edge without a near end stands for all edges that lead to its router.
    """

    edge: tuple[int | None, int]
    cause: Literal["unreachable", "loss"]
    share: float = 1.0
    sources: Set[int] = frozenset()
    targets: Set[int] = frozenset()


class Delay(NamedTuple):
    """The one-way delay between two nodes: the sum of `hops` draws from `latency`."""

    latency: Distribution
    hops: int


@dataclass(frozen=True, slots=True)
class Conditions:
    """The shapers, by directed edge, and the drop rules that are in effect at one time."""

    shapers: dict[Pair, Shaper]
    drops: list[Drop]


class Layout:
    """The kernel network for a plan. Raises `SettingError` for a setting that cannot be built.

    Attributes:
        graph: The routers, and the edges between them.
        paths: The routers that a packet passes, by its first and its last router.
        delays: The delays that the agents add, by source and target.
        actions: The faults of the run, in time order.
        timeline: The conditions, by the time (ns) from which they apply.
    """

    def __init__(self, plan: ClusterPlan) -> None:
        self.nodes = len(plan.peers)
        self.hub = None if plan.network.is_underlay else self.nodes
        if self.hub is None:
            self.graph = nx.empty_graph(self.nodes)
            self.graph.add_edges_from(plan.graph.edges())
        else:
            self.graph = nx.star_graph([self.hub, *range(self.nodes)])
        if not nx.is_tree(self.graph):
            _refuse("topology", "an underlay that is not a tree", "use kind: sites, or an overlay")
        if plan.network.paths:
            _refuse("network.links", "a rule for a path of several edges", "name a single edge")
        self.paths: dict[int, dict[int, list[int]]] = dict(nx.all_pairs_shortest_path(self.graph))

        self._network = plan.network
        self.plan_timeline(tuple(plan.list_live_actions()))

    def plan_timeline(self, actions: tuple[TimedAction, ...]) -> None:
        """Derive the `timeline` from all actions of the run, which replace the previous ones."""
        links = self._network.create_links()
        links.routers = {}  # the actions have their faults
        self._routes = links.routes
        self._partitions = {each.cut: each for each in self._network.list_firewall_cuts()}
        self.delays = self._find_delays()
        timeline = {0: self._find_conditions()}
        for when, action in actions:
            if hasattr(action, "node"):  # the node's agent applies it
                continue
            if isinstance(action, CutLinks):
                self._partitions[action.cut] = action
            elif isinstance(action, HealLinks):
                del self._partitions[action.cut]
            change_links(links, action)
            if self._find_delays() != self.delays:
                _refuse("faults", "a change of latency", "change only the bandwidth or the loss")
            timeline[when] = self._find_conditions()
        self.actions, self.timeline = actions, timeline

    @property
    def shaped_edges(self) -> set[Pair]:
        """The directed edges whose bandwidth is limited at some time."""
        return {edge for conditions in self.timeline.values() for edge in conditions.shapers}

    def check_shapers(self) -> None:
        """Raise `SettingError` if a shaper would drop every full-size packet."""
        for conditions in self.timeline.values():
            for shaper in conditions.shapers.values():
                for name, size in (("burst", shaper.burst), ("queue", shaper.queue)):
                    if size < MTU:
                        advice = f"use at least {MTU} B"
                        _refuse(f"network.{name}", f"a {name} of {size} B", advice)

    def check_rates(self, slowdown: int) -> None:
        """Raise `SettingError` if the kernel cannot keep a bandwidth on a slow clock."""
        shapers = {each for now in self.timeline.values() for each in now.shapers.values()}
        for shaper in shapers if slowdown > 1 else ():
            error = shaper.slowed(slowdown).bandwidth * slowdown / shaper.bandwidth - 1
            if abs(error) > MAX_RATE_ERROR:
                feature = f"1/{slowdown} of {shaper.bandwidth} bit/s"
                _refuse(f"--slowdown {slowdown}", feature, "use a smaller factor")

    def _find_delays(self) -> dict[Pair, Delay]:
        return {pair: self._find_delay(*pair) for pair in permutations(range(self.nodes), 2)}

    def _find_delay(self, source: int, target: int) -> Delay:
        path = self.paths[source][target] if self.hub is None else [source, target]
        latencies = [self._routes.link_model(*edge).latency for edge in pairwise(path)]
        if len(set(latencies)) == 1:
            return Delay(latencies[0], len(latencies))
        if any(latency[0] != CONSTANT for latency in latencies):
            _refuse("network.latency", "jitter on edges whose latencies differ", "use a constant")
        return Delay((CONSTANT, sum(value for _, value in latencies)), 1)

    def _find_conditions(self) -> Conditions:
        routes = self._routes
        drops = list(self._partition_drops())
        models: dict[Pair, LinkModel] = {}
        if self.hub is None:
            for edge in self.graph.to_directed().edges:
                models[edge] = routes.link_model(*edge)
                drops += self._link_drops(edge, edge, frozenset())
        else:
            pairs: list[Drop] = []
            for source, target in permutations(range(self.nodes), 2):
                if routes.limited and routes.next_hop(source, target, source).line != source:
                    advice = "limit a node's uplink or downlink, or use sites"
                    _refuse("network.links", "a bandwidth for one pair of nodes", advice)
                pairs += self._link_drops((source, target), (source, self.hub), {target})
            # The kernel tries the rules one by one for each packet, so a uniform loss gets one.
            kinds = {(drop.cause, drop.share) for drop in pairs}
            is_uniform = len(kinds) == 1 and len(pairs) == self.nodes * (self.nodes - 1)
            drops += [Drop((None, self.hub), *kinds.pop())] if is_uniform else pairs
            for node in range(self.nodes):
                models[node, self.hub] = routes.line_model(node)
                models[self.hub, node] = routes.line_model(~node)
        shapers = {edge: shaper for edge, model in models.items() if (shaper := Shaper.of(model))}
        return Conditions(shapers, drops)

    def _partition_drops(self) -> Iterator[Drop]:
        """Yield rules that drop the packets across a partition after their first edge."""
        for partition in self._partitions.values():
            for source in partition.sources if partition.targets else ():
                for neighbour in self.graph[source]:
                    yield Drop((source, neighbour), "unreachable", 1.0, {source}, partition.targets)

    def _link_drops(self, link: Pair, edge: Pair, targets: Set[int]) -> Iterator[Drop]:
        model = self._routes.link_model(*link)
        if model.loss.apart:
            _refuse("network.loss", "loss in bursts", "use a percentage")
        if model.duplicate:
            _refuse("network.duplicate", "duplication", "remove this setting")
        if model.reorder:
            _refuse("network.reorder", "reordering", "remove this setting")
        if self._routes.is_cut(link):
            yield Drop(edge, "unreachable", targets=targets)
        elif model.loss.usual:
            yield Drop(edge, "loss", model.loss.usual, targets=targets)


def _refuse(setting: str, feature: str, advice: str) -> NoReturn:
    raise SettingError(f"{setting}: a kernel network does not support {feature}; {advice}")

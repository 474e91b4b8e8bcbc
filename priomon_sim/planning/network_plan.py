"""Composes the conditions of a scenario's links.

The layers are the network's defaults, its groups and regions, the topology's edges, and the rules
of `network.links`. Each changes only the keys that it names. Faults go on top during the run.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import cached_property
from typing import Any

from priomon_core.errors import SettingError
from priomon_sim.faults.actions import (
    CutLinks,
    DegradeEdges,
    HealLinks,
    RestoreLinks,
    StartNode,
    StopNode,
    TimedAction,
    change_links,
    find_joins,
)
from priomon_sim.faults.targets import match_nodes
from priomon_sim.network.conditions import QUEUE_KEYS, LinkChange, LinkModel, Loss
from priomon_sim.network.latency import CONSTANT
from priomon_sim.network.links import FIRST_ROUTER, Links, find_cut_edges
from priomon_sim.network.rng import delay_quantile
from priomon_sim.network.route_table import RouteTable
from priomon_sim.network.routes import Pair
from priomon_sim.network.topology import Graph
from priomon_sim.planning.fleet_network import FleetNetwork
from priomon_sim.planning.network_groups import plan_groups, plan_regions
from priomon_sim.scenario.model import Scenario
from priomon_sim.scenario.network import Link

REGION_PAIR_BYTES = 40
MODEL_BYTES = 330
ONE_WAY_EDGES = -1  # the ID of the change that cuts the reverse directions of a directed graph
FIRST_FIREWALL = -1  # the IDs of their cuts count down, and those of partitions count up


@dataclass(frozen=True, slots=True)
class Rule:
    """An entry of `network.links`, with the links, the lines and the paths that it changes."""

    change: LinkChange
    links: Sequence[Pair]
    lines: Sequence[int] = ()
    paths: Sequence[Pair] = ()


class NetworkPlan:
    """The conditions of all links while no fault is active. Raises `PriomonError`.

    `Links` describes the attributes. `rules` has one item for each entry of `network.links`.
    `firewalls` come from the groups' `reaches`. They are not faults, so they excuse no false death.
    """

    def __init__(self, scenario: Scenario, graph: Graph, names: Sequence[str]) -> None:
        self.is_underlay = scenario.topology.role == "underlay"
        if self.is_underlay and graph.successors is not None:
            raise SettingError(
                "topology: an underlay cannot be directed; use role: overlay, "
                "or an undirected graph"
            )
        if self.is_underlay and graph.line_rates:
            raise SettingError(
                "topology.vertex_attributes: the vertices have a bandwidth, which only applies "
                "with role: overlay; give it to the edges, or set vertex_attributes to false"
            )
        self._scenario = scenario
        self.graph = graph
        self.names = names
        self.default = scenario.network.model(scenario.locate, scenario.topology.hop_latency, names)
        self.nat_groups = scenario.assign_routers(names)
        fleet_network = FleetNetwork(scenario)
        self.notes = list(fleet_network.find_notes())
        self.firewalls = fleet_network.plan_firewalls()
        self.regions = fleet_network.plan_regions(self.default) or plan_regions(
            scenario, names, self.default, self.notes
        )
        self.lines = {
            line: _apply_attributes(self.default, {"bandwidth": rate})
            for line, rate in graph.line_rates.items()
        }
        self.lines |= plan_groups(scenario, names, self.default, self.notes)
        self.lines |= fleet_network.plan_lines(self.default)
        self.overrides: dict[Pair, LinkModel] = {}
        self.paths: dict[Pair, LinkChange] = {}
        for edge, attributes in graph.conditions.items():
            self.overrides[edge] = _apply_attributes(self.model(edge), attributes)
        self.rules = [self._resolve_rule(link) for link in scenario.network.links]
        for rule in self.rules:
            self._apply_rule(rule)
        self.blocked = frozenset(_find_reverse_edges(graph))
        self.overrides |= dict.fromkeys(self.blocked, replace(self.default, loss=Loss(1.0)))

    @cached_property
    def table(self) -> RouteTable | None:
        """The routes of an underlay; None in an overlay."""
        if not self.is_underlay:
            return None
        return RouteTable(self.graph.neighbours, self.default, self.overrides)

    @cached_property
    def routers(self) -> dict[int, frozenset[Pair]]:
        """The nodes that forward traffic only while they run, each with its outgoing edges."""
        if not self.is_underlay or self._scenario.topology.kind in ("sites", "complete"):
            return {}  # a site's switch is a device of its own
        rows = enumerate(self.graph.neighbours)
        return {a: frozenset((a, b) for b in row) for a, row in rows if len(row) > 1}

    def list_router_actions(self, actions: Sequence[TimedAction]) -> Iterator[TimedAction]:
        """Yield what `Links` does to the `routers`, as actions for a network of real agents."""
        cuts = set()
        for at, action in [*((0, StopNode(node)) for node in find_joins(actions)), *actions]:
            match action:
                case StopNode(node) if edges := self.routers.get(node):
                    sides = frozenset([node]), frozenset(b for _, b in edges)
                    yield at, DegradeEdges(FIRST_ROUTER - node, edges, None, sides)
                case StartNode(node) if node in self.routers:
                    yield at, RestoreLinks(FIRST_ROUTER - node)
                case CutLinks(cut, one, other) if edges := find_cut_edges(self.routers, one, other):
                    cuts.add(cut)
                    yield at, DegradeEdges(cut, edges, None, (one, other))
                case HealLinks(cut) if cut in cuts:
                    yield at, RestoreLinks(cut)

    def model(self, pair: Pair) -> LinkModel:
        """Return the conditions of a link in an overlay, or of an edge in an underlay."""
        return self.overrides.get(pair, self.regions.model(*pair) if self.regions else self.default)

    def allows(self, source: int, target: int) -> bool:
        """Return whether no firewall and no one-way edge blocks a link for the whole run."""
        return (source, target) not in self.blocked and not any(
            source in sources and target in targets for sources, targets in self.firewalls
        )

    def list_firewall_cuts(self) -> list[CutLinks]:
        """Return the actions that set up the firewalls before a run."""
        return [
            CutLinks(FIRST_FIREWALL - index, *each) for index, each in enumerate(self.firewalls)
        ]

    def summarise(self) -> dict[str, Any]:
        """Return a summary's entries on the links and the vertices with conditions of their own."""
        vertices = {max(line, ~line) for line in self.graph.line_rates}
        return self._summarise_latencies() | (
            {"vertex_bandwidths": len(vertices)} if vertices else {}
        )

    def _summarise_latencies(self) -> dict[str, Any]:
        if self.regions is not None:
            return {}
        rows = self.graph.neighbours
        own = [
            model.latency
            for (a, b), model in self.overrides.items()
            if (a, b) not in self.blocked and (len(rows[a]) == len(rows) - 1 or b in rows[a])
        ]
        latencies = {*own}
        latencies |= {path.values.latency for path in self.paths.values() if "latency" in path.keys}
        if latencies <= {self.default.latency}:
            return {}
        if len(own) + len(self.blocked) < 2 * self.graph.edge_count:
            latencies.add(self.default.latency)
        medians = [delay_quantile(tuple(map(float, each)), 0.5) / 1e9 for each in latencies]
        return {"link_latency_seconds": {"min": min(medians), "max": max(medians)}}

    def estimate_region_bytes(self) -> int:
        """Return the memory that the conditions between the regions take."""
        rows = self.regions.models if self.regions else ()
        models = {id(model) for row in rows for model in row}
        return REGION_PAIR_BYTES * len(rows) ** 2 + MODEL_BYTES * len(models)

    def create_links(self) -> Links:
        """Create the simulated network."""
        links = Links(
            len(self.names),
            self._scenario.seed,
            self.default,
            overrides=self.overrides,
            nat_groups=self.nat_groups,
            lines=self.lines,
            table=self.table,
            paths=self.paths,
            regions=self.regions,
        )
        links.routers = self.routers
        if self.blocked:  # a fault that sets the loss must not open them
            links.degrade_edges(ONE_WAY_EDGES, self.blocked, None)
        for cut in self.list_firewall_cuts():
            change_links(links, cut)
        return links

    def _resolve_rule(self, link: Link) -> Rule:
        change = link.change(self._scenario.locate, self.names)
        sources = match_nodes(link.source, self.names)
        targets = set(match_nodes(link.target, self.names))
        has_wildcard = "*" in (link.source, link.target)
        pairs = ((a, b) for a in sources for b in targets if a != b)
        if self.is_underlay:
            edges = {(a, b) for a in sources for b in self.graph.neighbours[a] if b in targets}
            paths = [] if has_wildcard else [pair for pair in pairs if pair not in edges]
            return Rule(change, sorted(edges), paths=paths)
        if not has_wildcard:
            return Rule(change, list(pairs))
        return Rule(
            change, list(pairs), sources if link.target == "*" else [~node for node in targets]
        )

    def _apply_rule(self, rule: Rule) -> None:
        change = rule.change
        if change.keys & QUEUE_KEYS:
            for line in rule.lines:
                self.lines[line] = change.only(QUEUE_KEYS).apply(self.lines.get(line, self.default))
        changed: dict[
            int, tuple[LinkModel, LinkModel]
        ] = {}  # by ID, since most links share a model
        for pair in rule.links:
            model = self.model(pair)
            if id(model) not in changed:
                changed[id(model)] = model, self._change_link(model, rule)
            self.overrides[pair] = changed[id(model)][1]
        for pair in rule.paths:
            earlier = self.paths.get(pair)
            self.paths[pair] = (
                LinkChange(change.apply(earlier.values), earlier.keys | change.keys)
                if earlier
                else change
            )

    def _change_link(self, model: LinkModel, rule: Rule) -> LinkModel:
        changed = rule.change.apply(model)
        # A link with the default's bandwidth and queue crosses the lines of its nodes.
        use_lines = LinkChange(self.default, QUEUE_KEYS)
        if rule.lines and ("bandwidth" in rule.change.keys or use_lines.apply(model) == model):
            return use_lines.apply(changed)
        return changed


def _apply_attributes(model: LinkModel, attributes: Mapping[str, float]) -> LinkModel:
    if "latency" in attributes:
        model = replace(model, latency=(CONSTANT, attributes["latency"]))
    if "loss" in attributes:
        model = replace(model, loss=Loss(attributes["loss"]))
    if "bandwidth" in attributes:
        model = replace(model, bandwidth=round(attributes["bandwidth"] * 8))
    return model


def _find_reverse_edges(graph: Graph) -> Iterator[Pair]:
    """Yield the directions in which the edges of a directed graph carry nothing."""
    for source, successors in enumerate(graph.successors or ()):
        for target in set(graph.neighbours[source]) - set(successors):
            yield source, target

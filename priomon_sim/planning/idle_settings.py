"""Finds the settings that have no effect, and those that have less than they seem to."""

from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Sequence, Set
from functools import cache
from itertools import chain

from priomon_core.config import DETECTORS, DETECTORS_WITH_TICKS, FILTERS, LONG_PERIOD_NS
from priomon_core.strategy import needs_streams
from priomon_core.tree import Tree
from priomon_sim.faults.actions import DegradeEdges, DegradeLinks, drops_everything
from priomon_sim.faults.targets import parse_targets
from priomon_sim.network.conditions import IDEAL_LINK, QUEUE_KEYS, LinkModel
from priomon_sim.network.links import UNREACHABLE
from priomon_sim.network.routes import ActiveFault, Pair
from priomon_sim.planning.network_plan import NetworkPlan, Rule
from priomon_sim.planning.notes import note_metered_gateways
from priomon_sim.planning.sampling import note_frequent_refreshes, note_idle_checks
from priomon_sim.planning.timeline import Timeline
from priomon_sim.scenario.errors import Idle
from priomon_sim.scenario.faults import Churn, Degrade
from priomon_sim.scenario.gossip import ALL_STRATEGIES, PARAMETER_USERS, MetricSettings
from priomon_sim.scenario.model import Scenario
from priomon_sim.scenario.network import Network

ALL_REPLACED = "has no effect between neighbours, because each link has its own value"

type Finding = Idle | str  # a string is a note that never refuses a scenario


def find_notes(scenario: Scenario, network: NetworkPlan, timeline: Timeline) -> list[Finding]:
    """Return notes on the settings that have no effect, or less than they seem to."""
    return [
        *scenario.file_notes,
        *network.notes,
        *note_metered_gateways(scenario, network.names),
        *_note_replaced_conditions(scenario, network),
        *_note_idle_conditions(scenario, network, timeline),
        *_note_idle_tcp(scenario),
        *note_idle_protocol(scenario),
        *note_frequent_refreshes(scenario),
        *_note_missing_ticks(scenario),
        *note_idle_faults(scenario, network.names, timeline),
        *_note_new_routes(scenario, network, timeline),
    ]


def _note_new_routes(scenario: Scenario, network: NetworkPlan, timeline: Timeline) -> Iterator[str]:
    """Note what an underlay did differently in the release that stored a scenario."""
    kinds = {"crash", "leave", "churn", "join", "partition"}
    stops = any(fault.kind in kinds and fault.nodes for fault in scenario.faults)
    if stops and network.routers:
        yield from scenario.conventions.notes_on_stopped_routers
    if (notes := scenario.conventions.notes_on_routes) and (table := network.table):
        has_failures = stops or any(
            isinstance(action, DegradeLinks | DegradeEdges) and drops_everything(action)
            for _, action in timeline.actions
        )
        if table.follows_latencies or (has_failures and not table.is_tree):
            yield from notes


def _note_replaced_conditions(scenario: Scenario, network: NetworkPlan) -> Iterator[Finding]:
    """Go through the layers from the top, and note those that no link is left for."""
    replaced: dict[str, set[Pair | int]] = defaultdict(set)  # by key: the links and lines
    for number, rule in reversed(list(enumerate(network.rules))):
        setting = f"network.links[{number}]"
        if problem := _find_missing_traffic(rule, network):
            yield Idle(setting, problem)
        for key in scenario.network.links[number].given:
            places: set[Pair | int] = {*rule.links, *rule.paths}
            if key in QUEUE_KEYS:
                places.update(rule.lines)
            if places and places <= replaced[key]:
                yield Idle(f"{setting}.{key}", "has no effect, because later rules replace it")
            replaced[key] |= places

    for key in ("latency", "loss", "bandwidth"):
        edges = {edge for edge, own in network.graph.conditions.items() if key in own}
        if edges and edges <= replaced[key]:
            yield f"the topology's {key} has no effect, because network.links replaces it"
        replaced[key] |= edges
    for key in _changed_defaults(scenario):
        if key == "latency" and scenario.topology.hop_latency is not None:
            yield Idle("network.latency", "has no effect, because topology.hop_latency replaces it")
        elif (
            key in ("latency", "loss") and not scenario.groups and _regions_cover_all(network, key)
        ):
            yield Idle(f"network.{key}", "has no effect, because network.regions replaces it")
        elif _covers_all(replaced[key], key, network):
            yield f"network.{key} {ALL_REPLACED}"
    if _covers_all(replaced["latency"], "latency", network):
        if any(group.latency for group in scenario.groups.values()):
            yield f"the groups' latency {ALL_REPLACED}"
        if scenario.network.regions is not None:
            yield f"network.regions {ALL_REPLACED}"
        if scenario.topology.hop_latency is not None:
            yield f"topology.hop_latency {ALL_REPLACED}"


_default_network = cache(Network)


def _changed_defaults(scenario: Scenario) -> list[str]:
    own = scenario.network
    return [key for key in own.given if getattr(own, key) != getattr(_default_network(), key)]


def _regions_cover_all(network: NetworkPlan, key: str) -> bool:
    default = getattr(network.default, key)
    return network.regions is not None and all(
        getattr(model, key) is not default for row in network.regions.models for model in row
    )


def _covers_all(places: Set[Pair | int], key: str, network: NetworkPlan) -> bool:
    if key in QUEUE_KEYS and network.lines:
        usual = getattr(network.default, key)
        own = [line for line in network.lines.values() if getattr(line, key) != usual]
        return len(own) == 2 * len(network.names)
    rows = enumerate(network.graph.neighbours)
    return all((node, other) in places for node, neighbours in rows for other in neighbours)


def _find_missing_traffic(rule: Rule, network: NetworkPlan) -> str | None:
    if not rule.change.keys:
        return "has no effect, because it sets no condition"
    hops = network.table.hops if network.table and rule.paths else None
    links = [pair for pair in rule.links if network.allows(*pair)]
    if not links and not (hops and any(hops(*pair) != UNREACHABLE for pair in rule.paths)):
        return "matches no traffic, because no link leads from one of its ends to the other"
    if not rule.paths and not any(b in network.graph.neighbours[a] for a, b in links):
        return "matches no traffic between neighbours, because the topology has no such edge"
    return None


def _uses_tcp(scenario: Scenario) -> bool:
    return needs_streams(ALL_STRATEGIES.resolve(scenario.gossip.strategy))


def _note_idle_conditions(
    scenario: Scenario, network: NetworkPlan, timeline: Timeline
) -> Iterator[Finding]:
    """Note the conditions that need a bandwidth or datagrams, and have none."""
    degrades = list(find_degrades(scenario, timeline))
    # Each layer's setting, its keys, and the links that it applies to.
    layers: list[tuple[str, list[str], Iterable[LinkModel]]] = [
        ("network", _changed_defaults(scenario), _all_models(network))
    ]
    for number, (link, rule) in enumerate(zip(scenario.network.links, network.rules, strict=True)):
        setting = f"network.links[{number}]"
        layers.append((setting, link.given, _models_of_rule(rule, network)))
        if rule.paths and "bandwidth" in link.given and _exceeds_an_edge(rule, network):
            yield f"{setting}.bandwidth does not lift the limits of the edges between its nodes"
    for number, fault, active in degrades:
        layers.append(
            (
                f"faults[{number}].conditions",
                fault.conditions.given,
                list_fault_models(active, network),
            )
        )

    is_limited_later = any(fault.conditions.bandwidth for _, fault, _ in degrades)
    for setting, keys, models in layers:
        queue_keys = [key for key in keys if key in ("queue", "burst")]
        if queue_keys and not is_limited_later and not any(model.bandwidth for model in models):
            for key in queue_keys:
                yield Idle(f"{setting}.{key}", "has no effect without a bandwidth")
        for key in keys:
            if key in ("queue", "duplicate", "reorder") and _uses_tcp(scenario):
                yield Idle(f"{setting}.{key}", "does not apply to this strategy's TCP messages")
    if network.nat_groups is not None and len(set(network.nat_groups)) == 1:
        own = (f"groups.{name}.nat" for name, each in scenario.groups.items() if each.nat != "none")
        setting = next(own, "network.routers")
        yield Idle(setting, "has no effect, because no router is between two nodes")


def _note_idle_tcp(scenario: Scenario) -> Iterator[str]:
    if not scenario.network.tcp:
        return
    protocol = scenario.gossip.load_class()
    if _uses_tcp(scenario):
        yield "network.tcp applies to this strategy only while a bandwidth is limited"
    elif not getattr(protocol, "reliable", False):
        yield "network.tcp has no effect, except on messages that are sent with reliable=True"


def find_idle_parameters(scenario: Scenario, swept: Collection[str] = ()) -> Iterator[Idle]:
    """Yield the changed or `swept` parameters of strategies and detectors that are not chosen."""
    for section, key, kind in (
        ("gossip", "strategy", ALL_STRATEGIES),
        ("detection", "detector", DETECTORS),
    ):
        settings = getattr(scenario, section)
        chosen, defaults = getattr(settings, key), type(settings)()
        if chosen not in kind.built_in:
            continue  # a user's class may read any of them
        for name, value in settings:
            setting, users = f"{section}.{name}", PARAMETER_USERS[section].get(name, [chosen])
            is_asked = name != key and (setting in swept or value != getattr(defaults, name))
            if is_asked and (chosen == "none" or chosen not in users):
                yield Idle(setting, f"has no effect with the {key} {chosen}")


def note_idle_protocol(scenario: Scenario) -> Iterator[Finding]:
    """Note the idle settings of filters, of the checks of alarms, and of quick suspicions."""
    # A metric with the scenario's filter inherits its parameters.
    sections: dict[str, Scenario | MetricSettings] = {"": scenario}
    if not scenario.filter_parameters:
        sections |= {f"metrics.{name}.": metric for name, metric in scenario.metrics.items()}
    for path, section in sections.items():
        if section.filter_parameters and section.filter in FILTERS.built_in:
            reason = f"has no effect on the built-in filter {section.filter}"
            yield Idle(f"{path}filter_parameters", reason)
    yield from note_idle_checks(scenario)
    detection = scenario.detection
    if detection.suspicion_unit is None:
        return
    if (scenario.gossip.strategy, detection.detector) != ("tree", "swim"):
        reason = "has no effect without the strategy tree and the detector swim"
        yield Idle("detection.suspicion_unit", reason)
    elif note := detection.settings().explain_unused_unit(scenario.gossip.settings()):
        yield f"detection.{note}"  # the period is already as short as the user asks


def _note_missing_ticks(scenario: Scenario) -> Iterator[str]:
    """Note that a subclass or a detector keeps the tree from repairing between long rounds."""
    strategy = ALL_STRATEGIES.load(scenario.gossip.strategy)
    is_tree = isinstance(strategy, type) and issubclass(strategy, Tree)
    if not is_tree or scenario.gossip.period < LONG_PERIOD_NS:
        return
    if strategy is not Tree:
        cause = "a subclass of Tree"
    elif scenario.detection.detector not in DETECTORS_WITH_TICKS:
        cause = f"with the detector {scenario.detection.detector}, the tree"
    else:
        return
    yield (
        f"{cause} gets no ticks, so it repairs only in rounds: after loss or a fault, alarms are "
        "slower and traffic is lower than with the built-in tree and swim"
    )


def _exceeds_an_edge(rule: Rule, network: NetworkPlan) -> bool:
    own = rule.change.values.bandwidth
    return any(
        model.bandwidth and (own is None or own > model.bandwidth)
        for model in (network.default, *network.overrides.values())
    )


def _all_models(network: NetworkPlan) -> Iterator[LinkModel]:
    paths = (change.apply(IDEAL_LINK) for change in network.paths.values())
    return chain([network.default], network.lines.values(), network.overrides.values(), paths)


def _models_of_rule(rule: Rule, network: NetworkPlan) -> Iterator[LinkModel]:
    yield from (network.lines.get(line, network.default) for line in rule.lines)
    yield from map(network.model, rule.links)
    yield from (network.paths[pair].apply(IDEAL_LINK) for pair in rule.paths)


def list_fault_models(fault: ActiveFault, network: NetworkPlan) -> Iterator[LinkModel]:
    yield from map(network.model, fault.edges)
    if fault.nodes:
        yield network.default
        yield from (model for pair, model in network.overrides.items() if fault.affects(pair))
        yield from (
            model for line, model in network.lines.items() if max(line, ~line) in fault.nodes
        )


def find_degrades(
    scenario: Scenario, timeline: Timeline
) -> Iterator[tuple[int, Degrade, ActiveFault]]:
    for number, action in timeline.first_actions.items():
        fault = scenario.faults[number]
        if isinstance(fault, Degrade) and isinstance(action, DegradeLinks | DegradeEdges):
            yield number, fault, action.fault


def note_idle_faults(
    scenario: Scenario, names: Sequence[str], timeline: Timeline
) -> Iterator[Finding]:
    """Note the faults that change nothing."""
    spiking = {id(spike) for spike, *_ in timeline.spikes}
    has_churn = any(isinstance(fault, Churn) for fault in scenario.faults)
    for number, fault in enumerate(scenario.faults):
        setting = f"faults[{number}]"
        if number not in timeline.first_actions and id(fault) not in spiking:
            idle = Idle(setting, "has no effect, because it changes no node during the run")
            targets = parse_targets(str(fault.nodes or "all"))
            asks_for_none = 0 in (targets.count, targets.share) or targets.is_empty_group(names)
            is_sample = targets.share and not targets.down
            is_by_chance = fault.kind == "churn" or (has_churn and not is_sample)
            yield str(idle) if asks_for_none or is_by_chance else idle
        elif isinstance(fault, Degrade) and not fault.conditions.given:
            yield Idle(setting, "has no effect, because it sets no condition")
        elif fault.kind == "leave" and fault.removed and scenario.detection.detector == "none":
            yield Idle(f"{setting}.removed", "has no effect without failure detection")
        elif isinstance(fault, Churn) and fault.leave and scenario.level == "array":
            yield str(Idle(f"{setting}.leave", "has no effect, because arrays send no goodbye"))

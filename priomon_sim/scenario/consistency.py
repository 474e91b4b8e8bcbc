"""Checks for settings that are valid on their own, but conflict with each other."""

from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from difflib import get_close_matches
from typing import Any

from priomon_core.errors import QueryError, SettingError
from priomon_core.metrics import MAX_METRICS
from priomon_core.reads import parse_level
from priomon_results.plots.spec import VIEWS
from priomon_sim.faults.targets import match_nodes
from priomon_sim.network.links import MAX_NODES
from priomon_sim.network.topology import TopologyError
from priomon_sim.planning.fault_plan import plan_faults
from priomon_sim.planning.timeline import TimelineError
from priomon_sim.scenario.errors import unknown_name_message
from priomon_sim.scenario.gossip import ALL_STRATEGIES
from priomon_sim.scenario.group_conflicts import find_group_conflicts
from priomon_sim.scenario.levels import ALTERNATIVES, LEVEL_NAMES, find_unsupported
from priomon_sim.scenario.model import Scenario
from priomon_sim.scenario.network import QUEUE_NEEDS_BANDWIDTH
from priomon_sim.scenario.units import DURATION
from priomon_sim.scenario.workload import Synthetic, Trace
from priomon_sim.scenario.yaml_source import YamlPath

MAX_SAMPLE_INTERVAL_NS = 24 * 3600 * 10**9  # a node draws its rows up to its next sample
MAX_ROUNDS = 10**9  # and probes
RESERVED_METRIC_NAMES = ("kind", "node", "time")  # the workload uses these as keys

Conflict = tuple[YamlPath, str]  # the path of a setting, and a message
Rule = Callable[[Scenario], Iterator[Conflict]]
CHECKS: list[tuple[set[str], Rule]] = []


def check(*keys: str) -> Callable[[Rule], Rule]:
    """Return a decorator that registers a function as a check for conflicting scenario settings.

    `keys` are the top-level settings that the check needs. If one is invalid, the check is skipped.
    """

    def register(rule: Rule) -> Rule:
        CHECKS.append((set(keys), rule))
        return rule

    return register


def find_conflicts(scenario: Scenario, invalid_keys: set[str]) -> Iterator[Conflict]:
    """Yield the conflicts between a scenario's settings, skipping those in `invalid_keys`.

    `invalid_keys` are top-level settings that failed validation. Their values were replaced by
    placeholders, so a conflict with them would be spurious.
    """
    if scenario.nodes > MAX_NODES and scenario.level == "replica":
        if "gossip" not in invalid_keys:
            yield ("nodes",), _describe_size_limit(scenario)
        invalid_keys = invalid_keys | {"nodes"}  # the other checks would take very long
    for keys, rule in CHECKS:
        if keys & invalid_keys:
            continue
        # An invalid graph has no node names to check. It is reported when the run is built.
        with suppress(TopologyError):
            for path, message in rule(scenario):
                if path[0] not in invalid_keys:
                    yield path, message


def _attempt(path: YamlPath, action: Callable[..., object], *arguments: Any) -> Iterator[Conflict]:
    """Call a function, and yield its `SettingError` as a conflict of the setting at `path`."""
    try:
        action(*arguments)
    except SettingError as error:
        yield path, str(error)


def _describe_size_limit(scenario: Scenario) -> str:
    try:
        ALL_STRATEGIES.load(scenario.gossip.strategy)
    except SettingError as error:
        return f"more than {MAX_NODES} nodes need a protocol without replicas, and {error}"
    return (
        f"found {scenario.nodes}, expected at most {MAX_NODES}; more nodes need "
        f"{LEVEL_NAMES['lean']} or {LEVEL_NAMES['array']}"
    )


@check("gossip")
def _check_level(scenario: Scenario) -> Iterator[Conflict]:
    level, gossip = scenario.level, scenario.gossip
    if level != "replica":
        for path in find_unsupported(scenario):
            advice = ALTERNATIVES.get(path, "remove it")
            if path[0] == "faults" and scenario.faults[int(path[1])].kind == "join":
                advice = "use a crash at 0 s with back_after"
            yield path, f"{LEVEL_NAMES[level]} does not support this setting; {advice}"
    if level != "array":
        if gossip.step is not None:
            yield _explain_unused_step(gossip.strategy)
    elif gossip.period % max(1, gossip.step_length) or not gossip.step_length:
        period = DURATION.format(gossip.period)
        yield ("gossip", "step"), f"expected a step that divides gossip.period ({period})"


def _explain_unused_step(strategy: str) -> Conflict:
    try:
        ALL_STRATEGIES.load(strategy)
    except SettingError as error:  # the class may well be an ArrayProtocol
        return ("gossip", "strategy"), str(error)
    return ("gossip", "step"), f"only applies to {LEVEL_NAMES['array']}; remove it"


@check("groups")
def _check_groups(scenario: Scenario) -> Iterator[Conflict]:
    if scenario.groups:
        yield from find_group_conflicts(scenario)


@check("topology", "nodes")
def _check_topology_size(scenario: Scenario) -> Iterator[Conflict]:
    if conflict := scenario.topology.find_size_conflict(scenario.nodes):
        name, message = conflict
        yield ("topology", name), message


def max_fanout(scenario: Scenario) -> int:
    """Return the largest number of peers that a node can gossip with."""
    if scenario.topology.role == "overlay":
        return scenario.topology.max_neighbours(scenario.nodes)
    return scenario.nodes - 1


@check("topology", "nodes", "gossip")
def _check_fanout(scenario: Scenario) -> Iterator[Conflict]:
    fanout = scenario.gossip.fanout
    limit = max_fanout(scenario)
    if fanout > limit:
        message = f"found {fanout}, expected at most {limit}, the maximum number of neighbours"
        yield ("gossip", "fanout"), message


@check("topology")
def _check_hop_latency(scenario: Scenario) -> Iterator[Conflict]:
    if scenario.topology.hop_latency is not None and scenario.topology.role == "overlay":
        message = "only applies with role: underlay; for an overlay, set network.latency"
        yield ("topology", "hop_latency"), message


@check("groups", "network", "topology")
def _check_queue(scenario: Scenario) -> Iterator[Conflict]:
    network = scenario.network
    paths: list[YamlPath] = [("network", "queue")] if "queue" in network.given else []
    for number, link in enumerate(network.links):
        if "queue" in link.given and "bandwidth" not in link.given:
            paths.append(("network", "links", number, "queue"))
    if paths and not _has_bandwidth(scenario):
        yield from ((path, QUEUE_NEEDS_BANDWIDTH) for path in paths)


@check("network", "topology")
def _check_overlay_settings(scenario: Scenario) -> Iterator[Conflict]:
    for key in ("groups", "regions"):
        if getattr(scenario.network, key) and scenario.topology.role == "underlay":
            yield (
                ("network", key),
                "only applies with role: overlay; in an underlay, set the conditions of edges",
            )


def _has_bandwidth(scenario: Scenario) -> bool:
    """Return whether a bandwidth is set anywhere in the network, the topology or the faults."""
    network = scenario.network
    degraded = [fault.conditions for fault in scenario.faults if fault.kind == "degrade"]
    if network.groups or any(each.bandwidth for each in (network, *network.links, *degraded)):
        return True
    if any(group.bandwidth or group.upload for group in scenario.groups.values()):
        return True
    if scenario.topology.kind not in ("file", "graph", "sites"):
        return False
    if scenario.topology.find_size_conflict(scenario.nodes):
        return True  # another check reports that the graph cannot be built
    graph = scenario.topology.graph(scenario.nodes, scenario.seed, scenario.locate)
    return bool(graph.line_rates) or any("bandwidth" in own for own in graph.conditions.values())


@check("network", "nodes", "topology")
def _check_routers(scenario: Scenario) -> Iterator[Conflict]:
    if scenario.network.routers:
        assign = scenario.network.nat_groups
        yield from _attempt(("network", "routers"), assign, scenario.node_names(), scenario.seed)


@check("network", "nodes", "topology")
def _check_loss_groups(scenario: Scenario) -> Iterator[Conflict]:
    loss = scenario.network.loss
    names = scenario.node_names() if loss.kind == "bursts" else []
    yield from _attempt(("network", "loss", "of"), loss.model, names)


@check("network", "nodes", "topology")
def _check_link_ends(scenario: Scenario) -> Iterator[Conflict]:
    if not scenario.network.links:
        return
    names = scenario.node_names()
    for number, link in enumerate(scenario.network.links):
        for key, pattern in (("from", link.source), ("to", link.target)):
            yield from _attempt(("network", "links", number, key), match_nodes, pattern, names)


@check("older", "network", "nodes", "seed", "topology")
def _check_older_nodes(scenario: Scenario) -> Iterator[Conflict]:
    if scenario.older is not None:
        names = scenario.node_names()
        yield from _attempt(
            ("older",), lambda: scenario.older_nodes(names, scenario.assign_routers(names))
        )


@check("measure", "nodes", "seed", "topology")
def _check_followed_nodes(scenario: Scenario) -> Iterator[Conflict]:
    if scenario.measure.follow is not None:
        yield from _attempt(("measure", "follow"), scenario.followed_nodes, scenario.node_names())


@check("duration", "gossip", "measure")
def _check_duration(scenario: Scenario) -> Iterator[Conflict]:
    duration = DURATION.format(scenario.duration)
    intervals = {"gossip.period": scenario.gossip.period, "measure.every": scenario.measure.every}
    for name, interval in intervals.items():
        if scenario.duration < interval:
            yield (
                ("duration",),
                f"found {duration}, expected at least {DURATION.format(interval)} ({name})",
            )
        elif scenario.duration > MAX_ROUNDS * interval:
            least = DURATION.format(-(-scenario.duration // MAX_ROUNDS))
            message = f"found {DURATION.format(interval)}, expected at least {least}"
            yield tuple(name.split(".")), f"{message}, or a run of {duration} would never finish"
    if (scenario.sample_every or 0) > max(scenario.duration, MAX_SAMPLE_INTERVAL_NS):
        found = DURATION.format(scenario.sample_interval)
        yield ("sample_every",), f"found {found}, expected at most 24 h, or the duration"
    for name in ("after", "custom_after"):
        warmup = getattr(scenario.measure, name)
        if warmup is not None and warmup >= scenario.duration:
            yield (
                ("measure", name),
                f"found {DURATION.format(warmup)}, expected less than the duration",
            )


@check("faults", "nodes", "duration", "seed", "fault_seed", "topology")
def _check_faults(scenario: Scenario) -> Iterator[Conflict]:
    if not scenario.faults:
        return
    names = scenario.node_names()
    try:
        plan_faults(scenario, names)
    except TimelineError as error:
        for number, message in error.findings.items():
            yield ("faults", number), message


@check("faults", "metrics")
def _check_spikes(scenario: Scenario) -> Iterator[Conflict]:
    enabled = [name for name, settings in scenario.metrics.items() if settings.enabled]
    for number, fault in enumerate(scenario.faults):
        if fault.kind != "spike":
            continue
        if fault.metric not in enabled:
            yield (
                ("faults", number, "metric"),
                unknown_name_message("metric", fault.metric, enabled),
            )
        elif fault.value < 0 and not scenario.metrics[fault.metric].signed:
            advice = f"to allow negative values, set metrics.{fault.metric}.signed: true"
            yield ("faults", number, "value"), f"found {fault.value:g}; {advice}"


@check("data", "gossip", "nodes", "seed", "topology")
def _check_data_budget(scenario: Scenario) -> Iterator[Conflict]:
    strategy = scenario.gossip.strategy
    needs_tree = f"a data budget needs gossip.strategy: tree, but the strategy is {strategy}"
    for name, group in scenario.groups.items():
        if group.data and strategy != "tree":
            yield ("groups", name, "data"), needs_tree
    if scenario.data is None:
        return
    if strategy != "tree":
        yield ("data",), needs_tree
    assign = scenario.data.budgets_by_node
    yield from _attempt(("data", "nodes"), assign, scenario.node_names(), scenario.seed)


@check("queries", "nodes")
def _check_query_level(scenario: Scenario) -> Iterator[Conflict]:
    if scenario.queries is not None:
        try:
            parse_level(scenario.queries.level).others(scenario.nodes)
        except QueryError as error:
            yield ("queries", "level"), str(error)


@check("metrics", "filter")
def _check_metrics(scenario: Scenario) -> Iterator[Conflict]:
    enabled = [name for name, settings in scenario.metrics.items() if settings.enabled]
    if not 0 < len(enabled) <= MAX_METRICS:
        yield ("metrics",), f"found {len(enabled)} enabled metrics, expected 1 to {MAX_METRICS}"
    for name in enabled:
        if name in RESERVED_METRIC_NAMES:
            yield ("metrics", name), f"{name!r} is reserved by the workload; choose another name"
        yield from _attempt(("metrics", name), scenario.metrics[name].metric, name)


@check("groups", "metrics")
def _check_group_metrics(scenario: Scenario) -> Iterator[Conflict]:
    if any(_check_metrics(scenario)):
        return
    for group, own in scenario.groups.items():
        for name, changes in own.metrics.items():
            path = "groups", group, "metrics", name
            if name not in scenario.metrics:
                yield path, unknown_name_message("metric", name, [*scenario.metrics])
            elif not scenario.metrics[name].enabled:
                yield path, f"{name} is disabled; enable it under the top-level metrics"
            else:
                yield from _attempt(path, changes.override(scenario.metrics[name]).metric, name)


@check("groups", "metrics")
def _check_workloads(scenario: Scenario) -> Iterator[Conflict]:
    for path, workload in scenario.list_workloads().items():
        sources: Mapping[str, object] = {}
        if isinstance(workload, Synthetic):
            sources = workload.metrics
        elif workload.columns is not None:  # automatic columns are checked when the trace is read
            sources, path = workload.columns.metrics, (*path, "columns")
        for name in sources:
            if name not in scenario.metrics:
                yield (*path, name), unknown_name_message("metric", name, sorted(scenario.metrics))
        for name, settings in scenario.metrics.items():
            if not settings.enabled or isinstance(workload, Trace):  # other columns are detected
                continue
            model = workload.metrics.get(name)
            if model is None:
                advice = f"add one here, or set metrics.{name}.enabled: false"
                yield (*path, name), f"found no model for the metric {name!r}; {advice}"
            elif model.lowest < 0 and not settings.signed:
                advice = f"to allow negative values, set metrics.{name}.signed: true"
                yield (*path, name), f"found values down to {model.lowest:g}; {advice}"


@check("plots")
def _check_plot_axes(scenario: Scenario) -> Iterator[Conflict]:
    # Any other text may name a custom measure, which is known only after the run.
    short_names = {*type(scenario.gossip).model_fields, *type(scenario.network).model_fields}
    for name, plot in scenario.plots.items():
        section, dot, _ = plot.x.partition(".")
        is_bad_path = dot and section.isidentifier() and section not in Scenario.model_fields
        is_typo = plot.x not in VIEWS and get_close_matches(plot.x, VIEWS, cutoff=0.75)
        if is_bad_path or is_typo or plot.x in short_names:
            expected = f"{', '.join(VIEWS)}, a measure, or a full path such as gossip.fanout"
            yield ("plots", name, "x"), f"found {plot.x!r}, expected {expected}"

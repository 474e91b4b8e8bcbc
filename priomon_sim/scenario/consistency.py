"""What no single value can tell: settings of a scenario that do not go together."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from typing import TYPE_CHECKING

from priomon_core.errors import QueryError, SettingError
from priomon_core.metrics import MAX_METRICS
from priomon_core.reads import parse_level
from priomon_sim.faults.targets import match_nodes
from priomon_sim.network.latency import CONSTANT
from priomon_sim.network.links import LinkModel
from priomon_sim.network.topology import TopologyError
from priomon_sim.scenario.errors import unknown_name_message
from priomon_sim.scenario.network import QUEUE_NEEDS_BANDWIDTH
from priomon_sim.scenario.units import DURATION
from priomon_sim.scenario.workload import ColumnMap, Columns, MetricModel, Synthetic, Trace
from priomon_sim.scenario.yaml_source import YamlPath

if TYPE_CHECKING:
    from priomon_sim.scenario.document import Scenario

Conflict = tuple[YamlPath, str]
Rule = Callable[["Scenario"], Iterator[Conflict]]
CHECKS: list[tuple[set[str], Rule]] = []


def check(*needs: str) -> Callable[[Rule], Rule]:
    """Register a rule and the keys of a scenario that it looks at."""

    def register(rule: Rule) -> Rule:
        CHECKS.append(({*needs}, rule))
        return rule

    return register


def find_conflicts(scenario: Scenario, wrong: set[str]) -> Iterator[Conflict]:
    """All contradictions of `scenario`, save those at or because of the keys `wrong`, whose values
    are not the user's.
    """
    for needs, rule in CHECKS:
        if not needs & wrong:
            # A bad graph has no names to check; it is reported when the run is built.
            with suppress(TopologyError):
                yield from (finding for finding in rule(scenario) if finding[0][0] not in wrong)


@check("topology", "nodes")
def _graph_fits(scenario: Scenario) -> Iterator[Conflict]:
    if misfit := scenario.topology.find_size_conflict(scenario.nodes):
        name, message = misfit
        yield ("topology", name), message


@check("topology", "nodes", "gossip")
def _fanout_fits(scenario: Scenario) -> Iterator[Conflict]:
    graph, fanout = scenario.topology, scenario.gossip.fanout
    most = graph.max_neighbours(scenario.nodes) if graph.role == "overlay" else scenario.nodes - 1
    if fanout > most:
        yield (
            ("gossip", "fanout"),
            f"found {fanout}, expected at most {most}, the neighbours that a node can have here",
        )


@check("topology")
def _hops_exist(scenario: Scenario) -> Iterator[Conflict]:
    if scenario.topology.hop_latency is not None and scenario.topology.role == "overlay":
        yield (
            ("topology", "hop_latency"),
            (
                "found a latency per hop of an overlay, expected role: "
                "underlay (or the delay as network.latency)"
            ),
        )


@check("network")
def _queue_fed(scenario: Scenario) -> Iterator[Conflict]:
    if "queue" in scenario.network.model_fields_set and scenario.network.bandwidth is None:
        yield ("network", "queue"), QUEUE_NEEDS_BANDWIDTH


@check("network", "nodes", "topology")
def _somebody_behind_routers(scenario: Scenario) -> Iterator[Conflict]:
    if scenario.network.routers:
        try:
            scenario.network.nat_groups(scenario.node_names(), scenario.seed)
        except SettingError as error:
            yield ("network", "routers"), str(error)


@check("network", "nodes", "topology")
def _groups_have_members(scenario: Scenario) -> Iterator[Conflict]:

    try:
        scenario.network.loss.model(
            scenario.node_names() if scenario.network.loss.kind == "bursts" else []
        )
    except SettingError as error:
        yield ("network", "loss", "of"), str(error)


@check("network", "nodes", "topology")
def _links_join_somebody(scenario: Scenario) -> Iterator[Conflict]:
    if scenario.network.links:
        names = scenario.node_names()
        for number, link in enumerate(scenario.network.links):
            for end, name in (("from", link.source), ("to", link.target)):
                try:
                    match_nodes(name, names)
                except SettingError as error:
                    yield ("network", "links", number, end), str(error)


@check("older", "network", "nodes", "seed", "topology")
def _somebody_older(scenario: Scenario) -> Iterator[Conflict]:
    if scenario.older is not None:
        names = scenario.node_names()
        try:
            scenario.older_nodes(names, scenario.network.nat_groups(names, scenario.seed))
        except SettingError as error:
            yield ("older",), str(error)


@check("duration", "gossip", "measure")
def _long_enough(scenario: Scenario) -> Iterator[Conflict]:
    for name, span in (
        ("gossip.period", scenario.gossip.period),
        ("measure.every", scenario.measure.every),
    ):
        if scenario.duration < span:
            found, least = DURATION.format(scenario.duration), DURATION.format(span)
            yield ("duration",), f"found {found}, expected at least {least}, the {name}"
    if scenario.measure.after is not None and scenario.measure.after >= scenario.duration:
        yield (
            ("measure", "after"),
            f"found {DURATION.format(scenario.measure.after)}, expected less than the duration",
        )


@check("faults", "nodes", "duration", "seed", "topology")
def _faults_can_strike(scenario: Scenario) -> Iterator[Conflict]:
    if not scenario.faults:
        return
    from priomon_sim.scenario.timeline import Timeline, TimelineError

    names = scenario.node_names()
    try:
        Timeline(
            scenario.faults,
            names,
            scenario.seed,
            scenario.duration,
            lambda conditions: LinkModel((CONSTANT, 0)),
        )
    except TimelineError as error:
        yield from ((("faults", number), message) for number, message in error.findings.items())


@check("data", "gossip", "nodes", "seed", "topology")
def _budgets_can_hold(scenario: Scenario) -> Iterator[Conflict]:
    if scenario.data is None:
        return

    if scenario.gossip.strategy != "tree":
        yield (
            ("data",),
            (
                f"found a data budget with the strategy {scenario.gossip.strategy}, "
                "expected tree, which alone keeps to one"
            ),
        )
    try:
        scenario.data.budgets_by_node(scenario.node_names(), scenario.seed)
    except SettingError as error:
        yield ("data", "nodes"), str(error)


@check("queries", "nodes")
def _enough_to_ask(scenario: Scenario) -> Iterator[Conflict]:
    if scenario.queries is not None:
        try:
            parse_level(scenario.queries.level).others(scenario.nodes)
        except QueryError as error:
            yield ("queries", "level"), str(error)


@check("metrics", "filter")
def _metrics_sound(scenario: Scenario) -> Iterator[Conflict]:
    enabled = [name for name, settings in scenario.metrics.items() if settings.enabled]
    if not 0 < len(enabled) <= MAX_METRICS:
        yield (
            ("metrics",),
            f"found {len(enabled)} metrics that are switched on, expected 1 to {MAX_METRICS}",
        )
    for name in enabled:
        if name in RESERVED_METRIC_NAMES:
            yield (
                ("metrics", name),
                (
                    f"found a metric called {name!r}, expected another name: "
                    "the workload uses this one as a key"
                ),
            )
        try:
            scenario.metrics[name].metric(name)
        except SettingError as error:
            yield ("metrics", name), str(error)


RESERVED_METRIC_NAMES = ("kind", "node", "time")


@check("metrics")
def _every_metric_has_data(scenario: Scenario) -> Iterator[Conflict]:
    given: Mapping[str, Columns | MetricModel]
    path: YamlPath
    match scenario.workload:
        case None | Trace(columns=None):  # the latter is told when the recording is read
            return
        case Trace(columns=ColumnMap() as columns):
            given, path, what = columns.metrics, ("workload", "columns"), "no column"
        case Synthetic(metrics=models):
            given, path, what = models, ("workload",), "no model"
    for name in given:
        if name not in scenario.metrics:
            yield (*path, name), unknown_name_message("metric", name, sorted(scenario.metrics))
    for name, settings in scenario.metrics.items():
        source = given.get(name)
        if settings.enabled and source is None:
            advice = f"expected one here, or metrics.{name}.enabled: false"
            yield (*path, name), f"found {what} for the metric {name!r}; {advice}"
        if (
            settings.enabled
            and isinstance(source, MetricModel)
            and source.lowest < 0
            and not settings.signed
        ):
            yield (
                (*path, name),
                (
                    f"found values down to {source.lowest:g}, expected none below 0, "
                    f"or metrics.{name}.signed: true"
                ),
            )

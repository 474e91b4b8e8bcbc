"""The series of every node's state, metrics and network link, and service discovery."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from math import isinf

from priomon_core.metrics import ABSENT, Metric
from priomon_core.state.nat_addresses import FIREWALL, nat_group_of
from priomon_node.agent import Agent
from priomon_node.cluster import machines
from priomon_node.cluster.machines import Machine
from priomon_node.cluster.readings import finite_value, may_delay, missing_seconds
from priomon_node.cluster.slow_lines import slow_lines
from priomon_node.cluster.views import describe_machine
from priomon_node.runtime.types import Json
from priomon_node.settings.series import NODE_FAMILIES, UNITS, family_name, sanitize_name
from priomon_node.web.prometheus.status import fact_families, health_families
from priomon_node.web.prometheus.text_format import Family, Series, gauge

DOWN_STATES = ("dead", "left")

# Maps each field in the status of a slow network link to its metric name and help text.
LINE_FAMILIES = {
    "rate_bytes_per_second": (
        "priomon_line_rate_bytes_per_second",
        "The rate to which a node limits its gossip because its line is slow.",
    ),
    "bottleneck": ("priomon_line_bottleneck", "Whether a node's line delays updates."),
    "overloaded": (
        "priomon_line_overloaded",
        "Whether a node's line is too slow even for critical updates.",
    ),
    "behind_seconds": (
        "priomon_line_behind_seconds",
        "How long the oldest low-priority update has been waiting for a node's line.",
    ),
}


def discovery_targets(agent: Agent, port: int) -> list[Json]:
    """Return the live nodes in the format of `http_sd_configs`, each with the given port.

    Nodes behind a different NAT router are left out, because on this agent's network their
    addresses could belong to other machines.
    """
    now = agent.now_ns()
    nodes = [describe_machine(agent, each, now) for each in machines.list_machines(agent)]
    reachable_routers = {None, FIREWALL, *(node["behind"] for node in nodes if node.get("self"))}
    targets = []
    for node in nodes:
        if node["state"] in DOWN_STATES or node["behind"] not in reachable_routers:
            continue
        host, _, _ = node["address"].rpartition(":")
        if nat_group_of(host.strip("[]")) is not None:  # its own address is not known
            continue
        labels = {"instance": node["name"]} | _tag_labels(node)
        targets.append({"targets": [f"{host}:{port}"], "labels": labels})
    return targets


def _tag_labels(node: Json) -> dict[str, str]:
    return {f"tag_{sanitize_name(name)}": value for name, value in node["tags"].items()}


def node_families(agent: Agent, metrics: Sequence[Metric]) -> Iterator[Family]:
    now = agent.now_ns()
    # A series must be unique, so of two nodes with the same name only the newer one is exported.
    by_name = {machine.name: machine for machine in machines.list_machines(agent)}
    nodes = {name: describe_machine(agent, each, now) for name, each in by_name.items()}
    live = [machine for machine in by_name.values() if machine.is_live]
    states = {name: node["state"] for name, node in nodes.items() if node["state"]}

    def node_family(name: str, series: Iterable[Series]) -> Family:
        return gauge(name, NODE_FAMILIES[name], series)

    yield node_family(
        "priomon_node_up",
        (({"node": name}, int(state not in DOWN_STATES)) for name, state in states.items()),
    )
    yield node_family(
        "priomon_node_state",
        (({"node": name, "state": state}, 1) for name, state in states.items()),
    )
    ages = {name: node["age_seconds"] for name, node in nodes.items()}
    yield node_family(
        "priomon_node_age_seconds",
        (({"node": name}, age) for name, age in ages.items() if age is not None),
    )
    yield node_family("priomon_node_info", ((_info_labels(node), 1) for node in nodes.values()))
    yield node_family("priomon_node_metric_missing_seconds", _missing_series(live, now))

    # Different metrics of different nodes can map to the same family name. The first one wins.
    exported = set(NODE_FAMILIES)
    for metric in metrics:
        name = family_name(metric)
        if name not in exported:
            exported.add(name)
            yield _metric_family(name, metric, live)

    live_names = [machine.name for machine in live]
    yield from fact_families(agent, live_names)
    yield from health_families(agent, live_names)


def _info_labels(node: Json) -> dict[str, str]:
    labels = {"node": node["name"]}
    for key in ("address", "generation", "release"):
        labels[key] = str(node[key] or "")
    return labels | _tag_labels(node)


def _missing_series(live: Iterable[Machine], now: int) -> Iterator[Series]:
    for machine in live:
        for name, reading in machine.readings.items():
            seconds = missing_seconds(reading, now)
            if seconds is not None:
                yield {"node": machine.name, "metric": name}, seconds


def _metric_family(name: str, metric: Metric, live: Iterable[Machine]) -> Family:
    _, divisor = UNITS.get(metric.unit, ("", 1))
    series: list[Series] = []
    for machine in live:
        reading = machine.readings.get(metric.name)
        if reading is not None and reading.metric.unit == metric.unit and reading.level < ABSENT:
            value = finite_value(reading.metric, reading.level)
            series.append(({"node": machine.name}, value / divisor))
    accuracy = _describe_accuracy(metric, divisor)
    return gauge(name, f"The metric {metric.name} of a node, {accuracy}.", series)


def _describe_accuracy(metric: Metric, divisor: int) -> str:
    if isinf(metric.max_error):
        return "with no bound on its error"
    delay = " within a minute" if may_delay(metric) and not metric.keeps_bound else ""
    reference = "against the node's latest sample once its update has arrived"
    if metric.scale == "log":
        return f"accurate to a factor of {metric.bound:g}{delay}, {reference}"
    unit = "" if metric.unit in UNITS else f" {metric.unit}"
    return f"accurate to {metric.bound / divisor:g}{unit}{delay}, {reference}"


def line_families(agent: Agent) -> Iterator[Family]:
    lines = {line["node"]: line for line in slow_lines(agent)}
    for key, (name, help_text) in LINE_FAMILIES.items():
        series = [({"node": node}, float(line[key])) for node, line in lines.items()]
        yield gauge(name, help_text, series)

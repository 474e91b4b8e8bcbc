"""Exports what an agent knows in the Prometheus text format (version 0.0.4).

    priomon_node_*      every node, labelled node="a"
    priomon_line_*      nodes that limit their sending rate because of a slow network link
    priomon_machine_*   the exact values of this agent's machine
    priomon_agent_*     this agent
    priomon_build_info, process_*   as in other exporters

Series that were renamed are also exported under their old names, at the end.

Each metric is a family whose name ends in its base unit, such as priomon_node_cpu_ratio. The text
is written without a client library, whose registry would keep a second copy of all values in
memory.
"""

from __future__ import annotations

import resource
import time
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from itertools import chain
from pathlib import Path
from typing import TYPE_CHECKING, NamedTuple

from priomon_core import __version__
from priomon_core.description import standard_metric
from priomon_core.metrics import ABSENT, Metric
from priomon_node import machines
from priomon_node.data_usage import process_memory
from priomon_node.logs import EVENT_TYPES
from priomon_node.machines import Json, Machine
from priomon_node.settings import deprecated
from priomon_node.settings.series import NODE_FAMILIES, UNITS, family_name, sanitize_name
from priomon_node.slow_lines import slow_lines

if TYPE_CHECKING:
    from priomon_node.agent import Agent
    from priomon_node.measure.samples import Machine as LocalMachine

START_TIME = time.time()  # the agent imports this module while it starts
CONTENT_TYPE = "text/plain; version=0.0.4; charset=utf-8"
DOWN_STATES = ("dead", "left")

Series = tuple[Mapping[str, str], float]  # labels and value


class Family(NamedTuple):
    """All series with one metric name. `kind` is "gauge" or "counter"."""

    name: str
    kind: str
    help: str
    series: Sequence[Series]


class LabelledCounter(NamedTuple):
    """A metric family for the agent's counters whose names share a prefix.

    The part of each counter's name after the prefix becomes the value of `label`.
    """

    name: str
    help: str
    label: str
    known_values: Sequence[str]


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

# Maps each agent counter to its metric name and help text. All are exported from startup, as rate()
# would otherwise miss their first increase.
COUNTERS = {
    "samples": ("samples", "Samples taken on this machine."),
    "samples_failed": ("failed_samples", "Samples that failed."),
    "datagrams_sent": ("sent_datagrams", "Datagrams sent."),
    "bytes_sent": ("sent_bytes", "UDP payload sent."),
    "datagrams_received": ("received_datagrams", "Datagrams received, including dropped ones."),
    "bytes_received": ("received_bytes", "UDP payload received, including dropped datagrams."),
    "name_conflicts": (
        "name_conflicts",
        "Times that this node was renamed because another node had the same name.",
    ),
    "datagrams_returned": (
        "returned_datagrams",
        "Datagrams that caused an ICMP error, such as port unreachable.",
    ),
    "datagrams_passed_on": (
        "passed_on_datagrams",
        "Datagrams relayed between nodes that cannot reach each other.",
    ),
    "path_validation_datagrams": (
        "path_validation_datagrams",
        "Challenges and responses sent to validate peers' addresses.",
    ),
    "peers_of_other_strategies": (
        "peers_of_other_strategies",
        "Peers that use a different gossip strategy.",
    ),
    "event_readers_dropped": (
        "dropped_event_readers",
        "Clients of /v1/events that were disconnected for reading too slowly.",
    ),
}

_DROP_CAUSES = (
    "plain",
    "short",
    "unknown_key",
    "forged",
    "replayed",
    "sealed",
    "other_cluster",
    "other_release",
    "too_old",
    "malformed",
)

# Keyed by the name prefix that a group of the agent's counters shares.
LABELLED_COUNTERS = {
    "dropped_": LabelledCounter(
        "dropped_datagrams", "Datagrams received and rejected, by cause.", "cause", _DROP_CAUSES
    ),
    "failed_": LabelledCounter(
        "part_failures",
        "Unexpected failures of this agent's components, which restart automatically.",
        "part",
        (),
    ),
    "unsent_": LabelledCounter(
        "unsent_datagrams",
        "Datagrams that the kernel refused to send, by error.",
        "error",
        ("EPERM", "ENETUNREACH"),
    ),
    "noticed_": LabelledCounter(
        "noticed_events",
        "Membership events seen by this agent, by type.",
        "event",
        tuple(EVENT_TYPES),
    ),
}


def render_metrics(agent: Agent, counters: Mapping[str, int], machine: LocalMachine) -> str:
    """Return the body of /metrics."""
    return "".join(render_chunks(agent, counters, machine))


def render_chunks(
    agent: Agent, counters: Mapping[str, int], machine: LocalMachine
) -> Iterator[str]:
    """Yield the body of /metrics one metric family at a time, so the caller can pause in between.

    All per-node values come from one snapshot, which is taken for the first chunk.
    """
    metrics = machines.cluster_metrics(agent)
    current: dict[str, Family] = {}
    for family in chain(
        _node_families(agent, metrics),
        _line_families(agent),
        _machine_families(machine),
        _agent_families(agent),
        _counter_families(counters),
        _process_families(),
    ):
        current[family.name] = family
        yield _format_family(family)
    for family in _deprecated_families(metrics, current):
        yield _format_family(family)


def discovery_targets(agent: Agent, port: int) -> list[Json]:
    """Return the live nodes in the format of `http_sd_configs`, each with the given port.

    Nodes behind a different NAT router are left out, because on this agent's network their
    addresses could belong to other machines.
    """
    nodes = machines.describe_nodes(agent)
    reachable_routers = {None, *(node["behind"] for node in nodes if node.get("self"))}
    targets = []
    for node in nodes:
        if node["state"] in DOWN_STATES or node["behind"] not in reachable_routers:
            continue
        host, _, _ = node["address"].rpartition(":")
        labels = {"instance": node["name"]} | _tag_labels(node)
        targets.append({"targets": [f"{host}:{port}"], "labels": labels})
    return targets


def _tag_labels(node: Json) -> dict[str, str]:
    return {f"tag_{sanitize_name(name)}": value for name, value in node["tags"].items()}


def _gauge(name: str, help_text: str, series: Iterable[Series]) -> Family:
    return Family(name, "gauge", help_text, [*series])


def _counter(name: str, help_text: str, series: Iterable[Series]) -> Family:
    return Family(name, "counter", help_text, [*series])


def _node_families(agent: Agent, metrics: Sequence[Metric]) -> Iterator[Family]:
    now = agent.now_ns()
    # A series must be unique, so of two nodes with the same name only the newer one is exported.
    ordered = sorted(
        machines.collect_machines(agent).values(), key=lambda each: (each.name, each.generation)
    )
    by_name = {machine.name: machine for machine in ordered}
    nodes = {name: machines.describe_machine(agent, each, now) for name, each in by_name.items()}
    live = [machine for machine in by_name.values() if machine.is_live]
    states = {name: node["state"] for name, node in nodes.items() if node["state"]}

    def node_family(name: str, series: Iterable[Series]) -> Family:
        return _gauge(name, NODE_FAMILIES[name], series)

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


def _info_labels(node: Json) -> dict[str, str]:
    labels = {"node": node["name"]}
    for key in ("address", "generation", "release"):
        labels[key] = str(node[key] or "")
    return labels | _tag_labels(node)


def _missing_series(live: Iterable[Machine], now: int) -> Iterator[Series]:
    for machine in live:
        for name, reading in machine.readings.items():
            seconds = machines.missing_seconds(reading, now)
            if seconds is not None:
                yield {"node": machine.name, "metric": name}, seconds


def _metric_family(name: str, metric: Metric, live: Iterable[Machine]) -> Family:
    _, divisor = UNITS.get(metric.unit, ("", 1))
    series: list[Series] = []
    for machine in live:
        reading = machine.readings.get(metric.name)
        if reading is not None and reading.metric.unit == metric.unit and reading.level < ABSENT:
            value = machines.finite_value(reading.metric, reading.level)
            series.append(({"node": machine.name}, value / divisor))
    accuracy = _describe_accuracy(metric, divisor)
    return _gauge(name, f"The metric {metric.name} of a node, {accuracy}.", series)


def _describe_accuracy(metric: Metric, divisor: int) -> str:
    if not metric.keeps_bound:
        return "with no bound on its error"
    if metric.scale == "log":
        return f"accurate to a factor of {metric.bound:g}"
    unit = "" if metric.unit in UNITS else f" {metric.unit}"
    return f"accurate to {metric.bound / divisor:g}{unit}"


def _line_families(agent: Agent) -> Iterator[Family]:
    lines = {line["node"]: line for line in slow_lines(agent)}
    for key, (name, help_text) in LINE_FAMILIES.items():
        series = [({"node": node}, float(line[key])) for node, line in lines.items()]
        yield _gauge(name, help_text, series)


def _machine_families(machine: LocalMachine) -> Iterator[Family]:
    memory = machine.memory
    disks = machine.disks
    yield _gauge(
        "priomon_machine_memory_used_bytes",
        "Memory in use, excluding reclaimable caches.",
        [({}, memory.used)] if memory else [],
    )
    yield _gauge(
        "priomon_machine_memory_size_bytes", "Total memory.", [({}, memory.size)] if memory else []
    )
    yield _gauge(
        "priomon_machine_storage_used_bytes",
        "Bytes in use on a file system.",
        (({"path": disk.path}, disk.used) for disk in disks),
    )
    yield _gauge(
        "priomon_machine_storage_size_bytes",
        "Size of a file system.",
        (({"path": disk.path}, disk.size) for disk in disks),
    )
    yield _gauge(
        "priomon_machine_storage_used_ratio",
        "Fraction of a file system's bytes or inodes in use, whichever is higher.",
        (({"path": disk.path}, disk.percent / 100) for disk in disks),
    )


def _agent_families(agent: Agent) -> Iterator[Family]:
    yield _gauge("priomon_build_info", "This agent's version.", [({"version": __version__}, 1)])
    yield _gauge(
        "priomon_agent_peers",
        "Addresses that this agent gossips with.",
        [({}, len(agent.peers.list))],
    )
    yield _gauge(
        "priomon_agent_live_nodes",
        "Nodes that this agent considers alive, including itself.",
        [({}, _count_live_nodes(agent))],
    )
    yield _gauge(
        "priomon_agent_cut_off",
        "Whether this agent reaches no other node, although it has seeds or has had peers.",
        [({}, int(agent.is_cut_off))],
    )

    stores = agent.node.stores.usage()
    yield _gauge(
        "priomon_agent_store_used_ratio",
        "Fraction of its quota that a store of shared state uses.",
        (({"store": usage.store}, usage.percent / 100) for usage in stores),
    )
    yield _gauge(
        "priomon_agent_store_entries",
        "Entries in a store of shared state, including tombstones.",
        (({"store": usage.store}, usage.entries) for usage in stores),
    )
    yield _counter(
        "priomon_agent_store_rejected_total",
        "Entries from peers that did not fit in a store of shared state.",
        (({"store": usage.store}, usage.rejected) for usage in stores),
    )

    replica = agent.replica
    yield _counter(
        "priomon_agent_received_updates_total",
        "Updates received, by whether they were new or already known.",
        [
            ({"kind": "new"}, replica.useful),
            ({"kind": "known"}, replica.delivered - replica.useful),
        ],
    )
    samples: list[Series] = []
    for index, metric in enumerate(agent.metrics):
        for outcome in ("published", "filtered", "missing"):
            count = getattr(agent.publisher, outcome)[index]
            samples.append(({"metric": metric.name, "outcome": outcome}, count))
    yield _counter(
        "priomon_agent_metric_samples_total", "Values sampled on this machine, by outcome.", samples
    )


def _count_live_nodes(agent: Agent) -> int:
    if agent.watch is None:
        return len(machines.collect_machines(agent))
    return agent.watch.membership.live_count


def _counter_families(counters: Mapping[str, int]) -> Iterator[Family]:
    yield _gauge(
        "priomon_agent_waiting_events",
        "Events queued for clients of /v1/events.",
        [({}, counters.get("events_waiting", 0))],
    )
    yield _gauge(
        "priomon_agent_data_spent_bytes",
        "Gossip traffic in this calendar month, in both directions and including headers.",
        [({}, counters.get("data_spent", 0))],
    )
    if budget := counters.get("data_budget", 0):
        help_text = "This agent's monthly data budget."
        yield _gauge("priomon_agent_data_budget_bytes", help_text, [({}, budget)])
    for counter, (name, help_text) in COUNTERS.items():
        yield _counter(f"priomon_agent_{name}_total", help_text, [({}, counters.get(counter, 0))])
    for prefix, family in LABELLED_COUNTERS.items():
        counts = dict.fromkeys(family.known_values, 0)
        for counter, count in counters.items():
            if counter.startswith(prefix):
                counts[counter.removeprefix(prefix)] = count
        series = [({family.label: value}, count) for value, count in counts.items()]
        yield _counter(f"priomon_agent_{family.name}_total", family.help, series)


def _process_families() -> Iterator[Family]:
    """Yield the standard process metrics, with the client libraries' help texts."""
    virtual_bytes, resident_bytes = process_memory()
    max_files, _ = resource.getrlimit(resource.RLIMIT_NOFILE)
    open_files = sum(1 for _ in Path("/dev/fd").iterdir())
    yield _counter(
        "process_cpu_seconds_total",
        "Total user and system CPU time spent in seconds.",
        [({}, time.process_time())],
    )
    for name, help_text, value in (
        ("resident_memory_bytes", "Resident memory size in bytes.", resident_bytes),
        ("virtual_memory_bytes", "Virtual memory size in bytes.", virtual_bytes),
        ("open_fds", "Number of open file descriptors.", open_files),
        ("max_fds", "Maximum number of open file descriptors.", max_files),
        (
            "start_time_seconds",
            "Start time of the process since unix epoch in seconds.",
            START_TIME,
        ),
    ):
        yield _gauge(f"process_{name}", help_text, [({}, value)])


def _format_family(family: Family) -> str:
    help_text = family.help.replace("\\", "\\\\").replace("\n", "\\n")
    lines = [f"# HELP {family.name} {help_text}\n# TYPE {family.name} {family.kind}\n"]
    for labels, value in family.series:
        number = f"{value:.12g}" if isinstance(value, float) else value
        if labels:
            pairs = ",".join(f'{label}="{_escape(text)}"' for label, text in labels.items())
            lines.append(f"{family.name}{{{pairs}}} {number}\n")
        else:
            lines.append(f"{family.name} {number}\n")
    return "".join(lines)


def _escape(label_value: str) -> str:
    return label_value.replace("\\", "\\\\").replace('"', '\\"').replace("\n", "\\n")


# Series under the names of earlier releases

Families = Mapping[str, Family]

DEPRECATED_UNITS = {"%": "percent", "ms": "milliseconds"}  # suffixes that were not base units


def _total(family: Family) -> float:
    return sum(value for _, value in family.series)


def _old_uptime(current: Families) -> Sequence[Series]:
    return [({}, time.time() - START_TIME)]


def _old_socket_errors(current: Families) -> Sequence[Series]:
    unsent = _total(current["priomon_agent_unsent_datagrams_total"])
    returned = _total(current["priomon_agent_returned_datagrams_total"])
    return [({}, unsent + returned)]


def _old_dropped(current: Families) -> Sequence[Series]:
    datagrams = current["priomon_agent_dropped_datagrams_total"].series
    readers = _total(current["priomon_agent_dropped_event_readers_total"])
    return [*datagrams, ({"cause": "slow_listener"}, readers)]


def _old_updates(current: Families) -> Sequence[Series]:
    old_kinds = {"new": "useful", "known": "redundant"}
    updates = current["priomon_agent_received_updates_total"].series
    return [({"kind": old_kinds[labels["kind"]]}, count) for labels, count in updates]


def _old_queued(current: Families) -> Sequence[Series]:
    return [({"queue": "events"}, _total(current["priomon_agent_waiting_events"]))]


# Deprecated families that cannot be derived from their replacements by a unit conversion alone.
DEPRECATED_SERIES: dict[str, Callable[[Families], Sequence[Series]]] = {
    "priomon_agent_uptime_seconds": _old_uptime,
    "priomon_agent_socket_errors_total": _old_socket_errors,
    "priomon_agent_dropped_total": _old_dropped,
    "priomon_agent_news_total": _old_updates,
    "priomon_agent_queued": _old_queued,
}


def _deprecated_families(metrics: Sequence[Metric], current: Families) -> Iterator[Family]:
    """Yield the `current` families that were renamed, with their old names and units."""
    new_names = dict(deprecated.SERIES)
    for metric in metrics:
        if metric.unit in DEPRECATED_UNITS and standard_metric(metric.name) is None:
            old_name = sanitize_name(f"priomon_node_{metric.name}_{DEPRECATED_UNITS[metric.unit]}")
            new_names[old_name] = family_name(metric)

    for old_name, new_name in new_names.items():
        if old_name in current or new_name not in current:
            continue  # a custom metric now has the old name, or no node has this metric
        series = current[new_name].series
        if old_name in DEPRECATED_SERIES:
            series = DEPRECATED_SERIES[old_name](current)
        for unit, suffix in DEPRECATED_UNITS.items():
            if old_name.endswith(f"_{suffix}"):
                _, factor = UNITS[unit]
                series = [(labels, value * factor) for labels, value in series]
        yield Family(old_name, current[new_name].kind, f"Former name of {new_name}.", series)

"""What an agent knows, in the text format of Prometheus (version 0.0.4).

    priomon_node_...    what this agent knows of every node, labelled node="a"
    priomon_line_...    the same for the lines of nodes that have to limit their rate
    priomon_machine_... the machine of this agent, exactly
    priomon_agent_...   this agent itself
    priomon_build_info, process_...   as other exporters have them
    and at the end what had another name in an earlier release, under that name

Each metric is a family with its base unit in the name, such as priomon_node_cpu_ratio. The page is
written by hand, because the registry of a client library would hold a second copy of all values in
the memory of a monitored machine.
"""

from __future__ import annotations

import re
import resource
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from functools import cache
from pathlib import Path
from typing import TYPE_CHECKING

from priomon_core import __version__
from priomon_core.description import standard_metric
from priomon_core.errors import SettingError
from priomon_core.metrics import Metric
from priomon_node import machines
from priomon_node.data_usage import process_memory
from priomon_node.logs import EVENT_TYPES
from priomon_node.machines import Json
from priomon_node.settings import deprecated
from priomon_node.slow_lines import slow_lines

if TYPE_CHECKING:
    from priomon_node.agent import Agent
    from priomon_node.measure.samples import Machine

START_TIME = time.time()  # with the agent, which imports this before it takes part
CONTENT_TYPE = "text/plain; version=0.0.4; charset=utf-8"

# unit of a metric -> base unit of Prometheus, and how many of the former it is
UNITS = {
    "%": ("ratio", 100),
    "B": ("bytes", 1),
    "B/s": ("bytes_per_second", 1),
    "s": ("seconds", 1),
    "ms": ("seconds", 1000),
    "1/s": ("per_second", 1),
}

# families of every node; no metric may have one of these names
NODE_FAMILIES = {
    "priomon_node_up": "Whether a node lives (1), or is dead or has left (0).",
    "priomon_node_state": "The state of a node: alive, suspect, dead or left.",
    "priomon_node_age_seconds": "Time since the newest sample that this agent has of a node.",
    "priomon_node_info": "The address, the generation, the release and the tags of a node.",
    "priomon_node_metric_missing_seconds": (
        "For how long a metric of a node has not been measured, while it is not."
    ),
}

# key of a slow line -> family and help text. Only nodes that limit their rate have these series.
LINE_FAMILIES = {
    "rate_bytes_per_second": (
        "priomon_line_rate_bytes_per_second",
        "The rate to which a node limits its gossip because its line is slow.",
    ),
    "bottleneck": ("priomon_line_bottleneck", "Whether the line of a node delays updates."),
    "overloaded": (
        "priomon_line_overloaded",
        "Whether even critical updates do not fit the line of a node.",
    ),
    "behind_seconds": (
        "priomon_line_behind_seconds",
        "How long the oldest low-priority update has been waiting for the line of a node.",
    ),
}

# counter of an agent -> family and help text. All are exported from the start, or rate() would miss
# their first event.
COUNTERS = {
    "samples": ("samples", "Samples taken of this machine."),
    "samples_failed": ("failed_samples", "Samples that failed."),
    "datagrams_sent": ("sent_datagrams", "Datagrams sent."),
    "bytes_sent": ("sent_bytes", "UDP payload sent."),
    "datagrams_received": ("received_datagrams", "Datagrams received, including dropped ones."),
    "bytes_received": ("received_bytes", "UDP payload received, including dropped datagrams."),
    "name_conflicts": (
        "name_conflicts",
        "Times that this node had to take another name because another one had its own.",
    ),
    "datagrams_returned": (
        "returned_datagrams",
        "Datagrams that came back, such as from a port where nobody listens.",
    ),
    "datagrams_passed_on": (
        "passed_on_datagrams",
        "Datagrams passed on between nodes that cannot reach each other.",
    ),
    "path_validation_datagrams": (
        "path_validation_datagrams",
        "Challenges and responses sent to validate addresses of peers.",
    ),
    "peers_of_other_strategies": (
        "peers_of_other_strategies",
        "Peers that gossip by another strategy.",
    ),
    "event_readers_dropped": ("dropped_event_readers", "Readers of /v1/events that were too slow."),
}
# prefix of counters that end in a detail -> family, help text, label of the detail, known details
LABELLED_COUNTERS = {
    "dropped_": (
        "dropped_datagrams",
        "Datagrams received and refused, by cause.",
        "cause",
        (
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
        ),
    ),
    "failed_": (
        "part_failures",
        "Failures of this agent's parts that nobody expected. Each part restarts by itself.",
        "part",
        (),
    ),
    "unsent_": (
        "unsent_datagrams",
        "Datagrams that this machine did not send, by error.",
        "error",
        ("EPERM", "ENETUNREACH"),
    ),
    "noticed_": (
        "noticed_events",
        "What this agent noticed about nodes, by kind.",
        "event",
        tuple(EVENT_TYPES),
    ),
}

DOWN_STATES = ("dead", "left")

DEPRECATED_UNITS = {"%": "percent", "ms": "milliseconds"}  # of metrics, where they were others

Series = tuple[Mapping[str, str], float]  # labels, and the value
Family = tuple[str, str, str, Sequence[Series]]  # name, type, help text, series
Families = Mapping[str, Family]

# former families whose series are not those of the present one; each gets the series of today's
# families by name
DEPRECATED_SERIES: dict[str, Callable[[Mapping[str, Sequence[Series]]], Sequence[Series]]] = {
    "priomon_agent_uptime_seconds": lambda _: [({}, time.time() - START_TIME)],
    "priomon_agent_socket_errors_total": lambda today: [
        (
            {},
            sum(
                count
                for kind in ("unsent", "returned")
                for _, count in today[f"priomon_agent_{kind}_datagrams_total"]
            ),
        )
    ],
    "priomon_agent_dropped_total": lambda today: [
        *today["priomon_agent_dropped_datagrams_total"],
        *(
            ({"cause": "slow_listener"}, count)
            for _, count in today["priomon_agent_dropped_event_readers_total"]
        ),
    ],
    "priomon_agent_news_total": lambda today: [
        ({"kind": "useful" if labels["kind"] == "new" else "redundant"}, count)
        for labels, count in today["priomon_agent_received_updates_total"]
    ],
    "priomon_agent_queued": lambda today: [
        ({"queue": "events"}, count) for _, count in today["priomon_agent_waiting_events"]
    ],
}


@cache
def family_names(metrics: tuple[Metric, ...]) -> tuple[str, ...]:
    """The family of each metric.

    Raises `SettingError` if two metrics share one, or PrioMon has it already.
    """
    taken = dict.fromkeys(NODE_FAMILIES, "")
    for metric in metrics:
        family = family_name(metric)
        if family in taken:
            other = f"the metric {taken[family]!r}" if taken[family] else "one of PrioMon's own"
            raise SettingError(
                f"metric {metric.name!r}: its series at /metrics would be {family}, like {other}; "
                "choose another name"
            )
        taken[family] = metric.name
    return tuple(taken)[len(NODE_FAMILIES) :]


def family_name(metric: Metric) -> str:
    unit, _ = UNITS.get(metric.unit, ("", 1))
    return _label(f"priomon_node_{metric.name}" + (f"_{unit}" if unit else ""))


def _label(name: str) -> str:
    return re.sub(r"[^a-zA-Z0-9_]", "_", name)


def _tags(node: Json) -> dict[str, str]:
    return {f"tag_{_label(name)}": value for name, value in node["tags"].items()}


def render_metrics(agent: Agent, counters: Mapping[str, int], machine: Machine) -> str:
    """The whole page. Raises `SettingError` as `family_names` does."""
    present = (
        *_nodes(agent),
        *_lines(agent),
        *_machine(machine),
        *_agent(agent),
        *_counters(counters),
        *_process(),
    )
    found = {family[0]: family for family in present}
    return "".join(
        line for family in (*present, *_formerly(agent, found)) for line in _written(*family)
    )


def discovery_targets(agent: Agent, port: int) -> list[Json]:
    """The living nodes as Prometheus' `http_sd_configs` wants them, each at `port` and with its
    name as `instance`.

    Those behind another router than this agent are left out: who asks could reach another machine
    at their address.
    """
    known = machines.describe_nodes(agent)
    reached = {None, *(node["behind"] for node in known if node.get("self"))}
    return [
        {
            "targets": [f"{node['address'].rpartition(':')[0]}:{port}"],
            "labels": {"instance": node["name"]} | _tags(node),
        }
        for node in known
        if node["state"] not in DOWN_STATES and node["behind"] in reached
    ]


def _nodes(agent: Agent) -> Iterator[Family]:
    # Of two nodes with one name the newer, as a series may come only once.
    known = {node["name"]: node for node in machines.describe_nodes(agent)}
    judged = [(name, node["state"]) for name, node in known.items() if node["state"]]
    readings = [
        (name, of, each)
        for name, node in known.items()
        if node["state"] not in DOWN_STATES
        for of, each in node["metrics"].items()
    ]
    told: tuple[list[Series], ...] = (
        [({"node": name}, int(state not in DOWN_STATES)) for name, state in judged],
        [({"node": name, "state": state}, 1) for name, state in judged],
        [
            ({"node": name}, node["age_seconds"])
            for name, node in known.items()
            if node["age_seconds"] is not None
        ],
        [
            (
                {
                    "node": name,
                    **{key: str(node[key] or "") for key in ("address", "generation", "release")},
                }
                | _tags(node),
                1,
            )
            for name, node in known.items()
        ],
        [
            ({"node": name, "metric": of}, each["missing_seconds"])
            for name, of, each in readings
            if each["missing_seconds"] is not None
        ],
    )
    for (family, text), series in zip(NODE_FAMILIES.items(), told, strict=True):
        yield family, "gauge", text, series
    # Nodes may differ in what they call a metric, but a family may come only once.
    written = {*NODE_FAMILIES}
    for metric in machines.cluster_metrics(agent):
        if (family := family_name(metric)) in written:
            continue
        written.add(family)
        _, scale = UNITS.get(metric.unit, ("", 1))
        measured = [
            (name, each["value"])
            for name, of, each in readings
            if (of, each["unit"]) == (metric.name, metric.unit)
        ]
        series = [({"node": name}, value / scale) for name, value in measured if value is not None]
        yield (
            family,
            "gauge",
            f"The metric {metric.name} of a node, {_precision(metric, scale)}.",
            series,
        )


def _lines(agent: Agent) -> Iterator[Family]:
    lines = {line["node"]: line for line in slow_lines(agent)}
    for key, (family, text) in LINE_FAMILIES.items():
        yield (
            family,
            "gauge",
            text,
            [({"node": name}, float(line[key])) for name, line in lines.items()],
        )


def _precision(metric: Metric, scale: int) -> str:
    if not metric.keeps_bound:
        return "with no bound on its error"
    unit = "" if metric.unit in UNITS else f" {metric.unit}"
    return (
        f"accurate to a factor of {metric.bound:g}"
        if metric.scale == "log"
        else f"accurate to {metric.bound / scale:g}{unit}"
    )


def _machine(machine: Machine) -> Iterator[Family]:
    rooms, disks = (
        [machine.memory] if machine.memory else [],
        [({"path": disk.path}, disk) for disk in machine.disks],
    )
    text = "Memory in use, without caches that can be dropped."
    yield "priomon_machine_memory_used_bytes", "gauge", text, [({}, room.used) for room in rooms]
    yield (
        "priomon_machine_memory_size_bytes",
        "gauge",
        "Memory in all.",
        [({}, room.size) for room in rooms],
    )
    yield (
        "priomon_machine_storage_used_bytes",
        "gauge",
        "Bytes in use on a file system.",
        [(path, disk.used) for path, disk in disks],
    )
    yield (
        "priomon_machine_storage_size_bytes",
        "gauge",
        "Size of a file system.",
        [(path, disk.size) for path, disk in disks],
    )
    shares = [(path, disk.percent / 100) for path, disk in disks]
    yield (
        "priomon_machine_storage_used_ratio",
        "gauge",
        "Share in use, of bytes or of scarcer inodes.",
        shares,
    )


def _agent(agent: Agent) -> Iterator[Family]:
    yield (
        "priomon_build_info",
        "gauge",
        "The version of this agent.",
        [({"version": __version__}, 1)],
    )
    yield (
        "priomon_agent_peers",
        "gauge",
        "Addresses that this agent gossips with.",
        [({}, len(agent.peers.list))],
    )
    live = (
        len(machines.describe_nodes(agent))
        if agent.watch is None
        else agent.watch.membership.live_count
    )
    yield (
        "priomon_agent_live_nodes",
        "gauge",
        "Nodes that this agent considers alive, itself included.",
        [({}, live)],
    )
    text = "Whether this agent knows no other living node, though it has seeds or knew others once."
    yield "priomon_agent_cut_off", "gauge", text, [({}, int(agent.is_cut_off))]
    usage = agent.node.stores.usage()
    text = "Share of its limit that a store of shared state uses."
    yield (
        "priomon_agent_store_used_ratio",
        "gauge",
        text,
        [({"store": each.store}, each.percent / 100) for each in usage],
    )
    text = "Entries in a store of shared state, tombstones included."
    yield (
        "priomon_agent_store_entries",
        "gauge",
        text,
        [({"store": each.store}, each.entries) for each in usage],
    )
    text = "Entries from peers that did not fit in a store of shared state."
    yield (
        "priomon_agent_store_rejected_total",
        "counter",
        text,
        [({"store": each.store}, each.rejected) for each in usage],
    )
    replica = agent.replica
    updates = [
        ({"kind": "new"}, replica.useful),
        ({"kind": "known"}, replica.delivered - replica.useful),
    ]
    yield (
        "priomon_agent_received_updates_total",
        "counter",
        "Updates received: new ones, and ones known already.",
        updates,
    )
    outcomes = {
        outcome: getattr(agent.publisher, outcome)
        for outcome in ("published", "filtered", "missing")
    }
    samples = [
        ({"metric": metric.name, "outcome": outcome}, counts[i])
        for i, metric in enumerate(agent.metrics)
        for outcome, counts in outcomes.items()
    ]
    yield (
        "priomon_agent_metric_samples_total",
        "counter",
        "Values sampled on this machine, by what became of them.",
        samples,
    )


def _counters(counters: Mapping[str, int]) -> Iterator[Family]:
    waiting: list[Series] = [({}, counters.get("events_waiting", 0))]
    yield (
        "priomon_agent_waiting_events",
        "gauge",
        "Events that wait for readers of /v1/events.",
        waiting,
    )
    text = "Data spent this calendar month: all datagrams, both ways, as at the network interface."
    yield "priomon_agent_data_spent_bytes", "gauge", text, [({}, counters.get("data_spent", 0))]
    if budget := counters.get("data_budget", 0):
        yield (
            "priomon_agent_data_budget_bytes",
            "gauge",
            "Data budget of this agent for a month.",
            [({}, budget)],
        )
    for name, (family, text) in COUNTERS.items():
        yield f"priomon_agent_{family}_total", "counter", text, [({}, counters.get(name, 0))]
    for beginning, (family, text, label, details) in LABELLED_COUNTERS.items():
        counts = dict.fromkeys(details, 0)
        counts |= {
            name.removeprefix(beginning): count
            for name, count in counters.items()
            if name.startswith(beginning)
        }
        yield (
            f"priomon_agent_{family}_total",
            "counter",
            text,
            [({label: each}, count) for each, count in counts.items()],
        )


def _process() -> Iterator[Family]:
    """What this process takes of its machine."""
    (reserved, used), (most_files, _) = process_memory(), resource.getrlimit(resource.RLIMIT_NOFILE)
    for name, kind, text, value in (
        (
            "cpu_seconds_total",
            "counter",
            "Total user and system CPU time spent in seconds.",
            time.process_time(),
        ),
        ("resident_memory_bytes", "gauge", "Resident memory size in bytes.", used),
        ("virtual_memory_bytes", "gauge", "Virtual memory size in bytes.", reserved),
        (
            "open_fds",
            "gauge",
            "Number of open file descriptors.",
            sum(1 for _ in Path("/dev/fd").iterdir()),
        ),
        ("max_fds", "gauge", "Maximum number of open file descriptors.", most_files),
        (
            "start_time_seconds",
            "gauge",
            "Start time of the process since unix epoch in seconds.",
            START_TIME,
        ),
    ):
        yield f"process_{name}", kind, text, [({}, value)]


def _formerly(agent: Agent, found: Families) -> Iterator[Family]:
    """The families of `found` that had other names, by these."""
    own = [
        metric
        for metric in machines.cluster_metrics(agent)
        if metric.unit in DEPRECATED_UNITS and standard_metric(metric.name) is None
    ]
    names = deprecated.SERIES | {
        _label(f"priomon_node_{each.name}_{DEPRECATED_UNITS[each.unit]}"): family_name(each)
        for each in own
    }
    today = {name: series for name, _, _, series in found.values()}
    for name, now in names.items():
        if name in found or now not in found:
            continue  # somebody has a metric of that name, or none has this one
        _, kind, _, series = found[now]
        scale = next(
            (
                UNITS[unit][1]
                for unit, word in DEPRECATED_UNITS.items()
                if name.endswith(f"_{word}")
            ),
            1,
        )
        same = [(labels, value * scale) for labels, value in series] if scale > 1 else series
        yield (
            name,
            kind,
            f"Former name of {now}.",
            DEPRECATED_SERIES[name](today) if name in DEPRECATED_SERIES else same,
        )


def _written(name: str, kind: str, text: str, series: Sequence[Series]) -> Iterator[str]:
    text = text.replace("\\", "\\\\").replace("\n", "\\n")
    yield f"# HELP {name} {text}\n# TYPE {name} {kind}\n"
    for labels, value in series:
        number = f"{value:.12g}" if isinstance(value, float) else value
        written = ",".join(f'{label}="{_escaped(content)}"' for label, content in labels.items())
        yield f"{name}{{{written}}} {number}\n" if written else f"{name} {number}\n"


def _escaped(content: str) -> str:
    return content.replace("\\", "\\\\").replace('"', '\\"').replace("\n", "\\n")

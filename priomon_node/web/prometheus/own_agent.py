"""The series of the scraped agent and of its machine."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import NamedTuple

from priomon_core import __version__
from priomon_node.agent import Agent
from priomon_node.cluster import machines
from priomon_node.measure.samples import Machine as LocalMachine
from priomon_node.runtime.logs import EVENT_TYPES
from priomon_node.web.prometheus.text_format import Family, Series, counter, gauge


class LabelledCounter(NamedTuple):
    """A metric family for the agent's counters whose names share a prefix.

    The part of each counter's name after the prefix becomes the value of `label`.
    """

    name: str
    help: str
    label: str
    known_values: Sequence[str]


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


def machine_families(machine: LocalMachine) -> Iterator[Family]:
    memory = machine.memory
    disks = machine.disks
    yield gauge(
        "priomon_machine_memory_used_bytes",
        "Memory in use, excluding reclaimable caches.",
        [({}, memory.used)] if memory else [],
    )
    yield gauge(
        "priomon_machine_memory_size_bytes", "Total memory.", [({}, memory.size)] if memory else []
    )
    yield gauge(
        "priomon_machine_storage_used_bytes",
        "Bytes in use on a file system.",
        (({"path": disk.path}, disk.used) for disk in disks),
    )
    yield gauge(
        "priomon_machine_storage_size_bytes",
        "Size of a file system.",
        (({"path": disk.path}, disk.size) for disk in disks),
    )
    yield gauge(
        "priomon_machine_storage_used_ratio",
        "Fraction of a file system's bytes or inodes in use, whichever is higher.",
        (({"path": disk.path}, disk.percent / 100) for disk in disks),
    )


def agent_families(agent: Agent) -> Iterator[Family]:
    yield gauge("priomon_build_info", "This agent's version.", [({"version": __version__}, 1)])
    yield gauge(
        "priomon_agent_peers",
        "Addresses that this agent gossips with.",
        [({}, len(agent.peers.list))],
    )
    yield gauge(
        "priomon_agent_live_nodes",
        "Nodes that this agent considers alive, including itself.",
        [({}, _count_live_nodes(agent))],
    )
    yield gauge(
        "priomon_agent_cut_off",
        "Whether this agent reaches no other node, although it has seeds or has had peers.",
        [({}, int(agent.is_cut_off))],
    )

    stores = agent.node.stores.usage()
    yield gauge(
        "priomon_agent_store_used_ratio",
        "Fraction of its quota that a store of shared state uses.",
        (({"store": usage.store}, usage.percent / 100) for usage in stores),
    )
    yield gauge(
        "priomon_agent_store_entries",
        "Entries in a store of shared state, including tombstones.",
        (({"store": usage.store}, usage.entries) for usage in stores),
    )
    yield counter(
        "priomon_agent_store_rejected_total",
        "Entries from peers that a store of shared state had no room for or did not allow.",
        (({"store": usage.store}, usage.rejected) for usage in stores),
    )

    sent = {purpose: size for (_, purpose), (_, size, _) in agent.ledger.totals().items()}
    yield counter(
        "priomon_agent_traffic_bytes_total",
        "Bytes sent, including IP and UDP headers and encryption, by purpose.",
        (({"purpose": purpose}, sent.get(purpose, 0)) for purpose in agent.ledger.labels),
    )

    replica = agent.replica
    yield counter(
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
    yield counter(
        "priomon_agent_metric_samples_total", "Values sampled on this machine, by outcome.", samples
    )


def _count_live_nodes(agent: Agent) -> int:
    if agent.detection is None:
        return len(machines.collect_machines(agent))
    return agent.detection.membership.live_count


def counter_families(counters: Mapping[str, int]) -> Iterator[Family]:
    yield gauge(
        "priomon_agent_waiting_events",
        "Events queued for clients of /v1/events.",
        [({}, counters.get("events_waiting", 0))],
    )
    yield gauge(
        "priomon_agent_data_spent_bytes",
        "Gossip traffic in this calendar month, in both directions and including headers.",
        [({}, counters.get("data_spent", 0))],
    )
    yield gauge(
        "priomon_agent_unreadable",
        "State files and entries of the shared configuration that this agent cannot read.",
        (({"kind": kind}, counters.get(f"unreadable_{kind}", 0)) for kind in ("files", "entries")),
    )
    if budget := counters.get("data_budget", 0):
        help_text = "This agent's monthly data budget."
        yield gauge("priomon_agent_data_budget_bytes", help_text, [({}, budget)])
    for key, (name, help_text) in COUNTERS.items():
        yield counter(f"priomon_agent_{name}_total", help_text, [({}, counters.get(key, 0))])
    for prefix, family in LABELLED_COUNTERS.items():
        counts = dict.fromkeys(family.known_values, 0)
        for key, count in counters.items():
            if key.startswith(prefix):
                counts[key.removeprefix(prefix)] = count
        series = [({family.label: value}, count) for value, count in counts.items()]
        yield counter(f"priomon_agent_{family.name}_total", family.help, series)

"""Describes each machine, and the agent itself, as JSON for the HTTP API."""

from __future__ import annotations

from collections.abc import Iterator

from priomon_core import __version__
from priomon_core.config import SECOND
from priomon_core.failure import explain
from priomon_core.reads import Outcome
from priomon_core.shared.filesystems import FileSystem
from priomon_core.state.description import parse_description
from priomon_core.state.nat_addresses import describe_router
from priomon_node.agent import Agent
from priomon_node.cluster.diagnosis import find_problems
from priomon_node.cluster.last_sign import date_failure
from priomon_node.cluster.machine_status import describe_status
from priomon_node.cluster.machines import Machine, collect_machines, last_sample_time, list_machines
from priomon_node.cluster.metric_settings import (
    describe_metric_settings,
    read_own_keys,
    read_shared_metrics,
)
from priomon_node.cluster.readings import Reading, describe_reading
from priomon_node.measure.samples import Machine as LocalMachine
from priomon_node.measure.system import MemoryUsage
from priomon_node.network.firewalls import name_blocked, name_relays
from priomon_node.network.peers import find_local_address
from priomon_node.runtime.types import Json


def describe_nodes(agent: Agent, name: str | None = None) -> list[Json]:
    """Return the entries of /v1/nodes for all machines, or for those called `name`.

    Entries are sorted by name, and two machines with the same name are both listed. Each has the
    keys of `describe_machine`, and:

    - `metrics`: the result of `describe_reading` for each metric that the machine has measured.
    - `metric_settings`: see `describe_metric_settings`.
    - `filesystems`: a list of {path, size_bytes, used_bytes, percent, inodes_percent, metric}.
    - `status_dropped`: how many status entries, such as file systems, exceed the machine's quota.
    - `facts`, `health` and `busiest`: see machine_status.py.
    """
    return [*iterate_nodes(agent, name)]


def iterate_nodes(agent: Agent, name: str | None = None) -> Iterator[Json]:
    """Yield the entries of `describe_nodes` one at a time, so the caller can pause in between."""
    now = agent.now_ns()
    shared = read_shared_metrics(agent.node.stores.config, now)
    for machine in list_machines(agent):
        if name is not None and machine.name != name:
            continue
        node = describe_machine(agent, machine, now)
        last_sample = last_sample_time(agent, machine, now)
        node["metrics"] = {
            metric: describe_reading(reading, now, last_sample)
            for metric, reading in machine.readings.items()
        }
        node["metric_settings"] = {}
        if identity := agent.replica.latest.current(machine.name):
            description = parse_description(identity.about)
            own_keys = read_own_keys(agent.node.stores.status, machine.name)
            node["metric_settings"] = describe_metric_settings(description, own_keys, shared)
        node["filesystems"] = [_describe_filesystem(each) for each in machine.filesystems]
        node["status_dropped"] = agent.node.stores.status.dropped(machine.name)
        node |= describe_status(
            agent.node.stores, machine.name, machine.is_live, now, agent.unix_time()
        )
        yield node


def describe_machine(agent: Agent, machine: Machine, now: int) -> Json:
    """Return a machine's name, address and state as JSON, without its metric values.

    These keys can be None: `release` if the node is too old to report it, `age_seconds` if it has
    no sample, `state` if failure detection is off, and `state_seconds` if its state never changed.
    For a dead machine, `state_seconds` counts from its last sign of life.
    """
    own = agent.identity
    return {
        "name": machine.name,
        "generation": machine.generation,
        "address": str(machine.local_address),
        "behind": describe_router(machine.address),
        "tags": dict(machine.tags),
        "release": machine.release,
        "version": machine.version,
        "age_seconds": (now - machine.sampled_at_ns) / SECOND if machine.version else None,
        **_describe_state(agent, machine, now),
        "self": machine.name == own.name and machine.generation == own.generation,
    }


def _describe_state(agent: Agent, machine: Machine | None, now: int) -> Json:
    if machine is None:  # it has just been removed from the cluster
        return {"state": "left", "state_seconds": None}
    since = machine.state_since_ns if machine.failed_at_ns is None else machine.failed_at_ns
    has_state = agent.detection is not None or since is not None
    return {
        "state": machine.state.name.lower() if has_state else None,
        "state_seconds": None if since is None else (now - since) / SECOND,
    }


def _describe_filesystem(filesystem: FileSystem) -> Json:
    return {
        "path": filesystem.mount,
        "size_bytes": filesystem.size,
        "used_bytes": filesystem.used,
        "percent": filesystem.percent,
        "inodes_percent": filesystem.inodes_percent,
        "metric": filesystem.metric or None,
    }


def describe_traffic(agent: Agent) -> Json:
    """Return what the agent has sent since its start, by purpose, with IP and UDP headers."""
    return {
        purpose: {"datagrams": datagrams, "bytes": size, "header_bytes": headers}
        for (_, purpose), (datagrams, size, headers) in agent.ledger.totals().items()
    }


def describe_agent(agent: Agent) -> Json:
    """Return the part of /v1/status that describes gossip.

    - `behind`: the NAT router or firewall that blocks incoming traffic, or None.
    - `blocked`, `relays`: the machines behind a firewall, and those that relay to them.
    - `namesake`: the address of another node with the same name, or None.
    - `keys`: the cluster keys, of which the first is used for encryption. `opened_seconds` is the
      time since a key last decrypted a datagram, or None if it never has.
    """
    now = agent.now_ns()
    conflict = agent.conflicting_node
    return {
        "name": agent.identity.name,
        "generation": agent.identity.generation,
        "address": str(find_local_address(agent)),
        "behind": describe_router(agent.identity.address),
        "blocked": name_blocked(agent),
        "relays": name_relays(agent),
        "namesake": None if conflict is None else str(conflict.address),
        "cluster": agent.cluster,
        "version": __version__,
        "uptime_seconds": (now - agent.started_ns) / SECOND,
        "period_seconds": agent.period / SECOND,
        "nodes": len(collect_machines(agent)),
        "peers": len(agent.peers.list),
        "unresolved_seeds": [str(seed) for seed in agent.peers.unresolved],
        "unready": unready_reason(agent),
        "problems": [problem._asdict() for problem in find_problems(agent)],
        "keys": [
            {"id": key, "opened_seconds": None if idle is None else idle / SECOND}
            for key, idle in agent.key_usage.items()
        ],
        "counters": dict(agent.counters),
    }


def describe_capacity(machine: LocalMachine) -> Json:
    """Return the size and usage of this machine's memory and file systems, in bytes.

    A file system's `percent` is its usage of bytes or of inodes, whichever is higher.
    """
    memory = machine.memory or MemoryUsage(0, 0)
    storage = [
        {
            "path": disk.path,
            "used_bytes": disk.used,
            "size_bytes": disk.size,
            "percent": disk.percent,
        }
        for disk in machine.disks
    ]
    return {"memory": {"used_bytes": memory.used, "size_bytes": memory.size}, "storage": storage}


def unready_reason(agent: Agent) -> str | None:
    """Return why the agent is not ready, or None if it is.

    Readiness does not depend on peers, because the first node of a cluster has none.
    """
    return None if agent.replica.versions[agent.replica.own] else "no local sample yet"


def explain_state(agent: Agent, name: str) -> explain.Explanation | None:
    """Return the evidence for a node's state, or None if failure detection is off.

    This extends `priomon_core.failure.explain.explain_state`. For a dead machine, it adds
    `down_seconds`, which counts from the failure and not from the verdict, and `answers` if the
    host is up but its agent is not. It also covers members that have been absent since this agent
    started.
    """
    if agent.detection is None:
        return None
    now = agent.now_ns()
    member = {member.name: member for member in agent.registry.absent()}.get(name)
    if member is not None:
        state = agent.registry.state(member, now).name.lower()
        seconds = (now - agent.registry.last_seen(member)) / SECOND
        return {
            "name": name,
            "generation": member.generation,
            "state": state,
            "incarnation": 0,
            "contacts": [],
            "rule": "it said goodbye" if member.away else "it has not come back",
            "for_seconds": seconds,
            **({"down_seconds": seconds} if state == "dead" else {}),
        }

    explanation = explain.explain_state(agent.detection, name, now, agent.former_names)
    identity = agent.replica.latest.current(name)
    slot = None if identity is None else agent.replica.latest.find(identity.key)
    if explanation["state"] == "dead" and identity is not None and slot is not None:
        explanation["down_seconds"] = (now - date_failure(agent, slot)) / SECOND
        if agent.is_port_closed(str(identity.address)):
            explanation["answers"] = True
    return explanation


def describe_query(agent: Agent, name: str, outcome: Outcome) -> Json:
    """Return the result of a quorum read, for /v1/query.

    `from` is the node that had the newest values. `responders` are listed in the order in which
    they replied. `state` and `state_seconds` are this agent's own view, as in `describe_machine`.
    """
    machine = {each.name: each for each in list_machines(agent)}.get(name)  # the newest one
    replica = agent.replica
    result = outcome.result
    slot = replica.known(outcome.target)
    metrics = () if slot is None else replica.values.identity(slot).metrics
    about = "" if slot is None else replica.values.identity(slot).about
    readings = [
        Reading(metrics[index], level, result.times[index], about, result.times[index])
        for index, level in result.levels
        if index < len(metrics)
    ]

    def node_name(key: int) -> str:
        return explain.name_of(replica, key, agent.former_names)

    def age(sampled_at: int) -> float:
        return (outcome.ended - sampled_at) / SECOND

    responders = [
        {
            "name": node_name(reply.key),
            "version": reply.version,
            "age_seconds": age(reply.sampled_at),
        }
        for reply in outcome.answers
    ]
    return {
        "name": name,
        **_describe_state(agent, machine, agent.now_ns()),
        "level": str(outcome.level),
        "met": outcome.met,
        "partial": not outcome.met,
        "latency_seconds": (outcome.ended - outcome.began) / SECOND,
        "messages": outcome.messages,
        "version": result.version,
        "age_seconds": age(result.sampled_at),
        "from": node_name(result.key),
        "metrics": {
            each.metric.name: describe_reading(each, outcome.ended, result.sampled_at)
            for each in readings
        },
        "responders": responders,
    }

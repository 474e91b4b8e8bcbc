"""Describes each machine, and the agent itself, as values that can be sent as JSON.

The web page, the terminal view, the API, the Prometheus endpoint and the alerts all read the same
`Machine` records. A record is rebuilt only when the machine publishes something or changes state,
so tracking a thousand machines is cheap.

Every value comes with an interval that contains the true value. The publishing filter guarantees
that a node that has received every update is within one error bound of the source machine's latest
sample. A node cannot know whether it has missed an update; the value's age indicates how likely
that is.
"""

from __future__ import annotations

import time
from collections import Counter
from collections.abc import Collection, Container, Iterable, Iterator, Mapping, Sequence
from functools import lru_cache
from sys import float_info
from types import MappingProxyType
from typing import TYPE_CHECKING, Any, NamedTuple

from priomon_core import __version__
from priomon_core.cluster.incidents import CUT_OFF, is_missed
from priomon_core.config import SECOND
from priomon_core.failure import explain
from priomon_core.metrics import ABSENT, BUILT_IN, GPU, STEPS_PER_BOUND, Metric
from priomon_core.reads import Outcome
from priomon_core.shared.checks import read_check_failures
from priomon_core.shared.filesystems import FileSystem, get_filesystems
from priomon_core.state.description import parse_description, standard_metric
from priomon_core.state.identity import Address
from priomon_core.state.messages import State
from priomon_core.state.nat_addresses import describe_router, local_address_of
from priomon_node.cluster.diagnosis import find_problems
from priomon_node.cluster.machine_status import describe_status
from priomon_node.measure.system import MemoryUsage

if TYPE_CHECKING:
    from priomon_node.agent import Agent
    from priomon_node.measure.samples import Machine as LocalMachine

Json = dict[str, Any]

FULL_PERCENT = 100.0
SIGNIFICANT_DIGITS = 5  # values in the overview are rounded to this precision
SEVERITIES = ("bad", "warn", "fine", "gone")  # in the order in which machines are listed


class Reading(NamedTuple):
    """The latest published value of a metric. `level` is the quantized value."""

    metric: Metric
    level: int
    sampled_at_ns: int


class Machine(NamedTuple):
    """A member of the cluster, as one agent sees it."""

    name: str
    generation: int
    address: Address
    tags: Mapping[str, str] = MappingProxyType({})
    release: str | None = None
    version: int = 0
    """The number of the machine's latest update, or 0 if this agent has not received any."""
    sampled_at_ns: int = 0
    readings: Mapping[str, Reading] = MappingProxyType({})
    state: State = State.ALIVE
    state_since_ns: int | None = None
    """The time of the last state change, or None if the machine has never been suspected."""
    accuser_count: int = 0
    """For a dead machine, the number of nodes that could not reach it."""
    host_responds: bool = False
    """Whether the host rejects datagrams, which means that it is up but its agent is not."""
    filesystems: tuple[FileSystem, ...] = ()
    check_failures: tuple[tuple[str, str], ...] = ()
    """The name and reason of each failing health check."""

    @property
    def is_live(self) -> bool:
        """Whether the machine is alive or merely suspected, so that its values are current."""
        return self.state < State.DEAD

    @property
    def labels(self) -> tuple[str, ...]:
        """The strings that patterns are matched against: the name, and tags such as role=db."""
        return (self.name, *(f"{tag}={value}" for tag, value in self.tags.items()))


# A node's key, or the name of a member that has not been heard from since this agent started.
MachineKey = int | str
Machines = Mapping[MachineKey, Machine]


def collect_machines(
    agent: Agent, before: Machines = MappingProxyType({})
) -> dict[MachineKey, Machine]:
    """Return all members of the cluster. Records that are unchanged since `before` are reused."""
    machines: dict[MachineKey, Machine] = dict(_gossiped_machines(agent, before))
    absent_members = agent.registry.absent()
    if not absent_members:
        return machines

    now = agent.now_ns()
    present_names = {machine.name for machine in machines.values()}
    for member in absent_members:
        if member.name in present_names:  # the member came back after the last registry update
            continue
        machine = Machine(
            member.name,
            member.generation,
            member.parsed_address,
            tags={name: value for name, _, value in (tag.partition("=") for tag in member.tags)},
            state=agent.registry.state(member, now),
            state_since_ns=agent.registry.last_seen(member),
            host_responds=agent.is_port_closed(member.address),
            filesystems=get_filesystems(agent.node.stores.status, member.name),
        )
        # The registry stores whole seconds, so `state_since_ns` jitters. Ignore that difference.
        previous = before.get(member.name, machine)
        is_unchanged = previous._replace(state_since_ns=machine.state_since_ns) == machine
        machines[member.name] = previous if is_unchanged else machine
    return machines


def list_machines(agent: Agent) -> list[Machine]:
    """Return all members of the cluster, sorted by name and then by generation."""
    members = collect_machines(agent).values()
    return sorted(members, key=lambda machine: (machine.name, machine.generation))


def _gossiped_machines(agent: Agent, before: Machines) -> Iterator[tuple[MachineKey, Machine]]:
    """Yield this machine and those whose updates the agent has received, with their keys."""
    now = agent.now_ns()
    values = agent.replica.values
    peer_states = {} if agent.watch is None else agent.watch.membership.peer_states
    for slot, version in enumerate(agent.replica.versions):
        if not version and slot != agent.replica.own:
            continue
        key = values.keys[slot]
        identity = values.identity(slot)
        peer = peer_states.get(key)
        state = State.ALIVE if peer is None else peer.state
        state_since_ns = None if peer is None else peer.since
        accuser_count = 0
        host_responds = False
        if peer is not None and state >= State.DEAD:
            if agent.registry.is_removed(identity.name, now):
                continue
            accuser_count = len(peer.suspicion.accusers) if peer.suspicion else 0
            host_responds = agent.is_port_closed(str(identity.address))
        filesystems = get_filesystems(agent.node.stores.status, identity.name)
        check_failures = read_check_failures(agent.node.stores.status, identity.name)

        # These are the last fields of `Machine`. Its other fields change only with the version.
        status = (state, state_since_ns, accuser_count, host_responds, filesystems, check_failures)
        previous = before.get(key)
        if previous and previous.version == version and previous[-len(status) :] == status:
            yield key, previous
            continue

        description = parse_description(identity.about)
        sample_times = values.sampled(slot, version)
        readings = {}
        for index, level in values.changes(slot, 0, version):
            metric = description.metrics[index]
            readings[metric.name] = Reading(metric, level, sample_times[index])
        machine = Machine(
            identity.name,
            identity.generation,
            identity.address,
            description.tags,
            description.release.version or None,
            version,
            now - values.age(slot, version, now),
            readings,
            *status,
        )
        yield key, machine


def cluster_metrics(agent: Agent) -> tuple[Metric, ...]:
    """Return every metric that any node measures, the built-in ones first.

    Metrics with the same name and unit count as one. If nodes define it differently, a definition
    with an alarm threshold is preferred.
    """
    descriptions = frozenset(identity.about for identity in agent.replica.latest.identities())
    return _merge_metrics(descriptions)


@lru_cache(maxsize=2)  # called every second, while descriptions rarely change
def _merge_metrics(descriptions: Collection[str]) -> tuple[Metric, ...]:
    merged: dict[tuple[str, str], Metric] = {}
    for description in sorted(descriptions):
        for metric in parse_description(description).metrics:
            other = merged.get((metric.name, metric.unit))
            if other is None or other.alarm is None:
                merged[metric.name, metric.unit] = metric

    ranks = {metric.name: rank for rank, metric in enumerate(BUILT_IN)}

    def order(metric: Metric) -> tuple[int, str, str]:
        return ranks.get(metric.name, len(ranks)), metric.name, metric.unit

    return tuple(sorted(merged.values(), key=order))


def describe_nodes(agent: Agent, name: str | None = None) -> list[Json]:
    """Return the entries of /v1/nodes for all machines, or for those called `name`.

    Entries are sorted by name, and two machines with the same name are both listed. Each has the
    keys of `describe_machine`, and:

    - `metrics`: the result of `describe_reading` for each metric that the machine has measured.
    - `filesystems`: a list of {path, size_bytes, used_bytes, percent, inodes_percent, metric}.
    - `status_dropped`: how many status entries, such as file systems, exceed the machine's quota.
    - `facts`, `health` and `busiest`: see machine_status.py.
    """
    return [*iterate_nodes(agent, name)]


def iterate_nodes(agent: Agent, name: str | None = None) -> Iterator[Json]:
    """Yield the entries of `describe_nodes` one at a time, so the caller can pause in between."""
    now = agent.now_ns()
    for machine in list_machines(agent):
        if name is not None and machine.name != name:
            continue
        node = describe_machine(agent, machine, now)
        node["metrics"] = {
            metric: describe_reading(reading, now) for metric, reading in machine.readings.items()
        }
        node["filesystems"] = [_describe_filesystem(each) for each in machine.filesystems]
        node["status_dropped"] = agent.node.stores.status.dropped(machine.name)
        node |= describe_status(agent.node.stores, machine.name, machine.is_live, now)
        yield node


def describe_machine(agent: Agent, machine: Machine, now: int) -> Json:
    """Return a machine's name, address and state as JSON, without its metric values.

    These keys can be None: `release` if the node is too old to report it, `age_seconds` if it has
    no sample, `state` if failure detection is off, and `state_seconds` if its state never changed.
    """
    since = machine.state_since_ns
    has_state = agent.watch is not None or since is not None
    own = agent.identity
    return {
        "name": machine.name,
        "generation": machine.generation,
        "address": str(local_address_of(machine.address)),
        "behind": describe_router(machine.address),
        "tags": dict(machine.tags),
        "release": machine.release,
        "version": machine.version,
        "age_seconds": (now - machine.sampled_at_ns) / SECOND if machine.version else None,
        "state": machine.state.name.lower() if has_state else None,
        "state_seconds": None if since is None else (now - since) / SECOND,
        "self": machine.name == own.name and machine.generation == own.generation,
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


def describe_reading(reading: Reading, now: int) -> Json:
    """Return a metric's value with its error interval and age.

    If the metric can no longer be measured, `value`, `low` and `high` are None.
    """
    metric, level, sampled_at_ns = reading
    value = low = high = None
    if level < ABSENT:
        value = finite_value(metric, level)
        low, high = error_interval(metric, level) or (None, None)
    return {
        "value": value,
        "unit": metric.unit,
        "bound": metric.bound,
        "scale": metric.scale,
        "low": low,
        "high": high,
        "age_seconds": (now - sampled_at_ns) / SECOND,
        "missing_seconds": missing_seconds(reading, now),
    }


def missing_seconds(reading: Reading, now: int) -> float | None:
    """Return how long a metric has been unavailable, or None if it has a value."""
    if reading.level < ABSENT:
        return None
    # A quantized value of ABSENT + n means that the metric had been missing for n s when sampled.
    return reading.level - ABSENT + (now - reading.sampled_at_ns) / SECOND


def error_interval(metric: Metric, level: int) -> tuple[float, float] | None:
    """Return the interval that contains the true value, provided that no update was missed.

    The result is None if the metric's filter guarantees no bound. For a percentage the interval
    ends at 100, unless the value itself is higher.
    """
    if not metric.keeps_bound:
        return None
    low = finite_value(metric, level - STEPS_PER_BOUND)
    high = finite_value(metric, level + STEPS_PER_BOUND)
    if metric.scale == "log" and level == STEPS_PER_BOUND:
        low = metric.floor  # quantized 0 is shown as 0, but covers all values up to the floor
    if metric.unit == "%" and finite_value(metric, level) <= FULL_PERCENT:
        high = min(high, FULL_PERCENT)
    if not metric.signed:
        low = max(low, 0.0)
    return low, high


def finite_value(metric: Metric, level: int) -> float:
    """Return `Metric.value`, clamped to finite numbers because JSON has no infinity."""
    try:
        return max(-float_info.max, min(metric.value(level), float_info.max))
    except OverflowError:
        return float_info.max


def describe_agent(agent: Agent) -> Json:
    """Return the part of /v1/status that describes gossip.

    - `behind`: the NAT router or firewall that blocks incoming traffic, or None.
    - `namesake`: the address of another node with the same name, or None.
    - `keys`: the cluster keys, of which the first is used for encryption. `opened_seconds` is the
      time since a key last decrypted a datagram, or None if it never has.
    """
    now = agent.now_ns()
    conflict = agent.conflicting_node
    return {
        "name": agent.identity.name,
        "generation": agent.identity.generation,
        "address": str(local_address_of(agent.identity.address)),
        "behind": describe_router(agent.identity.address),
        "namesake": None if conflict is None else str(conflict.address),
        "cluster": agent.cluster,
        "version": __version__,
        "uptime_seconds": (now - agent.started_ns) / SECOND,
        "nodes": len(collect_machines(agent)),
        "peers": len(agent.peers.list),
        "unresolved_seeds": [str(seed) for seed in agent.peers.unresolved],
        "unready": unready_reason(agent),
        "problems": [problem._asdict() for problem in find_problems(agent)],
        "keys": [
            {"id": key, "opened_seconds": None if used_at is None else (now - used_at) / SECOND}
            for key, used_at in agent.key_usage.items()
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

    This extends `priomon_core.failure.explain.explain_state`. It adds the key `answers` if the
    host is up but its agent is not, and it covers members that have been absent since this agent
    started.
    """
    if agent.watch is None:
        return None
    now = agent.now_ns()
    member = {member.name: member for member in agent.registry.absent()}.get(name)
    if member is not None:
        return {
            "name": name,
            "generation": member.generation,
            "state": agent.registry.state(member, now).name.lower(),
            "incarnation": 0,
            "contacts": [],
            "rule": "it said goodbye" if member.away else "it has not come back",
            "for_seconds": (now - agent.registry.last_seen(member)) / SECOND,
        }

    explanation = explain.explain_state(agent.watch, name, now, agent.former_names)
    identity = agent.replica.latest.current(name)
    is_dead = explanation["state"] == "dead"
    if is_dead and identity is not None and agent.is_port_closed(str(identity.address)):
        return explanation | {"answers": True}
    return explanation


def describe_query(agent: Agent, name: str, outcome: Outcome) -> Json:
    """Return the result of a quorum read, for /v1/query.

    `from` is the node that had the newest values. `responders` are listed in the order in which
    they replied.
    """
    replica = agent.replica
    result = outcome.result
    slot = replica.known(outcome.target)
    metrics = () if slot is None else replica.values.identity(slot).metrics
    readings = [
        Reading(metrics[index], level, result.times[index])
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
        "level": str(outcome.level),
        "met": outcome.met,
        "partial": not outcome.met,
        "latency_seconds": (outcome.ended - outcome.began) / SECOND,
        "messages": outcome.messages,
        "version": result.version,
        "age_seconds": age(result.sampled_at),
        "from": node_name(result.key),
        "metrics": {each.metric.name: describe_reading(each, outcome.ended) for each in readings},
        "responders": responders,
    }


def build_overview(agent: Agent, notices: Sequence[Json], exempt: Container[str] = ()) -> Json:
    """Return the summary of the cluster that the web page and `priomon top` show.

    - `headline`: one sentence on the cluster's health.
    - `notices`: the current problems, each with the `severity` "bad" or "warn".
    - `metrics`: {name, unit, bound, scale, listed}. Tables have a column for the `listed` ones.
    - `nodes`: as in `describe_machine` but without generation and version, problems first. `values`
      has [value, low, high] or None for each metric. `severity` is one of `SEVERITIES`.

    `exempt` names the machines that are down but that no alert rule covers.
    """
    _, overview = OverviewTracker().changes_since(0, agent, notices, exempt)
    return overview


class _TrackedMachine(NamedTuple):
    machine: Machine
    severity: str
    changed_in: int  # the revision in which the machine or its severity last changed


class OverviewTracker:
    """Tracks changes to the cluster overview, so that open web pages receive only the changes.

    Each call starts a new revision. The tracker records the revision in which each machine and the
    notices last changed, so one tracker serves any number of readers, each at its own pace.
    """

    def __init__(self) -> None:
        self._revision = 0
        self._machines: Machines = {}
        self._tracked: dict[MachineKey, _TrackedMachine] = {}
        self._notices: Sequence[Json] = ()
        self._notices_changed_in = 0
        self._metrics: Sequence[Json] = ()
        # The last revision in which a machine disappeared or the list of metrics changed.
        self._layout_changed_in = 0

    def changes_since(
        self, revision: int, agent: Agent, notices: Sequence[Json], exempt: Container[str] = ()
    ) -> tuple[int, Json]:
        """Return the current revision, and the parts of the overview that changed after `revision`.

        A partial overview has only the changed `nodes`, no `metrics`, and `notices` only if they
        changed. The overview is complete if `revision` is 0, if a machine has disappeared since, or
        if the list of metrics has changed.
        """
        self._revision += 1
        self._machines = collect_machines(agent, self._machines)
        metrics = cluster_metrics(agent)
        severities = _severities(agent, self._machines, notices, exempt)
        self._track_machines(severities)
        self._track_metrics(_describe_metrics(agent, metrics))
        self._track_notices(notices)

        if revision < self._layout_changed_in:
            revision = 0
        is_complete = revision == 0
        changed = [each for each in self._tracked.values() if each.changed_in > revision]
        overview = {
            "cluster": agent.cluster,
            "self": agent.identity.name,
            "unix_seconds": time.time(),
            "headline": _headline(agent, self._machines.values(), [*severities.values()], notices),
            "nodes": _rows(agent, changed, metrics),
        }
        if is_complete or self._notices_changed_in > revision:
            overview["notices"] = [*notices]
        if is_complete:
            overview["metrics"] = self._metrics
        return self._revision, overview

    def _track_machines(self, severities: Mapping[MachineKey, str]) -> None:
        if not self._tracked.keys() <= self._machines.keys():
            self._layout_changed_in = self._revision
        tracked = {}
        for key, machine in self._machines.items():
            entry = self._tracked.get(key)
            if entry is None or entry.machine is not machine or entry.severity != severities[key]:
                entry = _TrackedMachine(machine, severities[key], self._revision)
            tracked[key] = entry
        self._tracked = tracked

    def _track_metrics(self, metrics: Sequence[Json]) -> None:
        if metrics != self._metrics:
            self._metrics = metrics
            self._layout_changed_in = self._revision

    def _track_notices(self, notices: Sequence[Json]) -> None:
        # Ignore the age of each notice when checking for changes.
        without_ages = [notice | {"since_seconds": None} for notice in notices]
        if without_ages != self._notices:
            self._notices = without_ages
            self._notices_changed_in = self._revision


def _severities(
    agent: Agent, machines: Machines, notices: Sequence[Json], exempt: Container[str]
) -> dict[MachineKey, str]:
    """Return the severity of each machine. "gone" excludes a machine from the health summary."""
    now = agent.now_ns()
    is_cut_off = _is_cut_off(notices)
    worst_notice: dict[str, str] = {}
    for notice in notices:
        if "check" in notice:  # a failing check says nothing about the machine that runs it
            continue
        if worst_notice.get(notice["node"]) != "bad":
            worst_notice[notice["node"]] = notice["severity"]

    severities = {}
    for key, machine in machines.items():
        # While this agent is cut off, another machine's silence says nothing about that machine.
        if machine.name in exempt or (is_cut_off and machine.state != State.ALIVE):
            severities[key] = "gone"
        elif machine.name in worst_notice:
            severities[key] = worst_notice[machine.name]
        elif is_missed(machine.state, machine.state_since_ns or 0, now):
            severities[key] = "warn"  # its alert has not fired yet
        else:
            severities[key] = "fine"
    return severities


def _is_cut_off(notices: Iterable[Json]) -> bool:
    return any(notice.get("rule") == CUT_OFF for notice in notices)


def _headline(
    agent: Agent, machines: Iterable[Machine], severities: Sequence[str], notices: Iterable[Json]
) -> str:
    """Summarize the cluster's health in one sentence.

    If most other machines are unreachable, their health is unknown, so the sentence only says how
    many of them this agent can reach.
    """
    own = agent.identity.name, agent.identity.generation
    other_states = [
        machine.state
        for machine in machines
        if (machine.name, machine.generation) != own and machine.state != State.LEFT
    ]
    others = len(other_states)
    alive = other_states.count(State.ALIVE)
    if others > 1 and (other_states.count(State.SUSPECT) > alive or _is_cut_off(notices)):
        return f"{agent.identity.name} reaches {alive or 'none'} of {others} other machines"

    fine = severities.count("fine")
    total = len(severities) - severities.count("gone")
    if total == 1:
        return "This machine is fine" if fine else "This machine needs attention"
    if fine == total:
        return "Both machines are fine" if fine == 2 else f"All {fine} machines are fine"
    return f"{fine} of {total} machines {'is' if fine == 1 else 'are'} fine"


def _rows(
    agent: Agent, tracked: Iterable[_TrackedMachine], metrics: Sequence[Metric]
) -> list[Json]:
    """Return the rows of the overview's `nodes` list, with machines that have problems first."""
    now = agent.now_ns()
    rows = []
    for machine, severity, _ in tracked:
        row = describe_machine(agent, machine, now)
        del row["generation"], row["version"]
        for key in ("age_seconds", "state_seconds"):
            if row[key] is not None:
                row[key] = round(row[key], 1)
        row["severity"] = severity
        values: list[Sequence[float | None] | None] = []
        for metric in metrics:
            reading = machine.readings.get(metric.name)
            if reading is None or reading.metric.unit != metric.unit:
                values.append(None)
            else:
                values.append(_value_and_interval(reading.metric, reading.level))
        rows.append(row | {"values": values})
    return sorted(rows, key=lambda row: (SEVERITIES.index(row["severity"]), row["name"]))


@lru_cache(maxsize=4096)  # many machines have the same values
def _value_and_interval(metric: Metric, level: int) -> Sequence[float | None] | None:
    """Convert a quantized value to a rounded [value, low, high], or to None if it is missing."""
    if level >= ABSENT:
        return None
    low, high = error_interval(metric, level) or (None, None)
    return [
        None if number is None else float(f"{number:.{SIGNIFICANT_DIGITS}g}")
        for number in (finite_value(metric, level), low, high)
    ]


def _describe_metrics(agent: Agent, metrics: Sequence[Metric]) -> list[Json]:
    listed = _listed_metrics(agent, metrics)
    return [
        {
            "name": metric.name,
            "unit": metric.unit,
            "bound": metric.bound,
            "scale": metric.scale,
            "listed": metric.name in listed,
        }
        for metric in metrics
    ]


def _listed_metrics(agent: Agent, metrics: Sequence[Metric]) -> set[str]:
    """Return the names of the metrics that get a column in tables.

    These are the built-in metrics, plus GPU load and custom metrics if most machines have them.
    """
    listed = {metric.name for metric in BUILT_IN}
    candidates = {
        metric.name
        for metric in metrics
        if metric.name == GPU.name or standard_metric(metric.name) is None
    }
    candidates -= listed
    if not candidates:
        return listed

    identities = agent.replica.latest.identities()
    machines_with = Counter[str]()
    for description, count in Counter(identity.about for identity in identities).items():
        for name in {metric.name for metric in parse_description(description).metrics}:
            machines_with[name] += count
    return listed | {name for name in candidates if 2 * machines_with[name] > len(identities)}

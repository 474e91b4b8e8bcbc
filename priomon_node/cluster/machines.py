"""Collects what an agent knows about each member of the cluster into a `Machine` record.

The web page, the terminal view, the API, the Prometheus endpoint and the alerts all read the same
`Machine` records. A record is rebuilt only when the machine publishes something or changes state,
so tracking a thousand machines is cheap.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from functools import lru_cache
from types import MappingProxyType
from typing import TYPE_CHECKING, NamedTuple

from priomon_core.config import SECOND
from priomon_core.metrics import BUILT_IN, Metric
from priomon_core.shared.checks import read_check_failures
from priomon_core.shared.filesystems import FileSystem, get_filesystems
from priomon_core.state.description import parse_description
from priomon_core.state.identity import Address
from priomon_core.state.messages import State
from priomon_node.cluster.readings import Reading

if TYPE_CHECKING:
    from priomon_node.agent import Agent

MAX_JITTER_NS = 5 * SECOND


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
    """The name and reason of each failing local check."""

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
        last_seen = agent.registry.last_seen(member)
        machine = Machine(
            member.name,
            member.generation,
            member.parsed_address,
            tags={name: value for name, _, value in (tag.partition("=") for tag in member.tags)},
            state=agent.registry.state(member, now),
            state_since_ns=last_seen,
            host_responds=agent.is_port_closed(member.address),
            filesystems=get_filesystems(agent.node.stores.status, member.name),
        )
        # The registry stores whole seconds, so `state_since_ns` jitters. Ignore that difference.
        previous = before.get(member.name, machine)
        is_unchanged = previous._replace(state_since_ns=machine.state_since_ns) == machine
        is_unchanged &= abs((previous.state_since_ns or 0) - last_seen) <= MAX_JITTER_NS
        machines[member.name] = previous if is_unchanged else machine
    return machines


def list_machines(agent: Agent) -> list[Machine]:
    """Return all members of the cluster, sorted by name and then by generation."""
    members = collect_machines(agent).values()
    return sorted(members, key=lambda machine: (machine.name, machine.generation))


def last_sample_time(agent: Agent, machine: Machine, now: int) -> int:
    """Return the earliest time at which a machine can have taken its latest sample.

    A machine that is alive is assumed to sample as often as this agent.
    """
    if machine.state != State.ALIVE:
        return machine.sampled_at_ns
    return max(machine.sampled_at_ns, now - agent.sample_every)


def _gossiped_machines(agent: Agent, before: Machines) -> Iterator[tuple[MachineKey, Machine]]:
    """Yield this machine and those whose updates the agent has received, with their keys."""
    now = agent.now_ns()
    values = agent.replica.latest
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
            readings[metric.name] = Reading(
                metric, level, sample_times[index], identity.about, values.moved_at(slot, index)
            )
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

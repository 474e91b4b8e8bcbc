"""What an agent knows of the cluster and of itself, as plain values that JSON can hold.

Each member is described once, as a `Machine`, for the page, the terminal, programs, Prometheus and
the alerts. That is made anew only when the machine has published something or its state has
changed, and not because it aged. So watching a thousand costs little.

Every value comes with the interval in which the true one lies: by the rules of the filter, an
observer that lacks no publication is within one bound of the origin's newest sample. An observer
cannot know whether it lacks one; the age of the value says how likely that is.
"""

from __future__ import annotations

import time
from collections import Counter
from collections.abc import Collection, Container, Iterable, Mapping, Sequence
from functools import lru_cache
from sys import float_info
from types import MappingProxyType
from typing import TYPE_CHECKING, Any, NamedTuple

from priomon_core import __version__
from priomon_core.cluster.incidents import CUT_OFF, is_missed
from priomon_core.config import SECOND
from priomon_core.description import parse_description, standard_metric
from priomon_core.explain import Explanation, name_of
from priomon_core.explain import explain_state as reasons
from priomon_core.identity import Address
from priomon_core.messages import State
from priomon_core.metrics import ABSENT, BUILT_IN, GPU, STEPS_PER_BOUND, Metric
from priomon_core.nat_addresses import describe_router, local_address_of
from priomon_core.reads import Outcome
from priomon_core.shared.filesystems import FileSystem, read_filesystems
from priomon_node.health import find_problems
from priomon_node.measure.system import MemoryUsage

if TYPE_CHECKING:
    from priomon_node.agent import Agent
    from priomon_node.measure.samples import Machine as Measured

Json = dict[str, Any]

FULL_PERCENT = 100.0  # %
SIGNIFICANT_DIGITS = 5  # of a value in the overview
SEVERITIES = ("bad", "warn", "fine", "gone")


class Reading(NamedTuple):
    """The newest level of a metric, from a sample taken at `at` (ns)."""

    metric: Metric
    level: int
    sampled_at_ns: int


class Machine(NamedTuple):
    """A member of the cluster as an agent knows it.

    `version` is 0 if it has published nothing since the agent started; else `sampled` is when its
    newest sample was taken (ns). It has been in its `state` since `since` (ns), None if it was
    never suspected. `witnesses` is how many nodes found a dead one silent. `answers` says that the
    machine itself does, though no agent runs there. `filesystems` are those that it published last.
    """

    name: str
    generation: int
    address: Address
    tags: Mapping[str, str] = MappingProxyType({})
    release: str | None = None
    version: int = 0
    sampled_at_ns: int = 0
    readings: Mapping[str, Reading] = MappingProxyType({})
    state: State = State.ALIVE
    state_since_ns: int | None = None
    accuser_count: int = 0
    host_responds: bool = False
    filesystems: tuple[FileSystem, ...] = ()

    @property
    def is_live(self) -> bool:
        """Whether its values are of now."""
        return self.state < State.DEAD

    @property
    def labels(self) -> tuple[str, ...]:
        """What patterns are compared with: its name, and its tags such as role=db."""
        return (self.name, *(f"{tag}={value}" for tag, value in self.tags.items()))


# Of a node, or the name of a member that was not heard since this agent started.
MachineKey = int | str
Machines = Mapping[MachineKey, Machine]


def collect_machines(
    agent: Agent, before: Machines = MappingProxyType({})
) -> dict[MachineKey, Machine]:
    """All members. Those that are as they were `before` are the same objects."""
    roll, now, found = agent.registry, agent.now_ns(), dict[MachineKey, Machine]()
    values, own, status = agent.replica.values, agent.replica.own, agent.node.stores.status
    beliefs = {} if agent.watch is None else agent.watch.membership.peer_states
    for slot, version in enumerate(agent.replica.versions):
        if not version and slot != own:
            continue
        key = values.keys[slot]
        standing: tuple[State, int | None, int, bool] = State.ALIVE, None, 0, False
        if (belief := beliefs.get(key)) is not None:
            standing = belief.state, belief.since, 0, False
            if belief.state >= State.DEAD:
                identity = values.identity(slot)
                if roll.is_removed(identity.name, now):
                    continue
                witnesses = len(belief.suspicion.accusers) if belief.suspicion else 0
                standing = (
                    belief.state,
                    belief.since,
                    witnesses,
                    agent.is_port_closed(str(identity.address)),
                )
        known = before.get(key)
        filesystems = tuple(read_filesystems(status, values.identity(slot).name))
        if known is None or known.version != version or known[-5:] != (*standing, filesystems):
            identity = values.identity(slot)
            about, times = parse_description(identity.about), values.sampled(slot, version)
            metrics = about.metrics
            found[key] = Machine(
                identity.name,
                identity.generation,
                identity.address,
                about.tags,
                about.release.version or None,
                version,
                now - values.age(slot, version, now),
                {
                    metrics[i].name: Reading(metrics[i], level, times[i])
                    for i, level in values.changes(slot, 0, version)
                },
                *standing,
                filesystems,
            )
        else:
            found[key] = known
    absent = roll.absent()
    there = {machine.name for machine in found.values()} if absent else set()
    for member in absent:
        if member.name in there:  # met since the roll was brought up to date
            continue
        tags = {name: value for name, _, value in (tag.partition("=") for tag in member.tags)}
        machine = Machine(
            member.name,
            member.generation,
            member.parsed_address,
            tags,
            state=roll.state(member, now),
            state_since_ns=roll.last_seen(member),
        )
        machine = machine._replace(
            host_responds=agent.is_port_closed(member.address),
            filesystems=tuple(read_filesystems(status, member.name)),
        )
        known = before.get(member.name, machine)
        # That clock has whole seconds only.
        found[member.name] = (
            known if known._replace(state_since_ns=machine.state_since_ns) == machine else machine
        )
    return found


def cluster_metrics(agent: Agent) -> tuple[Metric, ...]:
    """What the nodes of the cluster measure: each metric once, the built-in ones first.

    Those of one name and unit are the same metric. If nodes declare it differently, one that has an
    alarm stands for all.
    """
    return _declared(frozenset(each.about for each in agent.replica.latest.identities()))


@lru_cache(maxsize=2)  # it is asked every second, and descriptions rarely change
def _declared(descriptions: Collection[str]) -> tuple[Metric, ...]:
    found, order = (
        dict[tuple[str, str], Metric](),
        {metric.name: number for number, metric in enumerate(BUILT_IN)},
    )
    for about in sorted(descriptions):
        for metric in parse_description(about).metrics:
            other = found.get((metric.name, metric.unit))
            if other is None or other.alarm is None:
                found[metric.name, metric.unit] = metric
    return tuple(
        sorted(
            found.values(), key=lambda one: (order.get(one.name, len(order)), one.name, one.unit)
        )
    )


def describe_nodes(agent: Agent, name: str | None = None) -> list[Json]:
    """The members in the order of their names, or those of one `name`.

    {name, generation, address, behind, tags, release, version, age_seconds, state, state_seconds,
    self, metrics, filesystems, status_dropped}

    `release` is that of PrioMon, None if the node is too old to say it. `age_seconds` is the age of
    the newest sample, None if there is none. `state` is alive, suspect, dead or left, None without
    failure detection, and `state_seconds` its age, None for a node that was never anything else.
    Two nodes with one name are both listed.

    `cluster_metrics` are {value, unit, bound, scale, low, high, age_seconds, missing_seconds} by
    name. `low` and `high` are as in `error_interval`; `age_seconds` is the age of the sample that
    the value comes from. A metric that is no longer measured has none of the first, and
    `missing_seconds` says for how long; one that the node never measured is left out.

    `filesystems` are {path, size_bytes, used_bytes, percent, inodes_percent, metric}.
    `status_dropped` is the number of status entries, such as file systems, that the machine leaves
    out because of its quota.
    """
    now = agent.now_ns()
    found = [
        _described(agent, machine, now)
        | {
            "metrics": {of: _reading(each, now) for of, each in machine.readings.items()},
            "filesystems": [_filesystem(each) for each in machine.filesystems],
            "status_dropped": agent.node.stores.status.dropped(machine.name),
        }
        for machine in collect_machines(agent).values()
        if name in (None, machine.name)
    ]
    return sorted(found, key=lambda node: (node["name"], node["generation"]))


def _described(agent: Agent, machine: Machine, now: int) -> Json:
    """A machine without its values."""
    is_judged = agent.watch is not None or machine.state_since_ns is not None
    return {
        "name": machine.name,
        "generation": machine.generation,
        "address": str(local_address_of(machine.address)),
        "behind": describe_router(machine.address),
        "tags": dict(machine.tags),
        "release": machine.release,
        "version": machine.version,
        "age_seconds": (now - machine.sampled_at_ns) / SECOND if machine.version else None,
        "state": machine.state.name.lower() if is_judged else None,
        "state_seconds": None
        if machine.state_since_ns is None
        else (now - machine.state_since_ns) / SECOND,
        "self": (machine.name, machine.generation)
        == (agent.identity.name, agent.identity.generation),
    }


def _filesystem(filesystem: FileSystem) -> Json:
    return {
        "path": filesystem.mount,
        "size_bytes": filesystem.size,
        "used_bytes": filesystem.used,
        "percent": filesystem.percent,
        "inodes_percent": filesystem.inodes_percent,
        "metric": filesystem.metric or None,
    }


def _reading(reading: Reading, now: int) -> Json:
    """A metric with its newest value, as in `describe_nodes`."""
    metric, level, at = reading
    absent, age = level >= ABSENT, (now - at) / SECOND
    low, high = (None if absent else error_interval(metric, level)) or (None, None)
    return {
        "value": None if absent else finite_value(metric, level),
        "unit": metric.unit,
        "bound": metric.bound,
        "scale": metric.scale,
        "low": low,
        "high": high,
        "age_seconds": age,
        "missing_seconds": level - ABSENT + age if absent else None,
    }


def error_interval(metric: Metric, level: int) -> tuple[float, float] | None:
    """Where the true value of a published level lies if no publication is missed; None if its
    filter promises no bound.

    It ends at 100 %, unless the value itself is above that.
    """
    if not metric.keeps_bound:
        return None
    low, high = (
        finite_value(metric, level - STEPS_PER_BOUND),
        finite_value(metric, level + STEPS_PER_BOUND),
    )
    if metric.scale == "log" and level == STEPS_PER_BOUND:
        low = metric.floor  # what is at most that is a bound away
    if metric.unit == "%" and finite_value(metric, level) <= FULL_PERCENT:
        high = min(high, FULL_PERCENT)
    return low if metric.signed else max(low, 0.0), high


def finite_value(metric: Metric, level: int) -> float:
    """As `Metric.value`, but finite for every level that the wire can carry: JSON knows no
    infinity.
    """
    try:
        return max(-float_info.max, min(metric.value(level), float_info.max))
    except OverflowError:
        return float_info.max


def describe_agent(agent: Agent) -> Json:
    """The agent itself. `behind` is the router or firewall that lets nothing in to it but answers,
    None if there is none.

    `namesake` is the address of another node with its name, or None; `unready_reason` what it still
    waits for, or None; `find_problems` what keeps it from its peers. `opened_seconds` is the time
    since a key decrypted a datagram, None if it never did; the first of the `keys` encrypts.
    """
    now = agent.now_ns()
    return {
        "name": agent.identity.name,
        "generation": agent.identity.generation,
        "address": str(local_address_of(agent.identity.address)),
        "behind": describe_router(agent.identity.address),
        "namesake": None if agent.conflicting_node is None else str(agent.conflicting_node.address),
        "cluster": agent.cluster,
        "version": __version__,
        "uptime_seconds": (now - agent.started_ns) / SECOND,
        "nodes": len(collect_machines(agent)),
        "peers": len(agent.peers.list),
        "unresolved_seeds": [str(seed) for seed in agent.peers.unresolved],
        "unready": unready_reason(agent),
        "problems": [problem._asdict() for problem in find_problems(agent)],
        "keys": [
            {"id": key, "opened_seconds": None if then is None else (now - then) / SECOND}
            for key, then in agent.key_usage.items()
        ],
        "counters": dict(agent.counters),
    }


def describe_capacity(measured: Measured) -> Json:
    """A machine's memory, {used_bytes, size_bytes}, and `storage`, {path, used_bytes, size_bytes,
    percent} for each file system.

    `percent` is the share in use of its bytes, or of its inodes if those are scarcer.
    """
    disks = [
        {"path": one.path, "used_bytes": one.used, "size_bytes": one.size, "percent": one.percent}
        for one in measured.disks
    ]
    room = measured.memory or MemoryUsage(0, 0)
    return {"memory": {"used_bytes": room.used, "size_bytes": room.size}, "storage": disks}


def unready_reason(agent: Agent) -> str | None:
    """What the agent still waits for, None if it is ready.

    Peers do not matter: the first node of a cluster has none.
    """
    return None if agent.replica.versions[agent.replica.own] else "no local sample yet"


def explain_state(agent: Agent, name: str) -> Explanation | None:
    """Why a node is in its state, see why.py of the core; None without failure detection.

    It also has `answers` if the machine says that no agent runs there. Of a member that has not
    come back since this agent started there is little to tell.
    """
    if agent.watch is None:
        return None
    now, absent = agent.now_ns(), {member.name: member for member in agent.registry.absent()}
    if (member := absent.get(name)) is None:
        found, known = (
            reasons(agent.watch, name, now, agent.former_names),
            agent.replica.latest.current(name),
        )
        answers = (
            found["state"] == "dead"
            and known is not None
            and agent.is_port_closed(str(known.address))
        )
        return found | {"answers": True} if answers else found
    state, rule = (
        agent.registry.state(member, now),
        "it said goodbye" if member.away else "it has not come back",
    )
    return {
        "name": name,
        "generation": member.generation,
        "state": state.name.lower(),
        "incarnation": 0,
        "contacts": [],
        "rule": rule,
        "for_seconds": (now - agent.registry.last_seen(member)) / SECOND,
    }


def describe_query(agent: Agent, name: str, outcome: Outcome) -> Json:
    """How a read ended: {name, level, met, partial, latency_seconds, messages, version,
    age_seconds, from, metrics, responders}.

    `from` names the node that had these values, and `cluster_metrics` are as in `describe_nodes`.
    `responders` are the nodes that answered, in that order, as {name, version, age_seconds}.
    """
    replica, result, target = agent.replica, outcome.result, agent.replica.known(outcome.target)
    own = () if target is None else replica.values.identity(target).metrics
    held = [Reading(own[i], level, result.times[i]) for i, level in result.levels if i < len(own)]

    def called(key: int) -> str:
        return name_of(replica, key, agent.former_names)

    def age(sampled_at: int) -> float:
        return (outcome.ended - sampled_at) / SECOND

    return {
        "name": name,
        "level": str(outcome.level),
        "met": outcome.met,
        "partial": not outcome.met,
        "latency_seconds": (outcome.ended - outcome.began) / SECOND,
        "messages": outcome.messages,
        "version": result.version,
        "age_seconds": age(result.sampled_at),
        "from": called(result.key),
        "metrics": {each.metric.name: _reading(each, outcome.ended) for each in held},
        "responders": [
            {"name": called(one.key), "version": one.version, "age_seconds": age(one.sampled_at)}
            for one in outcome.answers
        ],
    }


def build_overview(agent: Agent, notices: Sequence[Json], exempt: Container[str] = ()) -> Json:
    """The cluster at a glance: {cluster, self, unix_seconds, headline, notices, metrics, nodes}.

    `headline` says in a sentence whether all is well. `notices` say what needs somebody, see
    `Alerts.notices`; their `severity` is "bad" or "warn". `cluster_metrics` are {name, unit, bound,
    scale, listed}, those of all nodes; a list of machines has room for the `listed` ones.
    `describe_nodes` are as in `describe_nodes` without generation and version, those first that
    need somebody. Their `severity` is also "fine", or "gone" for a node that is silent while this
    agent is cut off. A member that is missing is "warn" until its alert fires. `values` are [value,
    low, high] in the order of the metrics, or null for one that is not measured.
    """
    return OverviewTracker().changes_since(0, agent, notices, exempt)[1]


class OverviewTracker:
    """What has changed in the overview since a reader looked last. All readers share one memory, at
    whatever pace each of them reads.

    It counts its looks at the cluster as turns, and remembers in which one each node, the notices
    and the metrics changed last.
    """

    def __init__(self) -> None:
        self._turn = 0
        self._machines: Machines = {}
        self._nodes: dict[MachineKey, tuple[Machine, str, int]] = {}  # with the severity
        self._notices: tuple[Sequence[Json], int] = (), 0
        self._metrics: tuple[Sequence[Json], int] = (), 0

    def changes_since(
        self, turn: int, agent: Agent, notices: Sequence[Json], exempt: Container[str] = ()
    ) -> tuple[int, Json]:
        """What has changed since `turn`, and the turn to ask with next.

        That is the overview without its `cluster_metrics`, with `describe_nodes` and `notices` only
        if they are news. If `turn` is 0, a node has vanished or a metric has come or gone, it is
        all of the overview.
        """
        self._turn += 1
        self._machines, declared = collect_machines(agent, self._machines), cluster_metrics(agent)
        severities = _severities(agent, self._machines, notices, exempt)
        before, nodes = self._nodes, dict[MachineKey, tuple[Machine, str, int]]()
        for key, machine in self._machines.items():
            known = before.get(key)
            is_known = known is not None and known[0] is machine and known[1] == severities[key]
            nodes[key] = (
                known if known is not None and is_known else (machine, severities[key], self._turn)
            )
        self._nodes = nodes
        listed = _listed(agent, declared)
        shown = [
            {
                "name": one.name,
                "unit": one.unit,
                "bound": one.bound,
                "scale": one.scale,
                "listed": one.name in listed,
            }
            for one in declared
        ]
        if not before.keys() <= nodes.keys() or shown != self._metrics[0]:
            self._metrics = shown, self._turn
        ageless = [
            {name: content for name, content in notice.items() if name != "since_seconds"}
            for notice in notices
        ]
        if ageless != self._notices[0]:
            self._notices = ageless, self._turn
        turn = 0 if turn < self._metrics[1] else turn
        news = {
            "cluster": agent.cluster,
            "self": agent.identity.name,
            "unix_seconds": time.time(),
            "headline": _headline(agent, self._machines.values(), [*severities.values()], notices),
            "nodes": _rows(agent, [each for each in nodes.values() if each[2] > turn], declared),
        }
        news |= {"notices": [*notices]} if self._notices[1] > turn or not turn else {}
        return self._turn, news | ({} if turn else {"metrics": shown})


def _severities(
    agent: Agent, found: Machines, notices: Sequence[Json], exempt: Container[str]
) -> dict[MachineKey, str]:
    """Return the severity of each machine.

    The `exempt` ones are off, but no rule minds that, so they are "gone" and not counted.
    """
    now, is_cut_off, severities = agent.now_ns(), _is_cut_off(notices), dict[MachineKey, str]()
    worst = {
        notice["node"]: notice["severity"]
        for notice in sorted(notices, key=lambda notice: notice["severity"], reverse=True)
    }
    for key, machine in found.items():
        state, since = machine.state, machine.state_since_ns or 0
        severities[key] = worst.get(
            machine.name, "warn" if is_missed(state, since, now) else "fine"
        )
        if machine.name in exempt or (is_cut_off and state != State.ALIVE):
            severities[key] = "gone"
    return severities


def _is_cut_off(notices: Iterable[Json]) -> bool:
    return any(notice.get("rule") == CUT_OFF for notice in notices)


def _headline(
    agent: Agent, found: Iterable[Machine], severities: Sequence[str], notices: Iterable[Json]
) -> str:
    """Whether all is well, in a sentence.

    If most others are silent, it says only that, because then nobody knows how they are.
    """
    own = agent.identity.name, agent.identity.generation
    others = [
        machine.state
        for machine in found
        if (machine.name, machine.generation) != own and machine.state != State.LEFT
    ]
    alive, silent = others.count(State.ALIVE), others.count(State.SUSPECT)
    if len(others) > 1 and (silent > alive or _is_cut_off(notices)):
        return f"{agent.identity.name} reaches {alive or 'none'} of {len(others)} other machines"
    fine, count = severities.count("fine"), len(severities) - severities.count("gone")
    if count == 1:
        return "This machine is fine" if fine else "This machine needs you"
    if fine == count:
        return "Both machines are fine" if fine == 2 else f"All {fine} machines are fine"
    return f"{fine} of {count} machines {'is' if fine == 1 else 'are'} fine"


def _rows(
    agent: Agent, found: Iterable[tuple[Machine, str, int]], declared: Sequence[Metric]
) -> list[Json]:
    """Machines as in the overview, those first that need somebody."""
    now, rows = agent.now_ns(), []
    for machine, severity, _ in found:
        row = _described(agent, machine, now)
        del row["generation"], row["version"]
        for age in ("age_seconds", "state_seconds"):
            row[age] = None if row[age] is None else round(row[age], 1)
        readings = [machine.readings.get(metric.name) for metric in declared]
        values = [
            None
            if each is None or each.metric.unit != metric.unit
            else _value_and_interval(each.metric, each.level)
            for metric, each in zip(declared, readings, strict=True)
        ]
        rows.append(row | {"severity": severity, "values": values})
    return sorted(rows, key=lambda row: (SEVERITIES.index(row["severity"]), row["name"]))


@lru_cache(maxsize=4096)  # many nodes have the same values
def _value_and_interval(metric: Metric, level: int) -> Sequence[float | None] | None:
    """A published level as [value, low, high]."""
    if level >= ABSENT:
        return None
    low, high = error_interval(metric, level) or (None, None)
    return [
        None if each is None else float(f"{each:.{SIGNIFICANT_DIGITS}g}")
        for each in (finite_value(metric, level), low, high)
    ]


def _listed(agent: Agent, metrics: Sequence[Metric]) -> set[str]:
    """The metrics that a list of machines shows: the built-in ones, and of GPUs and what people
    declared those that most machines have.
    """
    listed = {metric.name for metric in BUILT_IN}
    special = {
        metric.name
        for metric in metrics
        if metric.name == GPU.name or standard_metric(metric.name) is None
    } - listed
    if special:
        known = agent.replica.latest.identities()
        counts = Counter[str]()
        for about, count in Counter(each.about for each in known).items():
            counts.update(
                {
                    metric.name: count
                    for metric in parse_description(about).metrics
                    if metric.name in special
                }
            )
        listed |= {name for name, count in counts.items() if 2 * count > len(known)}
    return listed

"""The summary of all machines that the web page and `priomon top` show, and its changes.

- `headline`: one sentence on the cluster's health.
- `notices`: the current problems, each with the `severity` "bad" or "warn".
- `metrics`: {name, unit, bound, scale, floor, listed}. The `listed` ones get a column.
- `nodes`: as in `describe_machine` but without generation and version, problems first. `values`
  has [value, low, high] or None for each metric. `severity` is one of `SEVERITIES`.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Container, Iterable, Mapping, Sequence
from functools import lru_cache
from typing import NamedTuple

from priomon_core.alerting.incidents import CUT_OFF
from priomon_core.cluster.live_nodes import is_missed
from priomon_core.metrics import ABSENT, BUILT_IN, GPU, Metric
from priomon_core.state.description import parse_description, standard_metric
from priomon_core.state.messages import State
from priomon_node.agent import Agent
from priomon_node.cluster.machines import (
    Machine,
    MachineKey,
    Machines,
    cluster_metrics,
    collect_machines,
    last_sample_time,
)
from priomon_node.cluster.readings import error_interval, error_limit, finite_value
from priomon_node.cluster.views import describe_machine
from priomon_node.runtime.types import Json

SIGNIFICANT_DIGITS = 5  # values in the overview are rounded to this precision
SEVERITIES = ("bad", "warn", "fine", "gone")  # in the order in which machines are listed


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
        if the list of metrics has changed. `exempt` names the machines that are down but that no
        alert rule covers.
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
            "unix_seconds": agent.unix_time(),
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
        last_sample = last_sample_time(agent, machine, now)
        values: list[Sequence[float | None] | None] = []
        for metric in metrics:
            reading = machine.readings.get(metric.name)
            if reading is None or reading.metric.unit != metric.unit:
                values.append(None)
            else:
                limit = error_limit(reading, last_sample)
                values.append(_value_and_interval(reading.metric, reading.level, limit))
        rows.append(row | {"values": values})
    return sorted(rows, key=lambda row: (SEVERITIES.index(row["severity"]), row["name"]))


@lru_cache(maxsize=4096)  # many machines have the same values
def _value_and_interval(metric: Metric, level: int, limit: float) -> Sequence[float | None] | None:
    """Convert a quantized value to a rounded [value, low, high], or to None if it is missing."""
    if level >= ABSENT:
        return None
    low, high = error_interval(metric, level, limit) or (None, None)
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
            "floor": metric.floor if metric.scale == "log" else None,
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

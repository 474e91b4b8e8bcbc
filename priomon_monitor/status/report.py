"""The facts that the public status page shows.

A `Report` is the boundary between the cluster and the public. Its only texts are those that an
admin wrote for publication: display names, their groups, the title and the notice. Everything else
is a state or a time, so no template can reveal a target, a machine or a reason.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Sequence
from enum import StrEnum
from itertools import chain, count
from typing import NamedTuple

from priomon_core.alerting.freshness import Standing
from priomon_core.alerting.incidents import Subject
from priomon_core.cluster.verdict import Status, Verdict
from priomon_monitor.alerts.cluster_outages import list_outages
from priomon_monitor.alerts.evaluation.evaluator import AlertEvaluator
from priomon_monitor.alerts.maintenance import Window, list_plans, silences_in_effect
from priomon_monitor.alerts.silences import Silence
from priomon_monitor.checks.alerts import CHECK
from priomon_monitor.checks.service import CheckService
from priomon_monitor.checks.uptime_record import Record
from priomon_monitor.settings.definitions import read_cluster_settings
from priomon_node.agent import Agent
from priomon_node.cluster.diagnosis import stuck_reason


class State(StrEnum):
    """The public state of a service. The members are ordered from worst to best."""

    DOWN = "down"
    DEGRADED = "degraded"
    UNKNOWN = "unknown"
    MAINTENANCE = "maintenance"
    OPERATIONAL = "operational"


class Service(NamedTuple):
    """A check that has a display name."""

    name: str
    group: str
    state: State
    record: Record
    maintenance: list[Window]


class Report(NamedTuple):
    """The content of the status page at the Unix time `now`."""

    now: float
    title: str
    notice: str
    services: list[Service]
    is_current: bool
    """False if the agent is starting or cut off. The state of every service is then unknown."""
    is_complete: bool
    """False if the agent cannot read some check's definition, which may be a public one."""
    unobserved: Sequence[tuple[int, int]] = ()
    """The start and end of each period in which the whole cluster was off."""


def build_report(
    agent: Agent, evaluator: AlertEvaluator, checks: CheckService, unix_now: float
) -> Report:
    """Return a report that shares no mutable data with the agent."""
    now = agent.now_ns()
    is_current = (
        agent.last_round is not None
        and stuck_reason(agent) is None
        and evaluator.freshness.standing(now) is Standing.CURRENT
    )
    verdicts = checks.verdicts() if is_current else {}
    all_windows = _list_windows(agent, unix_now)
    services: list[Service] = []
    for name, check in sorted(checks.catalog.definitions.items()):
        if not check.public:
            continue
        subject = Subject.of_cluster(CHECK, name)
        windows = [
            window
            for window, silences in all_windows.items()
            if evaluator.is_in_maintenance(subject, silences)
        ]
        state = _state_of(verdicts.get(name))
        is_in_maintenance = any(window.start <= unix_now for window in windows)
        is_in_maintenance = is_in_maintenance or checks.awaits_probe(name)
        if is_current and is_in_maintenance and state is not State.OPERATIONAL:
            state = State.MAINTENANCE
        record = checks.uptime.copy_record(name)
        # Each service needs a name of its own, for its badges and incidents.
        taken = {each.name for each in services if each.group == check.group}
        numbered = (f"{check.public} ({number})" for number in count(2))
        public = next(each for each in chain([check.public], numbered) if each not in taken)
        services.append(Service(public, check.group, state, record, windows))
    services.sort(key=lambda service: (service.group.casefold(), service.name.casefold()))
    settings = read_cluster_settings(agent.node.stores.config, now)
    return Report(
        unix_now,
        settings["status_title"],
        settings["status_notice"],
        services,
        is_current,
        is_complete=not checks.catalog.entries.unreadable(),
        unobserved=list_outages(agent.node.stores.incidents, now),
    )


def _list_windows(agent: Agent, unix_now: float) -> dict[Window, list[Silence]]:
    """Return the silences in effect and the next window of each plan, grouped by their times."""
    now = agent.now_ns()
    windows = defaultdict(list)
    plans = list_plans(agent.node.stores.config, now)
    zones = {plan.silence.key: plan.timezone for plan in plans}
    for silence in silences_in_effect(agent.node, now, unix_now):
        end = round((unix_now + silence.seconds) / 60) * 60  # the page shows whole minutes
        windows[Window(unix_now, end, zones.get(silence.key, "UTC"))].append(silence)
    for plan in plans:
        if (window := plan.window(unix_now)) and window.start > unix_now:
            windows[window].append(plan.silence)
    return windows


def _state_of(verdict: Verdict | None) -> State:
    """Return the state as visitors experience it. An expiring certificate does not affect them."""
    if verdict is None:
        return State.UNKNOWN
    if verdict.status is Status.DOWN:
        return State.DOWN
    if verdict.is_flaky or verdict.status is Status.PARTIAL:
        return State.DEGRADED
    if verdict.status is Status.UP:
        return State.DEGRADED if verdict.is_slow else State.OPERATIONAL
    return State.UNKNOWN

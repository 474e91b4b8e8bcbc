"""Alerts, rules, channels and silences as the HTTP API shows and accepts them."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

from priomon_core.cluster.incidents import (
    CUT_OFF,
    RecordState,
    open_incidents,
    parse_record,
    record_age,
)
from priomon_core.config import SECOND
from priomon_core.formatting import format_names
from priomon_node.alerts.evaluator import AlertEvaluator, subject_json
from priomon_node.alerts.filesystems import subject_of
from priomon_node.alerts.silences import Silence, active_silences
from priomon_node.machines import Json, Machine, cluster_metrics, collect_machines
from priomon_node.settings.rules import alarm_name, is_pattern, matches, severity_rank
from priomon_node.settings.values import suggest_name

if TYPE_CHECKING:
    from priomon_node.agent import Agent
    from priomon_node.alerts.dispatcher import Dispatcher
    from priomon_node.alerts.shared_config import SharedConfig

STATE_ORDER = ("firing", "pending", "resolved")


def list_alerts(agent: Agent, alerts: AlertEvaluator) -> list[Json]:
    """Return the alerts, worst first: {rule, node, subject, severity, state, reason, text,
    since_seconds, ended_seconds, silenced, told}.

    `ended_seconds` is None until an alert is resolved. `told` is {by, seconds} once a notification
    has been sent.
    """
    now = agent.now_ns()
    active, records = active_silences(agent.node, now), open_incidents(agent.node, now)
    names = agent.former_names | {each.key: each.name for each in agent.replica.latest.identities()}
    found = []
    for incident, alert in alerts.alerts.items():
        told = None
        if (record := records.get(incident)) is not None and parse_record(
            record
        ).state == RecordState.FIRING:
            told = {"by": names.get(record.writer), "seconds": record_age(record) / SECOND}
        entry: Json = {
            "rule": alert.rule.name,
            "node": alert.node,
            "subject": subject_json(alert.subject),
            "severity": alert.rule.severity,
            "state": alert.state,
            "reason": alert.reason.value,
            "text": alerts.describe(alert),
            "since_seconds": (now - alert.since) / SECOND,
            "ended_seconds": (now - alert.ended_at) / SECOND if alert.state == "resolved" else None,
            "silenced": alerts.is_silenced(incident, active),
            "told": told,
        }
        found.append(entry)
    return sorted(
        found,
        key=lambda each: (
            STATE_ORDER.index(each["state"]),
            -severity_rank(each["severity"]),
            each["since_seconds"],
        ),
    )


def list_rules(agent: Agent, alerts: AlertEvaluator, shared: SharedConfig) -> list[Json]:
    """Return the rules in order of precedence.

    `unmatched` has those of a rule's `nodes` that match no machine.
    """
    units = {metric.name: metric.unit for metric in cluster_metrics(agent)}
    names = [name for machine in collect_machines(agent).values() for name in machine.labels]
    return [
        {
            "rule": rule.name,
            "severity": rule.severity,
            "condition": rule.describe_condition(units.get(rule.metric, "")),
            "for_seconds": rule.wait,
            "nodes": [*rule.nodes],
            "unmatched": [pattern for pattern in rule.nodes if not matches([pattern], names)],
            "subjects": [*rule.subjects],
            "metric": rule.metric,
            "above": rule.above,
            "below": rule.below,
            "within_seconds": rule.within,
            "advice": rule.advice,
            "shared": any(rule is each for each in shared.rules.values()),
        }
        for rule in alerts.rules
    ]


def list_channels(messenger: Dispatcher, shared: SharedConfig) -> list[Json]:
    """Return the channels as in `Dispatcher.status`, with a `label` and an `id`, which is None for
    a channel of this machine only.
    """
    ids, channels = {channel: key for key, channel in shared.channels.items()}, messenger.channels
    return [
        status | {"id": ids.get(channel), "label": shared.label(channel)}
        for channel, status in zip(channels, messenger.status(channels), strict=True)
    ]


def list_silences(agent: Agent, node: str | None = None) -> list[Json]:
    """Return all silences, or those whose `nodes` match one machine: {nodes, subject, rule,
    seconds, reason}.
    """
    found = active_silences(agent.node, agent.now_ns())
    if node is not None:
        tags = [
            tag
            for machine in collect_machines(agent).values()
            if machine.name == node
            for tag in machine.labels[1:]
        ]
        found = [silence for silence in found if silence.covers(node, tags)]
    return [silence._asdict() for silence in found]


def find_typo(agent: Agent, alerts: AlertEvaluator, silence: Silence) -> str:
    """Return why a silence would match nothing, or an empty string. Patterns with wildcards are not
    checked.

    A mistyped silence would let a notification through during maintenance.
    """
    everyone = [*collect_machines(agent).values()]
    matching = [machine for machine in everyone if matches([silence.nodes], machine.labels)]
    if not matching and not is_pattern(silence.nodes):
        problem = (
            f"no machine has the tag {silence.nodes}"
            if "=" in silence.nodes
            else f"no machine is called {silence.nodes}"
        )
        if meant := suggest_name(
            silence.nodes, sorted({name for machine in everyone for name in machine.labels})
        ):
            return f"{problem}; did you mean {meant}?"
        return (
            f"{problem}; for a machine that will join later, "
            f"use a pattern such as '{silence.nodes}*'"
        )

    if silence.subject and matching and not is_pattern(silence.subject):
        subjects = _subjects(alerts, matching)
        if silence.subject not in subjects:
            known = (
                f"there are {format_names(subjects, 10)}"
                if subjects
                else "it reports none, so silence the whole machine"
            )
            return f"{silence.nodes} has no file system at {silence.subject}; {known}"

    rules = sorted({CUT_OFF, *(rule.name for rule in alerts.rules)})
    alarms = [
        alarm_name(metric.name) for metric in cluster_metrics(agent) if metric.alarm is not None
    ]
    if silence.rule and silence.rule not in (*rules, *alarms):
        return f"there is no rule {silence.rule}; expected one of {', '.join([*rules, *alarms])}"
    return ""


def _subjects(alerts: AlertEvaluator, among: Sequence[Machine]) -> list[str]:
    """Return the names of the parts that these machines have, or have alerts for."""
    names = {machine.name for machine in among}
    mounted = {
        subject_of(machine, filesystem).name
        for machine in among
        for filesystem in machine.filesystems
    }
    alerting = {
        alert.part.name
        for alert in alerts.alerts.values()
        if alert.part is not None and alert.node in names
    }
    return sorted(mounted | alerting)

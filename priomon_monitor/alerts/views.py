"""Builds the JSON for alerts, rules, channels and silences in the HTTP API."""

from __future__ import annotations

from collections.abc import Iterable, Sequence, Set
from operator import itemgetter

from priomon_core.alerting.incidents import CUT_OFF
from priomon_core.config import SECOND
from priomon_core.helpers.formatting import format_names
from priomon_core.metrics import CHECK_UNIT, STORAGE
from priomon_monitor.alerts.delivery.dispatcher import Dispatcher
from priomon_monitor.alerts.evaluation.evaluator import AlertEvaluator
from priomon_monitor.alerts.evaluation.filesystems import subject_of
from priomon_monitor.alerts.evaluation.limits import find_limits
from priomon_monitor.alerts.maintenance import list_plans, silences_in_effect
from priomon_monitor.alerts.notices import subject_json
from priomon_monitor.alerts.shared_config import SharedConfig
from priomon_monitor.alerts.silences import Silence
from priomon_monitor.alerts.wording import describe_end
from priomon_monitor.configuration.names import suggest_or
from priomon_node.agent import Agent
from priomon_node.cluster.machines import Machine, cluster_metrics, collect_machines
from priomon_node.runtime.types import Json
from priomon_node.settings.rules import (
    BUILT_IN_RULES,
    Rule,
    alarm_name,
    is_pattern,
    matches,
    severity_rank,
)

STATE_ORDER = ("firing", "pending", "resolved")
MAX_SUGGESTED_SUBJECTS = 10


def list_alerts(agent: Agent, evaluator: AlertEvaluator) -> list[Json]:
    """Return all alerts, the worst first.

    `ended_seconds` is None until an alert is resolved. `told` is None until a notification has been
    sent, and then {by, seconds}: the sender's name and the notification's age.
    """
    now = agent.now_ns()
    silences = evaluator.silences()
    evaluator.ledger.refresh(now)
    names = agent.former_names | {each.key: each.name for each in agent.replica.latest.identities()}
    entries = []
    for incident, alert in evaluator.alerts.items():
        notification = None
        if sent := evaluator.ledger.last_notification(incident):
            notification = {"by": names.get(sent.writer), "seconds": (now - sent.at) / SECOND}
        entry: Json = {
            "id": incident,
            "cause": evaluator.causes.root(incident),
            "rule": alert.rule.name,
            "node": alert.node,
            "subject": subject_json(alert.subject),
            "severity": alert.rule.severity,
            "state": alert.state,
            "reason": alert.reason.value,
            "text": evaluator.texts.describe(alert),
            "resolves": alert.resolve_condition,
            "since_seconds": (now - alert.since) / SECOND,
            "ended_seconds": (now - alert.ended_at) / SECOND if alert.state == "resolved" else None,
            "silenced": evaluator.is_silenced(incident, silences),
            "told": notification,
        }
        entries.append(entry)
    return sorted(entries, key=_worst_first)


def _worst_first(alert: Json) -> tuple[int, int, float]:
    state_rank = STATE_ORDER.index(alert["state"])
    return state_rank, -severity_rank(alert["severity"]), alert["since_seconds"]


def list_rules(agent: Agent, evaluator: AlertEvaluator, shared: SharedConfig) -> list[Json]:
    """Return the rules in order of precedence.

    `unmatched` lists the patterns in a rule's `nodes` that match no machine.
    """
    units = {metric.name: metric.unit for metric in cluster_metrics(agent)}
    machines = collect_machines(agent).values()
    labels = [label for machine in machines for label in machine.labels]
    return [
        {
            "rule": rule.name,
            "severity": rule.severity,
            "condition": rule.describe_condition(units.get(rule.metric, "")),
            "for_seconds": rule.wait,
            "nodes": list(rule.nodes),
            "unmatched": [pattern for pattern in rule.nodes if not matches([pattern], labels)],
            "subjects": list(rule.subjects),
            "metric": rule.metric,
            "above": rule.above,
            "below": rule.below,
            "resolve_at": rule.resolve_at,
            "resolves": _describe_ends(rule, machines),
            "within_seconds": rule.within,
            "average": rule.average,
            "advice": rule.advice,
            "keys": rule.applicable_keys,
            "shared": any(rule is shared_rule for shared_rule in shared.rules.values()),
            "default": rule in BUILT_IN_RULES,
        }
        for rule in evaluator.rules
    ]


def _describe_ends(rule: Rule, machines: Iterable[Machine]) -> str | None:
    """Describe where a rule's alerts resolve. That can depend on each machine's error bound."""
    if not rule.has_threshold or rule.within:
        return None
    metrics = {
        machine.readings[rule.metric].metric
        for machine in machines
        if rule.metric in machine.readings
        and (not rule.nodes or matches(rule.nodes, machine.labels))
    }
    ends = {
        " or ".join(describe_end(limit, metric.unit) for limit in find_limits(rule, metric))
        for metric in ({STORAGE} if rule.is_per_filesystem else metrics)
        if metric.unit != CHECK_UNIT
    }
    if len(ends) > 1:
        return f"{' or '.join(sorted(ends))}, depending on the machine"
    return next(iter(ends), None)


def list_channels(dispatcher: Dispatcher, shared: SharedConfig, is_admin: bool) -> list[Json]:
    """Return the result of `Dispatcher.status` for all channels, with further keys.

    They are `kind`, `label`, `filter`, `filter_text`, `quiet_hours`, `name`, `delivered_seconds`,
    and `id`, which is None for a channel that only this machine has.
    """
    ids = {channel: key for key, channel in shared.channels.items()}
    channels = dispatcher.channels
    return [
        {
            **status,
            "id": ids.get(channel),
            "kind": channel.name,
            "label": shared.label(channel),
            "filter": channel.filter.to_json(),
            "filter_text": str(channel.filter),
            "quiet_hours": channel.quiet_hours and str(channel.quiet_hours),
            "name": channel.given_name or None,
            "delivered_seconds": dispatcher.seconds_since_delivery(channel),
        }
        for channel, status in zip(channels, dispatcher.status(channels, is_admin), strict=True)
    ]


def list_silences(agent: Agent, node: str | None = None) -> Json:
    """Return {silences, maintenance}: what is muted now, and what is planned.

    With `node`, return only those that match this machine.
    """
    now, unix_now = agent.now_ns(), agent.unix_time()
    silences = silences_in_effect(agent.node, now, unix_now)
    plans = list_plans(agent.node.stores.config, now)
    if node is not None:
        machines = collect_machines(agent).values()
        tags = [tag for each in machines if each.name == node for tag in each.labels[1:]]
        silences = [silence for silence in silences if silence.covers(node, tags)]
        plans = [plan for plan in plans if plan.silence.covers(node, tags)]
    planned = [
        plan.silence._asdict()
        | {
            "id": plan.id,
            "at": plan.at,
            "cron": plan.cron or None,
            "timezone": plan.timezone,
            "starts_unix_seconds": window.start,
            "ends_unix_seconds": window.end,
            "is_active": window.start <= unix_now,
        }
        for plan in plans
        if (window := plan.window(unix_now))
    ]
    return {
        "silences": [silence._asdict() for silence in silences],
        "maintenance": sorted(planned, key=itemgetter("starts_unix_seconds", "nodes")),
    }


def find_typo(agent: Agent, evaluator: AlertEvaluator, silence: Silence) -> tuple[str, str] | None:
    """Return the field of a silence that matches nothing and the error message, or None.

    A mistyped silence would let notifications through during maintenance. Patterns with wildcards
    are not checked.
    """
    machines = list(collect_machines(agent).values())
    matching = [machine for machine in machines if matches([silence.nodes], machine.labels)]
    cluster_wide = {
        subject.name for subject in evaluator.observer.subjects() if subject.is_cluster_wide
    }
    cluster_wide |= _local_check_names(machines)
    if not matching and silence.nodes in cluster_wide:
        if silence.subject:
            return "subject", f"{silence.nodes} is not a machine; leave out {silence.subject}"
    elif not matching and not is_pattern(silence.nodes):
        return "nodes", _describe_unknown_machine(silence.nodes, machines, cluster_wide)

    if silence.subject and matching and not is_pattern(silence.subject):
        parts = _part_names(evaluator, matching)
        if silence.subject not in parts:
            if parts:
                hint = f"it has {format_names(parts, MAX_SUGGESTED_SUBJECTS)}"
            else:
                hint = "it reports no file systems, so silence the whole machine"
            if silence.subject.startswith("/"):
                return "subject", f"{silence.nodes} has no file system at {silence.subject}; {hint}"
            return (
                "subject",
                f"{silence.nodes} reports nothing called {silence.subject}; {hint}. The names of "
                f"healthy containers, units and disks are not shared; for one of those, write "
                f"'{silence.subject}*'",
            )

    rule_names = sorted({CUT_OFF, *(rule.name for rule in evaluator.rules)})
    for metric in cluster_metrics(agent):
        if metric.alarm is not None:
            rule_names.append(alarm_name(metric.name))
    if silence.rule and silence.rule not in rule_names:
        return "rule", f"there is no rule {silence.rule}; expected one of {', '.join(rule_names)}"
    return None


def _describe_unknown_machine(name: str, machines: Sequence[Machine], others: Set[str]) -> str:
    problem = f"no machine has the tag {name}" if "=" in name else f"no machine is called {name}"
    labels = sorted({label for machine in machines for label in machine.labels} | others)
    advice = f"for a machine that will join later, use a pattern such as '{name}*'"
    return f"{problem}; {suggest_or(name, labels, advice)}"


def _part_names(evaluator: AlertEvaluator, machines: Sequence[Machine]) -> list[str]:
    """Return the names of the mount points, containers, checks and other parts of `machines`.

    Healthy containers, units and disks are usually missing, because their names are not shared.
    A part that no longer exists is included if it still has an alert.
    """
    names = {machine.name for machine in machines}
    mounted = {
        subject_of(machine, filesystem).name
        for machine in machines
        for filesystem in machine.filesystems
    }
    with_alerts = {
        alert.part.name
        for alert in evaluator.alerts.values()
        if alert.part is not None and alert.node in names
    }
    others = {subject.name for subject in evaluator.observer.subjects() if subject.node in names}
    return sorted(mounted | with_alerts | others | _local_check_names(machines))


def _local_check_names(machines: Sequence[Machine]) -> set[str]:
    return {
        name
        for machine in machines
        for name, reading in machine.readings.items()
        if reading.metric.unit == CHECK_UNIT
    }

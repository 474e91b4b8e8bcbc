"""Defines alert rules, and parses them from the key `alerts` of a settings file.

All agents should have the same rules, because any of them may send a notification. The built-in
rules therefore need no settings. A settings file can change them and add new ones:

    alerts:
      memory_full: {above: 90, for: 10m}
      disk_filling: off
      disk_full: {subjects: /boot, severity: off}
      down:                                   # the first entry that matches a machine applies
        - {nodes: laptop-*, severity: off}
        - {nodes: db-*, advice: Call the database team.}
      long_queue: {metric: queue, above: 100, for: 10m}
"""

from __future__ import annotations

import re
import warnings
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from fnmatch import fnmatchcase
from typing import Any, Protocol

from priomon_core.alerting.episodes import SEVERITY_RANKS as SEVERITY_RANKS
from priomon_core.alerting.episodes import severity_rank as severity_rank
from priomon_core.alerting.incidents import DOWN as DOWN
from priomon_core.errors import FieldError, SettingError
from priomon_core.helpers.formatting import format_exact_duration, format_quantity
from priomon_core.metrics import CPU, MEMORY, STORAGE, Metric
from priomon_core.state.description import STORAGE_PREFIX
from priomon_core.state.identity import truncate_utf8
from priomon_node.settings.fields import DURATION, list_items
from priomon_node.settings.instance_names import matches_instance_name
from priomon_node.settings.rule_fields import RULE_FIELDS, read_severity
from priomon_node.settings.rule_fields import Severity as Severity
from priomon_node.settings.rule_fields import normalize_mount_point as normalize_mount_point
from priomon_node.settings.values import (
    RawValue,
    SettingsError,
    SettingWarning,
    read_keys,
    warn_unknown_name,
)

MINUTE = 60.0
HOUR = 3600.0
MAX_FORECAST = 24 * HOUR
# Rule names are part of the incident keys that nodes exchange, so they have to be short.
MAX_NAME_LENGTH = 40  # characters
MAX_METRIC_NAME_BYTES = 70  # for the metric in an `alarm` rule's name; a character can be 4 bytes
PERCENT_METRICS = (CPU.name, MEMORY.name, STORAGE.name)  # these never exceed 100%

NAME_PATTERN = re.compile(r"[a-z][a-z0-9_]*")


class HasLabels(Protocol):
    """A machine whose labels can be matched against the `nodes` patterns of a rule."""

    @property
    def labels(self) -> Sequence[str]:
        """The machine's name, followed by its tags as KEY=VALUE."""


@dataclass(frozen=True, slots=True)
class Rule:
    """An alert rule, which fires once its condition has held for `wait` seconds.

    The condition is that `metric` is at least `above` or at most `below`. With `within`, the
    condition is that the metric will reach `above` in that many seconds at its current rate.
    Without a threshold, the `alarm` value that each node declares for the metric applies. A rule
    without a metric is built in, and its name determines what it watches.

    With `average`, the rule fires once the mean of the last `wait` seconds reaches the threshold.
    An alert that has fired ends at `resolve_at`, by default one error bound from the threshold.
    """

    name: str
    severity: Severity = "warning"
    wait: float = 0.0
    metric: str = ""
    above: float | None = None
    below: float | None = None
    within: float | None = None
    nodes: tuple[str, ...] = ()  # patterns such as db-* or role=db; empty means all machines
    advice: str = ""  # appended to the notification
    subjects: tuple[str, ...] = ()  # patterns of mount points or other names; empty means all
    # The keys that the user set. All other fields have their defaults.
    explicit_keys: frozenset[str] = field(default=frozenset(), compare=False, repr=False)
    average: bool = False
    resolve_at: float | None = None

    def __str__(self) -> str:
        return f"{self.name} ({', '.join([self.severity, *self.nodes, *self.subjects])})"

    @property
    def scope(self) -> tuple[str, tuple[str, ...], tuple[str, ...]]:
        """The rule's (name, nodes, subjects), which identify it when it is changed or removed."""
        return self.name, tuple(sorted(set(self.nodes))), tuple(sorted(set(self.subjects)))

    @property
    def is_per_filesystem(self) -> bool:
        """Whether the rule applies to each file system separately.

        A rule on `storage` with `below` watches only the fullest file system.
        """
        return self.metric == STORAGE.name and self.above is not None and self.below is None

    @property
    def has_source(self) -> bool:
        """Whether a feature such as checks or heartbeats evaluates the rule as an `AlertSource`."""
        return not self.metric and self.name in SOURCE_RULE_NAMES

    @property
    def applicable_keys(self) -> list[str]:
        """The keys that have an effect on this rule, and so belong in a form for it."""
        if self.name == REMINDER and not self.metric:
            return ["for", "severity"]
        keys = ["metric", "above", "below", "within"] if self.metric else []
        keys += ["for", "severity", "advice"]
        if self.metric and not self.within and not self.is_per_filesystem:
            keys.append("average")
        if not self.within and (self.above is None) != (self.below is None):
            keys.append("resolve_at")
        if not (self.has_source and any(self.name == each.name for each in CLUSTER_RULES)):
            keys.append("nodes")
        if self.has_source or self.is_per_filesystem:
            keys.append("subjects")
        return keys

    def covers_subject(self, name: str) -> bool:
        """Return whether a pattern in `subjects` matches a name."""
        if self.name in (CONTAINER_FAILING, UNIT_FAILING, SERVICE_UNSTABLE, HEALTH_UNKNOWN):
            return matches_service(self.subjects, name)
        return matches(self.subjects, [name])

    def explicit_settings(self) -> dict[str, str | list[str]]:
        """Return the keys that the user set, with values that `read_rule` accepts."""
        keys: dict[str, str | list[str]] = {}
        for key in sorted(self.explicit_keys):
            value = RULE_FIELDS[key].get(self)
            if isinstance(value, tuple):
                keys[key] = list(value)
            elif RULE_FIELDS[key].type is DURATION:
                keys[key] = f"{value:f}".rstrip("0").rstrip(".") + "s"
            else:
                keys[key] = str(value)
        return keys

    def describe_condition(self, unit: str) -> str:
        """Return the condition in words. `unit` is the unit of the metric."""
        if not self.metric:
            return CONDITION_TEXTS[self.name]
        if not self.has_threshold:
            return f"{self.metric} reaches its alarm threshold"
        limits = [
            f"{format_quantity(limit, unit).strip()} or {side}"
            for limit, side in ((self.above, "above"), (self.below, "below"))
            if limit is not None
        ]
        if self.within:
            horizon = format_exact_duration(self.within)
            return f"{self.metric} will be {limits[0]} within {horizon} at its current rate"
        return f"{self.metric} {'averages' if self.average else 'is'} {', or '.join(limits)}"

    @property
    def has_threshold(self) -> bool:
        """Whether the rule sets `above` or `below`."""
        return self.above is not None or self.below is not None

    @property
    def is_shown_while_pending(self) -> bool:
        """Whether the web page shows the alert while it is pending, before it fires.

        A full disk, full memory or a crossed alarm threshold is a problem immediately, whereas a
        busy CPU is not. A metric that cannot be measured is shown too, because the machine's health
        is then unknown.
        """
        if self.name == NOT_MEASURED:
            return True
        if self.within or not self.metric:
            return False
        return self.metric in (STORAGE.name, MEMORY.name) or not self.has_threshold


AWAY = "away"
NOT_MEASURED = "not_measured"
SAME_NAME = "same_name"
ALARM = "alarm"
REMINDER = "reminder"  # raises no alert; its wait time is the interval between reminders
CONTAINER_FAILING = "container_failing"
UNIT_FAILING = "unit_failing"
SERVICE_UNSTABLE = "service_unstable"
ARRAY_DEGRADED = "array_degraded"
DISK_DEFECTS = "disk_defects"
HEALTH_UNKNOWN = "health_unknown"
STATE_FAILING = "state_failing"
CHANNEL_FAILING = "channel_failing"
CLOCK_WRONG = "clock_wrong"
DATA_BUDGET = "data_budget"
CLUSTER_DOWN = "cluster_down"

# The rules about an agent's own problems; see alerts/own_problems.py.
AGENT_RULES: dict[Rule, str] = {
    Rule(STATE_FAILING, wait=5 * MINUTE): "an agent cannot read or save its state",
    Rule(CLOCK_WRONG, wait=5 * MINUTE): "a machine's clock differs from the others by a minute",
    Rule(DATA_BUDGET): "a machine uses its data budget too fast, and saves data",
}

# The rules that alert sources evaluate, each with its condition in words. These are about the parts
# of a machine, such as its containers.
PART_RULES: dict[Rule, str] = {
    Rule(CONTAINER_FAILING): "a container is unhealthy, has crashed or is in a crash loop",
    Rule(UNIT_FAILING): "a systemd unit has failed or is in a crash loop",
    Rule(SERVICE_UNSTABLE, wait=5 * MINUTE): "a container or systemd unit has a warning",
    Rule(ARRAY_DEGRADED, "critical"): "a RAID array, ZFS pool or btrfs file system is damaged",
    Rule(DISK_DEFECTS, "critical"): "a disk's SMART data shows defects",
    Rule(HEALTH_UNKNOWN, wait=15 * MINUTE): "containers, units or disks can no longer be checked",
    Rule("local_check_flaky", wait=5 * MINUTE): "a local check fails intermittently",
    Rule("local_certificate_expires", wait=MINUTE): "a local check's certificate expires soon",
    **AGENT_RULES,
}

# These are about subjects that belong to no machine, such as checks.
CLUSTER_RULES: dict[Rule, str] = {
    Rule("check_down", "critical"): "a shared check fails on a majority of its machines",
    Rule("check_partial", "warning", 10 * MINUTE): "a shared check fails on some of its machines",
    Rule("check_unknown", "warning", 5 * MINUTE): "too few machines can run a shared check",
    Rule("check_flaky", "warning", 5 * MINUTE): "a shared check fails intermittently",
    Rule("check_slow", "warning", 5 * MINUTE): "a shared check takes longer than its `slow` limit",
    Rule("certificate_expiring", "warning", MINUTE): "a shared check's certificate expires soon",
    Rule("no_internet", "critical", 30.0): "no public target of any check answers a location",
    Rule("dns_failing", "critical", 30.0): "the machines in a location cannot look up names",
    Rule("heartbeat_failed", "critical"): "a scheduled job reports a failure",
    # The wait gives an agent time to fetch a ping that it has missed.
    Rule("heartbeat_late", "critical", 10.0): "a scheduled job has not reported in time",
    Rule(CHANNEL_FAILING, wait=MINUTE): "no agent can deliver a channel's notifications",
    Rule(CLUSTER_DOWN, "critical", MINUTE): "all permanent machines were off at the same time",
}
SOURCE_RULE_NAMES = frozenset(rule.name for rule in (*PART_RULES, *CLUSTER_RULES))
# A rule follows the user's changes to its parent, and silences of the parent cover it.
PARENT_RULES = {"dns_failing": "no_internet"}

CONDITION_TEXTS = {  # for the rules without a metric
    DOWN: "a machine is unreachable",
    AWAY: "a machine was stopped and has not come back",
    NOT_MEASURED: "a machine cannot measure one of its metrics",
    SAME_NAME: "two machines have the same name",
    ALARM: "a check fails, or a metric reaches its alarm threshold",
    REMINDER: "alerts are still firing; each channel gets a list of them",
    **{rule.name: text for rule, text in (PART_RULES | CLUSTER_RULES).items()},
}

BUILT_IN_RULES = (
    Rule(DOWN, "critical"),
    Rule(AWAY, "warning", 10 * MINUTE),
    Rule("disk_full", "critical", 5 * MINUTE, "storage", above=95),
    Rule("disk_filling", "warning", 10 * MINUTE, "storage", above=100, within=12 * HOUR),
    Rule("memory_full", "warning", 5 * MINUTE, "memory", above=95),
    Rule(ALARM, "warning", MINUTE),
    Rule(NOT_MEASURED, "warning", 5 * MINUTE),
    Rule(SAME_NAME, "warning", MINUTE),
    *PART_RULES,
    *CLUSTER_RULES,
    Rule(REMINDER, "warning", 24 * HOUR),
)


def group_rules(rules: Iterable[Rule], metrics: Sequence[Metric]) -> dict[str, list[Rule]]:
    """Group rules by name, in order of precedence, and drop those whose metric is not in `metrics`.

    The rule `alarm` is expanded into one rule for each metric that has an alarm threshold. The
    rules of alert sources are left out.
    """
    names = {metric.name for metric in metrics}
    grouped: dict[str, list[Rule]] = {}
    for rule in rules:
        if rule.has_source or (rule.name == REMINDER and not rule.metric):
            continue
        if rule.name == ALARM:
            for metric in metrics:
                if metric.alarm is not None:
                    name = alarm_name(metric.name)
                    alarm_rule = replace(rule, name=name, metric=metric.name)
                    grouped.setdefault(name, []).append(alarm_rule)
        elif not rule.metric or rule.metric in names:
            grouped.setdefault(rule.name, []).append(rule)
    return grouped


def is_watched(metric: Metric, rules: Iterable[Rule]) -> bool:
    """Return whether any of the rules has its own threshold for a metric."""
    names = {metric.name}
    if metric.name.startswith(STORAGE_PREFIX):
        names.add(STORAGE.name)
    return any(rule.metric in names and rule.has_threshold for rule in rules)


def alarm_name(metric: str) -> str:
    """Return the name of the `alarm` rule for one metric, such as "temperature_alarm"."""
    return f"{truncate_utf8(metric[:MAX_NAME_LENGTH], MAX_METRIC_NAME_BYTES)}_{ALARM}"


def is_pattern(name: str) -> bool:
    """Return whether a name contains a wildcard."""
    return any(character in name for character in "*?[")


def matches(patterns: Iterable[str], names: Sequence[str]) -> bool:
    """Return whether any pattern matches any of the names.

    A name always matches an identical pattern, even if it contains brackets.
    """
    return any(
        name == pattern or fnmatchcase(name, pattern) for pattern in patterns for name in names
    )


def matches_service(patterns: Sequence[str], name: str) -> bool:
    """Return whether any pattern matches a container or unit, or the name of an instance of it."""
    return matches(patterns, [name]) or any(matches_instance_name(each, name) for each in patterns)


def rule_for(machine: HasLabels, candidates: Iterable[Rule], subject: str = "") -> Rule | None:
    """Return the first rule that matches a machine, or its part with the name `subject`.

    Return None if no rule matches, or if the matching rule is switched off.
    """
    for rule in candidates:
        if rule.nodes and not matches(rule.nodes, machine.labels):
            continue
        if rule.subjects and not (subject and rule.covers_subject(subject)):
            continue
        return None if rule.severity == "off" else rule
    return None


def rules_for(machine: HasLabels, rules: Mapping[str, Sequence[Rule]]) -> dict[str, Rule]:
    """Return the rules that apply to a machine as a whole, by name.

    A machine that is exempt from the `down` rule is also exempt from the `away` rule, unless that
    rule sets `nodes` or `severity` explicitly.
    """
    chosen = {name: rule for name, each in rules.items() if (rule := rule_for(machine, each))}
    is_exempt_from_down = DOWN in rules and DOWN not in chosen
    away = chosen.get(AWAY)
    if is_exempt_from_down and away is not None:
        is_customized = away.metric or away.nodes or "severity" in away.explicit_keys
        if not is_customized:
            del chosen[AWAY]
    return chosen


KEY_READERS = {key: field.parse for key, field in RULE_FIELDS.items()}


def read_rules(raw: RawValue) -> tuple[Rule, ...]:
    """Parse the setting `alerts`, and return its rules followed by the built-in ones.

    Raises a `SettingsError` that lists every mistake.
    """
    if not isinstance(raw.value, dict):
        expected = "expected a mapping of rule names to rules, in a settings file"
        raise SettingsError([f"{raw.location}: alerts: {expected}"])
    problems: list[str] = []
    built_in = {rule.name: rule for rule in BUILT_IN_RULES}
    rules = []
    for name, value in raw.value.items():
        for entry in list_items(value):
            location = f"{entry.location}: alerts.{name}"
            try:
                if name in built_in or _defines_condition(name, entry):
                    rules.append(read_rule(name, entry))
                else:  # a typo, or a change to a built-in rule of a later release
                    warn_unknown_name(name, built_in, location, "such rule")
            except SettingsError as error:
                problems += error.problems
            except SettingError as error:
                problems.append(f"{location}: {error}")
    if problems:
        raise SettingsError(problems)
    return (*rules, *BUILT_IN_RULES)


def read_rule(name: str, entry: RawValue) -> Rule:
    """Parse one rule, and issue a `SettingWarning` if it can never fire.

    Raises `SettingsError` for invalid keys, and `SettingError` for an invalid combination of keys.
    """
    rule = _build_rule(name, entry)
    if rule.subjects and "subjects" not in rule.applicable_keys:
        raise FieldError(
            "subjects",
            "only a rule with `above` on the metric storage can be limited to some file systems",
        )
    if rule.nodes and rule.has_source and "nodes" not in rule.applicable_keys:
        raise FieldError("nodes", "this rule is not about machines; use `subjects` to limit it")
    if rule.average and "average" not in rule.applicable_keys:
        raise FieldError(
            "average", "this needs a threshold on a metric other than storage, and no `within`"
        )
    if rule.average and not rule.wait:
        raise FieldError("for", "an average needs a period, such as 5m")
    _validate_resolve_at(rule)
    if name == REMINDER and not rule.metric and (rule.nodes or rule.wait < MINUTE):
        problem = "reminders cover all machines, and `for` must be at least 1 min"
        raise FieldError("nodes" if rule.nodes else "for", problem)
    if warning := describe_unreachable_threshold(rule):
        warnings.warn(f"{entry.location}: alerts.{name}.{warning}", SettingWarning, stacklevel=2)
    return rule


def _validate_resolve_at(rule: Rule) -> None:
    if rule.resolve_at is None:
        return
    if "resolve_at" not in rule.applicable_keys:
        raise FieldError("resolve_at", "this needs either `above` or `below`, and no `within`")
    found = f"found {rule.resolve_at:.12g}"
    if rule.above is not None and rule.resolve_at > rule.above:
        raise FieldError("resolve_at", f"expected at most `above` ({rule.above:.12g}), {found}")
    if rule.below is not None and rule.resolve_at < rule.below:
        raise FieldError("resolve_at", f"expected at least `below` ({rule.below:.12g}), {found}")


def describe_unreachable_threshold(rule: Rule) -> str | None:
    """Return a warning if a rule's metric or forecast can never reach its threshold."""
    if rule.metric in PERCENT_METRICS and rule.above is not None and rule.above > 100:
        problem = f"{rule.metric} is never above 100%, so this rule never fires"
        return f"above: {problem}; use off to disable it"
    if rule.within and rule.within > MAX_FORECAST:
        return "within: a forecast looks at most 24h ahead"
    return None


def _build_rule(name: str, entry: RawValue) -> Rule:
    keys = _parse_keys(name, entry)
    fields = RULE_FIELDS.to_arguments(keys)
    fields["explicit_keys"] = frozenset(keys)
    built_in = next((rule for rule in BUILT_IN_RULES if rule.name == name), None)
    # Earlier releases had no built-in rules with these names, so users may have their own.
    is_custom = "metric" in keys and (name in (AWAY, REMINDER) or name in SOURCE_RULE_NAMES)
    if built_in is not None and not is_custom:
        threshold_keys = [key for key in keys if key in ("metric", "above", "below", "within")]
        if threshold_keys and not built_in.metric:
            raise SettingError(
                f"{', '.join(threshold_keys)}: this rule has no threshold; "
                "it accepts only the keys `for`, `nodes`, `severity` and `advice`"
            )
        return replace(built_in, **fields)

    if not NAME_PATTERN.fullmatch(name) or len(name) > MAX_NAME_LENGTH:
        raise FieldError(
            "rule",
            f"expected a name of up to {MAX_NAME_LENGTH} lowercase letters, digits and underscores",
        )
    rule = Rule(name, **fields)
    if not rule.metric or not rule.has_threshold:
        names = ", ".join(each.name for each in BUILT_IN_RULES)
        problem = "a custom rule needs `metric`, and `above` or `below`"
        if rule.metric:
            raise FieldError("above", problem)
        raise FieldError("metric", f"{problem}; the built-in rules are {names}")
    if rule.within is not None and rule.above is None:
        raise FieldError(
            "above",
            "`within` needs `above`, because it predicts when the value will reach that threshold",
        )
    return rule


def _defines_condition(name: str, entry: RawValue) -> bool:
    return not _parse_keys(name, entry).keys().isdisjoint({"metric", "above", "below"})


def _parse_keys(name: str, entry: RawValue) -> dict[str, Any]:
    """Return the parsed keys of a rule entry. A plain string is shorthand for `severity`."""
    if isinstance(entry.value, str):
        return {"severity": read_severity(entry)}
    if not isinstance(entry.value, dict):
        raise SettingError("expected the rule's settings, such as 'for: 10m', or the word off")
    return read_keys(entry.value, KEY_READERS, f"alerts.{name}")

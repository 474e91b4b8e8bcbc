"""Alert rules: what is watched, at which threshold, for how long, and on which machines.

All agents should have the same rules, because any of them may send a notification. So the built-in
rules need no settings. The key `alerts` of a settings file changes them and adds new ones:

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
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from fnmatch import fnmatchcase
from typing import TYPE_CHECKING, Any, Literal, get_args

from priomon_core.cluster.incidents import DOWN as DOWN
from priomon_core.errors import SettingError
from priomon_core.formatting import format_duration, format_quantity
from priomon_core.identity import truncate_utf8
from priomon_core.metrics import CPU, MEMORY, STORAGE, Metric
from priomon_node.settings.values import (
    RawValue,
    SettingsError,
    SettingWarning,
    one_of,
    parse_duration,
    parse_number,
    parse_text,
    read_keys,
    warn_unknown_name,
)

if TYPE_CHECKING:
    from priomon_node.machines import Machine

Severity = Literal["critical", "warning", "off"]
MINUTE, HOUR = 60.0, 3600.0
MAX_NAME_LENGTH = 40  # characters of a rule's name, which travels between nodes,
MAX_METRIC_NAME_BYTES = 70  # and bytes of a metric's name in it: a letter may take four
PERCENT_METRICS = (CPU.name, MEMORY.name, STORAGE.name)  # of a whole, so at most 100 %

NAME_PATTERN = re.compile(r"[a-z][a-z0-9_]*")
read_severity = one_of(*get_args(Severity))
SEVERITY_RANKS = {"critical": 2, "warning": 1}


def severity_rank(severity: str) -> int:
    """Return a number that is higher for a worse severity."""
    return SEVERITY_RANKS.get(severity, 0)


@dataclass(frozen=True, slots=True)
class Rule:
    """Fires for a node once its condition has held for `wait` seconds.

    The condition is that `metric` is at least `above` or at most `below`; with `within`, that it
    will reach `above` in so many seconds if it goes on as before. Without either limit, the one
    that counts is the alarm that each node declares for its metric. A rule without a metric is
    built in, and its name says what it watches. `nodes` are patterns of names, such as db-*, or of
    tags, such as role=db; without any, the rule is for all nodes. `subjects` are patterns of mount
    points that limit a rule on storage to some file systems. `advice` ends the message. `written`
    has the keys that the user set; the other fields have their defaults.

    A value that has reached a limit counts as past it until it has come back by its metric's bound,
    also while the alert is pending.
    """

    name: str
    severity: Severity = "warning"
    wait: float = 0.0
    metric: str = ""
    above: float | None = None
    below: float | None = None
    within: float | None = None
    nodes: tuple[str, ...] = ()
    advice: str = ""
    subjects: tuple[str, ...] = ()
    explicit_keys: frozenset[str] = field(default=frozenset(), compare=False, repr=False)

    def __str__(self) -> str:
        return f"{self.name} ({', '.join([self.severity, *self.nodes, *self.subjects])})"

    @property
    def scope(self) -> tuple[str, tuple[str, ...], tuple[str, ...]]:
        """The name, nodes and subjects. Setting a rule with the same scope changes this one."""
        return self.name, tuple(sorted(set(self.nodes))), tuple(sorted(set(self.subjects)))

    @property
    def is_per_filesystem(self) -> bool:
        """Whether each file system is judged on its own.

        A rule with `below` keeps watching the fullest one.
        """
        return self.metric == STORAGE.name and self.above is not None and self.below is None

    def explicit_settings(self) -> dict[str, str | list[str]]:
        """Return the keys that the user set, with values that `read_rule` accepts."""
        keys: dict[str, str | list[str]] = {}
        for key in sorted(self.explicit_keys):
            value = getattr(self, FIELD_BY_KEY.get(key, key))
            if isinstance(value, tuple):
                keys[key] = list(value)
            elif KEY_READERS[key] is parse_duration:
                keys[key] = f"{value:f}".rstrip("0").rstrip(".") + "s"
            else:
                keys[key] = str(value)
        return keys

    def describe_condition(self, unit: str) -> str:
        """What must hold, in words; `unit` is that of the metric."""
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
            return (
                f"{self.metric} will be {limits[0]} within {format_duration(self.within)} at its "
                "current rate"
            )
        return f"{self.metric} is {', or '.join(limits)}"

    @property
    def has_threshold(self) -> bool:
        """Whether it has limits of its own."""
        return self.above is not None or self.below is not None

    @property
    def is_shown_while_pending(self) -> bool:
        """Whether something is wrong at once, and only messages wait: with a full disk or an alarm,
        not with a busy processor.
        """
        return (
            not self.within
            and bool(self.metric)
            and (self.metric in (STORAGE.name, MEMORY.name) or not self.has_threshold)
        )


AWAY = "away"
NOT_MEASURED = "not_measured"
SAME_NAME = "same_name"
ALARM = "alarm"
CONDITION_TEXTS = {  # of the rules without a metric
    DOWN: "a machine is unreachable",
    AWAY: "a machine was stopped and has not come back",
    NOT_MEASURED: "a machine cannot measure one of its metrics",
    SAME_NAME: "two machines have the same name",
    ALARM: "a check fails, or a metric reaches its alarm threshold",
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
)


def group_rules(rules: Iterable[Rule], metrics: Sequence[Metric]) -> dict[str, list[Rule]]:
    """The rules by name, without those of other metrics. Of each list, the first rule that concerns
    a node is in force there.

    `ALARM` becomes a rule for each metric that has an alarm.
    """
    names = {metric.name for metric in metrics}
    grouped: dict[str, list[Rule]] = {}
    for rule in rules:
        if rule.name == ALARM:
            for metric in metrics:
                if metric.alarm is not None:
                    name = alarm_name(metric.name)
                    grouped.setdefault(name, []).append(
                        replace(rule, name=name, metric=metric.name)
                    )
        elif not rule.metric or rule.metric in names:
            grouped.setdefault(rule.name, []).append(rule)
    return grouped


def alarm_name(metric: str) -> str:
    """Return the name that the rule `alarm` has for one metric."""
    return f"{truncate_utf8(metric[:MAX_NAME_LENGTH], MAX_METRIC_NAME_BYTES)}_{ALARM}"


def is_pattern(name: str) -> bool:
    """Return whether a name contains a wildcard."""
    return any(character in name for character in "*?[")


def matches(patterns: Iterable[str], names: Sequence[str]) -> bool:
    """Return whether any pattern matches any of the names.

    A name with brackets also matches itself.
    """
    return any(
        name == pattern or fnmatchcase(name, pattern) for pattern in patterns for name in names
    )


def rule_for(machine: Machine, entries: Iterable[Rule], subject: str = "") -> Rule | None:
    """Return the first of the entries that matches a machine, or one `subject` on it.

    Return None if none does, or if it is off.
    """
    for rule in entries:
        if rule.nodes and not matches(rule.nodes, machine.labels):
            continue
        if rule.subjects and not (subject and matches(rule.subjects, [subject])):
            continue
        return None if rule.severity == "off" else rule
    return None


def rules_for(machine: Machine, rules: Mapping[str, Sequence[Rule]]) -> dict[str, Rule]:
    """Return the rules that apply to a machine as a whole, by name.

    A machine that is exempt from `down` is also exempt from `away`, unless the entry for `away`
    names machines or a severity.
    """
    chosen = {
        name: rule
        for name, entries in rules.items()
        if (rule := rule_for(machine, entries)) is not None
    }
    away = chosen.get(AWAY)
    if (
        DOWN in rules
        and DOWN not in chosen
        and away is not None
        and not (away.metric or away.nodes or "severity" in away.explicit_keys)
    ):
        del chosen[AWAY]
    return chosen


def normalize_mount_point(path: str) -> str:
    """Return a path without the trailing slash that a shell's completion adds."""
    return path.rstrip("/") or path[:1]


def _patterns(written: RawValue) -> tuple[str, ...]:
    patterns = (
        [parse_text(each) for each in written.value]
        if isinstance(written.value, list)
        else parse_text(written).split(",")
    )
    return tuple(pattern.strip() for pattern in patterns if pattern.strip())


KEY_READERS: dict[str, Callable[[RawValue], Any]] = {
    "metric": parse_text,
    "above": parse_number,
    "below": parse_number,
    "within": parse_duration,
    "for": parse_duration,
    "nodes": _patterns,
    "subjects": lambda written: tuple(
        normalize_mount_point(pattern) for pattern in _patterns(written)
    ),
    "severity": read_severity,
    "advice": parse_text,
}


FIELD_BY_KEY = {"for": "wait"}  # of `Rule`, where they have other names than the keys


def read_rules(written: RawValue) -> tuple[Rule, ...]:
    """All rules: those of the file, then the built-in ones.

    Raises `SettingsError` with every mistake.
    """
    if not isinstance(written.value, dict):
        raise SettingsError(
            [
                (
                    f"{written.location}: alerts: expected names of rules with their keys, "
                    "in a settings file"
                )
            ]
        )
    problems: list[str] = []
    built_in = {rule.name: rule for rule in BUILT_IN_RULES}
    rules = []
    for name, value in written.value.items():
        for entry in value.value if isinstance(value.value, list) else [value]:
            try:
                if name in built_in or _keys(name, entry).keys() & {"metric", "above", "below"}:
                    rules.append(read_rule(name, entry))
                else:  # nobody's own rule, but a change of one that this release has not
                    warn_unknown_name(
                        name, built_in, f"{entry.location}: alerts.{name}", "such rule"
                    )
            except SettingsError as error:
                problems += error.problems
            except SettingError as error:
                problems.append(f"{entry.location}: alerts.{name}: {error}")
    if problems:
        raise SettingsError(problems)
    return (*rules, *BUILT_IN_RULES)


def read_rule(name: str, entry: RawValue) -> Rule:
    """One rule. Raises `SettingsError` with every mistake in its keys, `SettingError` if it is
    wrong as a whole.

    One that can never fire gives a `SettingWarning`.
    """
    rule = _read_rule(name, entry)
    if rule.subjects and not rule.is_per_filesystem:
        raise SettingError(
            "subjects: only a rule with `above` on the metric storage can be limited to some file "
            "systems"
        )
    if rule.metric in PERCENT_METRICS and rule.above is not None and rule.above > 100:
        text = (
            f"{rule.metric} is never above 100 %, so this rule never fires; use off to disable it"
        )
        warnings.warn(
            f"{entry.location}: alerts.{name}.above: {text}", SettingWarning, stacklevel=2
        )
    return rule


def _read_rule(name: str, entry: RawValue) -> Rule:
    keys = _keys(name, entry)
    known = next((rule for rule in BUILT_IN_RULES if rule.name == name), None)
    fields = {FIELD_BY_KEY.get(key, key): value for key, value in keys.items()}
    fields["explicit_keys"] = frozenset(keys)
    is_own_away = name == AWAY and "metric" in keys  # 0.1.0 had no built-in rule of this name
    if known is not None and not is_own_away:
        if not known.metric and (
            foreign := [key for key in keys if key in ("metric", "above", "below", "within")]
        ):
            raise SettingError(
                f"{', '.join(foreign)}: this rule has no limit; expected for, nodes, "
                "severity or advice"
            )
        return replace(known, **fields)
    if not NAME_PATTERN.fullmatch(name) or len(name) > MAX_NAME_LENGTH:
        raise SettingError(
            f"expected a name of up to {MAX_NAME_LENGTH} small letters, digits and underscores"
        )
    rule = Rule(name, **fields)
    if not rule.metric or not rule.has_threshold:
        built_in = ", ".join(each.name for each in BUILT_IN_RULES)
        raise SettingError(
            "a rule of your own needs a metric, and above or below; "
            f"the built-in rules are {built_in}"
        )
    if rule.within is not None and rule.above is None:
        raise SettingError("`within` predicts when a value reaches `above`, so it needs that key")
    return rule


def _keys(name: str, entry: RawValue) -> dict[str, Any]:
    """What an entry sets, which may be a severity alone."""
    if isinstance(entry.value, str):
        return {"severity": read_severity(entry)}
    if not isinstance(entry.value, dict):
        raise SettingError("expected keys such as 'for: 10m', or off")
    return read_keys(entry.value, KEY_READERS, f"alerts.{name}")

"""Parses the `metrics` key of a settings file, which adjusts metrics and declares custom ones.

    metrics:
      cpu: {bound: 10}      # changes a built-in metric
      gpu: {}               # turns a detected metric on
      inlet:                # declares a custom metric
        unit: °C
        bound: 1.5
        file: /sys/class/hwmon/hwmon3/temp1_input
        factor: 0.001

A custom metric is a number from a command, a file or a JSON response. A health check is a metric
too: 0 while a URL, port or host responds or a command succeeds, and otherwise 1.
"""

from __future__ import annotations

import os
from collections.abc import Callable, Iterable
from dataclasses import dataclass, fields, replace
from typing import Any, Literal, get_args

from priomon_core.config import FILTERS
from priomon_core.errors import SettingError
from priomon_core.filter import load_filter
from priomon_core.metrics import (
    BUILT_IN,
    CHECK_UNIT,
    MAX_METRICS,
    NETWORK,
    STANDARD_METRICS,
    Metric,
    Priority,
    Scale,
)
from priomon_core.state.description import standard_metric
from priomon_node.platform.processes import SHELL, needs_shell, split_command
from priomon_node.runtime.redaction import redact
from priomon_node.settings.http_options import HTTP_FIELDS, HttpOptions, reject_unused_options
from priomon_node.settings.series import family_names
from priomon_node.settings.target import Target, complete_url, parse_target, parse_url
from priomon_node.settings.values import (
    RawValue,
    SettingsError,
    one_of,
    optional,
    parse_bool,
    parse_number,
    parse_parameters,
    parse_path,
    parse_text,
    plugin_name,
    read_keys,
    seconds_between,
    warn_unknown_name,
)

SourceKind = Literal["command", "file", "http", "check"]
MetricLookup = Callable[[str], Metric | None]  # finds a metric that agents can detect, by name

NETWORK_LASTING_ERROR_SECONDS = 3.0
_DEFAULT_HTTP_OPTIONS = HttpOptions()


@dataclass(frozen=True, slots=True, eq=False)
class LocalMetric(Metric):
    """A metric that remembers the keys of its entry in a settings file.

    Those take precedence over the cluster's settings, even if they repeat a default. They play no
    part in comparisons.
    """

    given_keys: frozenset[str] = frozenset()

    def __eq__(self, other: object) -> bool:
        return isinstance(other, Metric) and _to_arguments(self) == _to_arguments(other)

    __hash__ = Metric.__hash__


def _to_arguments(metric: Metric) -> dict[str, Any]:
    return {field.name: getattr(metric, field.name) for field in fields(Metric) if field.init}


def _apply_keys(metric: Metric, keys: dict[str, Any]) -> LocalMetric:
    return LocalMetric(**_to_arguments(metric) | keys, given_keys=frozenset(keys))


@dataclass(frozen=True, slots=True)
class CustomMetric:
    """The declaration of a custom metric.

    `target` is a command with its arguments, or a single path, URL or address. `field` is the
    dotted path of the value in a JSON response. Readings are multiplied by `factor`. `timeout` is
    in seconds.
    """

    metric: Metric
    kind: SourceKind
    target: tuple[str, ...]
    field: str = ""
    factor: float = 1.0
    timeout: float = 2.0
    http: HttpOptions = _DEFAULT_HTTP_OPTIONS

    @property
    def probe_target(self) -> Target | None:
        """The URL, port or host to contact, or None for a command or a file."""
        if self.kind in ("http", "check") and len(self.target) == 1:
            return parse_target(self.target[0])
        return None

    def __str__(self) -> str:
        source = f"{self.kind} {redact(' '.join(self.target))}"
        return f"{self.metric.name} ({self.metric.unit}, bound {self.metric.bound:g}, {source})"


def metric_of(entry: Metric | CustomMetric) -> Metric:
    """Return the `Metric` of an entry in the setting `metrics`."""
    return entry if isinstance(entry, Metric) else entry.metric


def tighten_network(metrics: Iterable[Metric]) -> tuple[Metric, ...]:
    """Return the metrics with `lasting_error` on for the network, unless the user has set it.

    Its bound is a factor of two, within which the history would miss a link that fills up.
    """

    def tighten(metric: Metric) -> Metric:
        is_given = isinstance(metric, LocalMetric) and "lasting_error" in metric.given_keys
        if metric.name != NETWORK.name or metric.scale != "log" or is_given:
            return metric
        return replace(metric, lasting_error=metric.lasting_error or NETWORK_LASTING_ERROR_SECONDS)

    return tuple(map(tighten, metrics))


def parse_priority(raw: RawValue) -> Priority:
    """Parse the name of a priority."""
    parse_name = one_of(*(priority.name.lower() for priority in Priority))
    return Priority[parse_name(raw).upper()]


def _parse_command(raw: RawValue) -> tuple[str, ...]:
    """Parse a list of arguments, or a string that is split as a shell would split it."""
    if isinstance(raw.value, list):
        arguments = [parse_text(item) for item in raw.value]
    else:
        try:
            arguments = split_command(parse_text(raw))
        except ValueError as error:
            raise SettingError(f"the command cannot be split into words: {error}") from None
    if not arguments:
        raise SettingError("expected a program and its arguments, found an empty command")
    return tuple(arguments)


def _parse_shell(raw: RawValue) -> tuple[str, ...]:
    return (*SHELL, parse_text(raw))


def _parse_url(raw: RawValue) -> tuple[str, ...]:
    return (parse_url(parse_text(raw)).url,)


def _parse_check(raw: RawValue) -> tuple[str, ...]:
    """Parse a health check's target or command. A shell is used only if it has |, || or &&."""
    if isinstance(raw.value, list):
        return _parse_command(raw)
    text = parse_text(raw)
    if not os.path.lexists(text):  # or else it is the relative path of a program
        text = complete_url(text)
    if "://" in text.split()[0]:
        parse_target(text)  # rejects a malformed one
        return (text,)
    arguments = _parse_command(raw)  # also rejects unbalanced quotes
    return _parse_shell(raw) if needs_shell(text) else arguments


# The keys that are fields of `Metric`.
METRIC_READERS: dict[str, Callable[[RawValue], Any]] = {
    "unit": parse_text,
    "bound": parse_number,
    "priority": parse_priority,
    "scale": one_of(*get_args(Scale)),
    "floor": parse_number,
    "signed": parse_bool,
    "silence": parse_number,
    "lasting_error": optional("off", seconds_between(0.01, 3600)),
    "alarm": parse_number,
    "jump": optional("off", parse_number),
    "filter": plugin_name(FILTERS),
    "filter_parameters": parse_parameters,
}
# The keys that name a source. Their readers return a `CustomMetric.target`.
SOURCE_KINDS: dict[str, SourceKind] = {
    "command": "command",
    "shell": "command",
    "file": "file",
    "http": "http",
    "check": "check",
}
READERS = {
    **METRIC_READERS,
    **{key: field.parse for key, field in HTTP_FIELDS.items()},
    "command": _parse_command,
    "shell": _parse_shell,
    "file": lambda raw: (str(parse_path(raw)),),
    "http": _parse_url,
    "check": _parse_check,
    "field": parse_text,
    "factor": parse_number,
    "timeout": seconds_between(0.01, 60),
}
CHECK_DEFAULTS = {"unit": CHECK_UNIT, "bound": 1.0, "alarm": 1.0, "timeout": 10.0}


def read_metrics(
    raw: RawValue, find_metric: MetricLookup = standard_metric
) -> tuple[Metric | CustomMetric, ...]:
    """Return all metrics: the built-in ones in their usual order, then the others sorted by name.

    Raises `SettingsError` with every problem that was found.
    """
    if not isinstance(raw.value, dict):
        problem = "expected a mapping from metric names to their keys, in a settings file"
        raise SettingsError([f"{raw.location}: metrics: {problem}"])
    problems: list[str] = []
    built_in = {metric.name: metric for metric in BUILT_IN}
    metrics: dict[str, Metric | CustomMetric] = dict(built_in)
    for name, entry in sorted(raw.value.items()):
        try:
            keys = _read_entry(name, entry)
            if name in built_in:
                metrics[name] = _change_built_in(built_in[name], keys)
            elif (known := find_metric(name)) is not None and keys.keys() <= METRIC_READERS.keys():
                metrics[name] = _apply_keys(known, keys)
            elif keys.keys().isdisjoint({"unit", *SOURCE_KINDS}):
                # An entry without a unit or source adjusts a metric that this release lacks.
                known_names = [metric.name for metric in (*BUILT_IN, *STANDARD_METRICS)]
                location = f"{entry.location}: metrics.{name}"
                warn_unknown_name(name, known_names, location, "such metric")
            else:
                custom = _build_custom(name, keys)
                declared = (*map(metric_of, metrics.values()), custom.metric)
                family_names(declared)  # checks collisions
                metrics[name] = custom
            if name in metrics and "filter_parameters" in keys:
                load_filter(metric_of(metrics[name]))  # checks them
        except SettingsError as error:
            problems += error.problems
        except SettingError as error:
            problem = str(error).removeprefix(f"metric {name!r}: ")
            problems.append(f"{entry.location}: metrics.{name}: {problem}")
    if len(metrics) > MAX_METRICS:
        problem = f"expected at most {MAX_METRICS} in all, found {len(metrics)}"
        problems.append(f"{raw.location}: metrics: {problem}")
    if problems:
        raise SettingsError(problems)
    return tuple(metrics.values())


def _read_entry(name: str, entry: RawValue) -> dict[str, Any]:
    if isinstance(entry.value, dict):
        return read_keys(entry.value, READERS, f"metrics.{name}")
    if entry.value:
        raise SettingError("expected keys such as 'bound: 5'")
    return {}


def _change_built_in(metric: Metric, keys: dict[str, Any]) -> Metric:
    """Return a built-in metric with the given keys applied. Raises `SettingError`."""
    source_keys = [key for key in keys if key not in METRIC_READERS]
    if source_keys:
        raise SettingError(
            f"{', '.join(source_keys)}: this metric is built in and measured by the agent itself; "
            "give yours another name"
        )
    return _apply_keys(metric, keys)


def _build_custom(name: str, keys: dict[str, Any]) -> CustomMetric:
    """Create a custom metric from its parsed keys. Raises `SettingError`."""
    sources = [key for key in keys if key in SOURCE_KINDS]
    if len(sources) != 1:
        found = " and ".join(sources) or "none"
        raise SettingError(f"expected one of {', '.join(SOURCE_KINDS)}, found {found}")
    (source,) = sources
    if source == "check":
        keys = CHECK_DEFAULTS | keys
    missing = [key for key in ("unit", "bound") if key not in keys]
    if missing:
        raise SettingError(f"expected {' and '.join(missing)}, found none")
    if ("field" in keys) != (source == "http"):
        raise SettingError(
            "http and field must be used together; "
            "field is the path of the value in the JSON response, such as queue.length"
        )
    given = {key: value for key, value in keys.items() if key in METRIC_READERS}
    metric = LocalMetric(name, **given, given_keys=frozenset(given))
    options: dict[str, Any] = {
        key: keys[key] for key in ("field", "factor", "timeout") if key in keys
    }
    http_keys = {key: keys[key] for key in HTTP_FIELDS if key in keys}
    http = HttpOptions(**HTTP_FIELDS.to_arguments(keys))
    custom = CustomMetric(metric, SOURCE_KINDS[source], keys[source], http=http, **options)
    target = custom.probe_target  # raises if it is malformed
    if target is not None:
        reject_unused_options(target, http_keys)
    elif http_keys:
        raise SettingError(f"{', '.join(http_keys)}: can be used only with a URL")
    for key in ("contains", "expect"):
        if key in keys and source != "check":
            raise SettingError(f"{key}: can be used only with check")
    return custom

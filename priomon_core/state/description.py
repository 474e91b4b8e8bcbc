"""A node's description: its release, tags, metrics and data budget, as text.

The description is part of the node's identity, which is sent to each peer that does not know the
node yet. Other nodes forward it unchanged. Each line has tab-separated fields:

    v  0.15.0  2               the release, its highest wire format, and the lowest unless it is 1
    t  role  db                a tag
    b                          the built-in metrics
    m  queue  jobs  5  1  a90  a metric: name, unit, bound, priority, and options
    u  load  temperature=98    standard metrics by name, with the alarm if it is not the default
    d  10000000                the data budget in bytes per month (see data_budget.py)
    k  4  6                    the indices of low-priority metrics that are never delayed

Metrics are listed in the order in which updates carry their values. A node that lists none has the
built-in metrics. Unknown lines and trailing fields are ignored, so that later releases can add
them. The meaning of `b` and of the names in `u` never changes. A standard metric that a later
release adds gets an `m` line, so that older releases can show it too.

A node that changes its description continues as a new generation, so a value is never decoded with
the wrong metric definition. Sending only a hash of the metrics, and the list on request, would save
a few dozen bytes once per node. But a node could then hold values before it has their definitions,
and all code that shows values would have to hide them.

*Wire formats* are numbered, and each one only adds message kinds and flags. Two nodes therefore use
the lower of their highest formats. A node without a `v` line predates the numbering and supports
format 1. The line adds 10 B to each identity that is sent. A version number in every datagram would
cost a byte each and tell a sender nothing about its recipient, and negotiating would cost a round
trip.
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from dataclasses import replace
from functools import lru_cache
from itertools import groupby
from math import isinf
from types import MappingProxyType
from typing import Any, NamedTuple

from priomon_core import __version__
from priomon_core.errors import SettingError
from priomon_core.metrics import BUILT_IN, MAX_METRICS, STANDARD_METRICS, STORAGE, Metric, Priority

MAX_DESCRIPTION_BYTES = 800  # so that an identity with its values fits in a datagram
MAX_BUDGET_BYTES = 1 << 62  # per month
TAG_NAME = re.compile(r"[A-Za-z_][\w.-]*")
STORAGE_PREFIX = f"{STORAGE.name}_"  # starts the metric name of a single file system
STANDARD_BY_NAME = {metric.name: metric for metric in STANDARD_METRICS}
# Every release that reads descriptions knows the first eight standard metrics by name.
DESCRIBED_IN_FULL = {metric.name for metric in STANDARD_METRICS[8:]}

_Line = tuple[str, ...]


class Release(NamedTuple):
    """A PrioMon `version` (empty if unknown), and the range of wire formats that it supports."""

    version: str
    lowest: int
    highest: int

    def shares(self, other: Release) -> int:
        """Return the highest wire format that both releases support, or 0 if there is none."""
        highest = min(self.highest, other.highest)
        if highest < max(self.lowest, other.lowest):
            return 0
        return highest


UNKNOWN_RELEASE = Release("", 1, 1)
THIS_RELEASE = Release(__version__, 1, 4)


def precedes(version: str, release: tuple[int, int]) -> bool:
    """Return whether a version is empty, or older than a release's major and minor numbers."""
    match = re.match(r"([0-9]{1,9})\.([0-9]{1,9})", version or "0.0")
    return match is not None and (int(match[1]), int(match[2])) < release


class Description(NamedTuple):
    """The parsed metadata that a node publishes about itself, such as its metrics and tags.

    The field `budget` is the node's data budget in bytes per month, or 0 for none.
    """

    metrics: tuple[Metric, ...]
    tags: Mapping[str, str]
    release: Release = UNKNOWN_RELEASE
    budget: int = 0


def validate_tag(name: str, value: str) -> str:
    """Return the value of a tag. Raises `SettingError` if its name or value is invalid."""
    if not TAG_NAME.fullmatch(name):
        raise SettingError(
            f"tag {name!r}: expected letters, digits, underscores, dots and hyphens, "
            "beginning with a letter"
        )
    if not value or not value.isprintable() or value != value.strip():
        raise SettingError(f"tag {name}: expected some printable text, found {value!r}")
    return value


def _is_storage(metric: Metric) -> bool:
    """Return whether a metric is the usage of a file system, which agents never delay."""
    return metric.name == STORAGE.name or metric.name.startswith(STORAGE_PREFIX)


def abbreviate_metric(metric: Metric) -> str:
    """Return a standard metric as NAME or NAME=ALARM, and any other metric as an empty string."""
    candidates = [metric.name]
    if metric.alarm is not None:
        candidates.append(f"{metric.name}={_format_number(metric.alarm)}")
    for candidate in candidates:
        standard = standard_metric(candidate)
        if standard is not None and _metric_line(standard) == _metric_line(metric):
            return candidate
    return ""


def standard_metric(word: str) -> Metric | None:
    """Return the standard metric that NAME or NAME=ALARM stands for, or None if there is none."""
    name, _, alarm = word.partition("=")
    metric = STANDARD_BY_NAME.get(name)
    if name.startswith(STORAGE_PREFIX):
        metric = replace(STORAGE, name=name)
    if metric is not None and alarm:
        return replace(metric, alarm=float(alarm))
    return metric


@lru_cache(maxsize=256)
def default_metric(name: str) -> Metric | None:
    """Return the built-in or standard metric with this name, or None if there is none."""
    for metric in BUILT_IN:
        if metric.name == name:
            return metric
    return standard_metric(name) if name.isidentifier() else None


# Formatting


def format_description(
    metrics: Sequence[Metric],
    tags: Mapping[str, str] | None = None,
    release: Release = THIS_RELEASE,
    budget: int = 0,
) -> str:
    """Return the description of a node. Raises `SettingError` if it is invalid or too long."""
    lines: list[_Line] = []
    if release != UNKNOWN_RELEASE:
        lines.append(_release_line(release))
    for name, value in sorted((tags or {}).items()):
        lines.append(("t", name, validate_tag(name, value)))
    lines += _metric_lines(metrics)
    if budget:
        lines.append(("d", str(budget)))
    text = "\n".join("\t".join(line) for line in lines)
    parse_description(text)  # checks the limits
    return _add_undelayed(text, metrics)


def _add_undelayed(text: str, metrics: Sequence[Metric]) -> str:
    """Add the line `k` if it fits. Without it, other nodes only show wider ranges."""
    indices = [
        str(index)
        for index, metric in enumerate(metrics)
        if metric.priority == Priority.LOW and metric.keeps_bound and not _is_storage(metric)
    ]
    longer = "\t".join([f"{text}\nk", *indices])
    return longer if indices and len(longer.encode()) <= MAX_DESCRIPTION_BYTES else text


def _release_line(release: Release) -> _Line:
    line = ("v", release.version, str(release.highest))
    if release.lowest > 1:
        return (*line, str(release.lowest))
    return line


def _metric_lines(metrics: Sequence[Metric]) -> list[_Line]:
    """Return the shortest description lines that list these metrics in order."""
    lines: list[_Line] = []
    leading = metrics[: len(BUILT_IN)]
    if list(map(_metric_line, leading)) == list(map(_metric_line, BUILT_IN)):
        metrics = metrics[len(BUILT_IN) :]
        if metrics:  # the built-in metrics alone need no line
            lines.append(("b",))
    for is_known_by_name, group in groupby(metrics, _is_known_by_name):
        if is_known_by_name:
            lines.append(("u", *map(abbreviate_metric, group)))
        else:
            lines += map(_metric_line, group)
    return lines


def _is_known_by_name(metric: Metric) -> bool:
    return bool(abbreviate_metric(metric)) and metric.name not in DESCRIBED_IN_FULL


def _metric_line(metric: Metric) -> _Line:
    """Return the line, starting with `m`, that defines a metric in a node's description.

    The line does not name the metric's filter. It records only whether the filter limits the error.
    """
    line = ["m", metric.name, metric.unit, _format_number(metric.bound), str(int(metric.priority))]
    if metric.scale == "log":
        line.append(f"l{_format_number(metric.floor)}")
    if metric.signed:
        line.append("s")
    if metric.silence is not None:
        line.append(f"q{_format_number(metric.silence)}")
    if metric.alarm is not None:
        line.append(f"a{_format_number(metric.alarm)}")
    if isinf(metric.max_error):
        line.append("f")
    return tuple(line)


def _format_number(number: float) -> str:
    return repr(float(number)).removesuffix(".0")


# Parsing


@lru_cache(maxsize=1024)  # most nodes share a few descriptions, and so share their Metric objects
def parse_description(text: str) -> Description:
    """Parse the text that lists a node's metrics and tags.

    Raises `SettingError` if the text is invalid or too long.
    """
    size = len(text.encode())
    if size > MAX_DESCRIPTION_BYTES:
        raise SettingError(
            f"the definitions of the metrics and tags take {size} B, "
            f"but the limit is {MAX_DESCRIPTION_BYTES} B; use fewer metrics or tags"
        )
    metrics: list[Metric] = []
    tags: dict[str, str] = {}
    release = UNKNOWN_RELEASE
    budget = 0
    for line in text.split("\n"):
        kind, *fields = line.split("\t")
        try:
            if kind == "t":
                name, value = fields[:2]
                tags[name] = validate_tag(name, value)
            elif kind == "v":
                release = _parse_release(*fields[:3])
            elif kind == "b":
                metrics += BUILT_IN
            elif kind == "d":
                budget = min(max(int(fields[0]), 1), MAX_BUDGET_BYTES)
            elif kind == "k":
                metrics = [
                    replace(metric, filter="bounded") if str(index) in fields else metric
                    for index, metric in enumerate(metrics)
                ]
            elif kind == "m":
                metrics.append(_parse_metric(*fields))
            elif kind == "u":
                metrics += _parse_standard_metrics(fields)
        except (ValueError, TypeError, IndexError) as error:
            raise SettingError(f"invalid line {line!r} in a node's description: {error}") from None
    names = [metric.name for metric in metrics]
    if len(names) > MAX_METRICS or len(set(names)) < len(names):
        raise SettingError(
            f"expected at most {MAX_METRICS} metrics with distinct names, found {', '.join(names)}"
        )
    return Description(tuple(metrics) or BUILT_IN, MappingProxyType(tags), release, budget)


def _parse_release(version: str, highest: str, lowest: str = "1") -> Release:
    if not version.isprintable() or not 0 < int(lowest) <= int(highest):
        raise ValueError(
            "invalid release: expected a printable version and a valid range of wire formats"
        )
    return Release(version, int(lowest), int(highest))


def _parse_standard_metrics(words: Sequence[str]) -> list[Metric]:
    """Parse the standard metrics that a description's `u` line lists, up to an unknown name."""
    metrics = []
    for word in words:
        metric = standard_metric(word)
        if metric is None:
            break
        metrics.append(metric)
    return metrics


def _parse_metric(name: str, unit: str, bound: str, priority: str, *options: str) -> Metric:
    fields: dict[str, Any] = {}
    for option in options:
        argument = option[1:]
        match option[:1]:
            case "l":
                fields["scale"] = "log"
                fields["floor"] = float(argument)
            case "s":
                fields["signed"] = True
            case "q":
                fields["silence"] = float(argument)
            case "a":
                fields["alarm"] = float(argument)
            case "f":
                fields["filter"] = "schedule"  # represents any filter without an error bound
    return Metric(name, unit, float(bound), Priority(int(priority)), **fields)

"""Derives a scenario's protocol settings and metrics from the recordings.

All simulated nodes have the same settings. Where machines differ, the most common value is used,
and a note names the others.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Mapping, Sequence
from dataclasses import fields
from typing import TypeVar

from priomon_core.alarm_checks import MEAN_METRICS
from priomon_core.config import SECOND, DetectionSettings, GossipSettings
from priomon_core.errors import SettingError
from priomon_core.helpers.formatting import format_names
from priomon_core.helpers.parameters import read_values
from priomon_core.metrics import BUILT_IN, NETWORK, Metric
from priomon_core.state.description import format_description
from priomon_monitor.recording.result import METRIC_FIELDS, Recording
from priomon_node.runtime.types import Json

ALWAYS_WRITTEN = ("strategy", "period", "fanout", "detector")
RESERVED_NAMES = ("kind", "node", "time", "time_s")  # a scenario's workload uses these

Value = TypeVar("Value")


def format_seconds(seconds: float) -> str:
    """Format a duration for a scenario."""
    return f"{seconds:.9f}".rstrip("0").rstrip(".") + " s"


class CommonSettings:
    """The settings that most of the recorded machines have."""

    def __init__(self, recordings: Mapping[str, Recording]) -> None:
        self.notes: list[str] = []
        machines = recordings.items()
        self._gossip = self._choose_all(GossipSettings, {name: r.gossip for name, r in machines})
        self._detection = self._choose_all(
            DetectionSettings, {name: r.detection for name, r in machines}
        )
        self._sample_every_ns = self._choose(
            "sample_every", {name: r.sample_every_ns for name, r in machines}
        )
        self._alarm_every_ns = self._choose(
            "alarm_every", {name: r.alarm_every_ns for name, r in machines}
        )
        self._is_sealed = any(recording.is_sealed for recording in recordings.values())
        self.metrics = self._choose_metrics(recordings)
        self.period_seconds: float = self._gossip["period"] / SECOND

    def format(self, nodes: int) -> Json:
        """Return the sections of a scenario with this many nodes."""
        gossip = self._gossip | {"fanout": min(self._gossip["fanout"], nodes - 1)}
        alarm_seconds = self._alarm_every_ns / SECOND
        disabled = {metric.name: {"enabled": False} for metric in BUILT_IN}
        return {
            "gossip": _format_section(GossipSettings, gossip) | {"sealed": self._is_sealed},
            "detection": _format_section(DetectionSettings, self._detection),
            "sample_every": format_seconds(self._sample_every_ns / SECOND),
            "alarm_every": format_seconds(alarm_seconds) if alarm_seconds else "none",
            "metrics": disabled | {metric.name: _format_metric(metric) for metric in self.metrics},
        }

    def _choose(self, setting: str, by_machine: Mapping[str, Value]) -> Value:
        [(common, _)] = Counter(by_machine.values()).most_common(1)
        if others := [name for name, value in by_machine.items() if value != common]:
            self.notes.append(
                f"{setting} is set differently on {format_names(others, 10)}; "
                "the model uses the most common setting"
            )
        return common

    def _choose_all(self, section: type, by_machine: Mapping[str, Json]) -> Json:
        chosen = {}
        for field in fields(section):
            values = {name: own.get(field.name, field.default) for name, own in by_machine.items()}
            if field.name == "parameters":  # JSON has turned them into lists
                values = {name: own and tuple(map(tuple, own)) for name, own in values.items()}
            chosen[field.name] = self._choose(field.name, values)
        return chosen

    def _choose_metrics(self, recordings: Mapping[str, Recording]) -> list[Metric]:
        """Return the metrics that have values. If a node cannot have all, omit the rarest."""
        measured: dict[str, dict[str, Metric]] = defaultdict(dict)
        for machine, recording in recordings.items():
            for column, metric in enumerate(recording.metrics, start=1):
                if any(row[column] is not None for row in recording.samples):
                    measured[metric.name][machine] = metric
        chosen: list[Metric] = []
        for name in sorted(measured, key=lambda name: -len(measured[name])):
            metric = self._choose(f"the metric {name}", measured[name])
            if name in RESERVED_NAMES:
                self.notes.append(f"the metric {name} is left out: scenarios reserve that name")
            elif not _fit_one_node([*chosen, metric]):
                self.notes.append(f"the metric {name} is left out: a node has no room for more")
            else:
                chosen.append(metric)
        return chosen


def _fit_one_node(metrics: Sequence[Metric]) -> bool:
    try:
        format_description(metrics)
    except SettingError:
        return False
    return True


def _format_section(section: type, values: Json) -> Json:
    formatted: Json = {}
    for field in fields(section):
        value = values[field.name]
        if field.name == "parameters" and value:
            formatted[field.name] = read_values(value)
        elif value != field.default or field.name in ALWAYS_WRITTEN:
            is_time = field.metadata["unit"] == "ns"
            formatted[field.name] = format_seconds(value / SECOND) if is_time else value
    return formatted


def _format_metric(metric: Metric) -> Json:
    """Return a metric's unit, bound and priority, and whatever else a scenario does not assume."""
    built_in = {each.name: each for each in BUILT_IN}
    assumed = built_in.get(metric.name) or Metric(metric.name, metric.unit, metric.bound)
    values: Json = {
        "unit": metric.unit or "units",
        "bound": metric.bound,
        "priority": metric.priority.name.lower(),
        "filter": metric.filter,
    }
    for key in METRIC_FIELDS:
        if getattr(metric, key) != getattr(assumed, key):
            values.setdefault(key, getattr(metric, key))
    if metric.name in MEAN_METRICS:
        values["average"] = True
    if metric.filter_parameters:
        values["filter_parameters"] = metric.parameter_values
    for key in ("silence", "lasting_error"):
        if key in values:
            values[key] = format_seconds(values[key])
    if metric.name == NETWORK.name:
        values.setdefault("lasting_error", "none")
    return values

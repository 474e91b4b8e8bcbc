"""The bounds and priorities that a cluster sets for all of its machines."""

from __future__ import annotations

from collections.abc import Container, Mapping, Set
from contextlib import suppress
from dataclasses import dataclass, replace

from priomon_core.errors import SettingError
from priomon_core.metrics import Metric, Priority
from priomon_core.state.description import Description, format_description
from priomon_node.settings.fields import NUMBER, Field, FieldTable, ValueType
from priomon_node.settings.metrics import LocalMetric, parse_priority

PRIORITY = ValueType(
    parse_priority,
    lambda priority: priority.name.lower(),
    {"enum": [priority.name.lower() for priority in Priority]},
    "PRIORITY",
)
SHARED_FIELDS = FieldTable(
    Field(
        "bound", NUMBER, "The tolerated error: in the metric's unit, or a factor on a log scale."
    ),
    Field("priority", PRIORITY, "The urgency of its updates: critical, high, medium or low."),
)

OwnKeys = Mapping[str, Set[str]]  # the keys that a machine sets itself, by metric


@dataclass(frozen=True, slots=True)
class SharedMetric:
    """The cluster's settings for one metric. None leaves a key at its default."""

    name: str
    bound: float | None = None
    priority: Priority | None = None

    def adjust(self, metric: Metric, own_keys: Container[str] = ()) -> Metric:
        """Return a metric with these settings, except for `own_keys`. Raises `SettingError`."""
        values = {key: getattr(self, key) for key in SHARED_FIELDS if key not in own_keys}
        return replace(metric, **{key: each for key, each in values.items() if each is not None})

    def find_differences(self, metric: Metric) -> list[str]:
        """Return the keys for which a metric has another value than the one that is set here."""
        return [
            key for key in SHARED_FIELDS if getattr(self, key) not in (None, getattr(metric, key))
        ]


def find_own_keys(metric: Metric) -> set[str]:
    """Return the keys of a metric that this machine's settings decide."""
    given = set(metric.given_keys if isinstance(metric, LocalMetric) else ())
    if given & {"unit", "scale"}:  # the cluster's bound would mean something else
        given.add("bound")
    return given


def adjust_metrics(
    description: Description, own_keys: OwnKeys, shared: Mapping[str, SharedMetric]
) -> tuple[Metric, ...]:
    """Return a machine's metrics with the cluster's settings.

    A metric stays as it is if its settings would make the description invalid or too long.
    """
    metrics = description.metrics
    for index, metric in enumerate(description.metrics):
        if metric.name in shared:
            with suppress(SettingError):
                adjusted = shared[metric.name].adjust(metric, own_keys.get(metric.name, ()))
                candidate = (*metrics[:index], adjusted, *metrics[index + 1 :])
                format_description(*description._replace(metrics=candidate))
                metrics = candidate
    return metrics

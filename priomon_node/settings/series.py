"""Maps metrics to Prometheus family names, so that settings can reject names that would collide."""

from __future__ import annotations

import re
from functools import cache

from priomon_core.errors import SettingError
from priomon_core.metrics import Metric

# Maps a metric's unit to the Prometheus base unit and the divisor that converts to it.
UNITS = {
    "%": ("ratio", 100),
    "B": ("bytes", 1),
    "B/s": ("bytes_per_second", 1),
    "s": ("seconds", 1),
    "ms": ("seconds", 1000),
    "1/s": ("per_second", 1),
}

# Families that every node has, with their help texts. No metric may use these names.
NODE_FAMILIES = {
    "priomon_node_up": "Whether a node is running (1), or is dead or has left (0).",
    "priomon_node_state": "The state of a node: alive, suspect, dead or left.",
    "priomon_node_age_seconds": "Age of the newest sample that this agent has of a node.",
    "priomon_node_info": "The address, generation, release and tags of a node.",
    "priomon_node_metric_missing_seconds": (
        "How long a metric of a node has been missing. Absent while the metric is measured."
    ),
}


@cache
def family_names(metrics: tuple[Metric, ...]) -> tuple[str, ...]:
    """Return the Prometheus metric family name of each metric.

    Raises `SettingError` if two metrics would share a name, or if a name is reserved.
    """
    metric_by_family = dict.fromkeys(NODE_FAMILIES, "")
    for metric in metrics:
        family = family_name(metric)
        if family in metric_by_family:
            owner = metric_by_family[family]
            other = f"the metric {owner!r}" if owner else "one of PrioMon's own"
            raise SettingError(
                f"metric {metric.name!r}: its Prometheus series would be named {family}, "
                f"like {other}; rename the metric"
            )
        metric_by_family[family] = metric.name
    return tuple(metric_by_family)[len(NODE_FAMILIES) :]


def family_name(metric: Metric) -> str:
    """Return the family name of a metric, such as priomon_node_cpu_ratio."""
    name = f"priomon_node_{metric.name}"
    if metric.unit in UNITS:
        name += f"_{UNITS[metric.unit][0]}"
    return sanitize_name(name)


def sanitize_name(name: str) -> str:
    """Replace the characters that Prometheus does not allow in names with underscores."""
    return re.sub(r"[^a-zA-Z0-9_]", "_", name)

"""The series that were renamed, under the names and units of earlier releases."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator, Mapping, Sequence

from priomon_core.metrics import Metric
from priomon_core.state.description import standard_metric
from priomon_node.settings import deprecated
from priomon_node.settings.series import UNITS, family_name, sanitize_name
from priomon_node.web.prometheus.process import START_TIME
from priomon_node.web.prometheus.text_format import Family, Series

Families = Mapping[str, Family]

DEPRECATED_UNITS = {"%": "percent", "ms": "milliseconds"}  # suffixes that were not base units


def _total(family: Family) -> float:
    return sum(value for _, value in family.series)


def _old_uptime(current: Families) -> Sequence[Series]:
    return [({}, time.time() - START_TIME)]


def _old_socket_errors(current: Families) -> Sequence[Series]:
    unsent = _total(current["priomon_agent_unsent_datagrams_total"])
    returned = _total(current["priomon_agent_returned_datagrams_total"])
    return [({}, unsent + returned)]


def _old_dropped(current: Families) -> Sequence[Series]:
    datagrams = current["priomon_agent_dropped_datagrams_total"].series
    readers = _total(current["priomon_agent_dropped_event_readers_total"])
    return [*datagrams, ({"cause": "slow_listener"}, readers)]


def _old_updates(current: Families) -> Sequence[Series]:
    old_kinds = {"new": "useful", "known": "redundant"}
    updates = current["priomon_agent_received_updates_total"].series
    return [({"kind": old_kinds[labels["kind"]]}, count) for labels, count in updates]


def _old_queued(current: Families) -> Sequence[Series]:
    return [({"queue": "events"}, _total(current["priomon_agent_waiting_events"]))]


# Deprecated families that cannot be derived from their replacements by a unit conversion alone.
DEPRECATED_SERIES: dict[str, Callable[[Families], Sequence[Series]]] = {
    "priomon_agent_uptime_seconds": _old_uptime,
    "priomon_agent_socket_errors_total": _old_socket_errors,
    "priomon_agent_dropped_total": _old_dropped,
    "priomon_agent_news_total": _old_updates,
    "priomon_agent_queued": _old_queued,
}


def deprecated_families(metrics: Sequence[Metric], current: Families) -> Iterator[Family]:
    """Yield the `current` families that were renamed, with their old names and units."""
    new_names = dict(deprecated.SERIES)
    for metric in metrics:
        if metric.unit in DEPRECATED_UNITS and standard_metric(metric.name) is None:
            old_name = sanitize_name(f"priomon_node_{metric.name}_{DEPRECATED_UNITS[metric.unit]}")
            new_names[old_name] = family_name(metric)

    for old_name, new_name in new_names.items():
        if old_name in current or new_name not in current:
            continue  # a custom metric now has the old name, or no node has this metric
        series = current[new_name].series
        if old_name in DEPRECATED_SERIES:
            series = DEPRECATED_SERIES[old_name](current)
        for unit, suffix in DEPRECATED_UNITS.items():
            if old_name.endswith(f"_{suffix}"):
                _, factor = UNITS[unit]
                series = [(labels, value * factor) for labels, value in series]
        yield Family(old_name, current[new_name].kind, f"Former name of {new_name}.", series)

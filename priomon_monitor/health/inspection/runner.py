"""Runs all collectors, so that a source that fails does not affect the others."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from typing import NamedTuple

from priomon_monitor.health.inspection import btrfs, containers, md, smart, systemd, zfs
from priomon_monitor.health.inspection.host import Host, ReadError
from priomon_monitor.health.inspection.items import (
    Item,
    Reading,
    Report,
    State,
    make_item,
    unreadable,
)
from priomon_monitor.health.inspection.kept_names import keep_names
from priomon_monitor.health.inspection.presence import add_missing
from priomon_monitor.health.inspection.readings_file import NAMES_SUFFIX, SEEN
from priomon_node.platform import IS_LINUX


class Source(NamedTuple):
    """A data source and its collector. `name` is shown if the whole source cannot be read."""

    kind: str
    name: str
    collect: Callable[[Host, Reading], Report]


SOURCES = (
    Source(containers.KIND, "Docker or Podman", containers.collect),
    Source(systemd.KIND, "systemd", systemd.collect),
    Source(md.KIND, md.SOURCE_NAME, md.collect),
    Source(zfs.KIND, "ZFS", zfs.collect),
    Source(btrfs.KIND, "btrfs", btrfs.collect),
    Source(smart.KIND, "SMART", smart.collect),
)
KINDS = tuple(source.kind for source in SOURCES)
SERVICE_KINDS = (containers.KIND, systemd.KIND)  # all other kinds are storage


class Inspection(NamedTuple):
    """The results of all collectors.

    `items` are sorted worst first. `readings` holds the counters to pass to the next run.
    `unread_kinds` lists the kinds of item, such as containers, that could not be read completely.
    """

    items: list[Item]
    readings: dict[str, Reading]
    unread_kinds: frozenset[str]


def inspect_host(
    host: Host, previous: Mapping[str, Reading], sources: Sequence[Source] = SOURCES
) -> Inspection:
    """Run the collectors once."""
    reports = {source.kind: run_collector(source, host, previous) for source in sources}
    return combine_reports(reports)


def combine_reports(reports: Mapping[str, Report]) -> Inspection:
    """Combine the collectors' reports, which are keyed by kind."""
    items = [item for report in reports.values() for item in sorted(report.items)]
    seen = {kind: report.seen for kind, report in reports.items() if report.seen}
    seen |= {kind + NAMES_SUFFIX: report.names for kind, report in reports.items() if report.names}
    return Inspection(
        items=sort_worst_first(items),
        readings={kind: report.reading for kind, report in reports.items()} | {SEEN: seen},
        unread_kinds=frozenset(kind for kind, report in reports.items() if not report.is_complete),
    )


def sort_worst_first(items: Sequence[Item]) -> list[Item]:
    """Sort items by state, keeping the order of those with the same state."""
    states = list(State)
    return sorted(items, key=lambda item: states.index(item.state))


def run_collector(source: Source, host: Host, readings: Mapping[str, Reading]) -> Report:
    """Return a data source's report. If it is unreadable, the report has one `UNKNOWN` item.

    `readings` are those of the previous inspection.
    """
    if not IS_LINUX:  # all sources are for Linux
        return Report([], {})
    previous = readings.get(source.kind, {})
    try:
        report = source.collect(host, previous)
    except Exception as error:
        if not isinstance(error, (ReadError, OSError)):
            previous = {}  # corrupt saved counters must not break every later run
        report = _unreadable_report(source, error, previous)
    if source.kind in SERVICE_KINDS:
        return report
    try:
        saved, now = readings.get(SEEN, {}), host.unix_time()
        seen, names = saved.get(source.kind, {}), saved.get(source.kind + NAMES_SUFFIX, {})
        return keep_names(add_missing(source.kind, report, seen, now), names, now)
    except (TypeError, AttributeError) as error:  # the saved record is corrupt
        return _unreadable_report(source, error, report.reading)


def _unreadable_report(source: Source, error: Exception, reading: Reading) -> Report:
    item = make_item(source.kind, source.name, unreadable(error))
    return Report([item], reading, is_complete=False)

"""Runs all collectors, so that a source that fails does not affect the others."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from typing import Any, NamedTuple

from priomon_node.inspection import btrfs, containers, md, smart, systemd, zfs
from priomon_node.inspection.host import Host, ReadError
from priomon_node.inspection.items import Item, Reading, Report, State, make_item, unreadable
from priomon_node.state import Stored, unchanged


class Source(NamedTuple):
    """A data source and its collector. `name` is shown if the whole source cannot be read."""

    kind: str
    name: str
    noun: str  # the word for one item, as in "3 containers"
    collect: Callable[[Host, Reading], Report]


SOURCES = (
    Source(containers.KIND, "Docker or Podman", "container", containers.collect),
    Source(systemd.KIND, "systemd", "systemd unit", systemd.collect),
    Source(md.KIND, "md RAID", "RAID array", md.collect),
    Source(zfs.KIND, "ZFS", "ZFS pool", zfs.collect),
    Source(btrfs.KIND, "btrfs", "btrfs file system", btrfs.collect),
    Source(smart.KIND, "SMART", "disk", smart.collect),
)


def _parse_readings(content: Any) -> dict[str, Reading]:
    return {kind: dict(reading) for kind, reading in content["readings"].items()}


READINGS = Stored("readings.json", _parse_readings, (unchanged,))


def inspect_host(
    host: Host, previous: Mapping[str, Reading], sources: Sequence[Source] = SOURCES
) -> tuple[list[Item], dict[str, Reading]]:
    """Return all items, worst first, and the readings to pass as `previous` to the next run."""
    items = []
    readings = {}
    for source in sources:
        report = _run_collector(source, host, previous.get(source.kind, {}))
        items += sorted(report.items)
        readings[source.kind] = report.reading
    items.sort(key=lambda item: list(State).index(item.state))
    return items, readings


def _run_collector(source: Source, host: Host, previous: Reading) -> Report:
    try:
        return source.collect(host, previous)
    except ReadError as error:
        cause = str(error)
    except OSError as error:
        cause = f"{error.filename}: {error.strerror}"
    except Exception as error:
        cause = f"unexpected data ({type(error).__name__}: {error})"
        previous = {}  # corrupt saved counters must not break every later run
    return Report([make_item(source.kind, source.name, unreadable(cause))], previous)

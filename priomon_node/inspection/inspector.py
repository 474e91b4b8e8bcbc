"""Inspects a machine repeatedly, for the agent and for the root service."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from priomon_node.inspection import containers, systemd, zfs
from priomon_node.inspection.host import Host, ReadError
from priomon_node.inspection.items import Reading, State, make_item, unreadable
from priomon_node.inspection.runner import SOURCES, Source, inspect_host, sort_worst_first
from priomon_node.inspection.snapshot import (
    INTERVAL_SECONDS,
    MAX_AGE_SECONDS,
    SERVICE_NAME,
    SNAPSHOT_PATH,
    Snapshot,
    read_snapshot,
)
from priomon_node.inspection.usage import Usage, UsageMeter
from priomon_node.state_file import StoredError


class Inspector:
    """Keeps the counters that the collectors need between runs.

    Its methods block while a source hangs, so the agent must call them in a thread. `sources`
    limits the collectors that this process runs, but not the root service's results.
    """

    def __init__(
        self,
        host: Host,
        readings: Mapping[str, Reading] | None = None,
        sources: Sequence[Source] = SOURCES,
    ) -> None:
        self.readings = dict(readings or {})
        """The counters to save in the format `READINGS`. Each run replaces the dictionary."""
        self._host = host
        self._sources = sources
        self._meter = UsageMeter(host)
        self._busiest: list[Usage] = []
        self._own_snapshot: Snapshot | None = None
        self._service_snapshot: Snapshot | None = None
        self._file_version: tuple[int, int] | None = None

    def inspect(self, measure_usage: bool = True) -> Snapshot:
        """Return the root service's results if they are fresh, or else what this process can read.

        The collectors run at most once in `INTERVAL_SECONDS`, however often this is called.
        """
        try:
            return self._read_service() or self._collect_if_due(measure_usage)
        except ReadError as error:
            return _with_service_error(self._collect_if_due(measure_usage), error)

    def collect(self, measure_usage: bool = True) -> Snapshot:
        """Run the collectors now. Without `measure_usage`, repeat the last busiest processes."""
        started = self._host.monotonic_time()
        items, self.readings, unread_kinds = inspect_host(self._host, self.readings, self._sources)
        if measure_usage:
            running = containers.running_containers(self.readings.get(containers.KIND, {}))
            self._busiest = self._meter.measure(running)
        pool_space = {} if zfs.KIND in unread_kinds else self.readings.get(zfs.KIND, {})
        return Snapshot(started, items, unread_kinds, self._busiest, pool_space)

    def _collect_if_due(self, measure_usage: bool) -> Snapshot:
        last = self._own_snapshot
        if last is None or self._host.monotonic_time() >= last.monotonic_seconds + INTERVAL_SECONDS:
            last = self._own_snapshot = self.collect(measure_usage)
        return last

    def _read_service(self) -> Snapshot | None:
        """Return the root service's results, or None if it is not in use. Raises `ReadError`."""
        try:
            status = (self._host.root / SNAPSHOT_PATH).stat()
            version = (status.st_ino, status.st_mtime_ns)
            if version != self._file_version:
                self._service_snapshot = read_snapshot(self._host.root)
                self._file_version = version
        except FileNotFoundError:
            return None
        except OSError as error:
            raise ReadError(f"/{SNAPSHOT_PATH}: {error.strerror}") from None
        except StoredError as error:
            raise ReadError(f"/{SNAPSHOT_PATH} is not usable: {error}") from None
        snapshot = self._service_snapshot
        if snapshot is not None and not snapshot.is_fresh(self._host.monotonic_time()):
            raise ReadError(f"it has not reported for more than {MAX_AGE_SECONDS / 60:g} min")
        return snapshot


def _with_service_error(own: Snapshot, error: ReadError) -> Snapshot:
    """Add to the agent's own results that the root service has stopped reporting."""
    items = own.items
    if not any(item.name == SERVICE_NAME and item.state is not State.OK for item in items):
        others = [item for item in items if item.name != SERVICE_NAME]
        items = [*others, make_item(systemd.KIND, SERVICE_NAME, unreadable(error))]
    # The service may have seen items that this process cannot see at all.
    all_kinds = frozenset(source.kind for source in SOURCES)
    return own._replace(items=sort_worst_first(items), unread_kinds=all_kinds)

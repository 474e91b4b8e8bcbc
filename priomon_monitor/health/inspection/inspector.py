"""Inspects a machine repeatedly, for the agent and for the root service."""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping

from priomon_monitor.health.inspection import containers, systemd, zfs
from priomon_monitor.health.inspection.host import Host, ReadError
from priomon_monitor.health.inspection.items import Reading, Report, State, make_item, unreadable
from priomon_monitor.health.inspection.readings_file import SEEN
from priomon_monitor.health.inspection.runner import (
    KINDS,
    SERVICE_KINDS,
    SOURCES,
    combine_reports,
    run_collector,
    sort_worst_first,
)
from priomon_monitor.health.inspection.snapshot import (
    INTERVAL_SECONDS,
    SERVICE_NAME,
    Snapshot,
    read_snapshot,
)
from priomon_monitor.health.inspection.usage import (
    CONTAINER,
    UsageMeter,
    read_container_counters,
    read_counters,
    select_busiest,
)
from priomon_node.state.file import StoredError
from priomon_node.state.root_snapshot import MAX_AGE_SECONDS, SNAPSHOT_PATH

# The agent itself runs systemctl less often than the root service does, to keep its own load low.
AGENT_INTERVALS_SECONDS = {systemd.KIND: 240.0}


class Inspector:
    """Runs the health collectors, and keeps the counters that they need between runs.

    The methods block if a command or device hangs, so the agent must call them in a thread.
    """

    def __init__(self, host: Host, readings: Mapping[str, Reading] | None = None) -> None:
        self.readings = dict(readings or {})
        """The counters to save in the format `READINGS`. Each run replaces the dictionary."""
        self.remembered_states: set[tuple[str, str, State, tuple[str, ...]]] = set()
        """The kind, name, state and causes of all storage, whose health depends on `readings`.

        Save the readings whenever this set changes. Otherwise a power cut would restore older
        readings, in which a failing disk is still healthy.
        """
        self.urgent_kinds: Collection[str] = ()
        """The kinds to which `AGENT_INTERVALS_SECONDS` does not apply."""
        self.required_units: Collection[str] = ()
        """The units to list whenever they are active, whatever their type."""
        self._host = host
        self._meter = UsageMeter(host)
        self._reports: dict[str, Report] = {}  # by kind
        self._collected_at: dict[str, float] = {}  # by kind
        self._service_snapshot: Snapshot | None = None
        self._file_version: tuple[int, int] | None = None

    def inspect(self, kinds: Collection[str] = KINDS) -> Snapshot:
        """Return the root service's results if they are fresh, or else what this process can read.

        The result has only items of the given `kinds`. Except for `urgent_kinds`, each collector
        runs at most once in `INTERVAL_SECONDS`. Only the root service's results have the busiest
        processes.
        """
        try:
            snapshot = self._read_service() or self._collect_due(kinds)
        except ReadError as error:
            snapshot = _with_service_error(self._collect_due(kinds), error)
        if snapshot.from_service and self.readings.get(SEEN):  # that record would go stale
            self.readings = self.readings | {SEEN: {}}
        items = [item for item in snapshot.items if item.kind in kinds]
        listed = {item.name for item in items if item.kind == systemd.KIND}
        unlisted = [
            name
            for name in self.required_units
            if name not in listed and not name.endswith(".service")
        ]
        if unlisted and systemd.KIND in kinds:
            items += systemd.look_up_units(self._host, unlisted)
        return snapshot._replace(
            items=items, unread_kinds=snapshot.unread_kinds.intersection(kinds)
        )

    def collect(self) -> Snapshot:
        """Run all collectors now, as the root service does."""
        snapshot = self._collect(KINDS, measure_usage=True)
        return snapshot._replace(mount_space=_measure_mounts(self._host))

    def _collect_due(self, kinds: Collection[str]) -> Snapshot:
        now = self._host.monotonic_time()
        due = [
            kind
            for kind in kinds
            if kind not in self._collected_at
            or kind in self.urgent_kinds
            or now - self._collected_at[kind] >= AGENT_INTERVALS_SECONDS.get(kind, INTERVAL_SECONDS)
        ]
        return self._collect(due, measure_usage=False)

    def _collect(self, kinds: Collection[str], measure_usage: bool) -> Snapshot:
        """Run the collectors for `kinds`, and keep the previous reports of all other collectors."""
        started = self._host.monotonic_time()
        for source in SOURCES:
            if source.kind in kinds:
                self._reports[source.kind] = run_collector(source, self._host, self.readings)
                self._collected_at[source.kind] = started
        items, readings, unread_kinds = combine_reports(self._reports)
        self.readings = self.readings | readings
        self.remembered_states = {
            (item.kind, item.name, item.state, item.causes)
            for item in items
            if item.kind not in SERVICE_KINDS
        }
        running = containers.running_containers(readings.get(containers.KIND, {}))
        read = read_counters if measure_usage else read_container_counters
        usages = self._meter.measure_counters(read(self._host, running))
        return Snapshot(
            started,
            items,
            unread_kinds,
            busiest=select_busiest(usages) if measure_usage else [],
            pool_space={} if zfs.KIND in unread_kinds else readings.get(zfs.KIND, {}),
            container_usage=[usage for usage in usages if usage.kind == CONTAINER],
        )

    def _read_service(self) -> Snapshot | None:
        """Return the results that the privileged inspection service last wrote to its file.

        Return None if the service is not in use. Raises `ReadError` if the file is unusable or
        stale.
        """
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
            raise ReadError(
                f"the inspection service has not reported for more than {MAX_AGE_SECONDS / 60:g} "
                "min"
            )
        return snapshot


def _measure_mounts(host: Host) -> dict[str, list[int]]:
    """Return `Snapshot.mount_space`. A command does that, because it can be killed if it hangs."""
    try:
        output = host.run("df", "--local", "-B1", "--output=used,avail,iused,iavail,target")
    except ReadError:  # the agent goes on reporting the disks that it lacks
        return {}
    rows = re.findall(r"(?m)^ *(\d+) +(\d+) +(\d+|-) +(\d+|-) (/.*)$", output.stdout)
    return {path: [int(each.replace("-", "0")) for each in counts] for *counts, path in rows}


def _with_service_error(own: Snapshot, error: ReadError) -> Snapshot:
    """Return the agent's `own` results plus an item for the root service's failure to report."""
    items = own.items
    unit = [item for item in items if (item.kind, item.name) == (systemd.KIND, SERVICE_NAME)]
    if all(item.state is State.OK for item in unit):  # otherwise systemd's reason says more
        others = [item for item in items if item not in unit]
        items = [*others, make_item(systemd.KIND, SERVICE_NAME, unreadable(error))]
    # The service may have seen items that this process cannot see at all.
    return own._replace(items=sort_worst_first(items), unread_kinds=frozenset(KINDS))

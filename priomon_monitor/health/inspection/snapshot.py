"""The file through which the root service passes its results to the agent.

The file is in /run, so writing it wakes no disk and still works when the disks are full or broken.
It has names, states and counts, but no command lines, environment variables or logs.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any, NamedTuple

from priomon_monitor.health.inspection.items import Activity, Item, State
from priomon_monitor.health.inspection.usage import Usage
from priomon_node.state.file import replace_file
from priomon_node.state.root_snapshot import (
    SNAPSHOT_PATH,
    is_fresh,
    read_snapshot_file,
    snapshot_format,
)

SERVICE_NAME = "priomon-inspect.service"
INTERVAL_SECONDS = 30.0


class Snapshot(NamedTuple):
    """The health and the busiest processes of a machine at one time."""

    monotonic_seconds: float
    """The time of the run. The file does not outlive a boot, and this clock cannot be set."""
    items: list[Item]
    """All items, worst first."""
    unread_kinds: frozenset[str]
    """The kinds of which some items may be missing. A missing item has then not recovered."""
    busiest: list[Usage]
    pool_space: Mapping[str, tuple[int, int]]
    """The used and free bytes of each ZFS pool."""
    from_service: bool = False
    container_usage: Sequence[Usage] = ()
    """The load from each running container."""
    mount_space: Mapping[str, Sequence[int]] = {}
    """The used and free bytes and inodes by mount point, which only the agent's sampler reads."""

    def is_fresh(self, monotonic_seconds: float) -> bool:
        """Return whether the snapshot is recent enough to describe the machine."""
        return is_fresh(self.monotonic_seconds, monotonic_seconds)


def _parse_item(entry: Any) -> Item:
    kind, name, reason = (str(entry[key]) for key in ("kind", "name", "reason"))
    state, damage = State(entry["state"]), int(entry["damage"])
    is_limited, is_starting = bool(entry.get("is_limited")), bool(entry.get("is_starting"))
    causes = tuple(map(str, entry.get("causes", ())))
    activity = Activity(entry["activity"]) if entry.get("activity") else None
    return Item(kind, name, state, reason, damage, is_limited, is_starting, causes, activity)


def _parse_usage(entry: Any) -> Usage:
    cpu_percent = None if entry["cpu_percent"] is None else float(entry["cpu_percent"])
    memory_bytes = int(entry["memory_bytes"]) if entry.get("has_memory", True) else None
    return Usage(str(entry["kind"]), str(entry["name"]), cpu_percent, memory_bytes)


def _encode_usage(usage: Usage) -> dict[str, Any]:
    if usage.memory_bytes is None:  # the format has a number and a flag
        return usage._asdict() | {"memory_bytes": 0, "has_memory": False}
    return usage._asdict()


def _parse(content: Any) -> Snapshot:
    return Snapshot(
        monotonic_seconds=float(content["monotonic_seconds"]),
        items=[_parse_item(entry) for entry in content["items"]],
        unread_kinds=frozenset(map(str, content["unread_kinds"])),
        busiest=[_parse_usage(entry) for entry in content["busiest"]],
        pool_space={name: (int(a), int(b)) for name, (a, b) in content["pool_space"].items()},
        from_service=True,
        container_usage=[_parse_usage(entry) for entry in content.get("container_usage", ())],
    )


def write_snapshot(root: Path, snapshot: Snapshot) -> None:
    """Replace the file atomically. Raises `OSError`."""
    content = {
        "monotonic_seconds": snapshot.monotonic_seconds,
        "items": [item._asdict() for item in snapshot.items],
        "unread_kinds": sorted(snapshot.unread_kinds),
        "busiest": [*map(_encode_usage, snapshot.busiest)],
        "container_usage": [*map(_encode_usage, snapshot.container_usage)],
        "pool_space": snapshot.pool_space,
        "mount_space": snapshot.mount_space,
    }
    # The agent runs as a dynamic user, which has no fixed group that could be given access.
    replace_file(root / SNAPSHOT_PATH, snapshot_format(_parse).write(content), mode=0o644)


def read_snapshot(root: Path) -> Snapshot | None:
    """Return the root service's last results, or None if there is no file.

    Raises `StoredError` if the file cannot be read or parsed.
    """
    return read_snapshot_file(root, _parse)

"""The part of `import priomon` that reads checks, and each machine's facts and health."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, fields
from typing import TYPE_CHECKING, Any, TypeVar

from priomon_node.client.nodes import connect

if TYPE_CHECKING:
    from _typeshed import DataclassInstance

    from priomon_node.runtime.types import Json

Record = TypeVar("Record", bound="DataclassInstance")


@dataclass(frozen=True, slots=True)
class CheckResult:
    """The latest result of a check on one machine."""

    node: str
    location: str
    """The machine's tag `location`, or else its public address. It may be empty."""
    state: str
    """One of "up", "warning", "down" and "unknown"."""
    reason: str
    response_seconds: float | None


@dataclass(frozen=True, slots=True)
class Check:
    """A check or heartbeat. A number that is unknown is None."""

    name: str
    kind: str
    """One of "http", "tcp", "ping", "dns", "tls", "command" and "heartbeat"."""
    target: str
    node: str | None
    """The machine whose settings define the check, or None if it belongs to the cluster."""
    state: str
    """One of "up", "warning", "down", "unknown" and "paused"."""
    reason: str
    """A text for people, such as "HTTP 502 (seen from 3 of 3 machines)"."""
    since_seconds: float | None
    """The time since the check entered this state."""
    every_seconds: float | None
    response_seconds: float | None
    certificate_expires: float | None
    """The Unix time at which the target's certificate expires."""
    results: tuple[CheckResult, ...]
    uptime: Mapping[str, float | None]
    """The fraction of the observed time that was up, in the last "1d", "30d" and "90d"."""
    days: tuple[float | None, ...]
    """The uptime on each of the last 30 days (UTC), ending with today."""


@dataclass(frozen=True, slots=True)
class Facts:
    """Facts about a machine. Each is None if the machine cannot determine it."""

    os: str | None
    kernel: str | None
    architecture: str | None
    container: str | None
    """The runtime, such as "docker", if the agent describes a container."""
    processor: str | None
    cores: float | None
    """The number of cores. In a container with a CPU limit it can be a fraction."""
    memory_bytes: float | None
    uptime_seconds: float | None
    """The time since the machine booted, or None if it is down."""
    reboot_pending: bool | None


@dataclass(frozen=True, slots=True)
class HealthItem:
    """A container, unit, array, pool, file system or disk that is not ok."""

    kind: str
    """One of "container", "unit", "md", "zfs", "btrfs" and "disk"."""
    name: str
    state: str
    """One of "failing", "warning" and "unknown"."""
    reason: str
    """A sentence for people, such as "md0 is degraded: 1 of 2 disks."."""
    accepted: bool


@dataclass(frozen=True, slots=True)
class Health:
    """The health of what runs on a machine."""

    state: str
    """The worst state of the items that are not accepted, or "ok"."""
    summary: str
    """A text for people, such as "30 containers (1 failing), 2 disks"."""
    counts: Mapping[str, Mapping[str, int]]
    """The number of items by kind and state, such as `counts["disk"]["ok"]`."""
    items: tuple[HealthItem, ...]
    """The items that are not ok, worst first."""


def checks(*, url: str | None = None) -> list[Check]:
    """Return all checks and heartbeats. Raises `PriomonError` if the request fails."""
    return [
        _from_json(
            Check,
            row,
            results=tuple(_from_json(CheckResult, result) for result in row["results"]),
            days=tuple(row["days"]),
        )
        for row in _fetch(url, "checks")
    ]


def facts(*, url: str | None = None) -> dict[str, Facts]:
    """Return the facts about each machine, by name. Raises `PriomonError` if the request fails.

    Machines that report none are left out.
    """
    return {
        node["name"]: _from_json(Facts, node["facts"])
        for node in _fetch(url, "nodes")
        if node["facts"] is not None
    }


def health(*, url: str | None = None) -> dict[str, Health]:
    """Return the health of each machine, by name. Raises `PriomonError` if the request fails.

    A machine that is down has its last known health. Machines that report none are left out.
    """
    by_name = {}
    for node in _fetch(url, "nodes"):
        if node["health"] is not None:
            items = tuple(_from_json(HealthItem, item) for item in node["health"]["items"])
            by_name[node["name"]] = _from_json(Health, node["health"], items=items)
    return by_name


def _fetch(url: str | None, collection: str) -> list[Json]:
    with connect(url) as agent:
        entries: list[Json] = agent.request("GET", f"/v1/{collection}", collection)[collection]
    return entries


def _from_json(record: type[Record], entry: Json, **converted: Any) -> Record:
    """Build a dataclass from a JSON object, ignoring keys that a newer agent may have added."""
    values = {field.name: entry[field.name] for field in fields(record)}
    return record(**values | converted)

"""Lists all containers of a machine with their CPU and memory, now and over the last week.

These details change all the time, so they are not gossiped. Each machine serves its own.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import dataclass
from functools import partial
from typing import NamedTuple
from urllib.parse import urlencode

from priomon_core.errors import PriomonError
from priomon_core.shared.status import decode_amount, decode_text
from priomon_monitor.health.container_history import (
    MAX_CONTAINERS,
    MAX_POINTS,
    ContainerHistory,
    Point,
)
from priomon_monitor.health.inspection.containers import KIND
from priomon_monitor.health.inspection.host import Host
from priomon_monitor.health.inspection.items import Activity, State
from priomon_monitor.health.inspection.snapshot import Snapshot
from priomon_monitor.machine_queries import MachineQueries, Query
from priomon_node.runtime.types import Json


class ContainerStatus(NamedTuple):
    """One container. Its usage is None if it is not running, or cannot be measured."""

    name: str
    state: Activity
    health: State
    reason: str
    cpu_percent: float | None
    memory_bytes: float | None


@dataclass(eq=False)
class ContainerList:
    """Keeps this machine's list of containers and its `history`, and fetches those of peers."""

    host: Host
    queries: MachineQueries
    history: ContainerHistory | None
    clock: Callable[[], float]
    _snapshot: Snapshot | None = None

    async def update(self, snapshot: Snapshot) -> None:
        """Take over the results of an inspection."""
        self._snapshot = snapshot
        if self.history is not None:
            known = [each for each in self.list_own() if each.state is not Activity.UNKNOWN]
            # Running containers come first, in case there are too many.
            known.sort(key=lambda each: each.state is not Activity.RUNNING)
            samples = {each.name: _make_sample(each) for each in known}
            await self.history.record(samples, self.clock())

    async def close(self) -> None:
        """Save the history of the last minutes."""
        if self.history is not None:
            await self.history.save(self.clock())

    def list_own(self) -> list[ContainerStatus]:
        """Return this machine's containers by name, or none if the last check is too old."""
        snapshot = self._fresh_snapshot()
        if snapshot is None:
            return []
        usages = {
            each.name: (each.cpu_percent, each.memory_bytes) for each in snapshot.container_usage
        }
        return sorted(
            ContainerStatus(
                item.name,
                item.activity,
                item.state,
                item.reason,
                *usages.get(item.name, (None, None)),
            )
            for item in snapshot.items
            if item.kind == KIND and item.activity is not None
        )

    def warnings(self) -> Iterator[str]:
        """Yield a warning if the history cannot be saved."""
        if self.history is not None and self.history.failure:
            yield f"The containers' history cannot be saved: {self.history.failure}."

    async def describe(self, machine: str) -> Json:
        """Return a machine's containers as {items, note}. `note` says why some may be missing."""

        def explain(cause: str) -> Json:
            return {"items": [], "note": f"The containers of {machine} are not available: {cause}."}

        query = Query("/v1/containers", "containers", self._describe_own, _decode_list, explain)
        return await self.queries.ask(machine, query)

    async def describe_history(self, machine: str, container: str, seconds: float) -> Json:
        """Return a container's last `seconds` as `times`, `note` and the fields of `Point`."""

        def explain(cause: str) -> Json:
            return _encode_history({}, f"The history of {container} is not available: {cause}.")

        path = "/v1/container-history?" + urlencode({"container": container, "seconds": seconds})
        answer = partial(self._describe_own_history, container, seconds)
        return await self.queries.ask(
            machine, Query(path, "history", answer, _decode_history, explain)
        )

    def _fresh_snapshot(self) -> Snapshot | None:
        snapshot = self._snapshot
        return snapshot if snapshot and snapshot.is_fresh(self.host.monotonic_time()) else None

    async def _describe_own(self) -> Json:
        snapshot = self._fresh_snapshot()
        if snapshot is None:
            raise PriomonError("it has not checked them recently")
        # An item without an activity is an engine that cannot be read, or a missing container.
        notes = [item.reason for item in snapshot.items if item.kind == KIND and not item.activity]
        if KIND in snapshot.unread_kinds and not notes:
            notes.append("Some containers may be missing, because the root service has failed.")
        return {"items": [each._asdict() for each in self.list_own()], "note": " ".join(notes)}

    async def _describe_own_history(self, container: str, seconds: float) -> Json:
        if self.history is None:
            raise PriomonError("its agent has no state directory, or has `history: off`")
        points = await self.history.read(container, seconds, self.clock())
        note = ""
        if len(self.list_own()) > MAX_CONTAINERS:
            note = f"This machine keeps the history of only {MAX_CONTAINERS} of its containers."
        elif all(point.running_percent is None for point in points.values()):
            note = f"There is no history of {container} for this period."
        return _encode_history(points, note)


def _make_sample(container: ContainerStatus) -> Point:
    cpu, memory = container.cpu_percent, container.memory_bytes
    return Point(100 * (container.state is Activity.RUNNING), cpu, cpu, memory, memory)


def _encode_history(points: dict[int, Point], note: str) -> Json:
    columns = {
        field: [getattr(point, field) for point in points.values()] for field in Point._fields
    }
    return {"times": list(points), **columns, "note": note}


def _decode_history(answer: Json) -> Json:
    columns = {
        field: [*map(decode_amount, answer[field][:MAX_POINTS])]
        for field in ("times", *Point._fields)
    }
    return {**columns, "note": decode_text(answer["note"])}


def _decode_list(answer: Json) -> Json:
    items = [
        ContainerStatus(
            decode_text(entry["name"]),
            Activity(entry["state"]),
            State(entry["health"]),
            decode_text(entry["reason"]),
            decode_amount(entry["cpu_percent"]),
            decode_amount(entry["memory_bytes"]),
        )
        for entry in answer["items"]
    ]
    return {"items": [item._asdict() for item in items], "note": decode_text(answer["note"])}

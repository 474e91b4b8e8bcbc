"""The section `heartbeats`: the scheduled jobs."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from typing import TYPE_CHECKING

from priomon_core.errors import FieldError
from priomon_monitor.configuration.section import Fields, Section
from priomon_monitor.heartbeats.definitions import HEARTBEAT_FIELDS, MAX_HEARTBEATS, Heartbeat

if TYPE_CHECKING:
    from priomon_monitor.heartbeats.service import HeartbeatService

# The default grace period depends on the time between the next two runs. A file must mean the same
# on every day, so these runs are counted from a fixed time: the start of 2024.
REFERENCE_UNIX_SECONDS = 1_704_067_200


class HeartbeatSection(Section[Heartbeat]):
    """Maps the name of each heartbeat to its settings."""

    key = "heartbeats"
    position = 5
    noun = "heartbeat"
    description = "The scheduled jobs, by name."
    fields = HEARTBEAT_FIELDS
    required_fields = (("every", "cron"),)
    subject_fields = ("depends",)
    has_subjects = True
    limit = MAX_HEARTBEATS

    def __init__(self, service: HeartbeatService) -> None:
        self._service = service

    def read(self) -> Iterable[Heartbeat]:
        return self._service.heartbeats.values()

    def parse(self, name: str, fields: Fields) -> Heartbeat:
        return self._service.prepare(name, fields, REFERENCE_UNIX_SECONDS)

    def find_conflicts(self, item: Heartbeat, others: Iterable[Heartbeat]) -> Iterator[FieldError]:
        for other in others:
            if other.token == item.token:
                yield FieldError("token", f"the heartbeat {other.name} has the same token")

    def save(self, items: Sequence[Heartbeat]) -> None:
        for heartbeat in items:
            self._service.store(heartbeat)

    def find_successor(self, item: Heartbeat, added: Sequence[Heartbeat]) -> Heartbeat | None:
        similar = [each for each in added if each.token == item.token]
        similar += [each for each in added if each.schedule == item.schedule]
        return similar[0] if similar else None

    def hand_over(self, item: Heartbeat, successor: Heartbeat) -> None:
        if successor.token == item.token:
            self._service.rename(item.name, successor.name)
        else:
            self.remove([item])

    def remove(self, items: Sequence[Heartbeat]) -> None:
        for heartbeat in items:
            self._service.remove(heartbeat.name)

    def remove_unreadable(self, label: str) -> None:
        self._service.remove(label)

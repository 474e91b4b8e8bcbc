"""The processes that use the most CPU time and memory, as a topic of the status store.

These lists change all the time, so a machine publishes them only while it has a CPU or memory
alert, and only their first entries. They contain names, and never command lines.
"""

from __future__ import annotations

import json
from collections.abc import Iterable, Mapping, Sequence
from typing import Any, NamedTuple

from priomon_core.metrics import CPU, MEMORY
from priomon_core.shared.status import (
    DECODE_ERRORS,
    StatusItem,
    StatusStore,
    clean_text,
    decode_amount,
    decode_text,
    encode_json,
)

TOPIC = "busiest"
IMPORTANCE = 70
MAX_PUBLISHED = 3  # per metric
MAX_NAME_BYTES = 64
FIELD_BY_METRIC = {CPU.name: "cpu_percent", MEMORY.name: "memory_bytes"}


class Consumer(NamedTuple):
    """The resource usage of a process, container or service. Unmeasured values are None."""

    kind: str
    name: str
    cpu_percent: float | None = None  # of the whole machine
    memory_bytes: float | None = None

    @classmethod
    def decode(cls, fields: Sequence[Any]) -> Consumer:
        """Validate the fields that another machine sent. Raises one of `DECODE_ERRORS`."""
        kind, name, cpu, memory, *_ = fields
        kind, name = (clean_text(decode_text(text), MAX_NAME_BYTES) for text in (kind, name))
        return cls(kind, name, decode_amount(cpu), decode_amount(memory))

    def usage(self, metric: str) -> float:
        """Return the usage of cpu or of memory, or 0 if it was not measured."""
        return getattr(self, FIELD_BY_METRIC[metric]) or 0


Busiest = Mapping[str, Sequence[Consumer]]
"""The biggest consumers in descending order, under the keys "cpu" and "memory"."""


def rank_consumers(consumers: Iterable[Consumer], limit: int) -> Busiest:
    """Return the `limit` biggest consumers of CPU time and of memory."""
    consumers = list(consumers)
    busiest = {}
    for metric in FIELD_BY_METRIC:
        ranked = sorted((-each.usage(metric), number) for number, each in enumerate(consumers))
        busiest[metric] = [consumers[number] for usage, number in ranked[:limit] if usage]
    return busiest


def read_busiest(status: StatusStore, machine: str) -> Busiest:
    """Return the biggest consumers that a machine has published. Usually there are none."""
    return status.get_parsed(machine, TOPIC, _decode) or {}


def publish_busiest(status: StatusStore, busiest: Busiest, now: int) -> None:
    """Publish the biggest consumers of the local machine, or withdraw them if there are none."""
    items = {
        metric: StatusItem(encode_json([*map(_encode, consumers[:MAX_PUBLISHED])]), IMPORTANCE)
        for metric, consumers in busiest.items()
        if consumers
    }
    status.publish(TOPIC, items, now)


def _encode(consumer: Consumer) -> Consumer:
    cpu = consumer.cpu_percent
    return consumer._replace(
        name=clean_text(consumer.name, MAX_NAME_BYTES),
        cpu_percent=None if cpu is None else round(cpu, 1),
    )


def _decode(texts: Mapping[str, str]) -> Busiest:
    try:
        return {
            metric: [*map(Consumer.decode, json.loads(texts[metric]))]
            for metric in FIELD_BY_METRIC
            if metric in texts
        }
    except DECODE_ERRORS:
        return {}

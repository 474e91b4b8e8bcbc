"""Facts about each machine, such as its operating system, as a topic of the status store.

They share one entry, which changes about once per boot. That is why it holds the boot time and not
the uptime.
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from typing import NamedTuple

from priomon_core.shared.status import (
    DECODE_ERRORS,
    StatusItem,
    StatusStore,
    clean_text,
    decode_amount,
    decode_text,
    encode_json,
)

TOPIC = "facts"
IMPORTANCE = 100
MAX_TEXT_BYTES = 80
# Systems compute the boot time from the current time, so it varies slightly between readings.
BOOT_TIME_TOLERANCE_SECONDS = 10
# The memory of a virtual machine with a balloon driver changes all the time.
MEMORY_TOLERANCE = 0.02
_KEY = "all"


class Facts(NamedTuple):
    """Facts about a machine. Each is None if the machine cannot determine it.

    `container` names the runtime, such as docker or lxc, if the agent describes a container. In a
    container with limits, `cores` and `memory_bytes` are those limits, and `cores` may be a
    fraction.
    """

    os: str | None = None
    kernel: str | None = None
    architecture: str | None = None
    container: str | None = None
    processor: str | None = None
    cores: float | None = None
    memory_bytes: float | None = None
    boot_unix_seconds: float | None = None
    reboot_pending: bool | None = None


def read_facts(status: StatusStore, machine: str) -> Facts | None:
    """Return the facts about a machine, or None."""
    return status.get_parsed(machine, TOPIC, _decode)


def publish_facts(status: StatusStore, facts: Facts, now: int) -> None:
    """Publish the facts about the local machine. Insignificant changes are ignored."""
    published = read_facts(status, status.own_name()) or Facts()
    if _is_close(facts.boot_unix_seconds, published.boot_unix_seconds, BOOT_TIME_TOLERANCE_SECONDS):
        facts = facts._replace(boot_unix_seconds=published.boot_unix_seconds)
    tolerated_bytes = MEMORY_TOLERANCE * (facts.memory_bytes or 0)
    if _is_close(facts.memory_bytes, published.memory_bytes, tolerated_bytes):
        facts = facts._replace(memory_bytes=published.memory_bytes)
    fields = [clean_text(fact, MAX_TEXT_BYTES) if isinstance(fact, str) else fact for fact in facts]
    status.publish(TOPIC, {_KEY: StatusItem(encode_json(fields), IMPORTANCE)}, now)


def _is_close(first: float | None, second: float | None, tolerance: float) -> bool:
    return first is not None and second is not None and abs(first - second) <= tolerance


def _decode(texts: Mapping[str, str]) -> Facts | None:
    """Parse the published text, or return None if it is invalid. Releases may append fields."""
    try:
        fields = json.loads(texts[_KEY])
        os, kernel, architecture, container, processor = (
            None if field is None else decode_text(field) for field in fields[:5]
        )
        cores, memory, boot_time = map(decode_amount, fields[5:8])
        reboot_pending = None if fields[8] is None else bool(fields[8])
    except DECODE_ERRORS:
        return None
    return Facts(
        os, kernel, architecture, container, processor, cores, memory, boot_time, reboot_pending
    )

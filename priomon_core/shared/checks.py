"""Why the health checks of each machine fail, as a topic of the status store.

Whether a check fails is a metric. Only the reason travels here, so passing checks cost nothing.
"""

from __future__ import annotations

from collections.abc import Mapping

from priomon_core.shared.status import StatusItem, StatusStore, clean_text

TOPIC = "check_failures"
MAX_REASON_BYTES = 300
IMPORTANCE = 50  # that of a file system that is half full


def read_check_failures(status: StatusStore, machine: str) -> tuple[tuple[str, str], ...]:
    """Return the name and reason of each failing check. Agents before 0.3.0 publish none."""
    return tuple(status.get(machine, TOPIC).items())


def publish_check_failures(status: StatusStore, reasons: Mapping[str, str], now: int) -> None:
    """Publish why the checks of the local machine fail, by name, if that has changed."""
    texts = {name: clean_text(reason, MAX_REASON_BYTES) for name, reason in reasons.items()}
    if texts != status.get(status.own_name(), TOPIC):
        items = {name: StatusItem(text, IMPORTANCE) for name, text in texts.items()}
        status.publish(TOPIC, items, now)

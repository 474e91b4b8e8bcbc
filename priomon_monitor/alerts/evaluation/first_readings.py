"""Tells which machines have just started, and may still be taking their first readings.

A metric without a reading has not recovered, and has not gone either. But a disabled metric never
gets one, so the wait has a limit. Machines that sample rarely publish their interval to extend it.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable

from priomon_core.config import SECOND
from priomon_core.shared.status import StatusItem, StatusStore
from priomon_core.state.description import parse_description
from priomon_node.cluster.machines import Machine
from priomon_node.settings.rules import NOT_MEASURED, Rule

TOPIC, _KEY = "sampling", "seconds"
IMPORTANCE = 100
MIN_WAIT_NS = 300 * SECOND
WAIT_SAMPLES = 10  # a failing source shows in three, and a flaky check in ten
MAX_DIGITS = 9


class StartingMachines:
    """A container of the names of the starting machines. `clock` returns the agent's time (ns)."""

    def __init__(self, status: StatusStore, clock: Callable[[], int]) -> None:
        self._status = status
        self._clock = clock
        self._runs: dict[str, tuple[int, int]] = {}  # a generation, and when it was first seen

    def set_members(self, machines: Iterable[Machine]) -> None:
        """Notice the machines that have started since the last call."""
        before, self._runs = self._runs, {}
        for machine in filter(lambda each: each.version, machines):
            generation, since = before.get(machine.name, (None, 0))
            is_new = generation != machine.generation
            self._runs[machine.name] = machine.generation, self._clock() if is_new else since

    def __contains__(self, name: object) -> bool:
        if not isinstance(name, str) or name not in self._runs:
            return True
        text = self._status.read_text(name, TOPIC, _KEY)
        interval = int(text) * SECOND if text.isdecimal() and len(text) <= MAX_DIGITS else 0
        return self._clock() - self._runs[name][1] < max(MIN_WAIT_NS, WAIT_SAMPLES * interval)


def publish_sampling_interval(status: StatusStore, interval: int, now: int) -> None:
    """Publish the local machine's sampling interval (ns), if the shortest wait is too short."""
    is_rare = WAIT_SAMPLES * interval > MIN_WAIT_NS
    items = {_KEY: StatusItem(str(interval // SECOND), IMPORTANCE)} if is_rare else {}
    status.publish(TOPIC, items, now)


def lacks_reading(machine: Machine, rule: Rule) -> bool:
    """Return whether a machine declares a metric that a rule needs, but has not read it yet."""
    if not machine.readings:
        return True
    about = next(iter(machine.readings.values())).about
    unread = {metric.name for metric in parse_description(about).metrics} - machine.readings.keys()
    return bool(unread) if rule.name == NOT_MEASURED else rule.metric in unread

"""Keeps the moving averages for the rules that have `average`."""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable

from priomon_core.alerting.incidents import Incident, Subject
from priomon_core.config import SECOND
from priomon_core.metrics import ABSENT
from priomon_monitor.alerts.evaluation.lifecycle import MAX_GAP_NS
from priomon_monitor.alerts.evaluation.limits import drop_rounding_error
from priomon_monitor.alerts.evaluation.rulebook import Rulebook
from priomon_node.cluster.machines import Machine
from priomon_node.cluster.readings import finite_value
from priomon_node.settings.rules import Rule

BUCKETS = 30  # per period, so that a long period takes no more memory than a short one
MAX_SAMPLE_NS = 5 * SECOND  # the longest time for which one sample counts


class MovingAverage:
    """The mean of a value over the last `period` in which it was known. Times are in ns.

    The values are kept as the means of about `buckets` parts of the period. The oldest part counts
    only with the share that is still inside the period.
    """

    def __init__(self, period: int, now: int, buckets: int = BUCKETS) -> None:
        self.covered = 0
        self.updated_at = now
        self._period = period
        self._bucket_length = period / buckets
        self._buckets: deque[tuple[int, float]] = deque()  # each with its length and its mean

    @property
    def is_complete(self) -> bool:
        """Whether the mean covers the whole period."""
        return self.covered >= self._period

    @property
    def value(self) -> float:
        """The mean, or 0 before it covers any time."""
        if not self._buckets:
            return 0.0
        span = min(self.covered, self._period)
        excess = (self.covered - span) / span * self._buckets[0][1]
        return drop_rounding_error(sum(size / span * mean for size, mean in self._buckets) - excess)

    @property
    def seconds(self) -> float:
        """The time that the mean covers."""
        return self._period / SECOND if self.is_complete else self.covered // SECOND

    def add(self, value: float, now: int, max_length: int = MAX_SAMPLE_NS) -> None:
        """Count a value for the time since the last one, but for at most `max_length`."""
        length = min(now - self.updated_at, max_length)
        if length <= 0:
            return
        self.updated_at = now
        self.covered += length
        buckets = self._buckets
        if buckets and buckets[-1][0] < self._bucket_length:
            earlier, mean = buckets.pop()
            length += earlier
            value = earlier / length * mean + (1 - earlier / length) * value
        buckets.append((length, value))
        while len(buckets) > 1 and self.covered - buckets[0][0] >= self._period:
            self.covered -= buckets.popleft()[0]


class Averages:
    """The averages of published values that `rulebook` needs. One starts anew after a long gap."""

    def __init__(self, rulebook: Rulebook) -> None:
        self._rulebook = rulebook
        self._averages: dict[tuple[str, str, float], MovingAverage] = {}

    def get(self, rule: Rule, machine: Machine) -> MovingAverage | None:
        """Return the average of a rule's metric on a machine, if there is one."""
        return self._averages.get((machine.name, rule.metric, rule.wait))

    def update(self, machines: Iterable[Machine], now: int) -> list[Incident]:
        """Add the machines' current values, and return the incidents that depend on them."""
        self._averages = {
            key: each for key, each in self._averages.items() if now - each.updated_at <= MAX_GAP_NS
        }
        incidents = []
        for machine in machines:
            for rule in self._rulebook.of_machine(machine).values():
                reading = machine.readings.get(rule.metric) if rule.average else None
                if reading is not None and reading.level < ABSENT:
                    key = machine.name, rule.metric, rule.wait
                    if key not in self._averages:
                        self._averages[key] = MovingAverage(round(rule.wait * SECOND), now)
                    self._averages[key].add(finite_value(reading.metric, reading.level), now)
                    incidents.append(Incident(rule.name, Subject(machine.name)))
        return incidents

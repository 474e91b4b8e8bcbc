"""What a node measures: the name, unit, priority and error bound of each metric.

Every metric has a *scale* on which its error bound is one unit of length. On a linear scale (cpu: 5
points) the position of a value is `value / bound`; on a log scale (network: a factor of 2) it is
`log(value / floor) / log(bound)`, where values up to the floor have position 0, because nobody
cares whether an idle link carries 3 or 9 B/s. The distance of two positions is thus the error *in
bounds*, the same number for every metric: the filter compares it with 1, the measures report it,
and plots can show unlike metrics on one axis.

On the wire and in every replica a value is a *level*: its position in steps of a tenth of the
bound, rounded to the nearest level on the value's own side of the alarm. What observers hold is
therefore exactly what was published, and the filter compares with that.

Levels from `ABSENT` on say that the metric is not measured any more: `ABSENT + n` since n seconds
before the sample.
"""

from __future__ import annotations

import math
from bisect import bisect_left
from dataclasses import dataclass, field
from enum import IntEnum
from typing import Literal

from priomon_core.config import FILTERS
from priomon_core.errors import SettingError

STEPS_PER_BOUND = 10
# The changed metrics of an update are named by a bit mask, and all of them must fit a datagram.
MAX_METRICS = 56
MAX_LEVEL = (1 << 53) - 1  # integers up to here survive a trip through a double
CHECK_UNIT = "failing"  # the unit of a check, which is 1 while what it looks at fails, and else 0
ABSENT = MAX_LEVEL + 1
MAX_EXPONENT = 709.0  # exp() of more is no double
MIN_BOUND = 1e-300  # on a linear scale; the positions of usual values would be no doubles

Scale = Literal["linear", "log"]


class Priority(IntEnum):
    """How fast a change has to travel; smaller is more urgent."""

    CRITICAL = 0
    HIGH = 1
    MEDIUM = 2
    LOW = 3


MAX_SILENCE_SECONDS = 1e9  # seconds: 31 years, for "never"

# Longest silence (seconds) of a metric that stays within its bound: how old an unchanged value may
# look.
DEFAULT_SILENCE_SECONDS = {
    Priority.CRITICAL: 10.0,
    Priority.HIGH: 60.0,
    Priority.MEDIUM: 60.0,
    Priority.LOW: 300.0,
}


@dataclass(frozen=True, slots=True)
class Metric:
    """One measured quantity. `bound` is in `unit` on a linear scale and a factor above 1 on a log
    scale.

    `silence` is in seconds (None: what the priority implies). A sample that crosses `alarm` is
    published whatever its error; a value that equals the alarm is above it. `alarm_level` is the
    lowest level above it, past the largest one if there is no alarm. Raises `SettingError` when a
    field is out of range.
    """

    name: str
    unit: str
    bound: float
    priority: Priority = Priority.MEDIUM
    scale: Scale = "linear"
    floor: float = 1.0
    signed: bool = False
    silence: float | None = None
    alarm: float | None = None
    filter: str = "bounded"
    alarm_level: int = field(init=False, repr=False, compare=False)
    _divisor: float = field(init=False, repr=False, compare=False)

    def __post_init__(self) -> None:
        def refuse(what: str) -> None:
            raise SettingError(f"metric {self.name!r}: {what}")

        if not self.name.isidentifier():
            refuse("the name must be letters, digits and underscores, not starting with a digit")
        if not self.unit.isprintable():
            refuse(f"the unit must be printable, got {self.unit!r}")
        if self.scale == "log":
            if not self.bound > 1 or math.isinf(self.bound):
                refuse(f"on a log scale the bound is a factor above 1, got {self.bound}")
            if not self.floor > 0 or math.isinf(self.floor):
                refuse(f"on a log scale the floor must be above 0, got {self.floor}")
            if self.signed:
                refuse("a log scale has no negative values, so signed must stay false")
        elif not self.bound >= MIN_BOUND or math.isinf(self.bound):
            refuse(f"the bound must be above 0, got {self.bound}")
        if self.silence is not None and not 0 < self.silence <= MAX_SILENCE_SECONDS:
            refuse(
                f"the longest silence must be above 0 s and at most {MAX_SILENCE_SECONDS:g} s, "
                f"got {self.silence}"
            )
        FILTERS.resolve(self.filter, f"metric {self.name!r}: filter: ")
        object.__setattr__(
            self, "_divisor", math.log(self.bound) if self.scale == "log" else self.bound
        )
        if self.alarm is not None and not math.isfinite(self.alarm):
            refuse(f"the alarm must be a number, got {self.alarm}")
        if self.alarm is not None and abs(self.alarm) >= self.value(self.largest_level):
            refuse(f"the alarm {self.alarm} is too many bounds from 0; widen the bound")
        lowest = -self.largest_level if self.signed else 0
        levels = range(lowest, self.largest_level + 1)
        below = (
            len(levels) if self.alarm is None else bisect_left(levels, self.alarm, key=self.value)
        )
        object.__setattr__(self, "alarm_level", lowest + below)

    @property
    def longest_silence(self) -> float:
        """Seconds after which an unchanged value is published again."""
        return DEFAULT_SILENCE_SECONDS[self.priority] if self.silence is None else self.silence

    @property
    def keeps_bound(self) -> bool:
        """Whether the filter promises that what observers hold is within the bound; only these two
        do.
        """
        return self.filter in ("none", "bounded")

    @property
    def largest_level(self) -> int:
        """The largest level that may be published: its value is a double."""
        if self.scale == "linear":
            return MAX_LEVEL
        exponent = MAX_EXPONENT - max(math.log(self.floor), 0.0)
        return min(MAX_LEVEL, int(exponent / self._divisor * STEPS_PER_BOUND))

    def position(self, value: float) -> float:
        """Where `value` lies on the metric's scale, in bounds. Defined for every finite float."""
        if self.scale == "log":
            return math.log(value / self.floor) / self._divisor if value > self.floor else 0.0
        return value / self._divisor

    def level(self, value: float) -> int:
        """The level that stands for `value`, a finite one, on the wire: the nearest one that is on
        the same side of the alarm.
        """
        try:
            level = round(self.position(value) * STEPS_PER_BOUND)
        except OverflowError:  # it lies past every level
            level = self.largest_level if value > 0 else -self.largest_level
        above = self.alarm is not None and value >= self.alarm
        return max(level, self.alarm_level) if above else min(level, self.alarm_level - 1)

    def is_above(self, level: int) -> bool:
        """Whether a level is above the alarm."""
        return self.alarm_level <= level < ABSENT

    def value(self, level: int) -> float:
        """The value in `unit` that `level` stands for; on a log scale level 0 stands for all values
        up to the floor, and is shown as 0.
        """
        position = level / STEPS_PER_BOUND
        if self.scale == "log":
            return self.floor * math.exp(position * self._divisor) if level > 0 else 0.0
        return position * self._divisor

    def error(self, level: int, value: float) -> float:
        """|published - true| in bounds."""
        return abs(self.position(value) - level / STEPS_PER_BOUND)


CPU = Metric("cpu", "%", 5.0, Priority.HIGH)
MEMORY = Metric("memory", "%", 2.0, Priority.MEDIUM)
NETWORK = Metric("network", "B/s", 2.0, Priority.MEDIUM, scale="log", floor=10_000.0)
STORAGE = Metric("storage", "%", 1.0, Priority.LOW)
BUILT_IN = (CPU, MEMORY, NETWORK, STORAGE)

# What an agent also measures where it exists, see priomon_node/measure. Each release may add some
# at the end, and change none.
LOAD = Metric("load", "per core", 1.5, Priority.LOW, scale="log", floor=0.5)
SWAP = Metric("swap", "%", 5.0, Priority.LOW, alarm=90.0)
TEMPERATURE = Metric("temperature", "°C", 5.0, Priority.LOW, signed=True)
BATTERY = Metric("battery", "%", 5.0, Priority.LOW)
DISK = Metric("disk", "B/s", 2.0, Priority.LOW, scale="log", floor=1_000_000.0)
GPU = Metric("gpu", "%", 10.0, Priority.MEDIUM)
GPU_MEMORY = Metric("gpu_memory", "%", 5.0, Priority.MEDIUM)
GPU_TEMPERATURE = Metric("gpu_temperature", "°C", 5.0, Priority.LOW, signed=True)
STANDARD_METRICS: tuple[Metric, ...] = (
    LOAD,
    SWAP,
    TEMPERATURE,
    BATTERY,
    DISK,
    GPU,
    GPU_MEMORY,
    GPU_TEMPERATURE,
)

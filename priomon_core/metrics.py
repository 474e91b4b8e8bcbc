"""Metrics: the name, unit, priority and error bound of each quantity that a node measures.

*Positions.* Every metric has a scale on which its error bound has length 1. On a linear scale (cpu:
5 points), the position of a value is `value / bound`. On a log scale (network: a factor of 2), it
is `log(value / floor) / log(bound)`, and 0 for values up to the floor, because it does not matter
whether an idle link carries 3 or 9 B/s. The distance between two positions is the error *in units
of the bound*, which is comparable across metrics. The filter compares it with 1, the simulator
reports it, and plots use it to show different metrics on one axis.

*Quantization.* On the wire and in replicas, a value is quantized to an integer, called `level` in
the code: its position in tenths of a bound, rounded to the nearest integer on the same side of the
alarm threshold. Observers therefore have exactly the value that was published, and the filter
compares new samples with that value.

The quantized value `ABSENT + n` means that the metric has not been measured for n seconds.
"""

from __future__ import annotations

import math
from dataclasses import dataclass, field
from enum import IntEnum
from typing import Any, Literal, NoReturn

from priomon_core.config import FILTERS, SECOND
from priomon_core.errors import SettingError
from priomon_core.helpers.parameters import read_values

STEPS_PER_BOUND = 10
MAX_METRICS = 56  # an update marks its metrics in a bit mask, and all must fit in one datagram
MAX_LEVEL = (1 << 53) - 1  # the largest integer that a double represents exactly
ABSENT = MAX_LEVEL + 1
MAX_EXPONENT = 709.0  # exp() of a larger number overflows a double
MIN_BOUND = 1e-300  # on a linear scale; with a smaller bound, ordinary positions overflow
MAX_SILENCE_SECONDS = 1e9  # 31 years, which stands for "never"
CHECK_UNIT = "failing"  # the unit of a check: 1 while it fails, otherwise 0
DEFAULT_FILTER = "weighted"
MAX_DELAY_NS = 60 * SECOND  # how long the default filter may delay a change beyond the error bound
LARGE_CHANGE_BOUNDS = 5  # the default filter never delays a change of this many error bounds
LARGE_CHANGE_FACTOR = 4  # nor, on a log scale, a change by this factor that exceeds the bound

Scale = Literal["linear", "log"]


class Priority(IntEnum):
    """The urgency of a metric's updates. A smaller number is more urgent."""

    CRITICAL = 0
    HIGH = 1
    MEDIUM = 2
    LOW = 3


# A value that stays within its bound is published again after this time.
DEFAULT_SILENCE_SECONDS = {
    Priority.CRITICAL: 10.0,
    Priority.HIGH: 60.0,
    Priority.MEDIUM: 60.0,
    Priority.LOW: 300.0,
}


@dataclass(frozen=True, slots=True)
class Metric:
    """One measured quantity. Raises `SettingError` if a field is out of range.

    Attributes:
        bound: The tolerated error: in `unit` on a linear scale, a factor above 1 on a log scale.
        floor: On a log scale, values up to this one count as 0.
        signed: Whether values may be negative.
        silence: Seconds after which an unchanged value is published again. The default depends on
            the priority.
        alarm: A threshold. A sample that crosses it is published however small the change. A value
            that equals the threshold counts as above it.
        filter_parameters: The names and values of a custom filter's parameters. Each value is
            text, so that a metric can be hashed; see `parameter_values`.
        lasting_error: On a log scale, a change within the bound is published once its error, summed
            over time, equals one bound that is held for this many seconds.
        jump: A change of at least this size is published at once, and travels like an alarm. It is
            in `unit` on a linear scale, and a factor on a log scale.
        alarm_level: The lowest quantized value in alarm, or `largest_level + 1` without an alarm.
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
    filter: str = DEFAULT_FILTER
    filter_parameters: tuple[tuple[str, str], ...] = field(default=(), metadata={"optional": True})
    lasting_error: float | None = field(default=None, metadata={"optional": True})
    jump: float | None = field(default=None, metadata={"optional": True})
    alarm_level: int = field(init=False, repr=False, compare=False)
    _divisor: float = field(init=False, repr=False, compare=False)

    def __post_init__(self) -> None:
        self._validate_fields()
        divisor = math.log(self.bound) if self.scale == "log" else self.bound
        object.__setattr__(self, "_divisor", divisor)
        object.__setattr__(self, "alarm_level", self._find_alarm_level())

    def _reject(self, problem: str) -> NoReturn:
        raise SettingError(f"metric {self.name!r}: {problem}")

    def _validate_fields(self) -> None:
        # Comparisons are negated so that they also reject NaN.
        if not self.name.isidentifier():
            self._reject(
                "the name must be letters, digits and underscores, not starting with a digit"
            )
        if not self.unit.isprintable():
            self._reject(f"the unit must be printable, got {self.unit!r}")
        if self.scale == "log":
            if not self.bound > 1 or math.isinf(self.bound):
                self._reject(f"on a log scale the bound is a factor above 1, got {self.bound}")
            if not self.floor > 0 or math.isinf(self.floor):
                self._reject(f"on a log scale the floor must be above 0, got {self.floor}")
            if self.signed:
                self._reject("a log scale has no negative values, so signed must stay false")
        elif not self.bound >= MIN_BOUND or math.isinf(self.bound):
            self._reject(f"the bound must be above 0, got {self.bound}")
        if self.silence is not None and not 0 < self.silence <= MAX_SILENCE_SECONDS:
            self._reject(
                f"the longest silence must be above 0 s and at most {MAX_SILENCE_SECONDS:g} s, "
                f"got {self.silence}"
            )
        if self.lasting_error is not None:
            if self.scale != "log":
                self._reject("lasting_error needs a log scale; on a linear one, narrow the bound")
            if not 0 < self.lasting_error < math.inf:
                self._reject(f"lasting_error must be above 0 s, got {self.lasting_error}")
        if self.jump is not None and not (self.scale == "log") < self.jump < math.inf:
            expected = "a factor above 1 on a log scale" if self.scale == "log" else "above 0"
            self._reject(f"the jump must be {expected}, got {self.jump}")
        FILTERS.resolve(self.filter, f"metric {self.name!r}: filter: ")

    def _find_alarm_level(self) -> int:
        if self.alarm is None:
            return self.largest_level + 1
        if not math.isfinite(self.alarm):
            self._reject(f"the alarm must be a number, got {self.alarm}")
        if abs(self.alarm) >= self.value(self.largest_level):
            self._reject(f"the alarm {self.alarm} is too large for the bound; widen the bound")
        lowest = -self.largest_level if self.signed else 0
        highest = self.largest_level + 1
        # A binary search. `bisect` cannot index a range this large on a 32-bit machine.
        while lowest < highest:
            middle = (lowest + highest) // 2
            if self.value(middle) < self.alarm:
                lowest = middle + 1
            else:
                highest = middle
        return lowest

    @property
    def parameter_values(self) -> dict[str, Any]:
        """The filter's parameters, by name. A value is read as JSON, or else stays text."""
        return read_values(self.filter_parameters)

    @property
    def longest_silence(self) -> float:
        """The number of seconds after which an unchanged value is published again."""
        if self.silence is None:
            return DEFAULT_SILENCE_SECONDS[self.priority]
        return self.silence

    @property
    def keeps_bound(self) -> bool:
        """Whether the metric's filter keeps the published value close to the measured one.

        If true, the two never differ by more than the tolerated error, the attribute `bound`.
        """
        return self.max_error == 1

    @property
    def max_error(self) -> float:
        """The limit that the filter puts on the published value's error, in multiples of `bound`.

        It is infinite if the filter guarantees no limit.
        """
        if self.filter != "weighted":
            return 1 if self.filter in ("none", "bounded") else math.inf
        if self.priority != Priority.LOW:
            return 1
        if self.scale == "log":
            return max(1, min(math.log(LARGE_CHANGE_FACTOR) / self._divisor, LARGE_CHANGE_BOUNDS))
        return LARGE_CHANGE_BOUNDS

    @property
    def largest_level(self) -> int:
        """The largest quantized value that may be published, so that it decodes to a double."""
        if self.scale == "linear":
            return MAX_LEVEL
        exponent = MAX_EXPONENT - max(math.log(self.floor), 0.0)
        return min(MAX_LEVEL, int(exponent / self._divisor * STEPS_PER_BOUND))

    def position(self, value: float) -> float:
        """Return a finite value in units of the error bound.

        For example, 40% CPU with a bound of 5 points is at position 8. Two values are within the
        bound of each other if their positions differ by at most 1, also on a log scale.
        """
        if self.scale != "log":
            return value / self._divisor
        if value > self.floor:
            return math.log(value / self.floor) / self._divisor
        return 0.0

    def level(self, value: float) -> int:
        """Quantize a finite value to an integer (level) on the same side of the alarm threshold."""
        try:
            level = round(self.position(value) * STEPS_PER_BOUND)
        except OverflowError:  # the position is infinite
            level = self.largest_level if value > 0 else -self.largest_level
        if self.alarm is not None and value >= self.alarm:
            return max(level, self.alarm_level)
        return min(level, self.alarm_level - 1)

    def is_above(self, level: int) -> bool:
        """Return whether a quantized value is at or above the alarm threshold."""
        return self.alarm_level <= level < ABSENT

    def value(self, level: int) -> float:
        """Convert a quantized value back to `unit`. On a log scale, 0 converts to 0."""
        position = level / STEPS_PER_BOUND
        if self.scale != "log":
            return position * self._divisor
        if level > 0:
            return self.floor * math.exp(position * self._divisor)
        return 0.0

    def error(self, level: int, value: float) -> float:
        """Return how far a quantized value (`level`) is from the true `value`.

        The result is a multiple of the metric's tolerated error, the attribute `bound`.
        """
        return abs(self.position(value) - level / STEPS_PER_BOUND)


CPU = Metric("cpu", "%", 5.0, Priority.HIGH)
MEMORY = Metric("memory", "%", 2.0, Priority.MEDIUM)
NETWORK = Metric("network", "B/s", 2.0, Priority.MEDIUM, scale="log", floor=10_000.0)
STORAGE = Metric("storage", "%", 1.0, Priority.LOW)
BUILT_IN = (CPU, MEMORY, NETWORK, STORAGE)

# Metrics that agents measure where they are available. Descriptions refer to them by name, so a
# release may append to this list but must never change an entry.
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

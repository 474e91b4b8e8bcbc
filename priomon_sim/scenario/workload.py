"""The `workload` of a scenario: what the nodes measure, replayed from a recording or drawn from
models.
"""

from __future__ import annotations

import math
from abc import abstractmethod
from collections.abc import Callable, Mapping
from itertools import accumulate
from typing import Annotated, Any, Literal

import numpy as np
from numpy.typing import NDArray
from pydantic import BeforeValidator, Field, ValidationInfo, field_validator, model_validator

from priomon_core.errors import SettingError
from priomon_sim.scenario.fields import (
    FilePath,
    Keyword,
    OrAuto,
    OrNone,
    Settings,
    Shorthand,
    at_least,
    yaml_default,
)
from priomon_sim.scenario.units import PositiveDuration

Positive = Annotated[float, Field(gt=0)]
NotNegative = Annotated[float, Field(ge=0)]
Series = NDArray[np.float64]
# Purpose -> random numbers of this node and metric, used for nothing else.
Streams = Callable[[int], np.random.Generator]
VALUE_STREAM, STATE_STREAM = range(2)  # the purposes
AS_RECORDED = 0  # ns that a row lasts: as many as when it was recorded


class Columns(Settings):
    """Where a metric comes from: the sum of some columns times a factor."""

    columns: Annotated[
        Annotated[tuple[str, ...], Field(strict=False, min_length=1)],
        BeforeValidator(lambda names: (names,) if isinstance(names, str) else names),
    ]
    """Names of the columns that are added up, such as bytes received and bytes sent. No default."""
    scale: Positive = 1.0
    """Factor that turns the sum into the metric's unit: 0.0167 makes bytes per second of bytes per
    minute.

    Default: 1.
    """


MetricColumns = Annotated[Columns, Shorthand("columns", str | list[str])]


class ColumnMap(Settings, extra="allow"):
    """Which columns of a trace hold what. Keys beside `node` and `time` are names of metrics."""

    node: OrNone[str] = yaml_default("none")
    """Column with the name of the machine; none: the trace records one machine. Default: none."""
    time: str = "time_s"
    """Column with the time in seconds. Default: time_s."""
    __pydantic_extra__: dict[str, MetricColumns]

    @property
    def metrics(self) -> Mapping[str, Columns]:
        """The columns of each metric by its name."""
        return self.__pydantic_extra__


RECORDED_COLUMNS = {
    "cpu": "cpu_percent",
    "memory": "memory_percent",
    "network": "network_bytes_per_second",
    "storage": "storage_percent",
}


class Trace(Settings):
    """What real machines measured, replayed; nodes beyond the trace reuse it from random offsets."""

    kind: Literal["trace"]
    path: FilePath
    """The recording, .csv or .csv.gz, relative to the scenario file. No default."""
    columns: OrAuto[ColumnMap] = yaml_default("auto")
    """Which column holds what; auto: found by the names that `priomon lab record`, `priomon history
    --csv`, `sadf -d`, Netdata and Grafana write. Default: auto."""
    every: Annotated[PositiveDuration | None, Keyword("period", (("recorded", AS_RECORDED),))] = (
        yaml_default("period")
    )
    """Virtual time that one row of the trace lasts; period: one gossip period, so that every round
    sees a fresh sample. A row held over many rounds would flatter every filter. recorded: as long
    as it did. Default: period."""
    gaps: Literal["hold", "refuse"] = "hold"
    """Rows or cells that are missing. hold: repeat the last good value, and count them; refuse: an
    error.

    Default: hold.
    """
    whole_file: bool = False
    """Whether to read all of a recording above 50 MB (10 MB if gzipped), which takes minutes per
    GB. Otherwise only its first 100,000 lines are used, and the run says so. Default: false."""


class MetricModel(Settings):
    """A model of one metric; values are in the metric's unit."""

    @property
    def lowest(self) -> float:
        """No value is below this one."""
        return 0.0

    @abstractmethod
    def series(self, steps: int, interval: float, streams: Streams) -> Series:
        """float64 [steps], one value per `interval` seconds.

        More steps begin with the same values.
        """


class Constant(MetricModel):
    """Always the same value: what a perfect filter publishes once."""

    model: Literal["constant"]
    value: float
    """The value. No default."""

    @property
    def lowest(self) -> float:
        return self.value

    def series(self, steps: int, interval: float, streams: Streams) -> Series:
        return np.full(steps, self.value)


class BoundedModel(MetricModel):
    """A model whose values stay between two limits."""

    low: float = 0.0
    """No value is below. Default: 0."""
    high: Annotated[float, at_least("low", above=True)] = 100.0
    """No value is above. Default: 100, for shares in percent."""

    @field_validator("mean", check_fields=False)
    @classmethod
    def _inside(cls, mean: float, info: ValidationInfo) -> float:
        low, high = info.data.get("low", mean), info.data.get("high", mean)
        if not low <= mean <= high:
            raise SettingError(
                f"found {mean:g}, expected a mean from low to high, {low:g} to {high:g}"
            )
        return mean

    @property
    def lowest(self) -> float:
        return self.low


class RandomWalk(BoundedModel):
    """Slow drift without a mean, as of memory and disks: it starts anywhere between the limits and
    is reflected there.
    """

    model: Literal["random-walk"]
    deviation: NotNegative
    """Standard deviation of one step, from sample to sample. No default."""

    def series(self, steps: int, interval: float, streams: Streams) -> Series:
        moves = streams(VALUE_STREAM).standard_normal(steps) * self.deviation
        width = self.high - self.low
        moves[:1] = streams(STATE_STREAM).uniform(self.low, self.high) - self.low
        # Unfolded, a reflected walk is a free one; folding a free one is a triangle wave of it.
        return self.high - np.abs(np.cumsum(moves) % (2 * width) - width)


class OrnsteinUhlenbeck(BoundedModel):
    """Noise around a mean that it keeps returning to, as processor load does."""

    model: Literal["ornstein-uhlenbeck"]
    mean: float
    """The value it returns to. No default."""
    deviation: NotNegative
    """Standard deviation in the long run. No default."""
    relaxation: PositiveDuration = yaml_default("20 s")
    """Time after which 63 % of a deviation is forgotten.

    Default: 20 s, a job that comes and goes.
    """

    def series(self, steps: int, interval: float, streams: Streams) -> Series:
        # Exact for any interval (Gillespie, 1996).
        keep = math.exp(-interval / (self.relaxation / 1e9))
        noise = streams(VALUE_STREAM).standard_normal(steps)
        # The first is drawn from the stationary law itself.
        noise[1:] *= math.sqrt(1.0 - keep * keep)
        path = np.fromiter(
            accumulate(noise.tolist(), lambda value, kick: keep * value + kick), np.float64, steps
        )
        return np.clip(self.mean + self.deviation * path, self.low, self.high)


class Diurnal(BoundedModel):
    """Day and night: a sine with noise, the same hour on all nodes, as users of one time zone cause
    it.
    """

    model: Literal["diurnal"]
    mean: float
    """The middle of the day's swing. No default."""
    amplitude: NotNegative
    """How far the day goes above and the night below the mean. No default."""
    period: PositiveDuration = yaml_default("24 h")
    """Length of a day. Default: 24 h."""
    noise: NotNegative = 0.0
    """Standard deviation of the noise on top. Default: 0."""

    def series(self, steps: int, interval: float, streams: Streams) -> Series:
        wave = np.sin(2 * np.pi * (np.arange(steps) * interval / (self.period / 1e9)))
        levels: Series = (
            self.mean
            + self.amplitude * wave
            + self.noise * streams(VALUE_STREAM).standard_normal(steps)
        )
        return levels.clip(self.low, self.high)


class Bursts(MetricModel):
    """Quiet, and at times busy, as network traffic is; both levels with a lognormal spread."""

    model: Literal["bursts"]
    base: Positive
    """Median of the quiet level. No default."""
    peak: Annotated[Positive, at_least("base")]
    """Median of the busy level. No default."""
    on: PositiveDuration = yaml_default("5 s")
    """Mean length of a busy spell. Default: 5 s."""
    off: PositiveDuration = yaml_default("30 s")
    """Mean length of a quiet spell. Default: 30 s."""
    spread: NotNegative = 0.3
    """Standard deviation of the natural logarithm around either level.

    Default: 0.3, a third up or down.
    """

    def series(self, steps: int, interval: float, streams: Streams) -> Series:
        on, off = self.on / 1e9, self.off / 1e9
        share = on / (on + off)
        memory = math.exp(-interval * (1 / on + 1 / off))
        stay, enter = share + (1 - share) * memory, share * (1 - memory)

        def turn(state: float, drawn: float) -> float:
            return float(drawn < (stay if state else enter))

        # Spells last exponential times, and their state at each sample is exact.
        drawn = streams(STATE_STREAM).random(steps)
        drawn[:1] = drawn[:1] < share
        busy = np.fromiter(accumulate(drawn.tolist(), turn), np.float64, steps)
        median = np.where(busy > 0, self.peak, self.base)
        return median * np.exp(self.spread * streams(VALUE_STREAM).standard_normal(steps))


Model = Annotated[
    Constant | RandomWalk | OrnsteinUhlenbeck | Diurnal | Bursts, Field(discriminator="model")
]

DEFAULT_MODELS: dict[str, dict[str, Any]] = {
    "cpu": {"model": "ornstein-uhlenbeck", "mean": 30.0, "deviation": 12.0},
    "memory": {"model": "random-walk", "deviation": 0.4, "low": 20.0, "high": 90.0},
    "network": {"model": "bursts", "base": 1e4, "peak": 5e7, "spread": 0.7},
    "storage": {"model": "random-walk", "deviation": 0.01, "low": 30.0, "high": 80.0},
}


class Synthetic(Settings, extra="allow"):
    """Values drawn from one model per metric; the built-in metrics have realistic ones.

    Keys beside `kind` are names of metrics.
    """

    kind: Literal["synthetic"]
    __pydantic_extra__: dict[str, Model]

    @model_validator(mode="before")
    @classmethod
    def _with_usual(cls, data: Any) -> Any:
        return {**DEFAULT_MODELS, **data} if isinstance(data, dict) else data

    @property
    def metrics(self) -> Mapping[str, MetricModel]:
        """The model of each metric by its name."""
        return self.__pydantic_extra__


Workload = Annotated[Trace | Synthetic, Field(discriminator="kind")]

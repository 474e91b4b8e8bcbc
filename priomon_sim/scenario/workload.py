"""The section `workload` of a scenario: metric values from a recording or from random models."""

import math
from abc import abstractmethod
from collections.abc import Callable, Mapping
from itertools import accumulate
from typing import Annotated, Any, Literal, Self

import numpy as np
from numpy.typing import NDArray
from pydantic import (
    BeforeValidator,
    Field,
    TypeAdapter,
    ValidationInfo,
    field_validator,
    model_validator,
)

from priomon_core.errors import SettingError
from priomon_sim.scenario.fields import (
    FileOrFolderPath,
    Keyword,
    MetricValue,
    OrAuto,
    Settings,
    Shorthand,
    agent_default,
    at_least,
    yaml_default,
)
from priomon_sim.scenario.units import PositiveDuration

Positive = Annotated[float, Field(gt=0, le=1e100)]
NotNegative = Annotated[float, Field(ge=0, le=1e100)]
Series = NDArray[np.float64]
# Returns an independent random generator for one node, one metric and the given stream number.
type Streams = Callable[[int], np.random.Generator]
VALUE_STREAM = 0
STATE_STREAM = 1
AS_RECORDED = 0  # the value of `Trace.every` that replays at the original speed


class Columns(Settings):
    """The columns of a trace that make up one metric. They are summed and then scaled."""

    columns: OrAuto[
        Annotated[
            Annotated[tuple[str, ...], Field(strict=False, min_length=1)],
            BeforeValidator(lambda names: (names,) if isinstance(names, str) else names),
        ]
    ] = yaml_default("auto")
    """The names of the columns to sum. Default: auto."""
    scale: OrAuto[Positive] = yaml_default("auto")
    """The factor that converts the sum to the metric's unit, such as 100 from fractions to percent;
    auto: go by the columns' unit.

    Default: auto.
    """
    counter: OrAuto[bool] = yaml_default("auto")
    """Whether the sum is a running total, whose increase per second is replayed; auto: if it has a
    name such as bytes_sent, and keeps rising. Any other rate that keeps rising needs this setting.

    Default: auto.
    """


MetricColumns = Annotated[Columns, Shorthand("columns", str | list[str])]


class ColumnMap(Settings, extra="allow"):
    """The columns of a recorded CSV file.

    Every key except `node` and `time` is a metric's name. Whatever is left out is detected.
    """

    node: Annotated[str | None, Keyword("auto", (("none", ""),))] = yaml_default("auto")
    """The column with the machine's name; auto: one such as host, if there is one; none: no column.

    Default: auto.
    """
    time: str = "time_s"
    """The column with the time in seconds. Default: time_s."""
    __pydantic_extra__: dict[str, MetricColumns]

    @property
    def metrics(self) -> Mapping[str, Columns]:
        """The columns of each metric, by metric name."""
        return self.__pydantic_extra__


class Trace(Settings):
    """A workload that replays metrics recorded on real machines."""

    kind: Literal["trace"]
    path: FileOrFolderPath
    """The recording: a .csv or .csv.gz file, or a folder with one file per machine.

    No default.
    """
    columns: OrAuto[ColumnMap] = yaml_default("auto")
    """The mapping from columns to metrics. auto: recognise their names.

    Default: auto.
    """
    every: Annotated[PositiveDuration | None, Keyword("period", (("recorded", AS_RECORDED),))] = (
        agent_default("recorded", bare="period")
    )
    """The virtual time per row. period: one gossip period; recorded: the original interval.

    A recording without times needs a duration. Default: recorded, or period with `defaults:
    simulator`.
    """
    align: Literal["time", "start"] = "time"
    """time: rows that were recorded together are replayed together; start: each machine starts at
    its first row.

    Default: time.
    """
    random_window: bool = False
    """Whether each seed draws the machines and the period to replay, so that the confidence
    intervals of a sweep cover the whole recording. Names are then not matched.

    Default: false.
    """
    gaps: Literal["hold", "refuse"] = "hold"
    """For missing rows and cells, hold: repeat the last value; refuse: stop with an error.

    Default: hold.
    """
    whole_file: bool = True
    """Has no effect, except in a scenario that an earlier release has stored: false then cuts a
    recording above 50 MB after 100,000 lines.

    Default: true.
    """
    separator: Literal["auto", "comma", "space", "none"] = "auto"
    """The separator in rows such as `7,5` or `80 512`. none: each row is one number.

    Default: auto.
    """
    join_files: bool = True
    """Whether a folder's consecutive files of one host are one machine. Default: true."""


class MetricModel(Settings):
    """A random process that generates the values of one metric, in the metric's unit."""

    @property
    def lowest(self) -> float:
        """A lower limit for the generated values."""
        return 0.0

    @abstractmethod
    def series(self, steps: int, interval: float, streams: Streams) -> Series:
        """Generate `steps` values, `interval` seconds apart. More steps only append values."""


class Constant(MetricModel):
    """A value that never changes."""

    model: Literal["constant"]
    value: MetricValue
    """The value. No default."""

    @property
    def lowest(self) -> float:
        return self.value

    def series(self, steps: int, interval: float, streams: Streams) -> Series:
        return np.full(steps, self.value)


class BoundedModel(MetricModel):
    """The settings of models whose values stay between two limits."""

    low: MetricValue = 0.0
    """The lower limit. Default: 0."""
    high: Annotated[MetricValue, at_least("low", above=True)] = 100.0
    """The upper limit. Default: 100, which suits percentages."""

    @field_validator("mean", check_fields=False)
    @classmethod
    def _check_mean(cls, mean: float, info: ValidationInfo) -> float:
        low = info.data.get("low", mean)
        high = info.data.get("high", mean)
        if not low <= mean <= high:
            raise SettingError(
                f"found {mean:g}, expected a mean between low ({low:g}) and high ({high:g})"
            )
        return mean

    @property
    def lowest(self) -> float:
        return self.low


class RandomWalk(BoundedModel):
    """A slow drift, like memory or disk usage. It starts at random and bounces off the limits."""

    model: Literal["random-walk"]
    deviation: NotNegative
    """The standard deviation of each step; see `workload.every`. No default."""

    def series(self, steps: int, interval: float, streams: Streams) -> Series:
        moves = streams(VALUE_STREAM).standard_normal(steps) * self.deviation
        width = self.high - self.low
        moves[:1] = streams(STATE_STREAM).uniform(self.low, self.high) - self.low
        # Applying a triangle wave to an unbounded walk reflects it at both limits.
        return self.high - np.abs(np.cumsum(moves) % (2 * width) - width)


class OrnsteinUhlenbeck(BoundedModel):
    """Noise that keeps returning to a mean, like CPU load."""

    model: Literal["ornstein-uhlenbeck"]
    mean: float
    """The long-term mean. No default."""
    deviation: NotNegative
    """The long-term standard deviation. No default."""
    relaxation: PositiveDuration = yaml_default("20 s")
    """The time in which a deviation from the mean decays by 63%. Default: 20 s, the length of a
    short job.
    """

    def series(self, steps: int, interval: float, streams: Streams) -> Series:
        # This update is exact for any interval (Gillespie, 1996).
        decay = math.exp(-interval / (self.relaxation / 1e9))
        noise = streams(VALUE_STREAM).standard_normal(steps)
        noise[1:] *= math.sqrt(1.0 - decay * decay)  # the first value has the stationary variance
        values = accumulate(noise.tolist(), lambda value, shock: decay * value + shock)
        standardised = np.fromiter(values, np.float64, steps)
        return np.clip(self.mean + self.deviation * standardised, self.low, self.high)


class Diurnal(BoundedModel):
    """A daily cycle: a sine wave with noise. All nodes are in phase, as within one time zone."""

    model: Literal["diurnal"]
    mean: float
    """The daily mean. No default."""
    amplitude: NotNegative
    """The distance from the mean to the daily peak. No default."""
    period: PositiveDuration = yaml_default("24 h")
    """The length of one cycle. Default: 24 h."""
    noise: NotNegative = 0.0
    """The standard deviation of the added noise. Default: 0."""

    def series(self, steps: int, interval: float, streams: Streams) -> Series:
        wave = np.sin(2 * np.pi * (np.arange(steps) * interval / (self.period / 1e9)))
        noise = self.noise * streams(VALUE_STREAM).standard_normal(steps)
        values: Series = self.mean + self.amplitude * wave + noise
        return values.clip(self.low, self.high)


class Bursts(MetricModel):
    """Quiet and busy periods, like network traffic, with lognormal noise around each level."""

    model: Literal["bursts"]
    base: Positive
    """The median in quiet periods. No default."""
    peak: Annotated[Positive, at_least("base")]
    """The median in busy periods. No default."""
    on: PositiveDuration = yaml_default("5 s")
    """The mean length of a busy period. Default: 5 s."""
    off: PositiveDuration = yaml_default("30 s")
    """The mean length of a quiet period. Default: 30 s."""
    spread: float = Field(default=0.3, ge=0, le=10)
    """The standard deviation of the value's natural logarithm.

    Default: 0.3, about a third up or down.
    """

    def series(self, steps: int, interval: float, streams: Streams) -> Series:
        # The periods have exponential lengths, so the state is a two-state Markov chain. These are
        # its exact transition probabilities over one interval.
        on = self.on / 1e9
        off = self.off / 1e9
        busy_share = on / (on + off)
        correlation = math.exp(-interval * (1 / on + 1 / off))
        stay_busy = busy_share + (1 - busy_share) * correlation
        become_busy = busy_share * (1 - correlation)

        def next_state(is_busy: float, draw: float) -> float:
            return float(draw < (stay_busy if is_busy else become_busy))

        draws = streams(STATE_STREAM).random(steps)
        draws[:1] = draws[:1] < busy_share  # the initial state
        states = accumulate(draws.tolist(), next_state)
        busy = np.fromiter(states, np.float64, steps)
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
    """Random values from one model per metric.

    Every key except `kind` and `every` names a metric. The built-in metrics have default
    models.
    """

    kind: Literal["synthetic"]
    every: Annotated[PositiveDuration | None, Keyword("sample")] = agent_default(
        "1 s", bare="sample"
    )
    """The time between two steps of the models. sample: the scenario's `sample_every`.

    Default: 1 s, or sample with `defaults: simulator`.
    """
    __pydantic_extra__: dict[str, Model]

    @model_validator(mode="before")
    @classmethod
    def _add_default_models(cls, data: Any) -> Any:
        return {**DEFAULT_MODELS, **data} if isinstance(data, dict) else data

    @model_validator(mode="wrap")
    @classmethod
    def _accept_metric_named_every(cls, data: Any, validate: Callable[[Any], Self]) -> Self:
        """Read a model under `every` as that of a metric, as before that setting existed."""
        every = data.get("every") if isinstance(data, dict) else None
        if not (isinstance(every, dict) and "model" in every):
            return validate(data)
        workload = validate({key: value for key, value in data.items() if key != "every"})
        models = TypeAdapter(dict[str, Model]).validate_python({"every": every})
        workload.__pydantic_extra__.update(models)
        return workload

    @property
    def metrics(self) -> Mapping[str, MetricModel]:
        """The model of each metric, by metric name."""
        return self.__pydantic_extra__


Workload = Annotated[Trace | Synthetic, Field(discriminator="kind")]

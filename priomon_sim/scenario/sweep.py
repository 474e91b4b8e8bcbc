"""The `sweep` of a scenario: which of its settings take which values, and the points that this
gives.

A part of a sweep (`grid`, `zip`, `list`, `random`, `latin`, `either`) is a set of points. Parts
beside each other are combined: each point of one with each of the others.
"""

from __future__ import annotations

import math
from collections.abc import Iterator
from itertools import combinations, product
from random import Random
from typing import Annotated, Any, Literal, Self

from pydantic import AfterValidator, Field, model_validator

from priomon_core.errors import SettingError
from priomon_sim.scenario.errors import describe_value
from priomon_sim.scenario.fields import OrNone, Settings, Shorthand, yaml_default
from priomon_sim.scenario.units import (
    PositiveDuration,
    Values,
    interpolate,
    sample_unit_cube,
    to_plain_value,
)

FIXED_KEYS = {
    "seed": "the seeds of a sweep follow from its key `seeds`",
    "sweep": "a sweep does not vary itself",
    "name": "it changes no run",
}


MAX_POINTS = 1_000_000  # of one range or one draw


def _check_count(points: int) -> None:
    if points > MAX_POINTS:
        raise SettingError(
            f"found {points:,} points in one range or draw, expected at most {MAX_POINTS:,}"
        )


def _may_vary(path: str) -> str:
    first = path.partition(".")[0]
    if not all(path.split(".")):
        raise SettingError(
            f"found {describe_value(path)}, expected keys joined by dots, such as gossip.fanout"
        )
    if first in FIXED_KEYS:
        raise SettingError(f"cannot be varied: {FIXED_KEYS[first]}")
    return path


Path = Annotated[str, AfterValidator(_may_vary)]


class Axis(Settings):
    """The values that one setting takes: a list of them, or a range."""

    values: Annotated[tuple[Any, ...], Field(strict=False)] = ()
    """The values, as they would stand in the scenario. Default: empty."""
    start: Any = Field(default="", alias="from")
    """The first value of a range: a number or a quantity. Default: empty."""
    stop: Any = Field(default="", alias="to")
    """The last value of a range. Default: empty."""
    points: OrNone[Annotated[int, Field(ge=2)]] = yaml_default("none")
    """How many values a range has, both ends included; not given where points are drawn. Those
    between the ends are rounded to four digits, or to whole numbers where both ends are whole.
    Default: none."""
    scale: Literal["linear", "log"] = "linear"
    """Values at equal distances, or at equal ratios. Default: linear."""

    @property
    def is_range(self) -> bool:
        """Whether the values are a range."""
        return (self.start, self.stop) != ("", "")

    @model_validator(mode="after")
    def _check(self) -> Self:
        if self.values and (self.is_range or self.points is not None):
            raise SettingError("found values and a range, expected one of them")
        if not self.values and not self.is_range:
            raise SettingError("found no values, expected at least one")
        if self.is_range:
            self.value_at(0)
        seen = set()
        for value in self.values:
            if to_plain_value(value) in seen:
                raise SettingError(
                    f"found {describe_value(value)} twice, expected every value once"
                )
            seen.add(to_plain_value(value))
        return self

    def value_at(self, share: float) -> Any:
        """The value at a share (0 to 1) of the way through the range or the list."""
        return (
            interpolate(self.start, self.stop, share, self.scale)
            if self.is_range
            else self.values[int(share * len(self.values))]
        )

    def steps(self) -> list[Any]:
        """All values, in order.

        Raises `SettingError` for a range that does not say how many it has.
        """
        if not self.is_range:
            return [*self.values]
        if self.points is None:
            raise SettingError(
                f"found a range from {describe_value(self.start)} to {describe_value(self.stop)} "
                "without points, expected how many values it has"
            )
        _check_count(self.points)
        return list(
            dict.fromkeys(self.value_at(step / (self.points - 1)) for step in range(self.points))
        )


AxisOrList = Annotated[Axis, Shorthand("values", list[Any])]


class Drawn(Settings):
    """Points drawn at random."""

    points: int = Field(ge=1)
    """How many points are drawn. No default."""
    seed: int = Field(default=1, ge=0)
    """Where the draws come from. Default: 1."""
    over: dict[Path, AxisOrList] = Field(min_length=1)
    """Ranges (without `points`) or lists to draw from, by the path of the setting. No default."""

    def draw(self, *, latin: bool) -> list[Values]:
        """The points. Raises `SettingError` for a range with points of its own."""
        if any(axis.points for axis in self.over.values()):
            raise SettingError(
                "found a range with points to draw from, expected none: "
                "the part says how many are drawn"
            )
        _check_count(self.points)
        drawn = sample_unit_cube(self.over, self.points, self.seed, latin=latin)
        return [
            {path: self.over[path].value_at(share) for path, share in point.items()}
            for point in drawn
        ]


class Space(Settings):
    """A set of points. Parts that stand beside each other are combined: each point of one with each
    of the others.
    """

    grid: dict[Path, AxisOrList] = yaml_default({})
    """Every combination of the values of these settings, named by their paths (`gossip.fanout`).

    Default: empty.
    """
    together: dict[Path, AxisOrList] = Field(default={}, alias="zip")
    """Settings that change together: the first value of each, then the second of each.

    Default: empty.
    """
    listed: Annotated[tuple[dict[Path, Any], ...], Field(strict=False)] = Field(
        default=(), alias="list"
    )
    """Points one by one, each a mapping from paths to values. Default: empty."""
    random: OrNone[Drawn] = yaml_default("none")
    """Points drawn independently and evenly (on the axis' scale). Default: none."""
    latin: OrNone[Drawn] = yaml_default("none")
    """A Latin hypercube: every range is cut into as many pieces as there are points, and each piece
    is met once.

    Default: none.
    """
    either: Annotated[tuple[Space, ...], Field(strict=False)] = ()
    """The points of any of these sets.

    A setting that a point does not name keeps the scenario's value. Default: empty.
    """

    @model_validator(mode="after")
    def _check(self) -> Self:
        for one, other in combinations(self.paths(), 2):
            if f"{one}.".startswith(f"{other}.") or f"{other}.".startswith(f"{one}."):
                both = " and ".join(dict.fromkeys((one, other)))
                raise SettingError(
                    f"found {both} in two parts that are combined, "
                    "expected one of them to decide this setting"
                )
        self.parts()
        return self

    def paths(self) -> list[str]:
        """The settings that vary, once for each part that varies them."""
        drawn = [path for part in (self.random, self.latin) if part for path in part.over]
        alternatives = [
            [path for point in self.listed for path in point],
            [path for one in self.either for path in one.paths()],
        ]
        return [
            *self.grid,
            *self.together,
            *dict.fromkeys(alternatives[0]),
            *drawn,
            *dict.fromkeys(alternatives[1]),
        ]

    def parts(self) -> list[list[Values]]:
        """The points of each part but `either`. Raises `SettingError` for parts that make none."""
        parts = [[{path: value} for value in axis.steps()] for path, axis in self.grid.items()]
        if self.together:
            columns = {path: axis.steps() for path, axis in self.together.items()}
            if len({len(values) for values in columns.values()}) > 1:
                sizes = ", ".join(f"{path} has {len(values)}" for path, values in columns.items())
                raise SettingError(
                    f"found lists of several lengths ({sizes}), expected as many values of each"
                )
            parts.append(
                [
                    dict(zip(columns, row, strict=True))
                    for row in zip(*columns.values(), strict=True)
                ]
            )
        if self.listed:
            parts.append([*self.listed])
        return parts + [
            drawn.draw(latin=drawn is self.latin) for drawn in (self.random, self.latin) if drawn
        ]

    def size(self) -> int:
        """How many points there are."""
        return math.prod(map(len, self.parts())) * (
            sum(one.size() for one in self.either) if self.either else 1
        )

    def points(self) -> Iterator[Values]:
        """All points. The last part changes fastest."""
        either = [[point for one in self.either for point in one.points()]] if self.either else []
        for chosen in product(*self.parts(), *either):
            yield {path: value for part in chosen for path, value in part.items()}

    def sample(self, count: int, random: Random) -> Iterator[Values]:
        """So many points, drawn evenly, each on its own."""
        parts, sizes = self.parts(), [one.size() for one in self.either]
        for _ in range(count):
            point = {path: value for part in parts for path, value in random.choice(part).items()}
            for one in random.choices(self.either, sizes) if sizes else ():
                point |= next(one.sample(1, random))
            yield point


class Sweep(Space):
    """Points to run, and how."""

    seeds: int = Field(default=6, ge=1, le=10_000)
    """How many times each point is run, with the scenario's seed and those that follow it: the same
    ones for all points. Medians have 95 % intervals from six seeds on. Default: 6."""
    skip_where: str = ""
    """Points to leave out: a condition on the settings that vary, such as `fanout > 2 and loss ==
    0`. Names are paths or their last parts; quantities are numbers in s, B/s, B or fractions, or
    quoted (`period < '1 s'`). Default: empty."""
    baseline: OrNone[dict[Path, Any]] = yaml_default("none")
    """Settings of a baseline, by their paths. It is run beside the points on each of their networks
    and workloads, and the saving of bytes against it becomes a measure. Default: none."""
    goal: str = ""
    """What a strategy has to hold in a tournament, in the words of `tune --goal`, such as `lag_p99
    <= 8 s`.

    Default: empty.
    """
    time_limit: OrNone[PositiveDuration] = yaml_default("1 h")
    """Wall time after which a single run is given up as failed. Default: 1 h."""

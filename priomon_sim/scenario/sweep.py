"""The section `sweep` of a scenario, and its expansion into points.

A point is one combination of values for the varied settings. Each part of a sweep (`grid`, `zip`,
`list`, `random`, `latin`, `either`) defines a set of points. Several parts are combined as a
Cartesian product.
"""

import math
from bisect import bisect
from collections.abc import Iterator, Set
from itertools import combinations, product
from random import Random
from typing import Annotated, Any, Literal, Self

from pydantic import AfterValidator, Field, model_validator

from priomon_core.errors import SettingError
from priomon_sim.scenario.errors import describe_value
from priomon_sim.scenario.fields import OrNone, Settings, Shorthand, check_printable, yaml_default
from priomon_sim.scenario.units import (
    PositiveDuration,
    Values,
    interpolate,
    sample_unit_cube,
    to_plain_value,
)
from priomon_sim.scenario.yaml_source import to_dotted

# The top-level keys that a sweep cannot vary, with the reason.
FIXED_KEYS = {
    "seed": "use sweep.seeds instead",
    "sweep": "it defines the sweep itself",
    "plots": "it does not affect the results",
    "shared_state": "it applies to all runs",
    "name": "it does not affect the results",
}
MAX_SEEDS = 10_000
MAX_POINTS = 1_000_000  # the limit for one range or one random sample


def _check_count(points: int) -> None:
    if points > MAX_POINTS:
        raise SettingError(
            f"found {points:,} points in one range or sample, expected at most {MAX_POINTS:,}"
        )


def _check_path(path: str) -> str:
    path = to_dotted(path)
    keys = path.split(".")
    if not all(keys):
        raise SettingError(
            f"found {describe_value(path)}, expected keys joined by dots, such as gossip.fanout"
        )
    if keys[0] in FIXED_KEYS:
        raise SettingError(f"cannot be varied: {FIXED_KEYS[keys[0]]}")
    return path


Path = Annotated[str, AfterValidator(_check_path)]


class Axis(Settings):
    """The values of one setting in a sweep, as a list or a range."""

    values: Annotated[tuple[Any, ...], Field(strict=False)] = ()
    """A list of values. Default: empty."""
    start: Any = Field(default="", alias="from")
    """The first value of a range, with or without a unit. Default: empty."""
    stop: Any = Field(default="", alias="to")
    """The last value of a range. Default: empty."""
    points: OrNone[Annotated[int, Field(ge=2)]] = yaml_default("none")
    """The number of values in a range, including both ends.

    Omit it under random and latin. Default: none.
    """
    scale: Literal["linear", "log"] = "linear"
    """The spacing of a range. Default: linear."""

    @property
    def is_range(self) -> bool:
        """Whether the axis is a range rather than a list."""
        return (self.start, self.stop) != ("", "")

    @model_validator(mode="after")
    def _check(self) -> Self:
        if self.values and (self.is_range or self.points is not None):
            raise SettingError("found both values and a range, expected only one of them")
        if not self.values and not self.is_range:
            raise SettingError("found no values, expected at least one")
        if self.is_range:
            self.value_at(0)  # raises SettingError if the ends are invalid
        seen = set()
        for value in self.values:
            check_printable(str(value))
            if to_plain_value(value) in seen:
                raise SettingError(f"found {describe_value(value)} twice, expected each value once")
            seen.add(to_plain_value(value))
        return self

    def value_at(self, fraction: float, points: int = 2, is_integer: bool = False) -> Any:
        """Return the value at a fraction (0 to 1) of the way through the range or list."""
        if self.is_range:
            return interpolate(self.start, self.stop, fraction, self.scale, points, is_integer)
        return self.values[int(fraction * len(self.values))]

    def count_steps(self) -> int:
        """Return the number of values before rounding. Raises `SettingError` if there is none."""
        if not self.is_range:
            return len(self.values)
        if self.points is None:
            raise SettingError(
                f"found a range from {describe_value(self.start)} to {describe_value(self.stop)} "
                "without points; set points to the number of values"
            )
        _check_count(self.points)
        return self.points

    def all_steps(self, is_integer: bool) -> list[Any]:
        """Return the value of each step, even if rounding makes it equal to the next."""
        count = self.count_steps()
        steps = (self.value_at(step / (count - 1), count, is_integer) for step in range(count))
        return [*(self.values or steps)]

    def steps(self, is_integer: bool = False) -> list[Any]:
        """Return all distinct values in order. Raises `SettingError` as `count_steps` does."""
        if not self.is_range:
            return list(self.values)
        last = self.count_steps() - 1

        def value_of(step: int) -> Any:
            return self.value_at(step / last, last + 1, is_integer)

        # Few of a million steps may be distinct integers, so search for the end of each series.
        values = [value_of(0)]
        step = 1
        while step < last:
            values.append(value_of(step))
            step += 1
            if values[-1] == values[-2]:
                step = bisect(range(last), False, step, key=lambda at: value_of(at) != values[-1])
        return list(dict.fromkeys([*values, value_of(last)]))


AxisOrList = Annotated[Axis, Shorthand("values", list[Any])]


class Drawn(Settings):
    """A random sample of points."""

    points: int = Field(ge=1)
    """The number of points to sample. No default."""
    seed: int = Field(default=1, ge=0)
    """The random seed of the sample. Default: 1."""
    over: dict[Path, AxisOrList] = Field(min_length=1)
    """The ranges (without `points`) or lists to sample from, by setting path. No default."""

    @model_validator(mode="after")
    def _check(self) -> Self:
        if any(axis.points for axis in self.over.values()):
            raise SettingError(
                "a range under `over` cannot set `points`; set `points` next to `over` instead"
            )
        _check_count(self.points)
        return self

    def draw(self, integers: Set[str], *, latin: bool) -> list[Values]:
        """Sample the points. The settings in `integers` take no fractions."""
        cube = sample_unit_cube(self.over, self.points, self.seed, latin=latin)
        for resolution in (self.points, 100 * self.points**2):  # more digits if points coincide
            points = [
                {
                    path: axis.value_at(fractions[path], resolution, path in integers)
                    for path, axis in self.over.items()
                }
                for fractions in cube
            ]
            if len({*map(repr, points)}) == self.points:
                break
        return points


class Space(Settings):
    """A set of points. If several of its keys are used, it is their Cartesian product."""

    grid: dict[Path, AxisOrList] = yaml_default({})
    """Every combination of the values of these settings, which are named by path (`gossip.fanout`).

    Default: empty.
    """
    together: dict[Path, AxisOrList] = Field(default={}, alias="zip")
    """Settings that change together: the first value of each, then the second of each, and so on.

    Default: empty.
    """
    listed: Annotated[tuple[dict[Path, Any], ...], Field(strict=False)] = Field(
        default=(), alias="list"
    )
    """An explicit list of points, each a mapping from paths to values. Default: empty."""
    random: OrNone[Drawn] = yaml_default("none")
    """Independent random points, uniformly distributed on each axis's scale. Default: none."""
    latin: OrNone[Drawn] = yaml_default("none")
    """A Latin hypercube, which covers each range evenly.

    Default: none.
    """
    either: Annotated[tuple[Space, ...], Field(strict=False)] = ()
    """The union of several sets of points.

    Default: empty.
    """

    @model_validator(mode="after")
    def _check(self) -> Self:
        for a, b in combinations(self.paths(), 2):
            # Two paths overlap if they are equal, or if one is a section that contains the other.
            if f"{a}.".startswith(f"{b}.") or f"{b}.".startswith(f"{a}."):
                names = a if a == b else f"{a} and {b}"
                raise SettingError(
                    f"found {names} in two parts of the sweep that are combined; "
                    "vary each setting in only one part, or empty the other, as in `list: []`"
                )
        for axis in self.grid.values():
            axis.count_steps()
        lengths = {path: axis.count_steps() for path, axis in self.together.items()}
        if len({*lengths.values()}) > 1:
            sizes = ", ".join(f"{path} has {length}" for path, length in lengths.items())
            raise SettingError(f"the lists under zip must have the same length, but {sizes}")
        return self

    def paths(self) -> list[str]:
        """Return the dotted paths of the settings that vary. A path may occur more than once."""
        paths = [*self.grid, *self.together]
        paths += dict.fromkeys(path for point in self.listed for path in point)
        for sample in (self.random, self.latin):
            if sample:
                paths += sample.over
        paths += dict.fromkeys(path for space in self.either for path in space.paths())
        return paths

    def parts(self, integers: Set[str] = frozenset()) -> list[list[Values]]:
        """Return the lists of sweep points whose Cartesian product makes up this parameter space.

        The points under the key `either` are not included. The ranges of the settings in `integers`
        are rounded.
        """
        grid = self.grid.items()
        parts = [[{path: value} for value in axis.steps(path in integers)] for path, axis in grid]
        if self.together:
            columns = {
                path: axis.all_steps(path in integers) for path, axis in self.together.items()
            }
            rows = zip(*columns.values(), strict=True)
            parts.append([dict(zip(columns, row, strict=True)) for row in rows])
        if self.listed:
            parts.append(list(self.listed))
        if self.random:
            parts.append(self.random.draw(integers, latin=False))
        if self.latin:
            parts.append(self.latin.draw(integers, latin=True))
        return parts

    def list_starts(self) -> Iterator[tuple[Values, dict[str, Axis]]]:
        """Yield a point that has the first value of each axis, and those axes, per alternative."""
        axes = self.grid | self.together
        for sample in filter(None, (self.random, self.latin)):
            axes |= sample.over
        start = {path: axis.value_at(0) for path, axis in axes.items()}
        start |= self.listed[0] if self.listed else {}
        inner = [each for space in self.either for each in space.list_starts()]
        for own_start, own_axes in inner or [({}, {})]:
            yield start | own_start, axes | own_axes

    def size(self, integers: Set[str] = frozenset()) -> int:
        """Return the number of points, without enumerating them."""
        size = math.prod(
            len(axis.steps(True)) if path in integers else axis.count_steps()
            for path, axis in self.grid.items()
        )
        size *= math.prod(map(len, self.model_copy(update={"grid": {}}).parts(integers)))
        if self.either:
            size *= sum(space.size(integers) for space in self.either)
        return size

    def points(self, integers: Set[str] = frozenset()) -> Iterator[Values]:
        """Yield every point (combination of settings).

        The points under `either` vary fastest, followed by the last list of `parts()`.
        """
        parts = self.parts(integers)
        if self.either:
            parts.append([point for space in self.either for point in space.points(integers)])
        for combination in product(*parts):
            yield {path: value for values in combination for path, value in values.items()}

    def sample(
        self, count: int, random: Random, integers: Set[str] = frozenset()
    ) -> Iterator[Values]:
        """Yield `count` points, sampled uniformly with replacement."""
        parts = self.parts(integers)
        sizes = [space.size(integers) for space in self.either]
        for _ in range(count):
            point: Values = {}
            for part in parts:
                point |= random.choice(part)
            if self.either:
                (space,) = random.choices(self.either, sizes)
                point |= next(space.sample(1, random, integers))
            yield point


class Sweep(Space):
    """A parameter sweep: a set of points, and the settings for running them."""

    seeds: int = Field(default=6, ge=1, le=MAX_SEEDS)
    """The number of runs per point.

    All points use the same seeds, starting with the scenario's. With six or more, medians have 95%
    confidence intervals. Default: 6.
    """
    skip_where: str = ""
    """A condition for points to skip, such as `fanout > 2 and loss == 0`.

    Name varied settings by their path or its last part. Quote values with units (`period < '1 s'`);
    plain numbers are in s, B/s, B or fractions. Default: empty.
    """
    baseline: OrNone[dict[Path, Any]] = yaml_default("none")
    """The settings of a baseline, by path.

    Each point's traffic is compared with it in the measure saving. {filter: none} stands for each
    point without its filters. Any other baseline, such as another strategy, runs once on each
    network and workload. Default: none.
    """
    goal: str = ""
    """The goal that a strategy must meet in a tournament, written as for `tune --goal`, such as
    `lag_p99 <= 8 s`.

    Default: empty.
    """
    time_limit: OrNone[PositiveDuration] = yaml_default("1 h")
    """The wall time after which a single run is stopped and counts as failed. Default: 1 h."""

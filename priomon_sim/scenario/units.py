"""Parses, formats and interpolates quantities such as `250 ms`, `20%`, `10 Mbit/s` and `64 kB`.

The base units are integer nanoseconds, a fraction from 0 to 1, bytes per second, and integer bytes.
Parsing uses decimal arithmetic, so `0.1 s` is exactly 100,000,000 ns and formatting round-trips.
"""

import json
import math
import re
from collections.abc import Callable, Iterable, Mapping
from contextlib import suppress
from dataclasses import dataclass, replace
from decimal import Decimal
from functools import lru_cache
from random import Random
from typing import Annotated, Any, NamedTuple

from pydantic import GetCoreSchemaHandler, GetJsonSchemaHandler
from pydantic_core import CoreSchema, core_schema

from priomon_core.config import SECOND
from priomon_core.errors import SettingError
from priomon_core.helpers.formatting import join_words
from priomon_core.helpers.units import (
    BUDGET_PATTERN,
    BYTES_BY_PREFIX,
    DURATION_PATTERN,
    SECONDS_BY_UNIT,
    read_monthly_bytes,
    read_seconds,
)
from priomon_sim.scenario.errors import describe_value

NUMBER = r"[-+]?(?:[0-9]+\.?[0-9]*|\.[0-9]+)(?:[eE][-+]?[0-9]{1,3})?"
QUANTITY = re.compile(rf"\s*({NUMBER})\s*([^\s\d]*)\s*")
# A comma before exactly three digits is not matched, because it could be a thousands separator.
DECIMAL_COMMA = re.compile(r"^(\s*[-+]?\d+),(\d{1,2}|\d{4,})(?!\d)")
# Other spellings that can mean only one unit. Mb/s is not among them, because many mean MB/s by it.
OTHER_SPELLINGS = {
    re.compile(r"(?<=[\d\s])[kK](?:bps|[bB]it/s)\s*$"): "kbit/s",
    re.compile(r"(?<=[\d\s])[mM](?:bps|[bB]it/s)\s*$"): "Mbit/s",
    re.compile(r"(?<=[\d\s])[gG](?:bps|[bB]it/s)\s*$"): "Gbit/s",
    re.compile(r"(?<=[\d\s])bps\s*$"): "bit/s",
}


def _split_quantity(text: str) -> re.Match[str] | None:
    """Match a number and its unit, which gets its usual spelling."""
    for pattern, usual in OTHER_SPELLINGS.items():
        text = pattern.sub(usual, text)
    return QUANTITY.fullmatch(text)


class Spellings(NamedTuple):
    """The spellings of a quantity that agents accept too. `read` gives a number of `unit`."""

    read: Callable[[str], Decimal | None]
    pattern: str
    unit: str


@dataclass(frozen=True, eq=False)
class Quantity:
    """A kind of number with units. As `Annotated` metadata, it defines a pydantic field type.

    `units` gives the size of each unit in base units, with the most common unit first.
    `default_factor` applies to a number without a unit; None makes the unit mandatory. `minimum`
    and `maximum` are in base units. With `is_integer`, values are rounded to whole base units.
    """

    name: str
    units: Mapping[str, Decimal]
    default_factor: Decimal | None
    minimum: Decimal
    maximum: Decimal
    is_integer: bool
    spellings: Spellings | None = None

    def parse(self, value: object) -> float:
        """Convert a number or a string with a unit to base units. Raises `SettingError`."""
        exact = self._read(value)
        if not self.minimum <= exact <= self.maximum:
            limits = (
                f"from {self._format_exact(self.minimum)} to {self._format_exact(self.maximum)}"
            )
            raise SettingError(f"found {str(value).strip()}, expected {self.name} {limits}")
        return int(exact.to_integral_value()) if self.is_integer else float(exact)

    def _read(self, value: object) -> Decimal:
        if self.spellings and isinstance(value, str):
            number = self.spellings.read(value)
            if number is not None:
                return number * self.units.get(self.spellings.unit, 1)
        match = None
        if isinstance(value, (int, float, str)) and not isinstance(value, bool):
            match = _split_quantity(DECIMAL_COMMA.sub(r"\1.\2", str(value)))
        if not match:
            raise SettingError(f"found {describe_value(value)}, expected {self._example()}")
        digits, unit = match.groups()
        # Units are case-insensitive, except where the case distinguishes bits from bytes.
        if "b" not in unit.lower():
            unit = next((known for known in self.units if known.lower() == unit.lower()), unit)
        factor = self.units.get(unit) if unit else self.default_factor
        if factor is None:
            units = join_words(list(self.units))
            raise SettingError(f"found {str(value).strip()}, expected {self.name} in {units}")
        return Decimal(digits) * factor

    def format(self, value: float) -> str:
        """Format a value exactly and briefly, preferring whole numbers: 90 s, not 1.5 min."""
        return self._format_exact(Decimal(repr(value)))

    @lru_cache(maxsize=4096)  # noqa: B019 (the few quantities live as long as the program)
    def _format_exact(self, exact: Decimal) -> str:
        candidates = []
        for unit, factor in self.units.items():
            number = exact / factor
            if number * factor == exact:
                space = "" if unit == "%" else " "
                candidates.append((number, f"{number.normalize():f}{space}{unit}"))
        _, text = min(candidates, key=lambda pair: (pair[0] < 1, "." in pair[1], len(pair[1])))
        return text

    def _serialize(self, value: float) -> str:
        # This text is hashed and compared with the settings of stored runs, which have a space
        # before the percent sign. The space must therefore stay.
        return self.format(value).replace("%", " %")

    def _example(self) -> str:
        common_unit = next(iter(self.units.values()))
        return f"{self.name} such as {self._format_exact(max(self.minimum, 20 * common_unit))}"

    def __get_pydantic_core_schema__(
        self, source: Any, handler: GetCoreSchemaHandler
    ) -> CoreSchema:
        serializer = core_schema.plain_serializer_function_ser_schema(
            self._serialize, when_used="json"
        )
        return core_schema.no_info_plain_validator_function(self.parse, serialization=serializer)

    def __get_pydantic_json_schema__(
        self, schema: CoreSchema, handler: GetJsonSchemaHandler
    ) -> dict[str, Any]:
        types = ["string"]
        unit = f"({'|'.join(self.units)})"
        if self.default_factor is not None:
            types.append("number")
            unit += "?"
        pattern = self.spellings.pattern if self.spellings else rf"^\s*{NUMBER}\s*{unit}\s*$"
        return {"type": types, "pattern": pattern}


def _factors(**units: int) -> dict[str, Decimal]:
    return {unit: Decimal(factor) for unit, factor in units.items()}


_RATE_PREFIXES = BYTES_BY_PREFIX | {"": Decimal(1)}

DURATION = Quantity(
    name="a duration",
    units={unit: SECONDS_BY_UNIT[unit] * SECOND for unit in ("s", "ms", "us", "ns", "min", "h")},
    default_factor=Decimal(SECOND),
    minimum=Decimal(0),
    maximum=Decimal(87_600 * 3600 * SECOND),  # ten years, so that sums of durations fit in 64 bits
    is_integer=True,
    spellings=Spellings(read_seconds, DURATION_PATTERN, "s"),
)
POSITIVE_DURATION = replace(DURATION, minimum=Decimal(1))
SHARE = Quantity(
    name="a percentage",
    units={"%": Decimal("0.01")},
    default_factor=Decimal(1),
    minimum=Decimal(0),
    maximum=Decimal(1),
    is_integer=False,
)
RATE = Quantity(
    name="a rate",
    units={
        **{f"{prefix}bit/s": factor / 8 for prefix, factor in _RATE_PREFIXES.items()},
        **{f"{prefix}B/s": factor for prefix, factor in _RATE_PREFIXES.items()},
    },
    default_factor=None,  # a plain number could mean bits or bytes
    minimum=Decimal("0.125"),
    maximum=Decimal(125 * 10**12),
    is_integer=False,
)
SIZE = Quantity(
    name="a size",
    units=_factors(kB=10**3, B=1, KiB=2**10, MB=10**6, MiB=2**20, GB=10**9, GiB=2**30),
    default_factor=Decimal(1),
    minimum=Decimal(1),
    maximum=Decimal(10**12),
    is_integer=True,
)
BUDGET = Quantity(
    name="a data budget",
    units={f"{prefix}B/month": factor for prefix, factor in BYTES_BY_PREFIX.items()},
    default_factor=None,
    minimum=Decimal(10**4),
    maximum=Decimal(10**15),
    is_integer=True,
    spellings=Spellings(read_monthly_bytes, BUDGET_PATTERN, "B/month"),
)

Duration = Annotated[int, DURATION]
PositiveDuration = Annotated[int, POSITIVE_DURATION]
Share = Annotated[float, SHARE]
Rate = Annotated[float, RATE]
Size = Annotated[int, SIZE]
Budget = Annotated[int, BUDGET]

# For each quantity: the factor from its base unit to the unit in result tables, and that unit.
TABLE_UNITS = {DURATION: (1 / SECOND, "s"), SHARE: (1.0, ""), RATE: (1.0, "B/s"), SIZE: (1.0, "B")}
FREE_TEXT_PATH = re.compile(r"parameters\b|\b(name|unit|path|nodes)$")
RANGE_DIGITS = 4  # the fewest significant digits of an interpolated value

type PlainValue = float | int | bool | str
Values = dict[str, Any]
"""Values of settings as they are written in a scenario, keyed by dotted path."""


def to_plain_value(value: Any) -> tuple[PlainValue, str]:
    """Convert a setting's value to a scalar and a unit, for result tables and conditions.

    A quantity becomes a number: `250 ms` gives (0.25, "s"). Lists and mappings become JSON. Other
    values are returned unchanged, with an empty unit.
    """
    if isinstance(value, (bool, int, float)):
        return value, ""
    if not isinstance(value, str):
        return json.dumps(value), ""
    quantity = _quantity_of(value)
    if quantity is None or quantity not in TABLE_UNITS:  # tables show a budget as it was written
        return value, ""
    factor, unit = TABLE_UNITS[quantity]
    try:
        return float(Decimal(str(quantity.parse(value))) * Decimal(str(factor))), unit
    except SettingError:  # out of range, which the setting's own validation will report
        return value, ""


def to_axis_value(path: str, value: Any) -> tuple[PlainValue, str]:
    """Return `to_plain_value` for a varied setting. A description such as "10 Mbps" stays text.

    So does a user's parameter such as "1m", which need not be a minute.
    """
    if path == "description":
        return value, ""
    return to_plain_value(value if FREE_TEXT_PATH.search(path) else respell(value))


def respell(value: Any) -> Any:
    """Return a duration such as "1h30m", or a budget, with a usual unit. Keep any other value."""
    if isinstance(value, str) and not _quantity_of(value) and not re.fullmatch(NUMBER, value):
        for quantity in (DURATION, BUDGET):
            with suppress(SettingError):
                return quantity.format(quantity.parse(value))
    return value


def interpolate(
    start: Any, stop: Any, fraction: float, scale: str, points: int = 2, is_integer: bool = False
) -> Any:
    """Interpolate between `start` and `stop` at `fraction` (0 to 1), keeping their notation.

    For example, two durations give a duration. The result has enough digits to tell so many
    `points` apart, unless it `is_integer`. Raises `SettingError` unless the ends are two different
    numbers or quantities of the same kind. On a log scale, they must also be positive.
    """

    start, stop = respell(start), respell(stop)

    def invalid(expected: str) -> SettingError:
        return SettingError(
            f"found a range from {describe_value(start)} to {describe_value(stop)}, "
            f"expected {expected}"
        )

    if not all(_quantity_of(end) or _is_finite_number(end) for end in (start, stop)):
        raise invalid("numbers or quantities such as 100 ms")
    quantity = _quantity_of(start)
    if _quantity_of(stop) is not quantity:
        raise invalid("the same kind of unit at both ends")
    first = quantity.parse(start) if quantity else start
    last = quantity.parse(stop) if quantity else stop
    if first == last:
        raise invalid("two different ends")
    if scale == "log" and min(first, last) <= 0:
        raise invalid("both ends above 0 on a log scale")

    if fraction == 0:
        return start
    if fraction == 1:
        return stop
    exact = first + (last - first) * fraction
    width = abs(last - first) / max(abs(first), abs(last))
    if scale == "log":
        exact, width = first * (last / first) ** fraction, abs(math.log(last / first))
    digits = max(RANGE_DIGITS, 1 + math.ceil(math.log10(max(points - 1, 1) / min(width, 1))))
    rounded = float(f"{exact:.{digits}g}")
    has_whole_ends = isinstance(first, int) and isinstance(last, int)
    if quantity is BUDGET:  # tables show it as text, and `format` would write 271400 kB/month
        return f"{rounded / 1e6:.15g} MB/month"
    if quantity:
        return quantity.format(round(rounded) if has_whole_ends else rounded)
    if is_integer:
        return round(exact)
    return round(rounded) if has_whole_ends and rounded.is_integer() else rounded


def _is_finite_number(value: object) -> bool:
    return isinstance(value, (int, float)) and not isinstance(value, bool) and math.isfinite(value)


def _quantity_of(value: Any) -> Quantity | None:
    """Return the kind of quantity, such as `DURATION`, that a string's unit implies, or None."""
    match = _split_quantity(value) if isinstance(value, str) else None
    if match is None:
        return None
    return next(
        (quantity for quantity in (*TABLE_UNITS, BUDGET) if match[2] in quantity.units), None
    )


def sample_unit_cube(
    names: Iterable[str], count: int, seed: int, *, latin: bool
) -> list[dict[str, float]]:
    """Return `count` uniformly distributed points, each with a coordinate from 0 to 1 per name.

    With `latin`, they form a Latin hypercube: each axis is split into `count` equal parts, and each
    part contains one point. Otherwise, the points are independent.
    """
    random = Random(seed)
    columns = {}
    for name in names:
        column = [random.random() for _ in range(count)]
        if latin:
            keys = [random.random() for _ in range(count)]
            parts = sorted(range(count), key=keys.__getitem__)  # a random permutation
            column = [(part + offset) / count for part, offset in zip(parts, column, strict=True)]
        columns[name] = column
    return [dict(zip(columns, row, strict=True)) for row in zip(*columns.values(), strict=True)]

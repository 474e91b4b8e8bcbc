"""Quantities as people write them in a scenario: `250 ms`, `20 %`, `10 Mbit/s`, `64 kB`. Read,
between two others, and drawn at random.

Inside, a duration is an integer of nanoseconds, a share a float from 0 to 1, a rate a float of
bytes per second and a size an integer of bytes. The arithmetic is decimal, so that `0.1 s` is
100,000,000 ns exactly and what is formatted parses back to the same number.
"""

from __future__ import annotations

import json
import math
import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, replace
from decimal import Decimal
from random import Random
from typing import Annotated, Any

from pydantic import GetCoreSchemaHandler, GetJsonSchemaHandler
from pydantic_core import CoreSchema, core_schema

from priomon_core.config import SECOND
from priomon_core.errors import SettingError
from priomon_sim.scenario.errors import describe_value, join_words

NUMBER = r"[-+]?(?:[0-9]+\.?[0-9]*|\.[0-9]+)(?:[eE][-+]?[0-9]{1,3})?"
QUANTITY = re.compile(rf"\s*({NUMBER})\s*([^\s\d]*)\s*")
# With three digits behind it, it could part thousands.
DECIMAL_COMMA = re.compile(r"^(\s*[-+]?\d+),(\d{1,2}|\d{4,})(?!\d)")


@dataclass(frozen=True, eq=False)
class Quantity:
    """A kind of number with units; as metadata of an `Annotated` type it teaches pydantic to read,
    write and describe it.

    `units` says how many base units each one is worth, the most usual first; `bare` the same for a
    number without a unit (None: the unit must be given). Values outside `least` to `most` (in base
    units) are refused; `whole` rounds to an integer.
    """

    name: str
    units: Mapping[str, Decimal]
    default_factor: Decimal | None
    minimum: Decimal
    maximum: Decimal
    is_integer: bool

    def parse(self, value: object) -> float:
        """`value` in base units (an `int` if `whole`).

        Raises `SettingError` that says what would be right.
        """
        if isinstance(value, bool) or not isinstance(value, (int, float, str)):
            raise SettingError(f"found {describe_value(value)}, expected {self._example()}")
        match = QUANTITY.fullmatch(DECIMAL_COMMA.sub(r"\1.\2", str(value)))
        if not match:
            raise SettingError(f"found {describe_value(value)}, expected {self._example()}")
        number, unit = match.groups()
        if "b" not in unit.lower():  # bits or bytes?
            unit = next((known for known in self.units if known.lower() == unit.lower()), unit)
        worth = self.units.get(unit) if unit else self.default_factor
        if worth is None:
            raise SettingError(
                f"found {str(value).strip()}, expected {self.name} in "
                f"{join_words(list(self.units))}"
            )
        exact = Decimal(number) * worth
        if not self.minimum <= exact <= self.maximum:
            limits = f"from {self._text(self.minimum)} to {self._text(self.maximum)}"
            raise SettingError(f"found {str(value).strip()}, expected {self.name} {limits}")
        return int(exact.to_integral_value()) if self.is_integer else float(exact)

    def format(self, value: float) -> str:
        """The shortest exact text, with a whole number if some unit allows one: 90 s rather than
        1.5 min.
        """
        return self._text(Decimal(repr(value)))

    def _text(self, exact: Decimal) -> str:
        texts = []
        for unit, worth in self.units.items():
            number = exact / worth
            if number * worth == exact:
                text = f"{number.normalize():f} {unit}"
                texts.append((number < 1, "." in text, len(text), text))
        return min(texts, key=lambda candidate: candidate[:3])[3]

    def _example(self) -> str:
        return (
            f"{self.name} such as "
            f"{self._text(max(self.minimum, 20 * next(iter(self.units.values()))))}"
        )

    def __get_pydantic_core_schema__(
        self, source: Any, handler: GetCoreSchemaHandler
    ) -> CoreSchema:
        write = core_schema.plain_serializer_function_ser_schema(self.format, when_used="json")
        return core_schema.no_info_plain_validator_function(self.parse, serialization=write)

    def __get_pydantic_json_schema__(
        self, schema: CoreSchema, handler: GetJsonSchemaHandler
    ) -> dict[str, Any]:
        unit = f"({'|'.join(self.units)})" + ("" if self.default_factor is None else "?")
        return {
            "type": ["string"] if self.default_factor is None else ["string", "number"],
            "pattern": rf"^\s*{NUMBER}\s*{unit}\s*$",
        }


def _worth(**units: int | str) -> dict[str, Decimal]:
    return {unit: Decimal(worth) for unit, worth in units.items()}


DURATION = Quantity(
    name="a duration",
    units=_worth(s=SECOND, ms=10**6, us=1000, ns=1, min=60 * SECOND, h=3600 * SECOND),
    default_factor=Decimal(SECOND),
    minimum=Decimal(0),
    # Ten years: far inside 64 bits, so that sums of durations are too.
    maximum=Decimal(87_600 * 3600 * SECOND),
    is_integer=True,
)
POSITIVE_DURATION = replace(DURATION, minimum=Decimal(1))
SHARE = Quantity(
    name="a share",
    units={"%": Decimal("0.01")},
    default_factor=Decimal(1),
    minimum=Decimal(0),
    maximum=Decimal(1),
    is_integer=False,
)
RATE = Quantity(
    name="a rate",
    units={
        f"{prefix}bit/s": Decimal(worth) / 8
        for prefix, worth in (("M", 10**6), ("k", 10**3), ("G", 10**9), ("", 1))
    }
    | {
        f"{prefix}B/s": Decimal(worth)
        for prefix, worth in (("M", 10**6), ("k", 10**3), ("G", 10**9), ("", 1))
    },
    default_factor=None,  # bits or bytes? A factor of eight must not hang on a guess
    minimum=Decimal("0.125"),
    maximum=Decimal(125 * 10**12),
    is_integer=False,
)
SIZE = Quantity(
    name="a size",
    units=_worth(kB=10**3, B=1, KiB=2**10, MB=10**6, MiB=2**20, GB=10**9, GiB=2**30),
    default_factor=Decimal(1),
    minimum=Decimal(1),
    maximum=Decimal(10**12),
    is_integer=True,
)

BUDGET = Quantity(
    name="a data budget",
    units={
        f"{prefix}B/month": Decimal(worth)
        for prefix, worth in (("M", 10**6), ("k", 10**3), ("G", 10**9))
    },
    default_factor=None,
    minimum=Decimal(10**4),
    maximum=Decimal(10**15),
    is_integer=True,
)

Duration = Annotated[int, DURATION]
PositiveDuration = Annotated[int, POSITIVE_DURATION]
Share = Annotated[float, SHARE]
Rate = Annotated[float, RATE]
Size = Annotated[int, SIZE]
Budget = Annotated[int, BUDGET]


# A base unit in the unit of tables.
TABLE_UNITS = {DURATION: (1 / SECOND, "s"), SHARE: (1.0, ""), RATE: (1.0, "B/s"), SIZE: (1.0, "B")}
RANGE_DIGITS = 4  # of a value between the ends of a range

PlainValue = float | int | bool | str
Values = dict[str, Any]
"""Values of settings, as a scenario has them, by the settings' paths."""


def to_plain_value(value: Any) -> tuple[PlainValue, str]:
    """A number and its unit (s, B/s, B or none) if `value` is one or a quantity such as `250 ms`,
    else its text.
    """
    if isinstance(value, (bool, int, float)):
        return value, ""
    if not isinstance(value, str):
        return json.dumps(value), ""
    kind = _kind(value)
    if kind is None:
        return value, ""
    factor, unit = TABLE_UNITS[kind]
    try:
        return kind.parse(value) * factor, unit
    except SettingError:  # outside the range of every setting; the setting itself will say so
        return value, ""


def interpolate(start: Any, stop: Any, share: float, scale: str) -> Any:
    """The value at a share (0 to 1) of the way from `start` to `stop`, written as those are.

    Raises `SettingError` unless they are two different numbers or quantities of one kind, and
    positive on a log scale.
    """
    found = f"found a range from {describe_value(start)} to {describe_value(stop)}, expected"
    kinds = [_kind(end) for end in (start, stop)]
    if not all(kind or _is_finite(end) for end, kind in zip((start, stop), kinds, strict=True)):
        raise SettingError(f"{found} numbers or quantities such as 100 ms")
    if kinds[0] is not kinds[1]:
        raise SettingError(f"{found} both in units of one kind")
    kind = kinds[0]
    a, b = (kind.parse(end) if kind else end for end in (start, stop))
    if a == b:
        raise SettingError(f"{found} two different ends")
    if scale == "log" and min(a, b) <= 0:
        raise SettingError(f"{found} both above 0 on a log scale")
    if share in (0, 1):
        return stop if share else start
    exact = a * (b / a) ** share if scale == "log" else a + (b - a) * share
    rounded = float(f"{exact:.{RANGE_DIGITS}g}")
    whole = isinstance(a, int) and isinstance(b, int)
    if kind:
        return kind.format(round(rounded) if whole else rounded)
    return round(exact) if whole else rounded


def _is_finite(value: object) -> bool:
    return isinstance(value, (int, float)) and not isinstance(value, bool) and math.isfinite(value)


def _kind(value: Any) -> Quantity | None:
    """The kind of quantity that a text with a unit is."""
    match = QUANTITY.fullmatch(value) if isinstance(value, str) else None
    return next((kind for kind in TABLE_UNITS if match and match[2] in kind.units), None)


def sample_unit_cube(
    names: Iterable[str], count: int, seed: int, *, latin: bool
) -> list[dict[str, float]]:
    """`count` points of a cube with sides from 0 to 1, drawn evenly.

    Each is drawn on its own, or all as a Latin hypercube: every side is cut into `count` pieces,
    and each piece has one point.
    """
    random = Random(seed)
    columns = {}
    for name in names:
        column = [random.random() for _ in range(count)]
        if latin:
            keys = [random.random() for _ in range(count)]
            pieces = sorted(range(count), key=keys.__getitem__)
            column = [(piece + share) / count for piece, share in zip(pieces, column, strict=True)]
        columns[name] = column
    return [dict(zip(columns, row, strict=True)) for row in zip(*columns.values(), strict=True)]

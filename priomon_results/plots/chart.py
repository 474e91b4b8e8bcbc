"""Charts as data: panels with axes, lines and areas, and where everything lies in the picture.

Every run ends with the pictures of its report, which may not take longer than the run. So
`render.py` writes them as SVG itself, within milliseconds; matplotlib, which takes a second for a
report, only makes PNG.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, field, replace
from textwrap import wrap
from typing import NamedTuple

import numpy as np
from numpy.typing import ArrayLike, NDArray

Floats = NDArray[np.float64]
Box = tuple[float, float, float, float]  # left, top, width and height in px

# The colours of Okabe and Ito, which colour-blind readers can tell apart; without yellow, which is
# too light for a line on white.
PALETTE = ("#0072B2", "#D55E00", "#009E73", "#CC79A7", "#E69F00", "#56B4E9", "#000000")
TEXT, MUTED, GRID = "#222222", "#666666", "#DDDDDD"
WIDTH_PX, MARGIN_PX = 900, 8  # px
MIN_PANEL_WIDTH_PX = 260  # px of a panel beside others
# Px that a line of text is high, and that a character is wide.
LINE_HEIGHT_PX, CHARACTER_WIDTH_PX = 18, 7


def format_tick(value: float) -> str:
    """A number as people write it: 2,000 and not 2e3."""
    return f"{value:,.12g}" if abs(value) < 1e6 else f"{value:g}".replace("e+0", "e")


def format_percent_tick(share: float) -> str:
    """ "50%" of 0.5."""
    return f"{share * 100:.6g}%"


class Shape(NamedTuple):
    """Lines through points, a line per row if `x` and `y` have rows; without a `width` the area
    that they enclose.
    """

    x: Floats
    y: Floats
    colour: str
    label: str = ""
    width: float = 0.0
    dash: str = ""  # lengths of strokes and gaps in px
    opacity: float = 1.0


class Text(NamedTuple):
    """Text that starts, ends or has its middle at a point."""

    x: float
    y: float
    text: str
    anchor: str = "start"
    colour: str = TEXT
    size: float = 11.5
    vertical: bool = False


Mark = tuple[Shape, Box] | Text
"""What a picture is made of, in px from its upper left corner.

What a shape has outside its box is cut off.
"""


@dataclass(slots=True)
class Axis:
    """A direction from `low` to `high` (None: as far as the shapes go).

    `form` writes its numbers; `names` has words instead.
    """

    label: str = ""
    low: float = 0.0
    high: float | None = None
    log: bool = False
    formatter: Callable[[float], str] = format_tick
    names: Mapping[float, str] | None = None

    def normalize(self, values: ArrayLike) -> Floats:
        """Where values lie, 0 at `low` and 1 at `high`.

        What is far outside, such as infinity, is moved nearer.
        """
        found, low, high = np.asarray(values, np.float64), self.low, self.high or 1.0
        if self.log:
            found, low, high = (
                np.log10(np.maximum(found, low / 1e3)),
                math.log10(low),
                math.log10(high),
            )
        return np.clip((found - low) / (high - low), -9.0, 9.0)

    def with_span(self, span: float) -> Axis:
        """An axis with the same middle that goes on for `span`."""
        middle = (self.low + (self.high or 1.0)) / 2
        return replace(self, low=middle - span / 2, high=middle + span / 2)

    def ticks(self, most: float) -> list[tuple[float, str]]:
        """Round values and their texts, about as many as there is room for."""
        if self.names is not None:
            return [*self.names.items()]
        low, high = self.low, self.high or 1.0
        if self.log:
            powers = range(math.floor(math.log10(high)), math.floor(math.log10(low)) - 1, -1)
            factors = (1, 2, 5) if len(powers) < 4 else (1,)
            values = [
                factor * 10.0**power
                for power in powers[:: 1 + int(len(powers) / most)]
                for factor in factors
            ]
        else:
            rough = (high - low) / most
            unit = 10.0 ** math.floor(math.log10(rough))
            step = unit * next(factor for factor in (1, 2, 5, 10) if unit * factor >= rough)
            values = [
                step * number
                for number in range(math.ceil(low / step), math.floor(high / step) + 1)
            ]
        return [(value, self.formatter(value)) for value in values if low <= value <= high]


@dataclass(slots=True)
class Panel:
    """What is drawn over a pair of axes. Infinite coordinates reach to the border; `notes` are
    texts at points.

    In a map both axes have the same scale, so that a circle is round in a picture of any shape.
    """

    x: Axis = field(default_factory=Axis)
    y: Axis = field(default_factory=Axis)
    title: str = ""
    shapes: list[Shape] = field(default_factory=list)
    notes: list[tuple[float, float, str]] = field(default_factory=list)
    is_map: bool = False

    def line(
        self,
        x: ArrayLike,
        y: ArrayLike,
        colour: str,
        label: str = "",
        width: float = 2.0,
        dash: str = "",
    ) -> None:
        """Draw a line."""
        self.shapes.append(
            Shape(np.asarray(x, np.float64), np.asarray(y, np.float64), colour, label, width, dash)
        )

    def steps(
        self,
        x: ArrayLike,
        y: ArrayLike,
        colour: str,
        label: str = "",
        width: float = 2.0,
        dash: str = "",
    ) -> None:
        """Draw values each of which holds until the next."""
        self.line(np.repeat(x, 2)[1:], np.repeat(y, 2)[:-1], colour, label, width, dash)

    def dots(
        self, x: ArrayLike, y: ArrayLike, colour: str, label: str = "", width: float = 8.0
    ) -> None:
        """Draw points: lines of no length."""
        self.line(np.column_stack([x, x]), np.column_stack([y, y]), colour, label, width)

    def area(
        self,
        x: ArrayLike,
        low: ArrayLike,
        high: ArrayLike,
        colour: str,
        label: str = "",
        opacity: float = 0.25,
    ) -> None:
        """Fill what lies between two lines."""
        x, low, high = np.broadcast_arrays(np.asarray(x, np.float64), low, high)
        self.shapes.append(
            Shape(np.append(x, x[::-1]), np.append(low, high[::-1]), colour, label, opacity=opacity)
        )

    def marks(self, left: float, top: float, width: float, height: float) -> Iterator[Mark]:
        """The panel inside a rectangle."""
        for axis, places in (
            (self.x, [shape.x for shape in self.shapes]),
            (self.y, [shape.y for shape in self.shapes]),
        ):
            if axis.high is None:
                axis.high = (
                    max(
                        (float(values[np.isfinite(values)].max(initial=0.0)) for values in places),
                        default=0.0,
                    )
                    or 1.0
                )
        rows, columns = self.y.ticks(height / 45), self.x.ticks(width / 90)
        beside = (
            8
            + CHARACTER_WIDTH_PX * max((len(text) for _, text in rows), default=0)
            + (LINE_HEIGHT_PX if self.y.label else 0)
        )
        room = int((width - beside) / max(len(columns), 1) / CHARACTER_WIDTH_PX)
        under = [
            (value, wrap(text, max(room, 1), break_long_words=False)) for value, text in columns
        ]
        above, below = (
            4 + LINE_HEIGHT_PX * bool(self.title),
            LINE_HEIGHT_PX
            * (max((len(lines) for _, lines in under), default=0) + bool(self.x.label)),
        )
        box = left + beside, top + above, width - beside, height - above - below
        ends = np.array([-math.inf, math.inf])
        across, up = self.x, self.y
        if self.is_map:
            sizes = tuple(zip((across, up), box[2:], strict=True))
            scale = max(((axis.high or 1.0) - axis.low) / size for axis, size in sizes)
            across, up = (axis.with_span(scale * size) for axis, size in sizes)

        def at(x: ArrayLike, y: ArrayLike) -> tuple[Floats, Floats]:
            return box[0] + across.normalize(x) * box[2], box[1] + (1 - up.normalize(y)) * box[3]

        for value, text in rows:
            if self.y.names is None:
                yield Shape(*at(ends, np.full(2, value)), GRID, width=1), box
            yield Text(box[0] - 6, float(at(0, value)[1]) + 4, text, "end", MUTED)
        for value, lines in under:
            yield Shape(*at(np.full(2, value), ends), GRID, width=1), box
            for row, text in enumerate(lines):
                yield Text(
                    float(at(value, 0)[0]),
                    box[1] + box[3] + 14 + LINE_HEIGHT_PX * row,
                    text,
                    "middle",
                    MUTED,
                )
        for shape in self.shapes:
            x, y = at(shape.x, shape.y)
            yield shape._replace(x=x, y=y), box
        for *point, text in self.notes:
            x, y = at(*point)
            inside = x + 5 + 0.9 * CHARACTER_WIDTH_PX * len(text) < left + width
            yield Text(
                float(x) + 5 if inside else box[0] + box[2],
                float(y) - 4,
                text,
                "start" if inside else "end",
                MUTED,
            )
        yield Text(box[0], top + 13, self.title)
        yield Text(box[0] + box[2] / 2, top + height - 3, self.x.label, "middle")
        yield Text(left + 11, box[1] + box[3] / 2, self.y.label, "middle", vertical=True)


@dataclass(slots=True)
class Chart:
    """A picture `width` px wide: panels of `height` px in `columns`, with title, legend and
    caption; `reason` says why there are none.

    Letters always have the same size, so a narrow picture has fewer columns and longer texts on
    several lines.
    """

    title: str
    caption: str
    panels: list[Panel] = field(default_factory=list)
    columns: int = 1
    height: int = 300
    reason: str = ""
    width: float = WIDTH_PX

    def marks(self) -> tuple[float, list[Mark]]:
        """The height of the picture, and what it is made of."""
        marks: list[Mark] = []
        x, top, labels = float(MARGIN_PX), 2.0, {""}
        for line in self._lines(self.title, 15):
            marks.append(Text(MARGIN_PX, top + 18, line, size=15))
            top += LINE_HEIGHT_PX + 2
        top += 8 if marks else 0
        for shape in (shape for panel in self.panels for shape in panel.shapes):
            if shape.label not in labels:
                labels.add(shape.label)
                wide = 36 + CHARACTER_WIDTH_PX * len(shape.label)
                if x > MARGIN_PX and x + wide > self.width:
                    x, top = float(MARGIN_PX), top + LINE_HEIGHT_PX
                sample = shape._replace(
                    x=np.array([x, x + 20]), y=np.full(2, top + 9), width=min(shape.width or 9, 9)
                )
                marks += (sample, (x, top, 20, LINE_HEIGHT_PX)), Text(x + 25, top + 13, shape.label)
                x += wide
        top += 4 + LINE_HEIGHT_PX * (len(labels) > 1)
        columns = min(self.columns, max(int(self.width / MIN_PANEL_WIDTH_PX), 1))
        width = (self.width - 2 * MARGIN_PX) / columns
        height = min(self.height, max(width, MIN_PANEL_WIDTH_PX))
        for index, panel in enumerate(self.panels):
            row, column = divmod(index, columns)
            marks += panel.marks(
                MARGIN_PX + column * width,
                top + row * height,
                width - MARGIN_PX,
                height - MARGIN_PX,
            )
        top += height * -(-len(self.panels) // columns) if self.panels else 80
        marks.append(Text(self.width / 2, top - 40, self.reason, "middle", MUTED))
        for line in self._lines(self.caption, 10):
            marks.append(Text(MARGIN_PX, top + 12, line, colour=MUTED, size=10))
            top += 14
        return top + 6, marks

    def _lines(self, text: str, size: float) -> list[str]:
        """A text on as many lines as it needs in letters of this size (px)."""
        return wrap(text, int((self.width - 2 * MARGIN_PX) / (0.58 * size)))

"""Describes charts as data (panels, axes, lines and areas), and lays them out in pixels.

Every run ends by drawing its report, which should not take longer than the run itself. matplotlib
needs about a second per report, so render.py writes SVG directly, in milliseconds, and uses
matplotlib only for PNG and PDF.
"""

import math
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from textwrap import wrap
from typing import Literal, NamedTuple

import numpy as np
from numpy.typing import ArrayLike, NDArray

type Floats = NDArray[np.float64]
type Box = tuple[float, float, float, float]  # left, top, width and height in px

# The Okabe-Ito palette, which is safe for colour-blind readers. Yellow is left out, because it is
# too light for a line on white.
PALETTE = ("#0072B2", "#D55E00", "#009E73", "#CC79A7", "#E69F00", "#56B4E9", "#000000")
# Each colour has its own dashes and marker, so that series also differ in black and white.
DASHES = dict(
    zip(PALETTE, ("", "6 3", "2 2", "8 2 2 2", "12 3", "6 2 2 2 2 2", "3 6"), strict=True)
)
# A marker is a regular polygon: its corners, and its clockwise rotation in degrees.
MARKERS = dict(
    zip(PALETTE, ((16, 0), (4, 45), (3, 0), (4, 0), (3, 180), (3, 90), (3, 270)), strict=True)
)
TEXT = "#222222"
MUTED = "#666666"
GRID = "#DDDDDD"
MAX_POINTS = 4000  # a longer line is thinned out
HIDING_PX = 2  # a marker hides another one whose centre is closer
MARKER_GROWTH_PX = 4  # of a marker, for each one that hides it
MAX_NESTED_MARKERS = 500  # a cloud of more points is read as a whole
HEADROOM = 1.03  # keeps the highest point of a line inside the plot area
WIDTH_PX = 900
MARGIN_PX = 8
COLUMN_GAP_PX = 12  # the last tick label of a panel reaches beyond its plot area
MIN_PANEL_WIDTH_PX = 260
LINE_HEIGHT_PX = 18
TICK_LINE_HEIGHT_PX = 13  # in a wrapped label on the y axis
CHARACTER_WIDTH_PX = 7
CREATOR = "Drawn by PrioMon"  # in PNG and PDF files, so that a rerun deletes no one else's
ANCHOR_SHIFTS = {"start": 0, "middle": -0.5, "end": -1}  # where a text begins, in its widths
TIME_LABEL = "time since the start (s)"
TIME_UNITS = ((3600, "h"), (60, "min"))
MIN_TIME_UNITS = 3  # an axis uses the largest unit of which it spans more than this


def format_tick(value: float) -> str:
    """Format an axis value as "2,000", and use an exponent only from ten million up."""
    return f"{value:,.12g}" if abs(value) < 1e7 else _format_exponent(value)


def _format_exponent(value: float) -> str:
    digits, _, exponent = f"{value:e}".partition("e")
    return f"{float(digits):g}e{int(exponent)}" if value else "0"


def format_percent_tick(share: float) -> str:
    """Format a share as a percentage, such as "50%"."""
    return f"{share * 100:.6g}%"


class Shape(NamedTuple):
    """A polyline of the given stroke `width`, or a filled polygon if `width` is 0.

    If `x` and `y` are two-dimensional, each row is a separate line. With a `marker` from
    `MARKERS`, the shape is one marker at each point, as large as a dot of that `width`.
    """

    x: Floats
    y: Floats
    colour: str
    label: str = ""
    width: float = 0.0
    dash: str = ""  # lengths of strokes and gaps in px
    opacity: float = 1.0
    marker: tuple[int, int] | None = None
    outline: float = 0.0  # the stroke width of a hollow marker

    def place(self, x: Floats, y: Floats, growth: Floats | float = 0.0) -> Shape:
        """Return the shape at the given pixel coordinates, with its markers as polygons.

        Each marker is wider by its `growth` (px).
        """
        if self.marker is None:
            if x.ndim == 1 and len(x) > MAX_POINTS:
                x, y = _thin_out(x, y)
            return self._replace(x=x, y=y)
        corners, rotation = self.marker
        sector = math.tau / corners
        widths = np.reshape(self.width + growth, (-1, 1))
        radius = widths / 2 * math.sqrt(sector / math.sin(sector))  # gives equal areas
        angles = math.radians(rotation) + sector * np.arange(corners + bool(self.outline))
        x_corners = x.reshape(-1, 1) + radius * np.sin(angles)
        y_corners = y.reshape(-1, 1) - radius * np.cos(angles)
        return Shape(x_corners, y_corners, self.colour, self.label, self.outline)


def _grow_hidden_markers(placed: Sequence[tuple[Shape, Floats, Floats]]) -> list[Floats | float]:
    """Return how much wider each shape's markers must be, to show behind those of later series.

    The coordinates are in pixels. Equal results thus become nested markers, which keep their place.
    """
    growths: list[Floats | float] = [0.0] * len(placed)
    points = {
        index: (x + 1j * y).ravel()
        for index, (shape, x, y) in enumerate(placed)
        if shape.marker and not shape.outline
    }
    if sum(map(len, points.values())) > MAX_NESTED_MARKERS:
        return growths
    for index, own in points.items():
        covers = np.zeros(len(own))
        for later, others in points.items():
            if later > index and placed[later][0].colour != placed[index][0].colour:
                covers += (np.abs(own[:, None] - others) < HIDING_PX).any(axis=1)
        growths[index] = MARKER_GROWTH_PX * np.minimum(covers, len(PALETTE) - 1)
    return growths


def _thin_out(x: Floats, y: Floats) -> tuple[Floats, Floats]:
    """Keep a line's first, lowest, highest and last point in each column of pixels that it crosses.

    The line looks the same, peaks included, but its size no longer grows with the run's duration.
    """
    is_first = np.diff(np.floor(x), prepend=math.nan) != 0
    ends = np.flatnonzero(is_first | np.roll(is_first, -1))
    by_height = np.lexsort([y, is_first.cumsum()])
    kept = np.union1d(ends, by_height[ends])
    return x[kept], y[kept]


class Text(NamedTuple):
    """Text at a point. `anchor` is "start", "middle" or "end", as in SVG."""

    x: float
    y: float
    text: str
    anchor: str = "start"
    colour: str = TEXT
    size: float = 11.5
    vertical: bool = False


type Mark = tuple[Shape, Box] | Text
"""A text, or a shape with its clipping box, positioned in pixels from the top left corner."""


@dataclass(slots=True)
class Axis:
    """An axis from `low` to `high`. If `high` is None, the axis is fitted to the data.

    `formatter` formats the tick values. `names` replaces the automatic ticks with labelled
    positions.
    """

    label: str = ""
    low: float = 0.0
    high: float | None = None
    log: bool = False
    formatter: Callable[[float], str] = format_tick
    names: Mapping[float, str] | None = None
    min_characters: int = 0  # the room for the tick labels of a y axis
    tick_spacing: float = 45.0  # on a y axis: the panel's height per tick, in px
    is_time: bool = False  # if so, values are seconds, and a long axis shows minutes or hours

    @property
    def end(self) -> float:
        """The upper end of the axis, which is above `low` even if there is no data."""
        return self.low + 1 if self.high is None or self.high == self.low else self.high

    def _choose_unit(self) -> tuple[int, str]:
        """Return the unit in which the ticks count, and the label that names it."""
        if self.is_time and not self.log and self.names is None:
            for seconds, name in TIME_UNITS:
                if self.end - self.low > MIN_TIME_UNITS * seconds:
                    return seconds, self.label.replace("(s)", f"({name})")
        return 1, self.label

    @property
    def shown_label(self) -> str:
        """The label, with the unit of the ticks."""
        return self._choose_unit()[1]

    def shows(self, value: float) -> bool:
        """Return whether a value lies between the ends of the axis."""
        return bool(0 <= self.normalize(value) <= 1)

    def normalize(self, values: ArrayLike) -> Floats:
        """Scale values so that `low` maps to 0 and `high` to 1. Infinite values are clipped."""
        positions = np.asarray(values, np.float64)
        low = self.low
        high = self.end
        if self.log:
            positions = np.log10(np.maximum(positions, low / 1e3))
            low = math.log10(low)
            high = math.log10(high)
        return np.clip((positions - low) / (high - low), -9.0, 9.0)

    def fit(self, values: ArrayLike, log: bool = False) -> None:
        """Set the scale, and a range that shows the finite `values`. A linear axis includes 0."""
        numbers = np.asarray(values, np.float64)
        positive = numbers[numbers > 0]
        self.log = log and len(positive) > 0
        if self.log:
            self.low, self.high = float(positive.min()) / 1.2, float(positive.max()) * 1.2
        else:
            self.low, high = float(numbers.min(initial=0.0)), float(numbers.max(initial=0.0))
            self.high = self.low + HEADROOM * (high - self.low)

    def with_span(self, span: float) -> Axis:
        """Return an axis that has the same centre and covers a range of `span`."""
        middle = (self.low + self.end) / 2
        return replace(self, low=middle - span / 2, high=middle + span / 2)

    def ticks(self, max_count: float) -> list[tuple[float, str]]:
        """Return up to about `max_count` tick marks at round values, as (value, label) pairs."""
        if self.names is not None:
            return [*self.names.items()]
        tick_unit, _ = self._choose_unit()
        low, high = self.low / tick_unit, self.end / tick_unit
        if self.log:
            powers = range(math.floor(math.log10(high)), math.floor(math.log10(low)) - 1, -1)
            factors = (1, 2, 5) if len(powers) < 4 else (1,)
            values = [
                factor * 10.0**power
                for power in powers[:: 1 + int(len(powers) / max_count)]
                for factor in factors
            ]
        else:
            min_step = (high - low) / max_count
            unit = 10.0 ** math.floor(math.log10(min_step))
            step = unit * next(factor for factor in (1, 2, 5, 10) if unit * factor >= min_step)
            values = [
                step * number
                for number in range(math.ceil(low / step), math.floor(high / step) + 1)
            ]
        values = [value for value in values if low <= value <= high]
        formatter = self.formatter
        if formatter is format_tick and any("e" in format_tick(value) for value in values):
            formatter = _format_exponent  # one notation for the whole axis
        return [(value * tick_unit, formatter(value)) for value in values]


def create_time_axis(start: float = 0.0, end: float | None = None, has_label: bool = True) -> Axis:
    """Return an axis for the time (s) since the start of a run."""
    return Axis(TIME_LABEL if has_label else "", start, end, is_time=True)


def create_share_axis(label: str = "") -> Axis:
    """Return an axis from 0% to 100%, with room for a line at the top."""
    return Axis(label, high=1.02, formatter=format_percent_tick)


@dataclass(slots=True)
class Panel:
    """A pair of axes and the shapes drawn on them. `notes` are (x, y, text) annotations.

    Infinite coordinates extend to the border. If `is_map` is set, both axes have the same scale, so
    that circles stay round. If `has_bars` is set, each note belongs to a row that `y.names` labels;
    in a panel too narrow for the notes, they become part of those labels. `headers` has rows of
    (x, text) to show above the plot area, by colour.
    """

    x: Axis = field(default_factory=Axis)
    y: Axis = field(default_factory=Axis)
    title: str = ""
    shapes: list[Shape] = field(default_factory=list)
    notes: list[tuple[float, float, str]] = field(default_factory=list)
    is_map: bool = False
    has_bars: bool = False
    headers: dict[str, list[tuple[float, str]]] = field(default_factory=dict)
    shares_axes: bool = False  # set by `share_axes`
    subtitle: str = ""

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

    def series(
        self, x: ArrayLike, y: ArrayLike, colour: str, label: str = "", width: float = 2.0
    ) -> None:
        """Draw a line in a colour of the palette, with the dashes of that colour."""
        self.line(x, y, colour, label, width, DASHES[colour])

    def markers(
        self, x: ArrayLike, y: ArrayLike, colour: str, label: str = "", width: float = 8.0
    ) -> None:
        """Draw points in a colour of the palette, with the marker of that colour."""
        x, y = np.asarray(x, np.float64)[:, None], np.asarray(y, np.float64)[:, None]
        self.shapes.append(Shape(x, y, colour, label, width, marker=MARKERS[colour]))

    def outlines(
        self, x: ArrayLike, y: ArrayLike, colour: str, label: str = "", width: float = 8.0
    ) -> None:
        """Draw hollow markers. They are circles, unless the colour has a marker of its own."""
        x, y = np.asarray(x, np.float64)[:, None], np.asarray(y, np.float64)[:, None]
        marker = MARKERS.get(colour, MARKERS[PALETTE[0]])
        self.shapes.append(Shape(x, y, colour, label, width, marker=marker, outline=1.6))

    def steps(
        self,
        x: ArrayLike,
        y: ArrayLike,
        colour: str,
        label: str = "",
        width: float = 2.0,
        dash: str = "",
    ) -> None:
        """Draw a step function, in which each value lasts until the next one."""
        self.line(np.repeat(x, 2)[1:], np.repeat(y, 2)[:-1], colour, label, width, dash)

    def dots(
        self, x: ArrayLike, y: ArrayLike, colour: str, label: str = "", width: float = 8.0
    ) -> None:
        """Draw dots, as lines of zero length with round ends."""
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
        """Fill the area between two lines."""
        x, low, high = np.broadcast_arrays(np.asarray(x, np.float64), low, high)
        self.shapes.append(
            Shape(np.append(x, x[::-1]), np.append(low, high[::-1]), colour, label, opacity=opacity)
        )

    def finite_values(self, axis: Literal["x", "y"]) -> Floats:
        """Return the finite coordinates of all shapes on one axis."""
        coordinates = [getattr(shape, axis).ravel() for shape in self.shapes]
        values: Floats = np.concatenate([[], *coordinates])
        return values[np.isfinite(values)]

    def fit_open_axes(self) -> None:
        """Fit each axis that has no upper end to the data."""
        if self.x.high is None:
            self.x.high = float(self.finite_values("x").max(initial=0.0)) or 1.0
        if self.y.high is None:
            self.y.high = HEADROOM * float(self.finite_values("y").max(initial=0.0)) or 1.0

    def marks(self, left: float, top: float, width: float, height: float) -> Iterator[Mark]:
        """Lay out the panel in a rectangle, and yield its shapes and text in pixel coordinates."""
        self.fit_open_axes()

        # Reserve room for the labels. The rest of the rectangle is the plot area.
        y_characters = max(int(width / 2 / CHARACTER_WIDTH_PX), 1)
        y_labels = [
            (value, [line for part in text.splitlines() for line in wrap(part, y_characters)])
            for value, text in self.y.ticks(height / self.y.tick_spacing)
        ]
        x_ticks = self.x.ticks(width / 90)
        is_short = self.x.formatter in (format_tick, format_percent_tick)  # and needs less room
        if len(x_ticks) < 3 and is_short:
            x_ticks = self.x.ticks(width / 55)
        longest = max((len(text) for _, lines in y_labels for text in lines), default=0)
        left_margin = 8 + CHARACTER_WIDTH_PX * max(longest, self.y.min_characters)
        if self.y.label:
            left_margin += LINE_HEIGHT_PX
        tick_characters = int((width - left_margin) / max(len(x_ticks), 1) / CHARACTER_WIDTH_PX)
        x_labels = [
            (value, wrap(text, max(tick_characters, 1), break_long_words=False))
            for value, text in x_ticks
        ]
        label_lines = max((len(lines) for _, lines in x_labels), default=0) + bool(self.x.label)
        headings = self._wrap_headings(width - left_margin)
        extra_lines = len(self.headers) + len(headings) - 1
        top_margin = 4 + LINE_HEIGHT_PX * bool(self.title) + TICK_LINE_HEIGHT_PX * extra_lines
        area_left = left + left_margin
        area_top = top + top_margin
        area_width = width - left_margin
        area_height = height - top_margin - LINE_HEIGHT_PX * label_lines
        box = (area_left, area_top, area_width, area_height)
        x_axis, y_axis = self._axes_for(area_width, area_height)

        def to_pixels(x: ArrayLike, y: ArrayLike) -> tuple[Floats, Floats]:
            return area_left + x_axis.normalize(x) * area_width, area_top + (
                1 - y_axis.normalize(y)
            ) * area_height

        def fits(note: tuple[float, float, str]) -> bool:
            x, y, text = note
            return bool(to_pixels(x, y)[0] + 5 + _text_width(text) < left + width)

        if self.has_bars and not all(map(fits, self.notes)):
            yield from self._with_notes_in_labels().marks(left, top, width, height)
            return

        borders = np.array([-math.inf, math.inf])
        for value, lines in y_labels:
            x, y = to_pixels(borders, np.full(2, value))
            if self.y.names is None:
                yield Shape(x, y, GRID, width=1), box
            for row, text in enumerate(lines):
                baseline = float(y[0]) + 4 + TICK_LINE_HEIGHT_PX * (row - (len(lines) - 1) / 2)
                yield Text(area_left - 6, baseline, text, "end", MUTED)
        for value, lines in x_labels:
            x, y = to_pixels(np.full(2, value), borders)
            yield Shape(x, y, GRID, width=1), box
            for row, text in enumerate(lines):
                baseline = area_top + area_height + 14 + LINE_HEIGHT_PX * row
                last_centre = left + width + MARGIN_PX - CHARACTER_WIDTH_PX * len(text) / 2
                yield Text(min(float(x[0]), last_centre), baseline, text, "middle", MUTED)
        # A series without values appears only in the legend.
        placed = [(each, *to_pixels(each.x, each.y)) for each in self.shapes if each.x.size]
        for (shape, x, y), growth in zip(placed, _grow_hidden_markers(placed), strict=True):
            yield shape.place(x, y, growth), box
        for note_x, note_y, text in self.notes:
            x, y = to_pixels(note_x, note_y)
            if fits((note_x, note_y, text)):
                yield Text(float(x) + 5, float(y) - 4, text, "start", MUTED)
            else:  # the annotation would overflow, so align it with the right border
                yield Text(area_left + area_width, float(y) - 4, text, "end", MUTED)
        for row, (colour, header) in enumerate(reversed(self.headers.items())):
            baseline = area_top - 3 - TICK_LINE_HEIGHT_PX * row
            for value, text in header:
                yield Text(float(to_pixels(value, 1)[0]), baseline, text, "middle", colour)
        for row, (text, colour) in enumerate(headings):
            yield Text(area_left, top + 13 + (TICK_LINE_HEIGHT_PX + 1) * row, text, colour=colour)
        centre = min(area_left + area_width / 2, left + width - _text_width(self.x.label) / 2)
        yield Text(max(centre, left + width / 2), top + height - 3, self.x.shown_label, "middle")
        yield Text(left + 11, area_top + area_height / 2, self.y.label, "middle", vertical=True)

    def _wrap_headings(self, width: float) -> list[tuple[str, str]]:
        """Return the lines of the title and the subtitle, with their colours."""
        if not self.subtitle:
            return [(self.title, TEXT)]
        characters = max(int(width / _text_width("n")), 1)
        parts = [*((line, TEXT) for line in self.title.splitlines()), (self.subtitle, MUTED)]
        return [(line, colour) for text, colour in parts for line in wrap(text, characters)]

    def _with_notes_in_labels(self) -> Panel:
        """Return a copy in which each note ends its row's label, with one line per clause."""
        names = dict(self.y.names or {})
        for _, y, text in self.notes:
            names[round(y)] = "\n".join([names[round(y)], *text.split(", ")])
        return replace(self, y=replace(self.y, names=names), notes=[])

    def _axes_for(self, width: float, height: float) -> tuple[Axis, Axis]:
        """Return the axes for a plot area, widened to an equal scale if `is_map` is set."""
        if not self.is_map:
            return self.x, self.y
        x_scale = (self.x.end - self.x.low) / width
        y_scale = (self.y.end - self.y.low) / height
        scale = max(x_scale, y_scale)
        return self.x.with_span(scale * width), self.y.with_span(scale * height)


def share_axes(panels: Sequence[Panel]) -> None:
    """Give panels of one measure the same scales. An axis stays logarithmic only if all are."""
    drawn = [panel for panel in panels if panel.finite_values("y").size]
    for panel in drawn:
        panel.shares_axes = True
        panel.fit_open_axes()
    for axes in ([panel.x for panel in drawn], [panel.y for panel in drawn]):
        for axis in axes:
            axis.low, axis.high = min(each.low for each in axes), max(each.end for each in axes)
            axis.log = all(each.log for each in axes)


def _text_width(text: str) -> float:
    """Estimate the width of a phrase in pixels. Its letters are narrower than digits."""
    return 0.9 * CHARACTER_WIDTH_PX * len(text)


@dataclass(slots=True)
class Chart:
    """A grid of panels with a title, a legend and a caption.

    `width` is the width of the whole chart, and `height` is the height of one panel, both in
    pixels. `reason` is the message shown when there are no panels. The font size is fixed, so a
    narrow chart has fewer columns and wraps its text. With `has_formulas`, text between dollar
    signs is typeset.
    """

    title: str
    caption: str
    panels: list[Panel] = field(default_factory=list)
    columns: int = 1
    height: int = 300
    reason: str = ""
    width: float = WIDTH_PX
    has_formulas: bool = False

    def marks(self) -> tuple[float, list[Mark]]:
        """Lay out the chart, and return its height in pixels and the shapes and text to draw."""
        marks: list[Mark] = []
        top = 2.0
        for line in self._wrap(self.title, 15):
            marks.append(Text(MARGIN_PX, top + 18, line, size=15))
            top += LINE_HEIGHT_PX + 2
        if marks:
            top += 8
        top, legend = self._legend(top)
        marks += legend
        columns = min(self.columns, max(int(self.width / MIN_PANEL_WIDTH_PX), 1))
        width = (self.width - 2 * MARGIN_PX) / columns
        height = min(self.height, max(width, MIN_PANEL_WIDTH_PX))
        for index, panel in enumerate(self.panels):
            row, column = divmod(index, columns)
            marks += panel.marks(
                MARGIN_PX + column * width,
                top + row * height,
                width - MARGIN_PX - COLUMN_GAP_PX * (columns > 1),
                height - MARGIN_PX,
            )
        top += height * math.ceil(len(self.panels) / columns) if self.panels else 80
        marks.append(Text(self.width / 2, top - 40, self.reason, "middle", MUTED))
        for line in self._wrap(self.caption, 10):
            marks.append(Text(MARGIN_PX, top + 12, line, colour=MUTED, size=10))
            top += 14
        return top + 6, marks

    def _legend(self, top: float) -> tuple[float, list[Mark]]:
        """Lay out one legend entry per label. Return the bottom y and the elements to draw."""
        examples: dict[str, Shape] = {}
        for panel in self.panels:
            for shape in panel.shapes:
                if shape.label:
                    examples.setdefault(shape.label, shape)
        marks: list[Mark] = []
        x = float(MARGIN_PX)
        for label, shape in examples.items():
            entry_width = 36 + CHARACTER_WIDTH_PX * len(label)
            if x > MARGIN_PX and x + entry_width > self.width:
                x = float(MARGIN_PX)
                top += LINE_HEIGHT_PX
            at = np.array([x + 10] if shape.marker else [x, x + 20])
            example = shape._replace(width=min(shape.width or 9, 9))
            swatch = example.place(at, np.full_like(at, top + 9))
            marks.append((swatch, (x, top, 20, LINE_HEIGHT_PX)))
            marks.append(Text(x + 25, top + 13, label))
            x += entry_width
        if examples:
            top += LINE_HEIGHT_PX
        return top + 4, marks

    def _wrap(self, text: str, size: float) -> list[str]:
        """Wrap text to the width of the chart, for a font of `size` pixels."""
        return wrap(text, int((self.width - 2 * MARGIN_PX) / (0.58 * size)))

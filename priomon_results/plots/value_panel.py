"""Draws the stages of one metric of one node.

Grey is the machine, orange what it sent, and blue what its peer had.
"""

import math
from collections.abc import Iterator
from itertools import chain

import numpy as np

from priomon_results.formatting import format_bytes, format_seconds
from priomon_results.plots.chart import MUTED, PALETTE, TEXT, Axis, Floats, Panel, Shape
from priomon_results.plots.faults import SPAN_COLOURS, STOP_STYLES, merge_overlaps
from priomon_results.plots.node_groups import read_metric_settings
from priomon_results.stats.quantiles import median
from priomon_results.values.points import Points, select_extremes
from priomon_results.values.series import Series

TRUE = "#9A9A9A"
BELIEVED, PUBLISHED, BAND = PALETTE[0], PALETTE[1], PALETTE[4]
ALARM, SPIKE = "#B0003A", "#6A3DD9"  # the palette's other colours stand for faults
CIRCLE, TRIANGLE = (12, 0), (3, 0)
# These four apply to a panel of the full width.
MAX_MARKERS = 260  # more samples would overlap
LINE_INTERVALS = 400  # see `select_extremes`
GAP_INTERVALS = 200  # a gap within one of these is too narrow to be seen between dense lines
PANEL_CHARACTERS = 125
MIN_LABELLED = 0.01  # the share of the time axis from which a delay gets a label
Y_MARGINS = np.array([-0.06, 0.2])  # the upper one has room for a label
TICK_CHARACTERS = 8  # as in "100 kB/s"; equal margins align the panels


class ValuePanel:
    """The `panel` of a series from `start` to `end` (s), in a chart with that many `columns`.

    `peer` is the peer's name in the legend. `is_crowded` says that there are too many samples to
    draw each, and `is_thinned` that the database lacks some values of this range. With `has_gaps`,
    it lacks so many that the lines are interrupted.
    """

    def __init__(self, series: Series, peer: str, start: float, end: float, columns: int) -> None:
        self._series, self._peer = series, peer
        self._start, self._end = start, end
        self._columns = columns
        self._intervals = LINE_INTERVALS // columns
        self._max_markers = MAX_MARKERS // columns
        self._rows = {
            stage: series.rows(stage, start, end)
            for stage in ("true", "skipped", "published", "believed")
        }
        self.is_crowded = self._count("skipped") + self._count("published") > self._max_markers
        self.is_thinned = any(series.is_thinned(stage, start, end) for stage in self._rows)
        self._gaps = {stage: self._find_gaps(stage) for stage in ("true", "published", "believed")}
        self.has_gaps = any(map(len, self._gaps.values()))
        values = np.concatenate([series.points(stage).values for stage in self._rows])
        self._is_share = series.unit == "%" and not ((values < 0) | (values > 100)).any()

        self.panel = Panel(title=self._describe_metric(), subtitle=self._describe_outcome())
        self._draw_steps(self._known("true"), TRUE, "true value", 1)
        self._draw_skipped()
        self._draw_published()
        self._draw_bound()
        self._draw_believed()
        self._draw_lone_values()
        self._fit_axis()

    def annotate(self, is_top: bool) -> None:
        """Add the threshold, the faults and the labels, once the y axis is final."""
        self._draw_alarm()
        self._draw_faults()
        self._label_longest_delay()
        if is_top:
            self._label_downtime()
        self._order_layers()

    def _order_layers(self) -> None:
        """Put areas at the back and published values in front, but keep the legend's order."""
        shapes = self.panel.shapes
        legend = [shape._replace(x=np.empty(0), y=np.empty(0)) for shape in shapes]
        shapes.sort(key=lambda shape: (shape.width > 0, shape.colour == PUBLISHED))
        shapes[:0] = legend  # a shape without points appears only there

    def _count(self, stage: str) -> int:
        return int((1 + self._rows[stage]["omitted"]).sum())

    # Text

    def _format(self, value: float) -> str:
        unit = self._series.unit
        if unit in ("B", "B/s"):
            return format_bytes(value) + unit[1:]
        return f"{value:,.6g}{'' if unit == '%' else ' '}{unit}".strip()

    def _describe_metric(self) -> str:
        series = self._series
        settings = read_metric_settings(series.run.run, series.node, series.metric)
        parts = [f"{settings['priority']} priority"] if "priority" in settings else []
        if series.is_log:
            bound = f"factor {series.bound:g}, floor {self._format(series.floor)}"
        elif series.unit == "%":
            bound = f"±{series.bound:g} point{'' if series.bound == 1 else 's'}"
        else:
            bound = f"±{self._format(series.bound)}"
        parts.append(f"bound {bound}")
        if not math.isnan(series.alarm):
            parts.append(f"alarm at {self._format(series.alarm)}")
        return f"{series.metric}: {', '.join(parts)}"

    def _describe_outcome(self) -> str:
        skipped, published = self._count("skipped"), self._count("published")
        if self.is_thinned and not skipped + published:
            return "No sample of this time was stored."
        text = "Skipped about" if self.is_thinned else "Skipped"
        text += f" {skipped:,} of {skipped + published:,} samples, published {published:,}."
        rows, peer = self._rows["published"], self._series.peer
        has_arrived = np.isfinite(rows["delay"])
        delays = rows["delay"][has_arrived]
        if not len(delays):
            return f"{text} {peer} received none." if published else text
        text += f" {peer} caught up after"
        typical = _format_delay(median(delays.repeat(1 + rows["omitted"][has_arrived])))
        longest = _format_delay(delays.max())
        if rows["omitted"].any():
            text += f" about {typical} (median)"
        else:
            text += f" {typical} (median), at most {longest}" if len(delays) > 1 else f" {typical}"
        missing = (1 + rows["omitted"][~has_arrived]).sum()
        return f"{text}, but lacks the last {missing:,}." if missing else f"{text}."

    def _label_longest_delay(self) -> None:
        """Mark the peer's longest delay with a bracket above the values, if it is wide enough."""
        rows = self._rows["published"]
        delays = np.nan_to_num(rows["delay"])
        longest = delays.max(initial=0)
        if rows["omitted"].any() or longest < MIN_LABELLED * (self._end - self._start):
            return
        start = rows["t"][delays.argmax()]
        low, high = self._at_height(0.88), self._at_height(0.94)
        x = np.repeat([start, start + longest], 2)
        self.panel.line(x, [low, high, high, low], PUBLISHED, width=1)
        text = f"{self._series.peer} is {_format_delay(longest)} late"
        fits_after = x[-1] + self._seconds_for(text) < self._end
        at = x[-1] if fits_after else max(start - self._seconds_for(text), self._start)
        self.panel.notes.append((at, self._at_height(0.85), text))

    def _at_height(self, share: float) -> float:
        """Return the value at a share of the panel's height."""
        low, high = self.panel.y.low, self.panel.y.end
        return float(
            low * (high / low) ** share if self.panel.y.log else low + share * (high - low)
        )

    def _seconds_for(self, text: str) -> float:
        """Return how much of the time axis a text covers."""
        return (self._end - self._start) * len(text) * self._columns / PANEL_CHARACTERS

    def _label_downtime(self) -> None:
        """Say in each wide span of downtime when the peer noticed it."""
        series = self._series
        for start, end in series.spans("down"):
            text = f"{series.node} stops" if start else f"{series.node} has not started"
            if verdicts := [at for at, _ in series.spans("considered dead") if start <= at < end]:
                text += f"; {series.peer} knows it {_format_delay(verdicts[0] - start)} later"
            if self._start <= start < min(end, self._end) - self._seconds_for(text):
                self.panel.notes.append((start, self._at_height(0.08), text))

    # Values

    def _lift(self, values: Floats) -> Floats:
        """Raise values to the floor of a log scale, below which the filter treats all alike."""
        return np.maximum(values, self._series.floor) if self._series.is_log else values

    def _find_gaps(self, stage: str) -> Floats:
        """Return the gaps in a stage's stored values that can be seen in this range."""
        gaps = self._series.gaps(stage)
        starts, ends = gaps.T
        interval = (self._end - self._start) * self._columns / GAP_INTERVALS
        is_wide = ends - starts > (interval if self.is_crowded else 0)
        return np.compress(is_wide & (starts < self._end) & (ends > self._start), gaps, axis=0)

    def _known(self, stage: str) -> Points:
        """Return a stage's steps, with no value in its gaps."""
        times, values = self._series.points(stage)
        return Points(times, np.where(np.isin(times, self._gaps[stage][:, 0]), np.nan, values))

    def _draw_lone_values(self) -> None:
        """Draw the value before each gap as a dot, since it is unknown how long that value held."""
        for stage, colour, label in (
            ("true", TRUE, "true value"),
            ("believed", BELIEVED, f"believed by {self._peer}"),
        ):
            points = self._visible(stage)
            is_lone = np.isin(points.times, self._gaps[stage][:, 0]) & np.isfinite(points.values)
            if is_lone.any():
                self.panel.dots(*points.take(is_lone), colour, label, 3)

    def _outline(self, steps: Points) -> Iterator[tuple[Floats, Floats]]:
        """Yield the corners of each unbroken stretch of a step function."""
        steps = steps.between(self._start, self._end)
        times, values = steps.take(select_extremes(steps, self._intervals))
        x, y = np.repeat(times, 2)[1:], np.repeat(self._lift(values), 2)[:-1]
        edges = np.flatnonzero(np.diff(np.isfinite(y), prepend=False, append=False))
        for first, last in edges.reshape(-1, 2):
            yield x[first:last], y[first:last]

    def _draw_steps(
        self, steps: Points, colour: str, label: str, width: float, dash: str = ""
    ) -> None:
        stretches = [*self._outline(steps)]
        is_dense = sum(len(x) for x, _ in stretches) > self._intervals
        for x, y in stretches:
            self.panel.line(x, y, colour, label, 0.9 if is_dense else width, dash)

    def _draw_believed(self) -> None:
        """Draw the peer's value, dotted while the peer considers the node dead."""
        steps, dead = self._known("believed"), self._series.spans("considered dead")
        self._draw_steps(steps.without(dead), BELIEVED, f"believed by {self._peer}", 2.2)
        edges = [0.0, *chain(*dead), math.inf]
        alive = zip(edges[::2], edges[1::2], strict=True)
        label = f"{self._peer} considers {self._series.node} dead"
        self._draw_steps(steps.without(alive), BELIEVED, label, 1.5, "2 4")

    def _band(self, values: Floats) -> tuple[Floats, Floats]:
        bound = self._series.bound
        if self._series.is_log:
            return values / bound, values * bound
        return values - bound, values + bound

    def _draw_bound(self) -> None:
        for x, y in self._outline(self._known("published").without(self._series.spans("down"))):
            self.panel.area(x, *self._band(y), BAND, "error bound around the published value", 0.17)

    def _visible(self, stage: str) -> Points:
        return Points(self._rows[stage]["t"], self._lift(self._rows[stage]["value"]))

    def _draw_skipped(self) -> None:
        points = self._visible("skipped")
        if not self.is_crowded:
            self._draw_circles(points, MUTED, "skipped sample", 5, outline=1.1)
        elif not len(self._series.points("true").times):  # the samples are all that is known
            points = points.take(select_extremes(points, self._intervals))
            self.panel.dots(*points, TRUE, "skipped sample", 1.5)

    def _draw_published(self) -> None:
        points = self._visible("published")
        arrivals = np.fmin(points.times + self._rows["published"]["delay"], self._end)
        # A value stops being on its way when the next one replaces it.
        until = np.minimum(arrivals, np.append(points.times, self._end)[1:])
        until = np.where(self._rows["published"]["omitted"] > 0, points.times, until)
        has_value = np.isfinite(points.values)
        points, until = points.take(has_value), until[has_value]
        if self._count("published") > self._max_markers:
            return
        self._draw_circles(points, PUBLISHED, "published sample", 4 if self.is_crowded else 7)
        x, y = np.column_stack([points.times, until]), np.column_stack([points.values] * 2)
        self.panel.line(x, y, PUBLISHED, f"on its way to {self._peer}", 2.2)

    def _draw_circles(
        self, points: Points, colour: str, label: str, width: float, outline: float = 0.0
    ) -> None:
        x, y = points.times[:, None], points.values[:, None]
        self.panel.shapes.append(Shape(x, y, colour, label, width, marker=CIRCLE, outline=outline))

    def _fit_axis(self) -> None:
        """Fit the y axis to the values, and to the threshold unless that would flatten them."""
        series, values = self._series, self.panel.finite_values("y")
        axis = self.panel.y = Axis(
            formatter=self._format_tick, min_characters=TICK_CHARACTERS, tick_spacing=30
        )
        if not len(values):
            return
        scale = np.log if series.is_log else np.asarray
        low, high, alarm = scale([values.min(), values.max(), *self._lift(np.r_[series.alarm])])
        if low - (high - low) <= alarm <= high + (high - low):
            low, high = min(low, alarm), max(high, alarm)
        ends = np.array([low, high]) + Y_MARGINS * (high - low or 1.0)
        axis.low, axis.high = (np.exp(ends) if series.is_log else ends).tolist()
        axis.log = series.is_log

    def _format_tick(self, value: float) -> str:
        """Label a tick, unless only the margin reaches it, as with 120%."""
        series = self._series
        if math.isclose(value, series.floor):
            return f"≤{self._format(value)}"
        if value < series.floor or (self._is_share and not 0 <= value <= 100):
            return ""
        return self._format(value)

    def _draw_alarm(self) -> None:
        alarm = self._series.alarm
        if self.panel.y.shows(alarm):
            self.panel.line(
                [self._start, self._end], [alarm] * 2, ALARM, "alarm threshold", 1, "6 4"
            )

    # Faults

    def _draw_faults(self) -> None:
        series, panel = self._series, self.panel
        for kind, colour, label, opacity in (
            ("spike", SPIKE, "spike", 0.13),
            ("down", TEXT, f"{series.node} is down", 0.07),
            ("peer down", BELIEVED, f"{self._peer} is down", 0.1),
        ):
            for span in self._clip(series.spans(kind)):
                panel.area(span, -math.inf, math.inf, colour, label, opacity)
        self._draw_other_faults()

    def _draw_other_faults(self) -> None:
        """Shade the faults that last, and mark the stops of other nodes on the time axis."""
        series, panel, rows = self._series, self.panel, self._series.run.rows("fault")
        spans = np.column_stack([rows["t"], np.fmin(rows["until"], self._end)])
        for kind, colour in SPAN_COLOURS.items():
            for span in self._clip(spans[rows["kind"] == kind].tolist()):
                panel.area(span, -math.inf, math.inf, colour, kind, 0.15)
        is_other = ~np.isin(rows["who"], [series.node, series.peer])
        stops = np.unique(rows["t"][np.isin(rows["kind"], [*STOP_STYLES]) & is_other])
        if len(stops := stops[(stops >= self._start) & (stops <= self._end)]):
            margin = self._seconds_for(" ")  # the panel's border would cut the marker
            x = stops.clip(self._start + margin, self._end - margin)[:, None]
            y = np.full_like(x, self._at_height(0.03))
            panel.shapes.append(Shape(x, y, TEXT, "another node stops", 9, marker=TRIANGLE))

    def _clip(self, spans: list[tuple[float, float]]) -> list[tuple[float, float]]:
        """Return the visible parts of spans, each at least so wide that it can be seen."""
        clipped = [(max(start, self._start), min(end, self._end)) for start, end in spans]
        least = 2 * (self._end - self._start) / self._intervals
        return merge_overlaps(
            (start, max(end, start + least)) for start, end in clipped if start < end
        )


def _format_delay(seconds: float) -> str:
    return format_seconds(float(f"{seconds:.2g}") if seconds < 10 else seconds)

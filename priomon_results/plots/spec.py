"""Applies a user's title, labels and scales to a chart, and saves the plots of a scenario."""

import math
import re
import warnings
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Literal, SupportsFloat, get_args

from priomon_core.errors import PriomonError, SettingError
from priomon_results.formatting import short_class_name, with_unit
from priomon_results.measure.names import FORMER_LABELS, measure_identifier, measure_label
from priomon_results.plots.chart import Axis, Chart, Floats, Panel, share_axes
from priomon_results.plots.render import save_chart
from priomon_results.stats.estimates import Statistic

VIEWS = ("time", "distribution", "cdf")  # the values of `x` that are not settings
SCALES = ("auto", "linear", "log")

type Limit = float | Literal["auto"]


@dataclass(frozen=True, slots=True, kw_only=True)
class PlotSpec:
    """One entry of a scenario's section `plots`, where its fields are documented."""

    y: str = ""
    x: str = ""
    by: str = ""
    beside: Sequence[str] = ()
    statistic: Statistic = "median"
    title: str = ""
    x_label: str = ""
    y_label: str = ""
    x_scale: str = "auto"
    y_scale: str = "auto"
    x_min: Limit = "auto"
    x_max: Limit = "auto"
    y_min: Limit = "auto"
    y_max: Limit = "auto"
    labels: Mapping[str, str] = field(default_factory=dict)
    width: str = ""

    def __post_init__(self) -> None:
        for scale in (self.x_scale, self.y_scale):
            if scale not in SCALES:
                raise SettingError(f"found the scale {scale!r}, expected {', '.join(SCALES)}")
        if self.statistic not in get_args(Statistic):
            raise SettingError(f"statistic: found {self.statistic!r}, expected median or mean")
        if isinstance(self.beside, str):
            raise SettingError(f"beside: found {self.beside!r}, expected a list of measures")
        if self.beside and self.x in ("", *VIEWS):
            raise SettingError("beside: x must be a setting that the sweep varies, or a measure")
        _check_limits("x", self.x_min, self.x_max, self.x_scale)
        _check_limits("y", self.y_min, self.y_max, self.y_scale)

    def restyle(self, chart: Chart) -> Chart:
        """Apply the title, labels, scales and limits to a chart, and return it."""
        chart.title = self.title or chart.title
        texts = self.title, self.x_label, self.y_label, *self.labels.values()
        chart.has_formulas = any("$" in text for text in texts)
        hides_values = False
        keeps_seconds = self._relies_on_x_unit(chart)
        for panel in chart.panels:
            panel.x.is_time &= not keeps_seconds
            panel.title = self._rename(panel.title)
            panel.shapes = [each._replace(label=self._rename(each.label)) for each in panel.shapes]
            for axis, label, scale, values in (
                (panel.x, self.x_label, self.x_scale, panel.finite_values("x")),
                (panel.y, self.y_label, self.y_scale, panel.finite_values("y")),
            ):
                self._restyle_axis(axis, label, scale, values)
                hides_values |= scale == "log" and bool((values <= 0).any())
        share_axes([panel for panel in chart.panels if panel.shares_axes])  # after a new scale
        if {self.x_min, self.x_max, self.y_min, self.y_max} != {"auto"}:
            for panel in chart.panels:
                self._crop(panel)
        if hides_values:
            chart.caption += " · a log axis cannot show values of 0 or less"
        return chart

    def _relies_on_x_unit(self, chart: Chart) -> bool:
        """Return whether the user has labelled or limited the x axis."""
        is_renamed = any(self._rename(panel.x.label) != panel.x.label for panel in chart.panels)
        return is_renamed or bool(self.x_label) or {self.x_min, self.x_max} != {"auto"}

    def _crop(self, panel: Panel) -> None:
        """Apply the limits to a panel, and remove the text that lies outside them."""
        panel.fit_open_axes()
        if not panel.finite_values("y").size:
            return
        _limit_axis("x", panel.x, self.x_min, self.x_max)
        _limit_axis("y", panel.y, self.y_min, self.y_max)
        panel.notes = [
            (x, y, text) for x, y, text in panel.notes if panel.x.shows(x) and panel.y.shows(y)
        ]
        for header in panel.headers.values():
            header[:] = [(x, text) for x, text in header if panel.x.shows(x)]

    def _restyle_axis(self, axis: Axis, label: str, scale: str, values: Floats) -> None:
        axis.label = label or self._rename(axis.label)
        if axis.names:
            axis.names = {position: self._rename(text) for position, text in axis.names.items()}
        if scale != "auto" and axis.log != (scale == "log"):
            axis.fit([*values, *(axis.names or ())], log=scale == "log")

    def _rename(self, text: str) -> str:
        """Replace the keys of `labels` where they occur as whole words."""
        if not self.labels:
            return text
        replacements = {}
        for old, new in self.labels.items():
            replacements[old] = replacements[short_class_name(old)] = new
            if (last := old.rpartition(".")[2]).isidentifier():  # legends shorten a setting's path
                replacements.setdefault(last, new)
            # A measure's name, with or without a unit, stands for the label that it has now.
            name, _, unit = old.partition(" (")
            name = FORMER_LABELS.get(measure_identifier(name), name)
            replacements.setdefault(with_unit(measure_label(name), unit.removesuffix(")")), new)
        choices = "|".join(map(re.escape, sorted(replacements, key=len, reverse=True)))
        pattern = rf"(?<![\w.])(?:{choices})(?![\w.])"
        return re.sub(pattern, lambda match: replacements[match[0]], text).strip()


def _check_limits(name: str, low: Limit, high: Limit, scale: str) -> None:
    """Raise `SettingError` unless the limits suit the axis `name`, which is "x" or "y"."""
    for key, limit in ((f"{name}_min", low), (f"{name}_max", high)):
        if limit == "auto":
            continue
        if not isinstance(limit, SupportsFloat) or not math.isfinite(limit):
            raise SettingError(f"{key}: found {limit!r}, expected a number or auto")
        if scale == "log" and limit <= 0:
            raise SettingError(f"{key}: found {limit:g}, expected more than 0 on a log axis")
    if low != "auto" and high != "auto" and low >= high:
        raise SettingError(f"{name}_min: found {low:g}, expected less than {name}_max ({high:g})")


def _limit_axis(name: str, axis: Axis, low: Limit, high: Limit) -> None:
    if low == high == "auto":
        return
    start = axis.low if low == "auto" else low
    end = axis.end if high == "auto" else high
    if start >= end:
        raise SettingError(
            f"the limit of the {name} axis hides all values, which lie between {axis.low:.3g} and "
            f"{axis.end:.3g}; change {name}_min or {name}_max"
        )
    axis.low, axis.high, axis.log = start, end, axis.log and start > 0
    if axis.names:
        axis.names = {value: text for value, text in axis.names.items() if axis.shows(value)}


def scenario_plots(scenario: Mapping[str, Any]) -> dict[str, PlotSpec]:
    """Return the plots that a stored scenario defines, by name."""
    return {name: PlotSpec(**fields) for name, fields in scenario.get("plots", {}).items()}


def save_plots(
    specs: Mapping[str, PlotSpec], draw: Callable[[PlotSpec], Chart], folder: Path, **options: Any
) -> list[Path]:
    """Draw each plot, save it under its name with `save_chart`, and return the files.

    Custom measures are known only after the run, so a plot of an unknown measure gives a warning
    and a picture with the reason, and does not prevent the rest of the report.
    """
    files = []
    for name, spec in specs.items():
        try:
            chart = draw(spec)
        except PriomonError as error:
            warnings.warn(f"plot {name}: {error}", stacklevel=2)
            chart = Chart(spec.title or name, str(error), reason="This plot cannot be drawn.")
        size: dict[str, Any] = {"width": options.get("width") or spec.width}
        files += save_chart(chart, folder / name, **options | size)
    return files

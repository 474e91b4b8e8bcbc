"""The section `plots` of a scenario, which defines figures for its runs and its sweep."""

import re
from typing import Annotated, Literal, Self

from pydantic import AfterValidator, Field, model_validator

from priomon_core.errors import SettingError
from priomon_results.plots.render import parse_width
from priomon_results.plots.spec import PlotSpec
from priomon_sim.scenario.errors import describe_value
from priomon_sim.scenario.fields import Label, OrAuto, Settings, omit_if_empty, yaml_default


def _check_name(name: str) -> str:
    if not re.fullmatch(r"[\w-]+", name):
        raise SettingError(
            f"found {describe_value(name)}, expected a file name of letters, digits and hyphens, "
            "without an extension"
        )
    return name


def _check_width(width: str) -> str:
    if width:
        parse_width(width)
    return width


PlotName = Annotated[str, AfterValidator(_check_name)]


class Plot(Settings):
    """A plot of one measure. With several seeds, it shows their median or mean and its interval."""

    y: str
    """The measure, such as `lag p99` or the name of a custom measure. No default."""
    x: str = ""
    """The x axis. time: a time series; distribution: a histogram of integers, or else a CDF; cdf:
    always a CDF; the path of a setting that the sweep varies; or, in a sweep, another measure.

    Default: distribution if the measure has one, and otherwise time.
    """
    by: str = ""
    """The path of a varied setting whose values get one line each.

    Default: none if x is a setting or a measure, and otherwise the first varied setting.
    """
    beside: Annotated[tuple[str, ...], Field(strict=False, max_length=5)] = ()
    """Up to five more measures, such as the price of a saving, each in a panel of its own. It
    needs a setting or a measure as x. The keys that start with y_ apply only to y.

    Default: none.
    """
    statistic: Literal["median", "mean"] = "median"
    """The statistic over the seeds. The mean suits rare events, whose median is 0.

    Default: median.
    """
    title: Label = ""
    """The title. Default: automatic."""
    x_label: Label = ""
    """The label of the x axis. Default: automatic."""
    y_label: Label = ""
    """The label of the y axis. Default: automatic."""
    x_scale: Literal["auto", "linear", "log"] = "auto"
    """The scale of the x axis. auto: log if the values differ widely. Default: auto."""
    y_scale: Literal["auto", "linear", "log"] = "auto"
    """The scale of the y axis. Default: auto."""
    x_min: OrAuto[float] = yaml_default("auto")
    """The lower end of the x axis, in its unit. Default: auto."""
    x_max: OrAuto[float] = yaml_default("auto")
    """The upper end of the x axis, in its unit. Default: auto."""
    y_min: OrAuto[float] = yaml_default("auto")
    """The lower end of the y axis, in its unit. Default: auto."""
    y_max: OrAuto[float] = yaml_default("auto")
    """The upper end of the y axis, in its unit. Default: auto."""
    labels: dict[str, Label] = yaml_default({})
    """Replacements for words in the legend and on the axes, such as {view_size: view size}.

    Default: empty.
    """
    width: Annotated[str, AfterValidator(_check_width)] = ""
    """The printed width, such as 85 mm. With it, the plot is also saved as PDF. Default: empty."""

    _omit_unused = omit_if_empty("beside")

    @model_validator(mode="after")
    def _check_limits(self) -> Self:
        PlotSpec(**self.model_dump(mode="json"))
        return self

r"""Typesets formulas such as `$\alpha$` in a user's labels, with matplotlib's mathtext."""

import re
from functools import lru_cache
from typing import NamedTuple

lazy from matplotlib.font_manager import FontProperties
lazy from matplotlib.textpath import TextPath

from priomon_results.plots.chart import Chart, Text
from priomon_results.plots.defaults import matplotlib_defaults
from priomon_results.plots.fonts import FONT

# No space may follow the opening sign or precede the closing one, so "$5 to $10" is plain text.
FORMULA = re.compile(r"\$(?!\s)[^$]+(?<!\s)\$(?!\d)")
SVG_COMMANDS = {1: "M", 2: "L", 3: "Q", 4: "C"}  # by matplotlib's path code


class Outline(NamedTuple):
    """Typeset text, as the data of an SVG path that starts on the baseline, and its width in px."""

    path: str
    width: float


def find_formula(chart: Chart, text: Text) -> Outline | None:
    """Return the outline of a chart's text, if it is to be typeset as a formula."""
    return typeset_formula(text.text, text.size) if chart.has_formulas else None


@lru_cache(maxsize=64)
def typeset_formula(text: str, size: float) -> Outline | None:
    """Return the outline of a text, or None unless it contains a valid formula."""
    return _typeset(text, size) if FORMULA.search(text) else None


@matplotlib_defaults()
def _typeset(text: str, size: float) -> Outline | None:
    try:
        glyphs = TextPath((0, 0), text, size, FontProperties(family=FONT))
    except ValueError:
        return None
    path = "".join(
        SVG_COMMANDS[int(code)] + " ".join(f"{x:.2f},{-y:.2f}" for x, y in points.reshape(-1, 2))
        for points, code in glyphs.iter_segments()
        if int(code) in SVG_COMMANDS
    )
    return Outline(path, glyphs.get_extents().xmax)

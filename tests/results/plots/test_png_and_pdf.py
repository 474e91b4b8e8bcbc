"""matplotlib's two renderers accept every kind of mark."""

from pathlib import Path

import pytest

from priomon_results.plots.chart import PALETTE, Axis, Chart, Panel
from priomon_results.plots.png_and_pdf import render_png_or_pdf


@pytest.mark.essential
@pytest.mark.parametrize("name", ["chart.png", "chart.pdf"])
def test_dashes_are_drawn_among_other_marks(name):
    def render(dash):
        panel = Panel(Axis("two\nlines"), Axis("vertical"))
        panel.area([0, 2], 0, 1, PALETTE[0], "area")
        panel.line([0, 2], [0, 2], PALETTE[1], "line", dash=dash)
        panel.markers([1], [1], PALETTE[2])
        return render_png_or_pdf(Chart("", "", [panel]), Path(name), dpi=50, pixels_per_inch=100)

    assert render("6 3") == render("6 3") != render("2 2")

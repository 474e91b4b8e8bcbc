"""Draws charts with matplotlib's renderers. Import and use this within `matplotlib_defaults`.

A chart has its own layout, so a PNG file needs no `Figure`. Importing that class and laying out the
text again would take as long as all the rest.
"""

import io
import warnings
from pathlib import Path

import numpy as np
from matplotlib import rc_context
from matplotlib.artist import Artist
from matplotlib.backend_bases import RendererBase
from matplotlib.backends.backend_agg import RendererAgg
from matplotlib.colors import to_rgba
from matplotlib.font_manager import FontProperties
from matplotlib.path import Path as Lines
from matplotlib.transforms import Affine2D, Bbox
from PIL import Image
from PIL.PngImagePlugin import PngInfo
lazy from matplotlib.figure import Figure

from priomon_results.plots.chart import ANCHOR_SHIFTS, CREATOR, Box, Chart, Shape, Text
from priomon_results.plots.fonts import choose_fonts
from priomon_results.plots.formulas import find_formula

POINTS_PER_INCH = 72
LINE_SPACING = 1.2  # in font sizes


def render_png_or_pdf(chart: Chart, path: Path, dpi: int, pixels_per_inch: int) -> bytes:
    """Return a chart in the format of the path's extension."""
    drawing = _Drawing(chart, path, pixels_per_inch)
    width, height = chart.width / pixels_per_inch, drawing.height / pixels_per_inch
    file = io.BytesIO()
    # Type 42 embeds TrueType fonts, which journals require.
    with warnings.catch_warnings(), rc_context({"pdf.fonttype": 42}):
        warnings.filterwarnings("ignore", "Glyph .* missing")  # `_fonts_for` warns once for all
        if path.suffix.lower() == ".pdf":
            figure = Figure((width, height), dpi=dpi)
            figure.add_artist(drawing)
            figure.savefig(file, format="pdf", metadata={"CreationDate": None, "Creator": CREATOR})
        else:
            size = int(width * dpi), int(height * dpi)
            renderer = RendererAgg(*size, dpi)  # type: ignore[no-untyped-call]
            pixels = np.asarray(renderer.buffer_rgba())  # type: ignore[no-untyped-call]
            pixels.fill(255)  # opaque white
            drawing.draw(renderer)
            info = PngInfo()
            info.add_text("Software", CREATOR)
            # matplotlib's `imsave` does the same, but imports `Figure`.
            Image.fromarray(pixels).save(
                file, "png", dpi=(dpi, dpi), compress_level=2, pnginfo=info
            )
    return file.getvalue()


def _fonts_for(path: Path, text: str) -> list[str]:
    """Return the fonts for the text of a PNG or PDF file, and warn if they do not cover it."""
    fonts, missing = choose_fonts(text)
    if missing:
        warnings.warn(
            f"{path}: no installed font has {missing}, so the plot shows boxes; use the SVG file, "
            "or install a font such as Noto Sans and delete matplotlib's font cache",
            stacklevel=2,
        )
    return fonts


class _Drawing(Artist):
    """All marks of a chart, which is `height` pixels high."""

    def __init__(self, chart: Chart, path: Path, pixels_per_inch: int) -> None:
        super().__init__()
        self.height, self._marks = chart.marks()
        self._chart = chart
        self._points_per_pixel = POINTS_PER_INCH / pixels_per_inch
        texts = (mark.text for mark in self._marks if isinstance(mark, Text))
        self._fonts = _fonts_for(path, "".join(texts))

    def draw(self, renderer: RendererBase) -> None:
        scale = np.asarray(renderer.points_to_pixels(self._points_per_pixel)).item()
        to_canvas = Affine2D().translate(0, -self.height).scale(scale, -scale)
        for mark in self._marks:
            if isinstance(mark, Text):
                self._draw_text(renderer, to_canvas, mark)
            else:
                self._draw_shape(renderer, to_canvas, *mark)

    def _draw_text(self, renderer: RendererBase, to_canvas: Affine2D, text: Text) -> None:
        font = FontProperties(family=self._fonts, size=self._points_per_pixel * text.size)
        style = renderer.new_gc()
        style.set_foreground(text.colour)
        along, up = np.array([(0, 1), (-1, 0)] if text.vertical else [(1, 0), (0, 1)])
        line_height = renderer.points_to_pixels(LINE_SPACING * font.get_size_in_points())
        for row, line in enumerate(reversed(text.text.splitlines())):
            is_formula = bool(find_formula(self._chart, text._replace(text=line)))
            start = to_canvas.transform((text.x, text.y)) + row * up * line_height
            if shift := ANCHOR_SHIFTS[text.anchor]:
                width, _, _ = renderer.get_text_width_height_descent(line, font, is_formula)
                start += along * shift * width
            x, y = start
            if renderer.flipy():
                y = renderer.get_canvas_width_height()[1] - y
            renderer.draw_text(style, x, y, line, font, 90 * text.vertical, is_formula)
        style.restore()

    def _draw_shape(
        self, renderer: RendererBase, to_canvas: Affine2D, shape: Shape, box: Box
    ) -> None:
        x, y = np.atleast_2d(shape.x).copy(), np.atleast_2d(shape.y)
        codes = np.full(x.shape, Lines.LINETO)
        codes[:, 0] = Lines.MOVETO
        x[:, -1] += 0.1  # matplotlib skips lines of zero length
        lines = Lines(np.column_stack([x.ravel(), y.ravel()]), codes.ravel())
        left, top, width, height = box
        colour = to_rgba(shape.colour, shape.opacity)
        style = renderer.new_gc()
        style.set_foreground(colour)
        style.set_linewidth(self._points_per_pixel * shape.width)
        if shape.dash:
            style.set_dashes(0, [self._points_per_pixel * float(px) for px in shape.dash.split()])
        style.set_capstyle("butt" if shape.dash else "round")
        style.set_joinstyle("round")
        style.set_snap(False)  # snapping to pixels would make dots disappear
        corners = to_canvas.transform([(left, top + height), (left + width, top)])
        style.set_clip_rectangle(Bbox(corners))
        renderer.draw_path(style, lines, to_canvas, None if shape.width else colour)
        style.restore()

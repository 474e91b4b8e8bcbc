"""Renders charts as SVG, PNG or PDF. The same chart always gives the same bytes."""

from __future__ import annotations

import io
import re
import warnings
from dataclasses import replace
from html import escape, unescape
from itertools import groupby
from pathlib import Path

import numpy as np

from priomon_core.errors import SettingError
from priomon_results.files import replace_file
from priomon_results.plots.chart import Box, Chart, Shape, Text
from priomon_results.plots.defaults import matplotlib_defaults
from priomon_results.plots.fonts import FONT, choose_fonts
from priomon_results.plots.formulas import Outline, typeset_formula

WIDTH_PATTERN = re.compile(r"(\d+(?:\.\d+)?)\s*(mm|cm|in)")


def render_svg(chart: Chart, size: str = "") -> str:
    """Return a chart as SVG. `size` is extra attributes for the root element, such as a width."""
    height, marks = chart.marks()
    drawn = "".join(
        _svg_text(chart, mark) if isinstance(mark, Text) else _svg_path(*mark) for mark in marks
    )
    return (
        f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {chart.width:g} {height:g}"{size}'
        f' font-family="{FONT}, Verdana, sans-serif" role="img"'
        f' aria-label="{escape(chart.title)}"><rect width="100%" height="100%" '
        f'fill="#ffffff"/>{drawn}</svg>\n'
    )


def read_svg_title(svg: str) -> str:
    """Return the title of a chart that `render_svg` has drawn."""
    return unescape(svg.partition('aria-label="')[2].partition('"')[0])


def save_chart(
    chart: Chart, stem: Path, *, png: bool = True, width: str = "", title: bool = True
) -> list[Path]:
    """Save a chart as `stem`.svg and in a second format, and return the files.

    The second format is PDF if a print `width` is given, and otherwise a PNG of 1,350 pixels unless
    `png` is false. See `save_chart_as` for the other arguments and the errors.
    """
    files = [stem.with_suffix(".svg")]
    if width:
        files.append(stem.with_suffix(".pdf"))
    elif png:
        files.append(stem.with_suffix(".png"))
    for file in files:
        save_chart_as(chart, file, width, title)
    return files


def save_chart_as(chart: Chart, path: Path, width: str = "", title: bool = True) -> None:
    """Save a chart in the format of the path's extension: .svg, .pdf or .png.

    `width` is the printed width, such as "85 mm" or "3.3 in", at which text is 8 to 9 points high.
    `title=False` omits the title and the caption. Raises `SettingError` for an invalid extension or
    width, and `OutputError`.
    """
    if path.suffix.lower() not in (".svg", ".pdf", ".png"):
        raise SettingError(
            f"{path}: found the extension {path.suffix!r}, expected .svg, .pdf or .png"
        )
    if width:
        chart = replace(chart, width=96 * parse_width(width))
    if not title:
        chart = replace(chart, title="", caption="")
    if path.suffix.lower() == ".svg":
        size = f' width="{"".join(width.split())}"' if width else ""
        replace_file(path, render_svg(chart, size).encode())
    elif width:
        _save_with_matplotlib(chart, path, dpi=300, pixels_per_inch=96)
    else:
        _save_with_matplotlib(chart, path, dpi=150, pixels_per_inch=100)


def parse_width(width: str) -> float:
    """Convert a printed width such as "85 mm" to inches. Raises `SettingError`."""
    match = WIDTH_PATTERN.fullmatch(width.strip())
    if not match:
        raise SettingError(
            f"width {width!r}: expected millimetres, centimetres or inches, such as 85 mm"
        )
    inches = float(match[1]) / {"mm": 25.4, "cm": 2.54, "in": 1.0}[match[2]]
    if not 1.5 <= inches <= 40:
        raise SettingError(f"width {width!r}: expected 40 mm to 1 m")
    return inches


def _find_formula(chart: Chart, text: Text) -> Outline | None:
    return typeset_formula(text.text, text.size) if chart.has_formulas else None


def _svg_text(chart: Chart, text: Text) -> str:
    if not text.text:
        return ""
    if outline := _find_formula(chart, text):
        shift = outline.width * {"start": 0, "middle": -0.5, "end": -1}[text.anchor]
        return (
            f'<path transform="translate({text.x:.1f} {text.y:.1f}) rotate({-90 * text.vertical}) '
            f'translate({shift:.1f})" d="{outline.path}" fill="{text.colour}" '
            f'aria-label="{escape(text.text)}"/>'
        )
    position = (
        f'transform="translate({text.x:.1f} {text.y:.1f}) rotate(-90)"'
        if text.vertical
        else f'x="{text.x:.1f}" y="{text.y:.1f}"'
    )
    return (
        f'<text {position} font-size="{text.size:g}" text-anchor="{text.anchor}" '
        f'fill="{text.colour}">{escape(text.text)}</text>'
    )


def _svg_path(shape: Shape, box: Box) -> str:
    left, top, width, height = box
    lines = (
        np.stack([np.atleast_2d(shape.x) - left, np.atleast_2d(shape.y) - top], axis=-1)
        .round(1)
        .tolist()
    )
    # Repeated points are written once. "h0" makes a single point show as a dot with round caps.
    path = "".join(
        "M" + " ".join(f"{x:g},{y:g}" for (x, y), _ in groupby(line)) + "h0" for line in lines
    )
    style = f'fill="{shape.colour}"'
    if shape.width:
        ends = f'stroke-dasharray="{shape.dash}"' if shape.dash else 'stroke-linecap="round"'
        style = (
            f'fill="none" stroke="{shape.colour}" stroke-width="{shape.width:g}" '
            f'stroke-linejoin="round" {ends}'
        )
    viewport = f'x="{left:.1f}" y="{top:.1f}" width="{width:.1f}" height="{height:.1f}"'
    return f'<svg {viewport}><path d="{path}" {style} opacity="{shape.opacity:g}"/></svg>'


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


@matplotlib_defaults()
def _save_with_matplotlib(chart: Chart, path: Path, dpi: int, pixels_per_inch: int) -> None:
    """Save a chart as PNG or PDF. Raises `OutputError`."""
    from matplotlib import rc_context
    from matplotlib.figure import Figure
    from matplotlib.patches import PathPatch
    from matplotlib.path import Path as Lines
    from matplotlib.transforms import Affine2D, Bbox, TransformedBbox

    height, marks = chart.marks()
    figure = Figure((chart.width / pixels_per_inch, height / pixels_per_inch), dpi=dpi)
    from_pixels = (
        Affine2D()
        .scale(1 / pixels_per_inch, -1 / pixels_per_inch)
        .translate(0, height / pixels_per_inch)
        + figure.dpi_scale_trans
    )
    fonts = _fonts_for(path, "".join(mark.text for mark in marks if isinstance(mark, Text)))
    points_per_pixel = 72 / pixels_per_inch
    for mark in marks:
        if isinstance(mark, Text):
            figure.text(
                mark.x,
                mark.y,
                mark.text,
                transform=from_pixels,
                ha={"start": "left", "middle": "center", "end": "right"}[mark.anchor],
                fontsize=points_per_pixel * mark.size,
                fontfamily=fonts,
                color=mark.colour,
                rotation=90 * mark.vertical,
                rotation_mode="anchor",
                parse_math=bool(_find_formula(chart, mark)),
            )
            continue
        shape, (left, top, width, box_height) = mark
        x, y = np.atleast_2d(shape.x), np.atleast_2d(shape.y)
        codes = np.full(x.shape, Lines.LINETO)
        codes[:, 0] = Lines.MOVETO
        x[:, -1] += 0.1  # matplotlib skips lines of zero length
        lines = Lines(np.column_stack([x.ravel(), y.ravel()]), codes.ravel())
        patch = PathPatch(
            lines,
            transform=from_pixels,
            color=shape.colour,
            fill=not shape.width,
            alpha=shape.opacity,
            linewidth=points_per_pixel * shape.width,
        )
        if shape.dash:
            patch.set_linestyle((0, [float(part) / shape.width for part in shape.dash.split()]))
        else:
            patch.set_capstyle("round")
        patch.set_snap(False)  # snapping to pixels would make dots disappear
        figure.add_artist(patch)
        patch.set_clip_box(
            TransformedBbox(Bbox([[left, top], [left + width, top + box_height]]), from_pixels)
        )
    drawn = io.BytesIO()
    # Type 42 embeds TrueType fonts, which journals require.
    with warnings.catch_warnings(), rc_context({"pdf.fonttype": 42}):
        warnings.filterwarnings("ignore", "Glyph .* missing")  # `_fonts_for` warns once for all
        if path.suffix.lower() == ".pdf":
            figure.savefig(drawn, format="pdf", metadata={"CreationDate": None})
        else:
            figure.savefig(
                drawn, format="png", metadata={"Software": None}, pil_kwargs={"compress_level": 2}
            )
    replace_file(path, drawn.getvalue())

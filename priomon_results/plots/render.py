"""Charts as files: SVG, and PNG where somebody needs pixels. Equal charts give equal bytes."""

from __future__ import annotations

import io
import re
import warnings
from dataclasses import replace
from html import escape
from itertools import groupby
from pathlib import Path

import numpy as np

from priomon_core.errors import SettingError
from priomon_results.files import replace_file
from priomon_results.plots.chart import Box, Chart, Shape, Text

FONT = "DejaVu Sans"
WIDTH_PATTERN = re.compile(r"(\d+(?:\.\d+)?)\s*(mm|cm|in)")


def render_svg(chart: Chart, size: str = "") -> str:
    """The chart as SVG, for a file or inside a page; `size` may say how wide it is on paper, as an
    attribute.
    """
    height, marks = chart.marks()
    drawn = "".join(_text(mark) if isinstance(mark, Text) else _path(*mark) for mark in marks)
    return (
        f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {chart.width:g} {height:g}"{size}'
        f' font-family="{FONT}, Verdana, sans-serif" role="img"'
        f' aria-label="{escape(chart.title)}"><rect width="100%" height="100%" '
        f'fill="#ffffff"/>{drawn}</svg>\n'
    )


def save_chart(
    chart: Chart, stem: Path, *, png: bool = True, width: str = "", title: bool = True
) -> list[Path]:
    """Write `stem`.svg, and `stem`.png with 1,350 px of width if wanted, or PDF if `width` says how
    wide it is on paper; returns the files.

    Raises as `save_chart_as` does.
    """
    files = [
        stem.with_suffix(ending)
        for ending in (".svg", ".pdf" if width else ".png" if png else "")
        if ending
    ]
    for file in files:
        save_chart_as(chart, file, width, title)
    return files


def save_chart_as(chart: Chart, path: Path, width: str = "", title: bool = True) -> None:
    """Write the chart as what the name ends in: .svg, .pdf or .png.

    `width` is that on paper, such as "85 mm" or "3.3 in"; letters have 8 to 9 points then. Without
    a `title` there is no caption either. Raises `SettingError` for another ending or width, and
    `OutputError`.
    """
    if path.suffix.lower() not in (".svg", ".pdf", ".png"):
        raise SettingError(f"{path}: found the ending {path.suffix!r}, expected .svg, .pdf or .png")
    match = WIDTH_PATTERN.fullmatch(width.strip())
    if width and not match:
        raise SettingError(
            f"width {width!r}: expected millimetres, centimetres or inches, such as 85 mm"
        )
    if match:
        inches = float(match[1]) / {"mm": 25.4, "cm": 2.54, "in": 1.0}[match[2]]
        if not 1.5 <= inches <= 40:
            raise SettingError(f"width {width!r}: expected 40 mm to 1 m")
        chart = replace(chart, width=96 * inches)
    if not title:
        chart = replace(chart, title="", caption="")
    if path.suffix.lower() == ".svg":
        replace_file(
            path, render_svg(chart, f' width="{match[1]}{match[2]}"' if match else "").encode()
        )
    else:
        _draw(chart, path, 300 if match else 150, 96 if match else 100)


def _text(word: Text) -> str:
    if not word.text:
        return ""
    place = (
        f'transform="translate({word.x:.1f} {word.y:.1f}) rotate(-90)"'
        if word.vertical
        else f'x="{word.x:.1f}" y="{word.y:.1f}"'
    )
    return (
        f'<text {place} font-size="{word.size:g}" text-anchor="{word.anchor}" '
        f'fill="{word.colour}">{escape(word.text)}</text>'
    )


def _path(shape: Shape, box: Box) -> str:
    left, top, width, height = box
    lines = (
        np.stack([np.atleast_2d(shape.x) - left, np.atleast_2d(shape.y) - top], axis=-1)
        .round(1)
        .tolist()
    )
    # Points that fall together are written once. With "h0" a line of no length is a dot, for its
    # ends are round.
    path = "".join(
        "M" + " ".join(f"{x:g},{y:g}" for (x, y), _ in groupby(line)) + "h0" for line in lines
    )
    look = f'fill="{shape.colour}"'
    if shape.width:
        ends = f'stroke-dasharray="{shape.dash}"' if shape.dash else 'stroke-linecap="round"'
        look = (
            f'fill="none" stroke="{shape.colour}" stroke-width="{shape.width:g}" '
            f'stroke-linejoin="round" {ends}'
        )
    window = f'x="{left:.1f}" y="{top:.1f}" width="{width:.1f}" height="{height:.1f}"'
    return f'<svg {window}><path d="{path}" {look} opacity="{shape.opacity:g}"/></svg>'


def _draw(chart: Chart, path: Path, dpi: int = 150, inch: int = 100) -> None:
    """Write a PNG or PDF file, in which so many px are an `inch`. Raises `OutputError`."""
    from matplotlib import rc_context
    from matplotlib.figure import Figure  # half a second that SVG need not wait for
    from matplotlib.patches import PathPatch
    from matplotlib.path import Path as Lines
    from matplotlib.transforms import Affine2D, Bbox, TransformedBbox

    height, marks = chart.marks()
    figure = Figure((chart.width / inch, height / inch), dpi=dpi)
    px = Affine2D().scale(1 / inch, -1 / inch).translate(0, height / inch) + figure.dpi_scale_trans
    point = 72 / inch
    for mark in marks:
        if isinstance(mark, Text):
            figure.text(
                mark.x,
                mark.y,
                mark.text,
                transform=px,
                ha={"start": "left", "middle": "center", "end": "right"}[mark.anchor],
                fontsize=point * mark.size,
                fontfamily=FONT,
                color=mark.colour,
                rotation=90 * mark.vertical,
                rotation_mode="anchor",
                parse_math=False,
            )
            continue
        shape, (left, top, width, high) = mark
        x, y = np.atleast_2d(shape.x), np.atleast_2d(shape.y)
        codes = np.full(x.shape, Lines.LINETO)
        codes[:, 0] = Lines.MOVETO
        x[:, -1] += 0.1  # a dot of no length would not be drawn
        lines = Lines(np.column_stack([x.ravel(), y.ravel()]), codes.ravel())
        patch = PathPatch(
            lines,
            transform=px,
            color=shape.colour,
            fill=not shape.width,
            alpha=shape.opacity,
            linewidth=point * shape.width,
        )
        if shape.dash:
            patch.set_linestyle((0, [float(part) / shape.width for part in shape.dash.split()]))
        else:
            patch.set_capstyle("round")
        patch.set_snap(False)  # dots would be moved out of sight
        figure.add_artist(patch)
        patch.set_clip_box(TransformedBbox(Bbox([[left, top], [left + width, top + high]]), px))
    drawn = io.BytesIO()
    # TrueType, which journals ask for.
    with warnings.catch_warnings(), rc_context({"pdf.fonttype": 42}):
        # Names may be in any script; SVG shows them all.
        warnings.filterwarnings("ignore", "Glyph .* missing")
        if path.suffix.lower() == ".pdf":
            figure.savefig(drawn, format="pdf", metadata={"CreationDate": None})
        else:
            figure.savefig(
                drawn, format="png", metadata={"Software": None}, pil_kwargs={"compress_level": 2}
            )
    replace_file(path, drawn.getvalue())

"""The screen of `priomon top`: all of it is a pure function of the latest news, the view and the
size.

The headline says whether all is well. Notices, the table of all machines and the keys that work
here follow. If the table leaves room, the chosen machine is shown below it: each value with its
interval, its age and its past, and why the machine counts as alive or dead.
"""

from __future__ import annotations

import os
import sys
from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any, NamedTuple

from priomon_core.formatting import format_duration, format_quantity
from priomon_core.metrics import CHECK_UNIT
from priomon_node.client import Json
from priomon_node.cluster import describe_address
from priomon_node.display.table import (
    GUTTER,
    MARGIN,
    View,
    alert_styles,
    content_width,
    describe_state,
    format_reading,
    handle_key,
    opened_node,
    render_summary,
    render_table,
    selected_index,
    side_by_side,
    visible_nodes,
)
from priomon_node.display.text import (
    BOLD,
    DIM,
    PLAIN,
    Line,
    display_width,
    full_screen,
    justify,
    line_formatter,
    render_bar,
    render_chart,
)
from priomon_node.top.sources import Details, Poller, RecentHistory, Snapshot, Source

Measured = tuple[Json, Sequence[Any] | None]  # a metric, and its value with its interval

MIN_PANEL_COLUMNS = 36  # columns
PANEL_TEXT_ROWS = 4  # rows of a panel beside its curve, with the empty one below it
MIN_CHART_ROWS, MAX_CHART_ROWS = 2, 8  # rows of a curve
MIN_PANELS, ROWS_PER_PANEL = 4, 8  # panels that there always are, and rows that a further one needs
MIN_TRAFFIC_SCALE = 1e5  # B/s: less does not fill a curve, or a quiet machine would look busy

DETAIL_ROWS = 16  # rows that one machine needs below the table

Keys = Sequence[tuple[str, str]]
KEYS = (
    ("↑↓", "choose"),
    ("Enter", "open"),
    ("←→", "sort"),
    ("/", "find"),
    ("?", "help"),
    ("q", "quit"),
)
KEYS_FILTERED = (("↑↓", "choose"), ("Enter", "open"), ("Esc", "all machines"))
KEYS_TYPING = (("Enter", "done"), ("Esc", "all machines"))
KEYS_OPENED = (("Esc", "all machines"), ("↑↓", "next machine"), ("?", "help"), ("q", "quit"))
KEYS_ALONE = (("?", "help"), ("q", "quit"))

HELP = """\
↑↓ Page Up Page Down   choose a machine
Enter                  open it: values, last hour, why it is up or down
Esc                    back; show all machines again
←→                     sort: worst first, by name, or by a metric
/                      find machines by a part of their name
q Ctrl-C               quit

━━━━━━━━────           in use: heavy is certain, light is possible
✗                      down, or in serious trouble
!                      needs attention
?                      does not answer just now
age                    time since the newest values
"""


def chart_width(overview: Json, columns: int) -> int:
    """How many values a curve shows: one for each column of its panel."""
    return (columns + GUTTER) // _panels_beside(overview, columns) - GUTTER


def render_machine(news: Snapshot, node: Json, columns: int, rows: int) -> list[Line]:
    """One machine in at most `rows` lines.

    Why it is down stands before its values, other notes behind them.
    """
    # Its own details are still to come; the curves keep their place.
    if news.details.name != node["name"]:
        news = replace(news, details=Details(history=RecentHistory(news.details.history.seconds)))
    beside = _panels_beside(news.overview, columns)
    pairs = zip(news.overview["metrics"], node["values"], strict=True)
    measured = [
        (metric, reading)
        for metric, reading in pairs
        if reading is not None
        or metric.get("listed", True)
        or metric["name"] in news.details.readings
    ]
    most = max(rows // ROWS_PER_PANEL * beside, MIN_PANELS)
    large, small = (
        measured[:most],
        _small(measured[most:], alert_styles(news.overview), node["name"], columns),
    )
    rows, stacked = rows - len(small), -(-len(large) // beside)
    notes = [justify([(note, DIM)], [], columns) for note in _notes(news)][
        : max(rows - stacked * (PANEL_TEXT_ROWS + MIN_CHART_ROWS), 0)
    ]
    curved = (
        min((rows - len(notes)) // max(stacked, 1) - PANEL_TEXT_ROWS, MAX_CHART_ROWS)
        if news.details.history.seconds
        else 0
    )
    panels = [*_panels(news, node["name"], large, columns, curved), *small]
    return ([*notes, [], *panels] if notes and node["state"] == "dead" else [*panels, *notes])[
        : rows + len(small)
    ]


def _small(
    measured: Sequence[Measured], colours: Mapping[tuple[str, str], str], name: str, columns: int
) -> list[Line]:
    """Lines of values, and an empty one below them."""
    lines: list[Line] = []
    for metric, reading in measured:
        shown = "not measured" if reading is None else format_reading(reading[0], metric["unit"])
        part = [(metric["name"], BOLD), (f" {shown}", colours.get((name, metric["name"]), PLAIN))]
        if (
            not lines
            or sum(display_width(text) for text, _ in (*lines[-1], *part)) + GUTTER > columns
        ):
            lines.append([])
        lines[-1] = [*lines[-1], *([(" " * GUTTER, PLAIN)] if lines[-1] else []), *part]
    return [*lines, []] if lines else []


def _panels_beside(overview: Json, columns: int) -> int:
    return 2 if len(overview["metrics"]) > 1 and columns >= 2 * MIN_PANEL_COLUMNS + GUTTER else 1


def _panels(
    news: Snapshot, name: str, measured: Sequence[Measured], columns: int, curved: int
) -> list[Line]:
    """The panels of some metrics, each followed by an empty line."""
    beside, width = _panels_beside(news.overview, columns), chart_width(news.overview, columns)
    colours, panels = alert_styles(news.overview), []
    for metric, reading in measured:
        panels.append(
            _panel(
                metric,
                reading,
                news.details,
                width,
                curved,
                colours.get((name, metric["name"]), PLAIN),
            )
        )
    lines: list[Line] = []
    for first in range(0, len(panels), beside):
        lines += [*map(side_by_side, zip(*panels[first : first + beside], strict=True)), []]
    return lines


def _panel(
    metric: Json,
    reading: Sequence[Any] | None,
    details: Details,
    columns: int,
    curved: int,
    colour: str,
) -> list[Line]:
    """A metric: its value and age, where the true value lies, and its past in `curved` rows."""
    name, unit = metric["name"], metric["unit"]
    known = details.readings.get(name, {})
    age, missing = known.get("age_seconds"), known.get("missing_seconds")
    shown, between, length = (
        "not measured",
        "" if missing is None else f"for {format_duration(missing)}",
        "",
    )
    if reading is not None:
        value, low, high = reading
        shown, between = format_reading(value, unit), ""
        if low != high and unit != CHECK_UNIT:
            between = f"{format_quantity(low, unit)} to {format_quantity(high, unit)}".replace(
                " % to", " to"
            )
        if unit == "%":
            length = render_bar(
                value if low is None else low,
                value if high is None else high,
                columns - len(between) - 2,
            )
    lines = [
        justify(
            [(name, BOLD), (f"  {shown}", colour)],
            [] if age is None else [(f"{format_duration(age)} ago", DIM)],
            columns,
        ),
        justify([(length, colour)], [(between, DIM)], columns),
    ]
    return lines + _curve(details.history, name, unit, columns, curved) if curved > 0 else lines


def _curve(past: RecentHistory, name: str, unit: str, columns: int, rows: int) -> list[Line]:
    """The past of a metric, how long it is, and the largest value in it."""
    values = past.values.get(name, ())[-columns:]
    most = max((value for value in values if value is not None), default=0.0)
    top = 100.0 if unit == "%" else max(most, MIN_TRAFFIC_SCALE if unit == "B/s" else 0.0) or 1.0
    drawn = render_chart([*[None] * (columns - len(values)), *values], top, rows)
    highest = (
        [(f"at most {format_quantity(past.highest.get(name, most), unit)}", DIM)] if values else []
    )
    caption = justify([(f"last {format_duration(past.seconds)}", DIM)], highest, columns)
    return [*([(line, DIM)] for line in drawn), caption]


def _notes(news: Snapshot) -> list[str]:
    """Why it is in its state, what happened to it, and how full its file systems are; each if it is
    known.
    """
    now, details = news.overview["unix_seconds"], news.details
    events = [
        f"{format_duration(now - event['unix_seconds'])} ago: {event['text']}"
        for event in reversed(details.history.events)
    ]
    disks = [
        (
            f"{disk['path']}  {disk['percent']:.0f} % full, {disk['used_bytes'] / 1e9:.1f} of "
            f"{disk['size_bytes'] / 1e9:.1f} GB"
        )
        for disk in details.disks
    ]
    return [*details.explanation, *events, *disks]


class Frame(NamedTuple):
    """The lines of the screen, and the machine whose details they show."""

    lines: Sequence[Line]
    detailed: Json | None = None


def render_frame(news: Snapshot, view: View, columns: int, rows: int) -> Frame:
    """The screen in `rows` lines."""
    overview, room = news.overview, content_width(columns)
    if view.help:
        lines: list[Line] = [
            [("Keys and marks", BOLD)],
            [],
            *(justify([(line, PLAIN)], [], room) for line in HELP.splitlines()),
        ]
        return Frame(_page(lines, _keys([("any key", "back")], room), rows))
    if (alone := opened_node(overview, view)) is not None:
        lines = _head(
            news,
            [notice for notice in overview["notices"] if notice["node"] == alone["name"]],
            room,
            rows,
            whole=True,
        )
        lines += _details(news, alone, room, rows - len(lines) - 2)
        return Frame(
            _page(
                lines, _keys(KEYS_OPENED if len(overview["nodes"]) > 1 else KEYS_ALONE, room), rows
            ),
            alone,
        )
    nodes, lines = visible_nodes(overview, view), _head(news, overview["notices"], room, rows)
    # Machines, between the header and an empty line above the keys.
    fit = max(rows - len(lines) - 3, 1)
    found = render_table(overview, nodes, view, room, fit)
    lines += found.lines
    below = (
        nodes[max(selected_index(nodes, view), 0)]
        if nodes and len(nodes) + DETAIL_ROWS <= fit
        else None
    )
    if below is not None:
        lines += [[], *_details(news, below, room, fit - len(nodes) - 1)]
    return Frame(_page(lines, _foot(overview, nodes, found.shown, view, room), rows), below)


def _page(lines: Sequence[Line], foot: Line, rows: int) -> list[Line]:
    """All lines of the screen; the keys are in the last one."""
    shown = [*lines][: rows - 1]
    return [[(MARGIN, PLAIN), *line] for line in (*shown, *[()] * (rows - 1 - len(shown)), foot)]


def _head(
    news: Snapshot, notices: Sequence[Json], room: int, rows: int, whole: bool = False
) -> list[Line]:
    problem = (
        f"no news for {format_duration(news.stale_seconds)}: {news.problem}" if news.problem else ""
    )
    return render_summary(news.overview, notices, room, rows, whole, problem)


def _details(news: Snapshot, node: Json, room: int, rows: int) -> list[Line]:
    """One machine with a title."""
    title = justify(
        [(node["name"], BOLD), (f"  {describe_address(node)}  {describe_state(node)}", DIM)],
        [],
        room,
    )
    return [title, [], *render_machine(news, node, room, rows - 2)]


def _foot(overview: Json, nodes: Sequence[Json], shown: range, view: View, room: int) -> Line:
    """The keys that work here, what was typed, and which machines are seen if not all are."""
    keys: Keys = KEYS
    if view.typing or view.filter:
        found = (
            f"/{view.filter}{'_' if view.typing else ''}",
            f"{len(nodes)} of {len(overview['nodes'])} machines",
        )
        keys = (found, *(KEYS_TYPING if view.typing else KEYS_FILTERED))
    part = f"{shown.start + 1} to {shown.stop} of {len(nodes)}" if len(shown) < len(nodes) else ""
    return _keys(keys, room, part)


def _keys(keys: Keys, room: int, part: str = "") -> Line:
    return justify(
        [span for key, does in keys for span in ((key, PLAIN), (f" {does}  ", DIM))],
        [(part, DIM)],
        room,
    )


def run_screen(source: Source, first: Json) -> None:
    """Show what `source` knows, beginning with the overview `first`."""
    write, view = line_formatter(os.environ, sys.stdout.encoding), View()
    with full_screen(sys.stdin.fileno(), sys.stdout.fileno()) as screen:
        asking = Poller(source, first, screen.wake)
        while True:
            news, size = asking.latest, screen.size
            shown = render_frame(news, view, *size)
            screen.draw([write(line) for line in shown.lines], size)
            node = shown.detailed
            asking.follow(
                None
                if node is None
                else (node["name"], chart_width(news.overview, content_width(size[0])))
            )
            for key in screen.wait_for_keys():
                if key == "ctrl-c" or (key == "q" and not view.typing):
                    return
                view = handle_key(key, view, news.overview, size[1] // 2)

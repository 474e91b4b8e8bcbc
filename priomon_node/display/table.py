"""All machines as lines of text: a headline, notices, and a table with bars; several tables side by
side where one would not show all.

A `View` says in which order, which of them, and which one is chosen; keys change it.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from itertools import chain, compress
from textwrap import wrap
from typing import Any, NamedTuple

from priomon_core.formatting import format_duration, format_quantity
from priomon_core.metrics import CHECK_UNIT
from priomon_node.client import Json
from priomon_node.display.text import (
    BAD,
    BOLD,
    DIM,
    PLAIN,
    SELECTED,
    WARN,
    Line,
    Span,
    align_left,
    align_right,
    display_width,
    justify,
    render_bar,
    truncate,
    truncate_middle,
)

MachineId = tuple[str, str]  # name and address of a machine: two may have one name

BY_SEVERITY, BY_NAME = "worst first", "name"

MARKS = {"bad": ("✗ ", BAD), "warn": ("! ", WARN), "fine": ("  ", PLAIN), "gone": ("  ", DIM)}
SUSPECT_MARK = "? "  # mark of a machine that does not answer just now
GAP = 2  # columns before each cell
PERCENT_COLUMNS, NUMBER_COLUMNS, AGE_COLUMNS = len("100 %"), len("1.23 MB/s"), len("12 min")
MIN_NAME_COLUMNS, MIN_BAR_COLUMNS = 12, 5
MIN_TABLE_COLUMNS, GUTTER = 76, 4  # columns of tables side by side, and between them
MARGIN = " "  # at both sides of a screen
MIN_SCREEN_COLUMNS, MIN_PAGE_COLUMNS = 40, 80  # columns; of a narrower screen the right is not seen
INVITE_HINT = "`priomon invite` prints a line that adds the next machine."


@dataclass(frozen=True, slots=True)
class View:
    """`order` is worst first, by name, or by the metric of that name.

    A chosen machine stays chosen wherever it is sorted. `opened_node` means that it alone is shown.
    """

    order: str = BY_SEVERITY
    filter: str = ""
    typing: bool = False
    selected: MachineId | None = None
    opened: bool = False
    help: bool = False


def format_reading(value: float, unit: str) -> str:
    """A value with its unit; of a check, whether it works."""
    return ("fails" if value else "works") if unit == CHECK_UNIT else format_quantity(value, unit)


def machine_id(node: Json) -> MachineId:
    """What tells a machine from others."""
    return node["name"], node["address"]


def search_text(node: Json) -> str:
    """What a machine can be found by: its name and its tags."""
    return " ".join([node["name"], *(f"{name}={value}" for name, value in node["tags"].items())])


def visible_nodes(overview: Json, view: View) -> list[Json]:
    """The machines that pass the filter, in the order of the view."""
    wanted = view.filter.casefold()
    nodes: list[Json] = [
        node for node in overview["nodes"] if wanted in search_text(node).casefold()
    ]
    metrics = [metric["name"] for metric in overview["metrics"]]
    if view.order == BY_NAME:
        nodes.sort(key=lambda node: str(node["name"]))
    elif view.order in metrics:
        index = metrics.index(view.order)
        nodes.sort(
            key=lambda node: node["values"][index][0] if node["values"][index] else float("-inf"),
            reverse=True,
        )
    return nodes


def selected_index(nodes: Sequence[Json], view: View) -> int:
    """The index of the chosen machine, -1 if none of these is chosen."""
    return next((i for i, node in enumerate(nodes) if machine_id(node) == view.selected), -1)


def opened_node(overview: Json, view: View) -> Json | None:
    """The machine that alone is shown, if one is. There is no choice among one."""
    nodes: list[Json] = overview["nodes"]
    if len(nodes) == 1:
        return nodes[0]
    return nodes[found] if view.opened and (found := selected_index(nodes, view)) >= 0 else None


def handle_key(key: str, view: View, overview: Json, page: int) -> View:
    """The view after a key; `page` is how many machines the screen shows."""
    if view.help:
        return replace(view, help=False)
    if view.typing and (len(key) == 1 or key in ("enter", "escape", "backspace")):
        return _type(key, view)
    nodes = visible_nodes(overview, view)
    here = selected_index(nodes, view)
    steps = {
        "up": -1,
        "down": 1,
        "page up": -page,
        "page down": page,
        "home": -len(nodes),
        "end": len(nodes),
    }
    if key in steps and nodes:
        return replace(
            view, selected=machine_id(nodes[min(max(here + steps[key], 0), len(nodes) - 1)])
        )
    match key:
        case "left" | "right":
            orders = [
                BY_SEVERITY,
                BY_NAME,
                *(metric["name"] for metric in overview["metrics"] if metric.get("listed", True)),
            ]
            now = orders.index(view.order) if view.order in orders else 0
            return replace(view, order=orders[(now + (1 if key == "right" else -1)) % len(orders)])
        case "enter" if nodes:
            return replace(view, opened=True, selected=machine_id(nodes[max(here, 0)]))
        case "escape" if view.opened:
            return replace(view, opened=False)
        case "escape":
            return replace(view, filter="", selected=None)
        case "/" if len(overview["nodes"]) > 1:
            return replace(view, typing=True, opened=False)
        case "?":
            return replace(view, help=True)
    return view


def _type(key: str, view: View) -> View:
    """The view after a key that was typed into the filter."""
    match key:
        case "enter":
            return replace(view, typing=False)
        case "escape":
            return replace(view, typing=False, filter="")
        case "backspace":
            return replace(view, filter=view.filter[:-1])
    return replace(view, filter=view.filter + key, selected=None)


class Table(NamedTuple):
    """The lines of a table, and which of the machines they show."""

    lines: list[Line]
    shown: range


class Layout(NamedTuple):
    """How a table divides its columns: for the names, for each bar, and for all beside the names.

    It shows so many metrics.
    """

    name: int
    bar: int
    rest: int
    metrics: int


def render_table(
    overview: Json, nodes: Sequence[Json], view: View, columns: int, rows: int
) -> Table:
    """The machines in at most `rows` lines below a header, scrolled so that the chosen one is seen."""
    overview = with_listed_metrics(overview | {"nodes": nodes})
    nodes = overview["nodes"]
    tables = max(min(-(-len(nodes) // rows), (columns + GUTTER) // (MIN_TABLE_COLUMNS + GUTTER)), 1)
    fit, chosen = tables * rows, selected_index(nodes, view)
    first = min(max(chosen - fit // 2, 0), max(len(nodes) - fit, 0))
    shown = range(first, min(first + fit, len(nodes)))
    form = plan_layout(overview, (columns + GUTTER) // tables - GUTTER)
    colours = alert_styles(overview)
    lines = [side_by_side([_header(overview, form, view)] * tables)]
    for top in shown[:rows]:
        lines.append(
            side_by_side(
                [
                    _row(overview, nodes[i], form, colours, i == chosen)
                    for i in range(top, shown.stop, rows)
                ]
            )
        )
    return Table(lines, shown)


def alert_styles(overview: Json) -> dict[tuple[str, str], str]:
    """The colours of the values that notices are about, by machine and metric."""
    return {
        (notice["node"], notice["metric"]): MARKS[notice["severity"]][1]
        for notice in overview["notices"]
        if notice.get("metric")
    }


def with_listed_metrics(overview: Json) -> Json:
    """The overview with those metrics only that belong in a list of machines."""
    shown = [metric.get("listed", True) for metric in overview["metrics"]]
    if all(shown):
        return overview
    nodes = [node | {"values": [*compress(node["values"], shown)]} for node in overview["nodes"]]
    return overview | {"metrics": [*compress(overview["metrics"], shown)], "nodes": nodes}


def natural_width(overview: Json) -> int:
    """The columns in which nothing is left out or cut."""
    overview = with_listed_metrics(overview)
    return _names(overview) + _beside_names(overview, len(overview["metrics"]))


def plan_layout(overview: Json, columns: int) -> Layout:
    """Show as many metrics as fit, then names as long as they are; the bars have the rest."""
    metrics = len(overview["metrics"])
    while metrics and GAP + MIN_NAME_COLUMNS + _beside_names(overview, metrics) > columns:
        metrics -= 1
    least = _beside_names(overview, metrics)
    bars = sum(metric["unit"] == "%" for metric in overview["metrics"][:metrics])
    longer = max(columns - least - _names(overview), 0) // max(bars, 1)
    return Layout(
        columns - least - longer * bars - GAP,
        MIN_BAR_COLUMNS + longer,
        least + longer * bars,
        metrics,
    )


def _names(overview: Json) -> int:
    """The columns that marks and names need."""
    return GAP + max(
        [MIN_NAME_COLUMNS, *(display_width(node["name"]) for node in overview["nodes"])]
    )


def _beside_names(overview: Json, metrics: int) -> int:
    """The columns that so many metrics need, and the age."""
    units = [metric["unit"] for metric in overview["metrics"][:metrics]]
    return (
        sum(
            GAP + (PERCENT_COLUMNS + 1 + MIN_BAR_COLUMNS if unit == "%" else NUMBER_COLUMNS)
            for unit in units
        )
        + GAP
        + AGE_COLUMNS
    )


def describe_state(node: Json) -> str:
    """The state of a machine in words, empty if it is alive."""
    seconds = node["state_seconds"]
    during = "" if seconds is None else f" for {format_duration(seconds)}"
    return {"dead": f"down{during}", "suspect": "does not answer", "left": f"away{during}"}.get(
        node["state"], ""
    )


def side_by_side(parts: Sequence[Line]) -> Line:
    """Lines of tables or panels as one."""
    return [*chain.from_iterable((*part, (" " * GUTTER, PLAIN)) for part in parts)][:-1]


def _header(overview: Json, form: Layout, view: View) -> Line:
    def title(name: str, columns: int) -> str:
        return f"{truncate(name, columns - 2)} ▾" if view.order == name else truncate(name, columns)

    cells = [" " * GAP + align_left(title(BY_NAME, form.name), form.name)]
    for metric in overview["metrics"][: form.metrics]:
        if metric["unit"] == "%":
            columns = PERCENT_COLUMNS + 1 + form.bar
            cells.append(align_left(title(metric["name"], columns), columns))
        else:
            cells.append(align_right(title(metric["name"], NUMBER_COLUMNS), NUMBER_COLUMNS))
    return [((" " * GAP).join([*cells, align_right("age", AGE_COLUMNS)]), DIM)]


def _row(
    overview: Json, node: Json, form: Layout, colours: Mapping[tuple[str, str], str], chosen: bool
) -> Line:
    mark, colour = MARKS[node["severity"]]
    if node["state"] == "suspect" and colour == PLAIN:
        mark = SUSPECT_MARK
    line: list[Span] = [
        (mark, colour),
        (
            align_left(truncate_middle(node["name"], form.name), form.name),
            SELECTED if chosen else colour,
        ),
    ]
    if node["state"] in ("dead", "left"):
        return [
            *line,
            (
                align_left(" " * GAP + describe_state(node), form.rest),
                PLAIN if colour == BAD else DIM,
            ),
        ]
    for metric, reading in zip(overview["metrics"][: form.metrics], node["values"], strict=False):
        line += _cell(
            metric["unit"], reading, form.bar, colours.get((node["name"], metric["name"]), PLAIN)
        )
    return [
        *line,
        (
            " " * GAP
            + align_right(
                "" if node["age_seconds"] is None else format_duration(node["age_seconds"]),
                AGE_COLUMNS,
            ),
            DIM,
        ),
    ]


def _cell(unit: str, reading: Sequence[Any] | None, columns: int, colour: str) -> Line:
    """A value, with a bar behind it if it is a share."""
    if reading is None:
        return [
            (
                " " * GAP
                + (
                    align_left(align_right("-", PERCENT_COLUMNS), PERCENT_COLUMNS + 1 + columns)
                    if unit == "%"
                    else align_right("-", NUMBER_COLUMNS)
                ),
                DIM,
            )
        ]
    value, low, high = reading
    if unit == "%":
        length = render_bar(value if low is None else low, value if high is None else high, columns)
        return [
            (" " * GAP + align_right(f"{value:.0f} %", PERCENT_COLUMNS), colour),
            (f" {length}", colour or DIM),
        ]
    shown = format_quantity(value, unit)
    return [
        (
            " " * GAP
            + align_right(
                shown if len(shown) <= NUMBER_COLUMNS else f"{value:.3g}", NUMBER_COLUMNS
            ),
            colour,
        )
    ]


def content_width(columns: int) -> int:
    """The columns between the margins."""
    return max(columns, MIN_SCREEN_COLUMNS) - 2 * len(MARGIN)


def render_summary(
    overview: Json,
    notices: Sequence[Json],
    room: int,
    rows: int,
    whole: bool = False,
    problem: str = "",
) -> list[Line]:
    """The headline, a `problem` with the news, and the notices: of each as many sentences as fit in
    a line, or the whole text.
    """
    seen = [(f"seen by {overview['self']}", DIM)] if len(overview["nodes"]) > 1 else []
    lines = [justify([(overview["headline"], BOLD)], seen, room)]
    if len(overview["nodes"]) == 1:
        lines.append(justify([(overview.get("advice", INVITE_HINT), DIM)], [], room))
    if problem:
        lines.append(justify([(f"! {problem}", WARN)], [], room))
    most = max(rows // 4, 2)
    for notice in notices[: most if len(notices) <= most else most - 1]:
        since = format_duration(notice["since_seconds"])
        space = room - GAP - 2 - len(since)
        first, *more = wrap(notice["text"], space) if whole else [_sentences(notice["text"], space)]
        lines.append(justify([MARKS[notice["severity"]], (first, PLAIN)], [(since, DIM)], room))
        lines += [[(" " * GAP + text, PLAIN)] for text in more]
    if len(notices) > most:
        lines.append([(f"{' ' * GAP}and {len(notices) - most + 1} more", DIM)])
    return [*lines, []]


def _sentences(text: str, columns: int) -> str:
    """As many sentences as fit."""
    while display_width(text) > columns and ". " in text:
        text = text.rpartition(". ")[0] + "."
    return text


def render_page(overview: Json, columns: int = 0) -> list[Line]:
    """All machines for a file or a printer: as many lines as they need, and also as many columns if
    no width is given.
    """
    nodes, notices = overview["nodes"], overview["notices"]
    room = (
        content_width(columns)
        if columns
        else max(natural_width(overview), content_width(MIN_PAGE_COLUMNS))
    )
    lines = render_summary(overview, notices, room, 4 * len(notices), whole=True)
    lines += render_table(overview, nodes, View(), room, max(len(nodes), 1)).lines
    return [[(MARGIN, PLAIN), *line] for line in lines]

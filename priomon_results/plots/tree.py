"""Plots a run's tree at its end, and the tree's roots and depth over time."""

import math
from collections.abc import Iterator, Sequence

import numpy as np

from priomon_results.measure.tree import describe_tree
from priomon_results.plots.chart import (
    CHARACTER_WIDTH_PX,
    MUTED,
    PALETTE,
    WIDTH_PX,
    Axis,
    Chart,
    Panel,
    Shape,
    create_time_axis,
)
from priomon_results.plots.faults import mark_faults
from priomon_results.plots.groups import make_chart
from priomon_results.plots.node_groups import colour_groups, find_group
from priomon_results.plots.tree_layout import Item, TreeLayout
from priomon_results.schema import RunRows

ROW_HEIGHT_PX = 17
AXIS_HEIGHT_PX = 50
AREA_WIDTH_PX = WIDTH_PX - 40
MIN_TREE_WIDTH_PX = AREA_WIDTH_PX // 3  # however long the labels are
MAX_LINEAR_ROOTS = 12
MAX_DEPTH_TICKS = 10


def has_tree(run: RunRows) -> bool:
    """Return whether a run has stored a tree."""
    return bool(len(run.rows("tree_sample")["t"]))


def _explain_lack(title: str, run: RunRows) -> Chart:
    reason = describe_tree(run.run) or "This run has stored no tree."
    return make_chart(title, {"": [run]}, reason=reason)


def plot_tree(run: RunRows) -> Chart:
    """Plot each node beside its parent, with the roots on the left."""
    tree, nodes = run.rows("tree_node"), run.rows("node")
    if not len(tree["node"]):
        return _explain_lack("The tree at the end", run)
    names = dict(zip(nodes["node"].tolist(), nodes["name"].tolist(), strict=True))
    parents = dict(zip(tree["node"].tolist(), tree["parent"].tolist(), strict=True))
    groups = {node: find_group(run.run, name) for node, name in names.items()}
    items = TreeLayout(parents, names, groups).arrange()

    rows, depth = items[-1].row + 1, max(item.depth for item in items)
    level_px = _choose_level_width(items)
    ticks = range(0, depth + 1, 1 + depth // MAX_DEPTH_TICKS)
    left = -10 / level_px
    panel = Panel(
        Axis("hops from the root", left, left + AREA_WIDTH_PX / level_px),
        Axis(low=0.5 - rows, high=1, names={}),
    )
    panel.x.names = {tick: str(tick) for tick in ticks}
    _draw_links(panel, items)
    _draw_nodes(panel, items, colour_groups(run.run.parameters.get("groups", ())))
    labelled = list(_choose_labelled(items, level_px))
    panel.notes = [(item.depth, -item.row, item.text) for item in labelled]

    notes = []
    if unnamed := len(items) - len(labelled):
        notes.append(f"no room for {unnamed:,} of the names")
    if absent := len(names) - len(parents):
        notes.append(f"without the {absent:,} stopped or paused")
    roots = int(np.count_nonzero(tree["depth"] == 0))
    title = "The tree at the end" if roots == 1 else f"The {roots:,} trees at the end"
    height = AXIS_HEIGHT_PX + ROW_HEIGHT_PX * (rows + 1)
    return make_chart(title, {"": [run]}, [panel], " · ".join(notes), height=height)


def _label_width(item: Item) -> int:
    return 10 + CHARACTER_WIDTH_PX * len(item.text)


def _choose_level_width(items: Sequence[Item]) -> float:
    """Return the largest width of a level (px) at which all labels end inside the picture."""
    widths = [
        max(AREA_WIDTH_PX - 10 - _label_width(item), MIN_TREE_WIDTH_PX) / item.depth
        for item in items
        if item.depth
    ]
    return min(widths, default=AREA_WIDTH_PX)


def _choose_labelled(items: Sequence[Item], level_px: float) -> Iterator[Item]:
    """Yield the last item of each row, and those before it whose labels overlap no other."""
    last_of = {item.row: item for item in items}
    taken: dict[int, float] = {}  # by row: where its latest label ends
    for item in items:
        start, last = item.depth * level_px, last_of[item.row]
        end = start + _label_width(item)
        if item is last or (start >= taken.get(item.row, 0) and end <= last.depth * level_px):
            taken[item.row] = end
            yield item


def _draw_links(panel: Panel, items: Sequence[Item]) -> None:
    """Draw a line down from each item's parent, and across to the item."""
    children = [item for item in items if item.parent_row is not None]
    x = np.array([(item.depth - 1, item.depth - 1, item.depth) for item in children], float)
    y = np.array([(item.parent_row, item.row, item.row) for item in children], float)
    panel.shapes.append(Shape(x, -y, MUTED, width=1, opacity=0.6))


def _draw_nodes(panel: Panel, items: Sequence[Item], colours: dict[str, str]) -> None:
    for group, colour in [*colours.items(), ("", PALETTE[0]), (None, PALETTE[-1])]:
        if shown := [item for item in items if item.group == group]:
            x, y = [item.depth for item in shown], [-item.row for item in shown]
            panel.markers(x, y, colour, group or "", 7)


def plot_tree_over_time(run: RunRows) -> Chart:
    """Plot the number of roots and the depth, with the faults and the longest split."""
    title = "The tree over time"
    if not has_tree(run):
        return _explain_lack(title, run)
    changes = run.rows("tree_sample")
    end = run.run.virtual_seconds or float(changes["t"][-1])
    times = np.append(changes["t"], end)
    split = (run.run.summary.get("tree") or {}).get("split")
    panels = []
    for column, name in (("roots", "Roots"), ("depth", "Depth (hops)")):
        values = np.append(changes[column], changes[column][-1])
        panel = Panel(create_time_axis(end=end, has_label=column == "depth"), title=name)
        panel.y = Axis(formatter=_format_whole, min_characters=5, tick_spacing=35)
        is_log = column == "roots" and values.max() > MAX_LINEAR_ROOTS
        panel.y.fit([1, *values], is_log)
        if split:
            span = [split["from"], split["to"]]
            panel.area(span, -math.inf, math.inf, PALETTE[1], "the longest split", 0.15)
        mark_faults(panel, [run])
        panel.steps(times, values, PALETTE[0])
        panels.append(panel)
    return make_chart(title, {"": [run]}, panels, height=170)


def _format_whole(value: float) -> str:
    return f"{value:,.0f}" if value == round(value) else ""

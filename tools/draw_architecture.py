"""Draws the diagrams of docs/design/architecture.md."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from itertools import pairwise
from pathlib import Path

from matplotlib.axes import Axes
from matplotlib.figure import Figure
from matplotlib.patches import FancyArrowPatch, FancyBboxPatch

PICTURES = Path(__file__).parents[1] / "docs/pictures"
WIDTH = 9  # inches, the unit of all coordinates
BLUE, ORANGE, GREY, INK = "#d6e8f7", "#fde3c3", "#eeeeee", "#444444"
PARENTS = {"A": "root", "B": "root", "C": "A", "D": "A"}
PLACES = {"root": (1.7, 2.2), "A": (1.0, 1.3), "B": (2.4, 1.3), "C": (0.5, 0.4), "D": (1.5, 0.4)}


@contextmanager
def diagram(name: str, height: float) -> Iterator[Axes]:
    """Yield an empty canvas, and then save it."""
    figure = Figure((WIDTH, height))
    axes = figure.add_axes((0, 0, 1, 1), xlim=(0, WIDTH), ylim=(0, height))
    axes.set_axis_off()
    yield axes
    figure.savefig(PICTURES / f"{name}.png", dpi=130)


def add_box(
    axes: Axes, x: float, y: float, title: str, text: str = "", colour: str = BLUE
) -> FancyBboxPatch:
    """Draw a box around a point. A box without `text` is small."""
    width, height = (2.3, 0.5) if text else (0.4, 0.25)
    corner = x - width / 2, y - height / 2
    box = FancyBboxPatch(corner, width, height, "round,pad=0.06", fc=colour, ec=INK, lw=0.7)
    axes.add_patch(box)
    axes.text(x, y + (0.12 if text else 0), title, ha="center", va="center", weight="bold")
    axes.text(x, y - 0.13, text, ha="center", va="center", size=9)
    return box


def connect(axes: Axes, start: FancyBboxPatch, end: FancyBboxPatch, is_arrow: bool = True) -> None:
    """Draw an arrow or a faint line between two boxes."""
    a, b = (box.get_bbox().get_points().mean(axis=0) for box in (start, end))
    line = FancyArrowPatch(a, b, patchA=start, patchB=end, mutation_scale=13)
    line.set(arrowstyle="-|>" if is_arrow else "-", color=INK if is_arrow else "#cccccc")
    axes.add_patch(line)


def draw_packages() -> None:
    with diagram("packages", 4.9) as axes:
        top = add_box(axes, 5.75, 4.45, "priomon", "the command and the public API", GREY)
        lab = add_box(axes, 4, 3.45, "priomon_lab", "real nodes beside their simulation", GREY)
        monitor = add_box(axes, 7.5, 3.45, "priomon_monitor", "alerts, history, web page", GREY)
        sim = add_box(axes, 2, 2.45, "priomon_sim", "a driver: the SimPy clock", ORANGE)
        node = add_box(axes, 6, 2.45, "priomon_node", "a driver: an asyncio socket", ORANGE)
        results = add_box(axes, 2, 1.45, "priomon_results", "tables, measures and plots", GREY)
        core = add_box(axes, 4.5, 0.45, "priomon_core", "the protocol, without I/O")
        for path in ((top, lab, sim, results, core), (top, monitor, node, core), (lab, node)):
            for start, end in pairwise(path):
                connect(axes, start, end)


def draw_round() -> None:
    steps = [  # the title, the children whose links are used, and the nodes that then know
        ("1. The deepest nodes push", {"C", "D"}, {"C", "A"}),
        ("2. The next level pushes", {"A", "B"}, {"C", "A", "root"}),
        ("3. The pulse goes down", {*PARENTS}, {*PLACES}),
    ]
    with diagram("tree-round", 3) as axes:
        for step, (title, active, informed) in enumerate(steps):
            axes.text(3 * step + 1.5, 2.7, title, ha="center", size=11)
            boxes = {
                name: add_box(axes, 3 * step + x, y, name, "", ORANGE if name in informed else GREY)
                for name, (x, y) in PLACES.items()
            }
            for child, parent in PARENTS.items():
                start, end = (parent, child) if step == len(steps) - 1 else (child, parent)
                connect(axes, boxes[start], boxes[end], child in active)


def draw_update() -> None:
    steps = [
        (1.5, 2.55, "1. GossipNode.sample", "the driver has read the metrics", BLUE),
        (4.5, 2.55, "2. Publisher.select", "the filter skips or keeps each value", BLUE),
        (7.5, 2.55, "3. Replica.publish", "the values get a new version", BLUE),
        (7.5, 1.5, "4. Tree.flush", "a push goes into the outbox", BLUE),
        (4.5, 1.5, "5. The driver", "a real or a simulated datagram", ORANGE),
        (1.5, 1.5, "6. GossipNode.receive", "the neighbour gets the push", BLUE),
        (1.5, 0.45, "7. Tree.receive", "it will forward what is new", BLUE),
        (4.5, 0.45, "8. Replica.take", "its view has the new values", BLUE),
    ]
    with diagram("update-path", 3) as axes:
        for start, end in pairwise(add_box(axes, *step) for step in steps):
            connect(axes, start, end)


if __name__ == "__main__":
    draw_packages()
    draw_round()
    draw_update()

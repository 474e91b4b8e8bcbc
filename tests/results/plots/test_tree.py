"""The picture of the tree has every node once, and stays legible for any shape."""

import re
from itertools import pairwise
from random import Random

import pytest

import priomon_sim as sim
from priomon_results.plots.chart import Text
from priomon_results.plots.tree import plot_tree, plot_tree_over_time
from priomon_results.plots.tree_layout import MAX_ROWS, TreeLayout

SHAPES = {
    "star": lambda node, random: 0,
    "chain": lambda node, random: max(node - 1, 0),
    "random": lambda node, random: random.randrange(max(node, 1)),
    "alone": lambda node, random: node,
    "pairs": lambda node, random: node - node % 2,
    "spider": lambda node, random: node - 1 if node % 2 == 0 < node else 0,
}


def arrange(shape, size, groups=("",)):
    random = Random(size)
    parents = {node: SHAPES[shape](node, random) for node in range(size)}
    group_of = {node: random.choice(groups) for node in parents}
    return parents, TreeLayout(parents, {node: f"n{node}" for node in parents}, group_of).arrange()


@pytest.mark.parametrize("groups", [("",), ("a", "b", "c")])
@pytest.mark.parametrize("size", [1, 10, 100, 1500])
@pytest.mark.parametrize("shape", SHAPES)
def test_labels_account_for_every_node_in_a_limited_number_of_rows(shape, size, groups):
    _, items = arrange(shape, size, groups)
    texts = [item.text.partition(":")[0].replace(",", "") for item in items]
    named = re.findall(r"\bn\d+", " ".join(texts))
    counts = re.findall(r"\b(\d+) (?:nodes|of|below)", " ".join(texts))
    assert len(set(named)) + sum(map(int, counts)) == size
    assert items[-1].row < MAX_ROWS


def test_each_name_is_drawn_beside_its_parent():
    parents, items = arrange("random", 40)
    texts = {(item.row, item.depth): item.text for item in items}
    drawn = {
        name: texts.get((item.parent_row, item.depth - 1), name)
        for item in items
        for name in item.text.split(", ")
    }
    assert drawn == {f"n{node}": f"n{parent}" for node, parent in parents.items()}


def test_a_deep_tree_leaves_out_the_names_that_would_overlap_and_says_so():
    run = sim.run(nodes=40, duration=3, topology={"kind": "ring"}, quiet=True)
    chart = plot_tree(run._rows)
    labels = [mark for mark in chart.marks()[1] if isinstance(mark, Text)]
    labels = sorted((y, x, text) for x, y, text, *_ in labels if re.fullmatch(r"node\d+", text))
    for (y, x, text), (next_y, next_x, _) in pairwise(labels):
        assert y != next_y or x + 7 * len(text) < next_x
    assert f"no room for {40 - len(labels)} of the names" in chart.caption


def test_plots_show_the_groups_and_the_stored_history():
    groups = {"hub": {"count": 2}, "shop": {"count": 4}}
    faults = [{"kind": "crash", "at": 2, "nodes": "1 of shop"}]
    run = sim.run(groups=groups, duration=20, faults=faults, quiet=True)
    chart = plot_tree(run._rows)
    assert [shape.label for shape in chart.panels[0].shapes if shape.label] == ["hub", "shop"]
    assert "without the 1 stopped or paused" in chart.caption
    roots, depth = (panel.shapes[-1] for panel in plot_tree_over_time(run._rows).panels)
    assert (roots.x[-1], roots.y[-1], depth.y[-1]) == (20, 1, run.tree["depth"])

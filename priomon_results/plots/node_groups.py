"""Finds the members, the colours and the weights of a stored run's groups of nodes."""

from collections.abc import Iterable, Iterator
from itertools import cycle
from typing import Any

import numpy as np

from priomon_results.measure.arrays import Booleans, Floats
from priomon_results.measure.fleet import weigh_groups
from priomon_results.plots.chart import PALETTE
from priomon_results.schema import Run, RunRows


def has_node_groups(run: RunRows) -> bool:
    """Return whether a run's scenario has groups."""
    return bool(run.run.parameters.get("groups"))


def find_group(run: Run, node: str) -> str:
    """Return the group of the node with this name, or "" in a run without groups."""
    return node.rpartition("-")[0] if run.parameters.get("groups") else ""


def read_metric_settings(run: Run, node: str, metric: str) -> dict[str, Any]:
    """Return the stored settings of a node's metric, with the changes of the node's group."""
    group = run.parameters.get("groups", {}).get(find_group(run, node), {})
    shared, own = (each.get("metrics", {}).get(metric, {}) for each in (run.parameters, group))
    return {**shared, **own}


def colour_groups(groups: Iterable[str]) -> dict[str, str]:
    """Return the colour that each group has in all plots and in the replay."""
    return dict(zip(groups, cycle(PALETTE[:-1])))  # black would vanish in a dark replay


def split_by_group(run: Run, nodes: Iterable[str]) -> Iterator[tuple[str, str, Booleans]]:
    """Yield the name and the colour of each group, and which of these nodes it has."""
    groups = np.array([find_group(run, node) for node in nodes])
    for name, colour in colour_groups(run.parameters.get("groups", ())).items():
        if name in groups:
            yield name, colour, groups == name


def read_node_weights(run: RunRows) -> Floats | None:
    """Return the weight of each node's tracked updates, or None in a run without groups."""
    if not (groups := run.run.summary.get("node_groups")):
        return None
    sizes, tracked = np.array([(each["nodes"], each["origins"]) for each in groups.values()]).T
    weights = dict(zip(groups, weigh_groups(sizes, tracked), strict=True))
    return np.array([weights[find_group(run.run, node)] for node in run.rows("node")["name"]])

"""Describes the groups of a run's nodes, and chooses the tracked origins from all of them.

A run without groups has one group without a name, so every measure has a single path. A small
group gets more than its share of the tracked origins. Figures for the whole fleet make up for that
with a *weight* for each group.
"""

from collections.abc import Sequence
from itertools import pairwise
from random import Random
from typing import NamedTuple

import numpy as np

from priomon_core.metrics import Metric
from priomon_results.measure.arrays import Booleans, Floats, Integers

Selection = Booleans
"""Some metrics of some groups, as [groups, metrics]."""


class Group(NamedTuple):
    """Nodes of one kind. The groups' `metrics` differ only in priority, silence and jump."""

    name: str
    nodes: Sequence[int]
    metrics: Sequence[Metric]


class Fleet:
    """The `groups` of a run, which have each node once. They are referred to by their index.

    Attributes:
        metrics: Those of the first group, for the settings that all groups share.
        used_metrics: Those of all groups that have nodes.
        group_of: By node.
        priorities: [groups, metrics].
    """

    def __init__(self, groups: Sequence[Group]) -> None:
        self.groups = groups
        self.metrics = groups[0].metrics
        self.used_metrics = [metric for each in groups if each.nodes for metric in each.metrics]
        self.sizes: Integers = np.array([len(group.nodes) for group in groups])
        self.group_of: Integers = np.zeros(self.sizes.sum(), np.int64)
        for index, group in enumerate(groups):
            self.group_of[[*group.nodes]] = index
        self.priorities: Integers = np.array([[m.priority for m in g.metrics] for g in groups])
        self._indexes = np.indices(self.priorities.shape)

    @staticmethod
    def without_groups(nodes: int, metrics: Sequence[Metric]) -> Fleet:
        """Return a fleet whose nodes are all of one kind."""
        return Fleet([Group("", range(nodes), metrics)])

    @property
    def has_groups(self) -> bool:
        """Whether the scenario has named its groups."""
        return bool(self.groups[0].name)

    def metrics_of(self, node: int) -> Sequence[Metric]:
        """Return the metrics of a node, with the priorities of its group."""
        return self.groups[self.group_of.item(node)].metrics

    def select(
        self, *, group: int | None = None, metric: int | None = None, priority: int | None = None
    ) -> Selection:
        """Select the metrics that meet all given conditions, in the groups that have nodes."""
        groups, metrics = self._indexes
        selected: Selection = self.sizes[groups] > 0
        for wanted, actual in ((group, groups), (metric, metrics), (priority, self.priorities)):
            if wanted is not None:
                selected &= actual == wanted
        return selected

    def choose_origins(self, limit: int) -> list[int]:
        """Return up to `limit` nodes, but one of each group at least. Node 0 is among them.

        A group's share grows with the square root of its size. That is a compromise between the
        precision of each group's figures and that of the fleet's.
        """
        counts = np.minimum(self.sizes, 1)
        for _ in range(min(limit, len(self.group_of)) - counts.sum()):
            counts[np.argmax((counts < self.sizes) * np.sqrt(self.sizes) / (counts + 0.5))] += 1
        origins = []
        for group, count in zip(self.groups, counts.tolist(), strict=True):
            if nodes := sorted(group.nodes, key=lambda node: node != 0):
                origins += [nodes[index] for index in choose_origins(len(nodes), count)]
        return sorted(origins)

    def count_by_group(self, nodes: Sequence[int]) -> Integers:
        """Return how many of some nodes each group has."""
        return np.bincount(self.group_of[[*nodes]], minlength=len(self.groups))


def weigh_groups(sizes: Integers, tracked: Integers) -> Floats:
    """Return each group's nodes per tracked origin, relative to the group that has the fewest."""
    weights: Floats = sizes / np.maximum(tracked, 1)
    return weights / float(weights[sizes > 0].min())


def choose_origins(nodes: int, followed: int) -> list[int]:
    """Return one node from each of `followed` equal ranges of the nodes, starting with node 0.

    A fixed stride could fall into step with a pattern in the nodes' numbers, such as their sites,
    their recorded machines or the phases of their workload, and so pick nodes of one kind.
    """
    ranges, random = min(nodes, followed), Random(0)
    edges = [index * nodes // ranges for index in range(1, ranges + 1)]
    return [0, *(low + int(random.random() * (high - low)) for low, high in pairwise(edges))]

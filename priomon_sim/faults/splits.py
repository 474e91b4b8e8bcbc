"""Finds the time in which faults split an overlay, although its parts can reach each other.

Gossip keeps to an overlay's edges, but probes and reads do not. The parts of a split overlay
therefore consider each other alive while their values grow old.
"""

from collections.abc import Iterator, Sequence
from itertools import combinations, groupby, pairwise
from typing import Any

import numpy as np

from priomon_sim.faults.actions import (
    CutLinks,
    DegradeEdges,
    DegradeLinks,
    PauseNode,
    StartNode,
    StopNode,
    drops_everything,
)
from priomon_sim.faults.intervals import FaultInterval, StartingAction
from priomon_sim.network.sparse import SparseGraph


def summarise_splits(
    neighbours: Sequence[Sequence[int]], faults: Sequence[FaultInterval], end: float
) -> dict[str, Any] | None:
    """Return the summary's `overlay_split` for a run of `end` seconds, or None without a split."""
    is_complete = all(len(row) == len(neighbours) - 1 for row in neighbours)
    if is_complete and not any(isinstance(fault.action, DegradeEdges) for fault in faults):
        return None
    overlay = _Overlay(neighbours)
    faults = [  # until a node joins, it leaves the same gap as a node that is down
        FaultInterval(StopNode(each.action.node), 0, each.start)
        if isinstance(each.action, StartNode)
        else each
        for each in faults
    ]
    changes = [(at, overlay.count_parts(active)) for at, active in _list_active(faults)]
    spans = [(at, until, parts) for (at, parts), (until, _) in pairwise([*changes, (end, 0)])]
    splits = [span for span in spans if span[2]]
    if not splits:
        return None
    return {
        "at": splits[0][0],
        "seconds": sum(until - at for at, until, _ in splits),
        "parts": max(parts for _, _, parts in splits),
        "healed": splits[-1] != spans[-1],
    }


def _list_active(faults: Sequence[FaultInterval]) -> Iterator[tuple[float, list[StartingAction]]]:
    """Yield each time at which faults start or end, with those that are in effect afterwards."""
    changes = sorted(
        (at, index)
        for index, fault in enumerate(faults)
        for at in (fault.start, fault.end)
        if at is not None
    )
    active: set[int] = set()
    for at, group in groupby(changes, lambda change: change[0]):
        for _, index in group:
            active ^= {index}
        yield at, [faults[index].action for index in active]


class _Overlay:
    """The edges of an overlay. An edge that is cut in one direction counts as cut."""

    def __init__(self, neighbours: Sequence[Sequence[int]]) -> None:
        self._nodes = len(neighbours)
        edges = [(a, b) for a, row in enumerate(neighbours) for b in row if a < b]
        self._a, self._b = np.array(edges, np.intp).reshape(-1, 2).T
        self._islands = SparseGraph.from_edges(self._nodes, self._a, self._b).label_components()

    def count_parts(self, faults: Sequence[StartingAction]) -> int:
        """Return the number of parts, or 0 if partitions and the topology explain them all."""
        a, b = self._a, self._b
        is_up, is_cut = np.ones(self._nodes, np.bool_), np.zeros(len(a), np.bool_)
        for fault in faults:
            match fault:
                case StopNode(node) | PauseNode(node):
                    is_up[node] = False
                case DegradeLinks(_, nodes) if drops_everything(fault):
                    is_up[[*nodes]] = False
                case DegradeEdges(_, edges) if drops_everything(fault):
                    for edge in edges:
                        is_cut |= (a == min(edge)) & (b == max(edge))
                case CutLinks(_, sources, targets):
                    is_cut |= np.isin(a, [*sources]) & np.isin(b, [*targets])
                    is_cut |= np.isin(b, [*sources]) & np.isin(a, [*targets])
        works = is_up[a] & is_up[b] & ~is_cut
        labels = SparseGraph.from_edges(self._nodes, a[works], b[works]).label_components()
        parts = len(np.unique(labels[is_up]))
        cuts = [fault for fault in faults if isinstance(fault, CutLinks)]
        is_split = parts > 1 and parts > self._count_sides(np.flatnonzero(is_up).tolist(), cuts)
        return parts if is_split else 0

    def _count_sides(self, nodes: Sequence[int], cuts: Sequence[CutLinks]) -> int:
        """Return the number of parts if each island of the topology were a complete graph."""
        islands = self._islands.tolist()
        # Nodes that all cuts treat alike can reach each other, so one stands for them all.
        examples = {
            (islands[node], *((node in cut.sources, node in cut.targets) for cut in cuts)): node
            for node in nodes
        }.values()
        edges = [
            (a, b)
            for a, b in combinations(examples, 2)
            if islands[a] == islands[b]
            and not any(cut.sources & {a, b} and cut.targets & {a, b} for cut in cuts)
        ]
        graph = SparseGraph.from_edges(self._nodes, *np.array(edges, np.intp).reshape(-1, 2).T)
        return len(np.unique(graph.label_components()[[*examples]]))

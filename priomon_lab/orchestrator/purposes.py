"""Adds up the agents' traffic by purpose, so that the parts sum to the traffic of each node."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from priomon_results.measure.purposes import NOT_SPLIT, UNSENT


def split_node_traffic(
    snapshots: Sequence[Mapping[str, Any]], sent: int
) -> Iterator[tuple[str, Sequence[int]]]:
    """Yield the purposes and counts of a node, given the latest snapshot of each generation.

    `sent` is the node's traffic. It differs from what the agents have counted if the kernel
    shapes the uplink, because the kernel does not say which datagrams it has queued or dropped.
    """
    has_split = False
    parts: list[tuple[str, Sequence[int]]] = []
    for snapshot in snapshots:
        if "purposes" in snapshot:
            has_split = True
            parts += snapshot["purposes"].items()
        elif size := snapshot["bytes_sent"] - snapshot.get("unsent", 0):
            parts.append((NOT_SPLIT, (snapshot["datagrams_sent"], size, 0)))
    yield from parts
    if rest := sent - sum(size for _, (_, size, _) in parts):
        yield UNSENT if has_split else NOT_SPLIT, (0, rest, 0)

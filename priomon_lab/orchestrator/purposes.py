"""Adds up the agents' traffic by purpose, so that the parts sum to the traffic of each node."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from priomon_results.measure.purposes import UNSENT


def split_node_traffic(
    snapshots: Sequence[Mapping[str, Any]], sent: int
) -> Iterator[tuple[str, Sequence[int]]]:
    """Yield the purposes and counts of a node, given the latest snapshot of each generation.

    `sent` is the node's traffic. It differs from what the agents have counted if the kernel
    shapes the uplink, because the kernel does not say which datagrams it has queued or dropped.
    """
    parts = [part for each in snapshots for part in each.get("purposes", {}).items()]
    yield from parts
    if rest := sent - sum(size for _, (_, size, _) in parts):
        yield UNSENT, (0, rest, 0)

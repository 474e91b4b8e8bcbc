"""Networks in which firewalls keep some pairs of nodes apart, but leave the cluster connected."""

from __future__ import annotations

from collections.abc import Callable
from itertools import combinations
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    import networkx as nx

ZONES = 4  # of a chain; its ends are too far apart for a relay

# Whether the nodes a < b of `size` nodes reach each other.
SHAPES: dict[str, Callable[[int, int, int], bool]] = {
    "hub": lambda a, b, size: a == 0,
    "hubs": lambda a, b, size: a < 2,
    "vlans": lambda a, b, size: a < 2 or a % 2 == b % 2,
    "chain": lambda a, b, size: b * ZONES // size - a * ZONES // size <= 1,
}


def build_paths(shape: str, size: int) -> nx.Graph[int]:
    """Return the graph of the pairs of nodes that reach each other."""
    import networkx as nx

    return nx.Graph((a, b) for a, b in combinations(range(size), 2) if SHAPES[shape](a, b, size))

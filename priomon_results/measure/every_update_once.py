"""The bytes that tell every node every update exactly once: the size of what there was to tell, to
compare strategies with.

Every node but the origin receives each published update once, in the smallest form that the wire
has for it (an entry of a push: 1 B to name the origin among others in order, its version, an age
code, a bit mask of the metrics and the levels that changed), in datagrams that are full, so that
headers are shared as widely as can be. Nothing is lost, repeated, asked for or acknowledged.
Updates of the very start, which everybody is taken to know, and those of nodes' former lives are
not counted.

This is no lower bound. Nobody needs a version that a newer one has overtaken, so a strategy that
takes its time may send less, and does where nodes publish several times a round. How little would
do depends on how late a node may learn of an update.
"""

from __future__ import annotations

from collections.abc import Sequence

import numpy as np
from numpy.typing import NDArray

from priomon_core.encoding import NEGATIVE_FLAG
from priomon_core.metrics import Metric
from priomon_results.measure.staleness import Publications

ORIGIN_BYTES = 1  # bytes that name the next origin in a sequence
AGE_BYTES = 1
MAX_PAYLOAD_BYTES = 1200  # largest UDP payload
UDP_IPV4_HEADER_BYTES = 28  # of UDP and IPv4
PUSH_HEADER_BYTES = 17  # what a datagram of updates says beside them, at least
# Bytes on the wire for a byte of updates.
WIRE_OVERHEAD_FACTOR = (MAX_PAYLOAD_BYTES + UDP_IPV4_HEADER_BYTES) / (
    MAX_PAYLOAD_BYTES - PUSH_HEADER_BYTES
)


def every_update_once(
    publications: Publications,
    metrics: Sequence[Metric],
    nodes: int,
    seconds: float,
    since: int = 0,
) -> float:
    """Bytes per node and second in the `seconds` since a time (ns); see the top of this file. 0
    where nothing was published.
    """
    newest, depth = publications.newest, int(publications.newest.max(initial=0)) + 1
    versions = np.arange(depth)
    counted = (
        (versions > 0) & (versions <= newest[:, None]) & (publications.times[:, :depth] > since)
    )
    sizes = (
        ORIGIN_BYTES
        + AGE_BYTES
        + mask_size(len(metrics))
        + varint_sizes(np.broadcast_to(versions, counted.shape))
    )
    for index in range(len(metrics)):
        levels = publications.levels[:, :depth, index]
        changed = publications.last_change[:, :depth, index] == versions
        sizes = sizes + np.where(changed, level_sizes(levels), 0)
    total = float(np.where(counted, sizes, 0).sum())
    return total * WIRE_OVERHEAD_FACTOR * (nodes - 1) / nodes / seconds


def mask_size(metrics: int) -> int:
    """Bytes that say which of so many metrics changed, if the last one did."""
    return 1 + (metrics - 1) // 7


def level_sizes(levels: NDArray[np.int64]) -> NDArray[np.int64]:
    """Bytes that each of these levels takes."""
    return varint_sizes(np.where(levels < 0, NEGATIVE_FLAG, levels))


def varint_sizes(numbers: NDArray[np.int64]) -> NDArray[np.int64]:
    """Bytes that each of these takes as a varint."""
    return np.asarray(
        1 + np.searchsorted([1 << bits for bits in range(7, 63, 7)], numbers, side="right"),
        np.int64,
    )

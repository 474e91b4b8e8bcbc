"""Computes the traffic needed to send every update to every node once, as a reference value.

Every node except the origin receives each update once, as an entry of a push message in wire format
1, which every strategy has. An entry has the origin, the version, an age code, a bit mask of the
metrics, and the changed values. All datagrams are full, and nothing is lost, repeated, requested or
acknowledged. The initial values are not counted.

This is not a lower bound. A node does not need a version that has been superseded, so a slow
strategy can send less, especially if nodes publish several times per round. The true minimum
depends on how much lag is acceptable. The tree's dense pushes also need fewer bytes per update.
"""

from collections.abc import Sequence

import numpy as np
from numpy.typing import NDArray

from priomon_core.config import UDP_IPV4_HEADERS
from priomon_core.encoding import NEGATIVE_FLAG
from priomon_core.metrics import Metric
from priomon_results.measure.staleness import Publications

BLOCK_VERSIONS = 512  # are sized at a time, to bound the memory of a long run
ORIGIN_BYTES = 1  # identifies the next origin in a sorted sequence
AGE_BYTES = 1
MAX_PAYLOAD_BYTES = 1200
PUSH_HEADER_BYTES = 17  # the smallest header of a push message
# Bytes on the wire per byte of updates, in a full datagram.
WIRE_OVERHEAD_FACTOR = (MAX_PAYLOAD_BYTES + UDP_IPV4_HEADERS) / (
    MAX_PAYLOAD_BYTES - PUSH_HEADER_BYTES
)


def every_update_once(
    publications: Publications,
    metrics: Sequence[Metric],
    nodes: int,
    seconds: float,
    since: int = 0,
) -> float:
    """Return the traffic (B/s per node) needed to send every update to every node exactly once.

    The result covers the `seconds` that follow `since` (ns).
    """
    depth = int(publications.newest.max(initial=0)) + 1
    total = sum(
        _sum_sizes(publications, len(metrics), first, min(first + BLOCK_VERSIONS, depth), since)
        for first in range(1, depth, BLOCK_VERSIONS)
    )
    return total * WIRE_OVERHEAD_FACTOR * (nodes - 1) / nodes / seconds


def _sum_sizes(publications: Publications, metrics: int, first: int, end: int, since: int) -> int:
    """Return the bytes of the updates after `since` (ns), in a range of every origin's versions."""
    versions = np.arange(first, end)
    counted = (versions <= publications.newest[:, None]) & (
        publications.times[:, first:end] > since
    )
    sizes = ORIGIN_BYTES + AGE_BYTES + mask_size(metrics) + varint_sizes(versions)
    for index in range(metrics):
        levels = publications.levels[:, first:end, index]
        changed = publications.last_change[:, first:end, index] == versions
        sizes = sizes + np.where(changed, level_sizes(levels), 0)
    return int(np.where(counted, sizes, 0).sum())


def mask_size(metrics: int) -> int:
    """Return the size in bytes of a bit mask for this many metrics, with its last bit set."""
    return 1 + (metrics - 1) // 7


def level_sizes(levels: NDArray[np.int64]) -> NDArray[np.int64]:
    """Return the encoded size of each quantized value, in bytes."""
    return varint_sizes(np.where(levels < 0, NEGATIVE_FLAG, levels))


def varint_sizes(numbers: NDArray[np.int64]) -> NDArray[np.int64]:
    """Return the size of each number as a varint, in bytes."""
    thresholds = [1 << bits for bits in range(7, 63, 7)]
    return np.asarray(1 + np.searchsorted(thresholds, numbers, side="right"), np.int64)

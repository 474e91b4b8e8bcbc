"""Detects whether a bandwidth limit slowed a run down.

Without congestion control, a saturated link drops datagrams from its queue. With congestion
control, it drops few but is nearly always busy. Either sign counts as saturation.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, NamedTuple

from priomon_results.measure.warmup import Traffic

# Senders leave headroom, so even a saturated link is busy for less than 100% of the time.
BUSY_UTILIZATION = 0.6
HEAVY_QUEUE_LOSS = 0.01


class Bandwidth(NamedTuple):
    """The bandwidth of a node's link in each direction, in bit/s. None means unlimited."""

    upload: int | None
    download: int | None


class Line(NamedTuple):
    """One direction of a network connection. `where` is a phrase such as "from rome to oslo"."""

    bits_per_second: int
    where: str


def find_bottleneck(
    bandwidths: Sequence[Bandwidth], traffic: Traffic, seconds: float, names: Sequence[str]
) -> dict[str, Any] | None:
    """Return the utilization of the busiest network link, given `traffic` over `seconds`.

    Return None if no link is limited and no queue dropped anything.
    """
    busiest: dict[str, Any] = {
        "node": None,
        "direction": None,
        "bits_per_second": None,
        "utilization": None,
    }
    for node, bandwidth in enumerate(bandwidths if seconds else ()):
        carried = (traffic.bytes_sent[node], traffic.bytes_received[node])
        for direction, speed, size in zip(Bandwidth._fields, bandwidth, carried, strict=True):
            if speed is None:
                continue
            utilization = min(1.0, 8 * size / seconds / speed)
            if busiest["utilization"] is None or utilization > busiest["utilization"]:
                busiest = {
                    "node": names[node],
                    "direction": direction,
                    "bits_per_second": speed,
                    "utilization": utilization,
                }
    if busiest["node"] is None and not traffic.queue_drops:
        return None
    queue_loss = traffic.queue_drops / max(1, sum(traffic.datagrams_sent))
    saturated = (
        queue_loss >= HEAVY_QUEUE_LOSS or (busiest["utilization"] or 0.0) >= BUSY_UTILIZATION
    )
    return busiest | {"queue_loss": queue_loss, "saturated": saturated}

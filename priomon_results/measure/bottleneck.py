"""Detects whether a bandwidth limit slowed a run down.

Without congestion control, a saturated link drops datagrams from its queue. With congestion
control, it drops few but is nearly always busy. Either sign counts as saturation.
"""

from collections.abc import Iterator, Mapping, Sequence
from typing import Any, NamedTuple

from priomon_results.measure.warmup import Traffic

# Senders leave headroom, so even a saturated link is busy for less than 100% of the time.
BUSY_UTILIZATION = 0.6
HEAVY_QUEUE_LOSS = 0.01
# Saturation for a part of a run also counts, if it lasts this long and for this share of the run.
MIN_PEAK_SECONDS = 10
MIN_PEAK_SHARE = 0.2


class Bandwidth(NamedTuple):
    """The bandwidth of a node's link in each direction, in bit/s. None means unlimited."""

    upload: int | None
    download: int | None


class Line(NamedTuple):
    """One direction of a network connection. `where` is a phrase such as "from rome to oslo"."""

    bits_per_second: int
    where: str


def is_congested(summary: Mapping[str, Any]) -> bool:
    """Return whether a run's summary says that a line was saturated."""
    return bool((summary.get("bottleneck") or {}).get("saturated"))


def find_bottleneck(
    bandwidths: Sequence[Bandwidth],
    traffic: Traffic,
    seconds: float,
    names: Sequence[str],
    lines: Mapping[int, Line] = {},
) -> dict[str, Any] | None:
    """Return the utilization of the busiest network link, given `traffic` over `seconds`.

    `bandwidths` describes the nodes' own links, and `lines` the keys of `traffic.busy_times`.
    Return None if no link is limited and no queue dropped anything.
    """
    loads = [*_node_loads(bandwidths, traffic, names), *_line_loads(lines, traffic)]
    if not (loads and seconds) and not traffic.queue_drops:
        return None
    busiest = max(loads, key=lambda load: load.busy_seconds, default=_Load(0.0))
    utilization = min(1.0, busiest.busy_seconds / seconds) if loads and seconds else None
    queue_loss = traffic.queue_drops / max(1, sum(traffic.datagrams_sent))
    return {
        "node": busiest.node,
        "direction": busiest.direction,
        "line": busiest.line,
        "bits_per_second": busiest.bits_per_second,
        "utilization": utilization,
        "queue_loss": queue_loss,
        "saturated": queue_loss >= HEAVY_QUEUE_LOSS or (utilization or 0.0) >= BUSY_UTILIZATION,
    }


class _Load(NamedTuple):
    """The time for which a node's link, or else a `line`, was transmitting."""

    busy_seconds: float
    bits_per_second: int | None = None
    node: str | None = None
    direction: str | None = None
    line: str | None = None


def _node_loads(
    bandwidths: Sequence[Bandwidth], traffic: Traffic, names: Sequence[str]
) -> Iterator[_Load]:
    for node, bandwidth in enumerate(bandwidths):
        carried = (traffic.bytes_sent[node], traffic.bytes_received[node])
        for direction, speed, size in zip(Bandwidth._fields, bandwidth, carried, strict=True):
            if speed is not None:
                yield _Load(8 * size / speed, speed, names[node], direction)


def _line_loads(lines: Mapping[int, Line], traffic: Traffic) -> Iterator[_Load]:
    for number, line in lines.items():
        yield _Load(traffic.busy_times.get(number, 0) / 1e9, line.bits_per_second, line=line.where)

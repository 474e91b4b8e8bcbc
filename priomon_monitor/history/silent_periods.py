"""Takes back the values that were held for a machine after it had failed.

A value lasts until the next one, so agents go on recording a machine until they learn of its
failure. They erase those values when they declare it dead, and when the machine reports its
*downtime* after a restart or a suspend. That report is a row without a node, which travels with the
history:

    at     the end, which is the agent's start or waking
    kind   downtime NAME
    text   the start

A report may rest on a wrong clock, a restored backup or a cloned disk. So an agent accepts it only
for about the time that it has missed itself. And a value that changes was measured, so only what
follows the last change is erased. Times are Unix seconds.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator
from itertools import pairwise
from math import ceil, floor
from typing import NamedTuple

from priomon_monitor.history.blocks import (
    EXACT,
    MAX_CLOCK_SKEW_SECONDS,
    TICKS_PER_SECOND,
    Block,
    HistoryEvent,
    Segment,
    TrackWriter,
    read_segments,
)

DOWNTIME_PREFIX = "downtime "
LAST_VALUE_SECONDS = 1.0  # the last value stays for this long, because it may explain the failure


class SilentPeriod(NamedTuple):
    """A time without a sign of life. Its last `skew` seconds may have values of the next run."""

    node: str
    since: float
    until: float
    skew: float = 0

    def overlaps(self, block: Block) -> bool:
        """Return whether a block has exact values of this machine and time."""
        is_exact = block.node == self.node and block.tier is EXACT
        return is_exact and self.since - EXACT.span < block.start < self.until

    def after_last_change(self, blocks: Iterable[Block]) -> SilentPeriod:
        """Return the part of this period in which no value of the machine's blocks changes."""
        by_metric: dict[str, list[Segment]] = defaultdict(list)
        for block in blocks:
            for metric, segments in read_segments(block).items():
                by_metric[metric] += segments
        since = self.since
        for segments in by_metric.values():
            for (*_, previous), (begin, *_, value) in pairwise(sorted(segments)):
                if value != previous and begin < self.until - self.skew:
                    since = max(since, begin + LAST_VALUE_SECONDS)
        return self._replace(since=since)

    def erase_from(self, block: Block) -> Block:
        """Return a block without its values of this period. Raises `TrackError`."""
        if not self.overlaps(block):
            return block
        writer = TrackWriter(block.channels)
        self.copy_rest(block, writer)
        return block._replace(track=bytes(writer.data))

    def copy_rest(self, block: Block, writer: TrackWriter) -> None:
        """Write a block's values from outside this period. Raises `TrackError`."""
        first = round((self.since - block.start) * TICKS_PER_SECOND)
        last = round((self.until - block.start) * TICKS_PER_SECOND)
        changes = block.changes()
        if first < last and self.overlaps(block):
            levels = {channel: level for at, channel, level in changes if at <= last}
            changes = [
                *(change for change in changes if change[0] < first),
                *((first, channel, None) for channel in levels),
                *((last, *each) for each in levels.items() if last < EXACT.ticks),
                *(change for change in changes if change[0] > last),
            ]
        for change in changes:
            writer.put(*change)


def encode_downtime(node: str, since: float, until: float) -> HistoryEvent:
    """Return the row in which a machine reports that its agent did not run."""
    return HistoryEvent(float(floor(until)), "", DOWNTIME_PREFIX + node, str(ceil(since)))


def is_downtime(event: HistoryEvent) -> bool:
    """Return whether a row is the result of `encode_downtime`."""
    return not event.node and event.kind.startswith(DOWNTIME_PREFIX) and event.text.isdecimal()


def limit_downtime(event: HistoryEvent, earliest: float) -> HistoryEvent:
    """Return a row, changed to begin no sooner than `earliest` if it is a downtime."""
    is_earlier = is_downtime(event) and int(event.text) < earliest
    return event._replace(text=str(ceil(earliest))) if is_earlier else event


def decode_downtimes(events: Iterable[HistoryEvent], now: float) -> Iterator[SilentPeriod]:
    """Yield the downtimes among some rows, except those that a wrong clock puts in the future."""
    for event in filter(is_downtime, events):
        if event.at <= now + MAX_CLOCK_SKEW_SECONDS:
            node = event.kind.removeprefix(DOWNTIME_PREFIX)
            yield SilentPeriod(node, float(event.text), event.at, MAX_CLOCK_SKEW_SECONDS)

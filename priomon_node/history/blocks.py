"""What is kept of one node for one span of time, and the values in it.

A node publishes a value when it has changed by its bound, and others hold the last one until then.
So its publications are an exact history that is already compressed: a few bytes for each change.

A *track* is a list of changes (time, channel, level) in order of time: from `time` on, in tenths of
a second since the span began, the channel has this level, or None if nothing is known. As bytes,
each change is two varints: the time since the one before, times the number of channels, plus the
channel; and 0 for None, or 1 plus the difference (zigzag) to the last level of the channel.

A *block* is the track of a node. Blocks begin at the same times on every agent, so one agent can
take what it lacks from another. They come in three tiers. Exact ones have a channel for each
metric. In older ones a change is a step, and each metric has three channels: its lowest, mean and
highest level. Charts have such steps too.
"""

from __future__ import annotations

import json
import math
from collections.abc import Iterable, Iterator, Sequence
from copy import copy
from functools import lru_cache
from typing import Any, NamedTuple

from priomon_core.config import SECOND
from priomon_core.encoding import put_varint
from priomon_core.errors import PriomonError
from priomon_core.metrics import MAX_LEVEL, MAX_METRICS, Metric
from priomon_node.machines import finite_value

TICK_NS = SECOND // 10  # ns; the age of a value that travelled is no more exact than that
TICKS_PER_SECOND = SECOND // TICK_NS  # in a second

Change = tuple[int, int, int | None]
Track = list[Change]

Step = tuple[float, float, float]  # lowest, mean, highest


class TrackError(PriomonError, ValueError):
    """Bytes are no track."""


class TrackWriter:
    """Writes a track change by change into `data`.

    `levels` are those of the last change, by channel.
    """

    __slots__ = ("_at", "_written", "data", "levels")

    def __init__(self, channels: int) -> None:
        self.data = bytearray()
        self.levels: list[int | None] = [None] * channels
        self._written = [0] * channels
        self._at = 0

    def put(self, at: int, channel: int, level: int | None) -> None:
        """Add a change, unless the channel has this level already.

        A time before the last one counts as that one.
        """
        if level == self.levels[channel]:
            return
        elapsed = max(at - self._at, 0)
        self._at += elapsed
        put_varint(self.data, elapsed * len(self.levels) + channel)
        if level is None:
            put_varint(self.data, 0)
        else:
            put_varint(self.data, zigzag(level - self._written[channel]) + 1)
            self._written[channel] = level
        self.levels[channel] = level

    def end(self, at: int) -> None:
        """From `at` on nothing is known."""
        for channel in range(len(self.levels)):
            self.put(at, channel, None)

    def snapshot(self, at: int) -> bytes:
        """The track as if it ended at a time. It goes on all the same."""
        ended = copy(self)
        ended.data, ended.levels = self.data[:], self.levels[:]
        ended.end(at)
        return bytes(ended.data)


def zigzag(number: int) -> int:
    """Map a signed integer to a non-negative one, and small ones to small ones."""
    return number << 1 if number >= 0 else (-number << 1) - 1


def read_track(data: bytes, channels: int, ticks: int) -> Track:
    """The track in `data`, of a span of so many ticks. Raises `TrackError`."""
    track: Track = []
    at, levels, numbers = 0, [0] * channels, _varints(data)
    for number in numbers:
        elapsed, channel = divmod(number, channels)
        at += elapsed
        code = next(numbers, None)
        if code is None or at > ticks:
            raise TrackError(
                "a track ends early"
                if code is None
                else f"expected a time up to {ticks}, found {at}"
            )
        if code == 0:
            track.append((at, channel, None))
            continue
        levels[channel] += code >> 1 if code & 1 else -(code >> 1)
        if abs(levels[channel]) > MAX_LEVEL:
            raise TrackError(f"expected a level up to {MAX_LEVEL}, found {levels[channel]}")
        track.append((at, channel, levels[channel]))
    return track


def _varints(data: bytes) -> Iterator[int]:
    number = shift = 0
    for byte in data:
        number |= (byte & 127) << shift
        if byte < 128:
            yield number
            number = shift = 0
        elif (shift := shift + 7) > 63:
            raise TrackError("a number has more than 9 bytes")
    if shift:
        raise TrackError("a track ends within a number")


def merge_tracks(ours: Track, theirs: Track, channels: int) -> bytes:
    """`ours` as bytes, with `theirs` wherever ours knows nothing."""
    known: tuple[list[int | None], ...] = ([None] * channels, [None] * channels)
    filled = TrackWriter(channels)
    changes = [
        (at, source, channel, level)
        for source, track in enumerate((ours, theirs))
        for at, channel, level in track
    ]
    for at, source, channel, level in sorted(changes, key=lambda change: change[0]):
        known[source][channel] = level
        first, second = known[0][channel], known[1][channel]
        filled.put(at, channel, second if first is None else first)
    return bytes(filled.data)


class Tier(NamedTuple):
    """Blocks of `span` seconds in steps of `step` seconds, 0 for exact ones, that stay in this tier
    for `keep` seconds.
    """

    name: str
    span: int
    step: int
    retention: int

    @property
    def channels_per_metric(self) -> int:
        """Channels for each metric."""
        return 3 if self.step else 1

    @property
    def ticks(self) -> int:
        """The length of a block's track."""
        return self.span * TICKS_PER_SECOND

    def span_start(self, unix_seconds: float) -> int:
        """When the block began that covers a time."""
        return int(unix_seconds // self.span * self.span)


EXACT = Tier("exact", 300, 0, 86_400)
TIERS = (
    EXACT,
    Tier("minutes", 3600, 300, 30 * 86_400),
    Tier("hours", 86_400, 3600, 100 * 365 * 86_400),
)


class Block(NamedTuple):
    """The track of a node from `start` on (Unix seconds).

    `metrics` says what its levels mean, see `encode_metrics`.
    """

    tier: Tier
    start: int
    node: str
    metrics: str
    track: bytes

    @property
    def channels(self) -> int:
        """Of its track. Raises `TrackError`."""
        return len(decode_metrics(self.metrics)) * self.tier.channels_per_metric

    def changes(self) -> Track:
        """The track as changes. Raises `TrackError`."""
        return read_track(self.track, self.channels, self.tier.ticks)


class HistoryEvent(NamedTuple):
    """Something that happened to a node, at a time in Unix seconds."""

    at: float
    node: str
    kind: str
    text: str


class Span(NamedTuple):
    """The blocks of all nodes that begin at `start`, and the events of that time."""

    start: int
    blocks: list[Block]
    events: list[HistoryEvent]


Segment = tuple[float, float, float, float, float]
"""Begin and end (Unix seconds), and the lowest, mean and highest value of a metric in that time."""


def metric_signature(metric: Metric) -> tuple[str, str, float, str, float, bool]:
    """What levels of a metric depend on."""
    return metric.name, metric.unit, metric.bound, metric.scale, metric.floor, metric.signed


def encode_metrics(metrics: Sequence[Metric]) -> str:
    """As text, what the levels of these metrics mean."""
    return json.dumps([metric_signature(metric) for metric in metrics])


@lru_cache(maxsize=8)
def decode_metrics(text: str) -> tuple[Metric, ...]:
    """The metrics that `encode_metrics` wrote, as far as levels need them. Raises `TrackError`."""
    try:
        rows = json.loads(text)
        if not 0 < len(rows) <= MAX_METRICS:
            raise TrackError(f"expected 1 to {MAX_METRICS} metrics, found {len(rows)}")
        return tuple(
            Metric(
                name,
                str(unit),
                float(bound),
                scale=scale,
                floor=float(floor),
                signed=signed is True,
            )
            for name, unit, bound, scale, floor, signed in rows
        )
    except (
        ValueError,
        TypeError,
        AttributeError,
        LookupError,
        OverflowError,
        RecursionError,
    ) as error:
        raise TrackError(f"these are no metrics: {error}") from None


class NodeTrack(TrackWriter):
    """The track of one node, with a channel for each of its metrics."""

    __slots__ = ("metrics",)

    def __init__(self, metrics: Sequence[Metric]) -> None:
        super().__init__(len(metrics))
        self.metrics = metrics

    def channels(self, metrics: Sequence[Metric]) -> Sequence[int | None]:
        """The channel of each of a node's metrics, None for one that it did not have when the track
        began.
        """
        known = {metric_signature(metric): channel for channel, metric in enumerate(self.metrics)}
        return [known.get(metric_signature(metric)) for metric in metrics]


def round_value(number: float) -> float:
    """A number without the noise of its last digits, which would double the length of answers."""
    return float(f"{number:.9g}")


@lru_cache(maxsize=2048)
def _value(metrics: str, metric: int, level: int) -> float:
    return round_value(finite_value(decode_metrics(metrics)[metric], level))


def read_segments(block: Block) -> dict[str, list[Segment]]:
    """The known values in a block, by metric and in order of time; none if the disk spoilt it."""
    parts = block.tier.channels_per_metric
    try:
        metrics, track = decode_metrics(block.metrics), block.changes()
    except TrackError:
        return {}
    found: list[list[Segment]] = [[] for _ in metrics]
    held: list[list[float | None]] = [[None] * parts for _ in metrics]
    since = [0] * len(metrics)
    track += [(block.tier.ticks, metric * parts, None) for metric in range(len(metrics))]
    for at, channel, level in track:
        metric, part = divmod(channel, parts)
        known, begun = held[metric], since[metric]
        if at > begun:
            low, mean, high = known[0], known[parts // 2], known[-1]
            if low is not None and mean is not None and high is not None:
                found[metric].append(
                    (
                        block.start + begun / TICKS_PER_SECOND,
                        block.start + at / TICKS_PER_SECOND,
                        low,
                        mean,
                        high,
                    )
                )
            since[metric] = at
        known[part] = None if level is None else _value(block.metrics, metric, level)
    return {metric.name: known for metric, known in zip(metrics, found, strict=True)}


class StepAggregator:
    """`count` steps of `length` seconds from `since` on (Unix seconds), None while nothing is known
    in them.
    """

    def __init__(self, since: float, length: float, count: int) -> None:
        self._since = since
        self._length = length
        self._parts = [0.0] * count  # of the steps that are known
        self._sums = [0.0] * count
        self._lows = [float("inf")] * count
        self._highs = [float("-inf")] * count

    def add(self, stretches: Iterable[Segment]) -> None:
        """Count stretches in all steps that they overlap."""
        since, length, parts, sums, lows, highs = (
            self._since,
            self._length,
            self._parts,
            self._sums,
            self._lows,
            self._highs,
        )
        for begin, end, low, mean, high in stretches:
            at = begin if begin > since else since  # `max` and `min` would double the time
            i = int((at - since) // length)
            while at < end and i < len(parts):
                until = since + (i + 1) * length
                if until > end:
                    until = end
                part = (until - at) / length
                parts[i] += part
                # Which is never infinite, whatever others say that they measure.
                sums[i] += mean * part
                if low < lows[i]:
                    lows[i] = low
                if high > highs[i]:
                    highs[i] = high
                at = until
                i += 1

    def __iter__(self) -> Iterator[Step | None]:
        for part, total, low, high in zip(
            self._parts, self._sums, self._lows, self._highs, strict=True
        ):
            yield (low, min(max(round_value(total / part), low), high), high) if part else None


def build_chart(
    blocks: Iterable[Block], since: float, until: float, points: int, only: str | None = None
) -> dict[str, Any]:
    """At most so many steps from `since` to `until` (Unix seconds): {times, metrics: {name: {mean,
    low, high}}}.

    It has all metrics, or `only` one. `times` are the beginnings of the steps, the same ones in
    every chart of this length. A step is None where nothing is known.
    """
    length = max(math.ceil((until - since) / points), 1)
    times = range(math.ceil(since / length) * length, math.ceil(until), length)
    metrics: dict[str, StepAggregator] = {}
    for block in blocks:
        for metric, known in read_segments(block).items():
            if only in (None, metric):
                metrics.setdefault(metric, StepAggregator(times.start, length, len(times))).add(
                    known
                )
    return {
        "times": [*times],
        "metrics": {metric: _columns(steps) for metric, steps in metrics.items()},
    }


def _columns(steps: Iterable[Step | None]) -> dict[str, list[float | None]]:
    low, mean, high = zip(*(step or (None, None, None) for step in steps), strict=True)
    return {"mean": [*mean], "low": [*low], "high": [*high]}


def downsample(blocks: Iterable[Block], tier: Tier) -> Block:
    """Return one block of a coarser tier for all blocks of a node in its span.

    It has the metrics of all of them, up to `MAX_METRICS`.
    """
    found = [(block, read_segments(block)) for block in blocks]
    last, _ = found[-1]
    by_name = {metric.name: metric for metric in decode_metrics(last.metrics)}
    for block, values in reversed(found):
        if values:  # a damaged block has none
            for metric in decode_metrics(block.metrics):
                by_name.setdefault(metric.name, metric)
    metrics, start = [*by_name.values()][:MAX_METRICS], tier.span_start(last.start)
    track = TrackWriter(len(metrics) * tier.channels_per_metric)
    columns = []
    for metric in metrics:
        steps = StepAggregator(start, tier.step, tier.span // tier.step)
        for _, values in found:
            steps.add(values.get(metric.name, ()))
        columns.append(steps)
    for i, row in enumerate(zip(*columns, strict=True)):
        for number, step in enumerate(row):
            for part in range(tier.channels_per_metric):
                level = None if step is None else metrics[number].level(step[part])
                track.put(
                    i * tier.step * TICKS_PER_SECOND,
                    number * tier.channels_per_metric + part,
                    level,
                )
    return Block(tier, start, last.node, encode_metrics(metrics), bytes(track.data))

"""Encodes the history of one node for one span of time, and aggregates it for charts.

A node publishes a value only when it has changed by its error bound, and other nodes keep the last
value until then. The published values are therefore a history that is accurate to that bound, with
a few bytes per change. Values are stored as *levels*, the quantized integers that `Metric.level`
returns.

A *track* is a time-ordered list of changes (time, channel, level). The time is in ticks, tenths of
a second since the start of the span. A level of None means that the value is unknown. Each change
is encoded as two varints. The first is `ticks since the previous change * channel count + channel`.
The second is 0 for None, or else 1 plus the zigzag-encoded difference from the channel's previous
level.

A *block* is the track of one node for one span. Spans start at the same times on every agent, so
agents can exchange blocks. There are three tiers. The exact tier has one channel per metric. The
two older tiers have fixed steps and three channels per metric: minimum, mean and maximum. Charts
use the same kind of steps.
"""

from __future__ import annotations

import json
import math
from collections.abc import Container, Iterable, Iterator, Sequence
from contextlib import suppress
from copy import copy
from functools import lru_cache
from typing import Any, NamedTuple

from priomon_core.config import SECOND
from priomon_core.encoding import put_varint
from priomon_core.errors import PriomonError
from priomon_core.metrics import MAX_LEVEL, MAX_METRICS, Metric
from priomon_core.shared.status import DECODE_ERRORS
from priomon_node.cluster.readings import finite_value

TICK_NS = SECOND // 10  # the age of a gossiped value is no more precise than this
TICKS_PER_SECOND = SECOND // TICK_NS
# The largest tolerated difference between clocks. A larger jump means that the clock was set.
MAX_CLOCK_SKEW_SECONDS = 30.0

Change = tuple[int, int, int | None]  # tick, channel, level
Track = list[Change]

Step = tuple[float, float, float]  # minimum, mean, maximum


class TrackError(PriomonError, ValueError):
    """An error in encoded history data."""


class TrackWriter:
    """An encoder for a track, which is a time-ordered list of value changes in several series.

    The attribute `data` holds the encoded bytes, and `levels` holds the current quantized value of
    each series ("channel").
    """

    __slots__ = ("_last_known", "_last_tick", "data", "levels")

    def __init__(self, channels: int) -> None:
        self.data = bytearray()
        self.levels: list[int | None] = [None] * channels
        self._last_known = [0] * channels
        self._last_tick = 0

    def put(self, at: int, channel: int, level: int | None) -> None:
        """Record that the series `channel` has the quantized value `level` from the time `at` on.

        `at` is in tenths of a second since the start of the block. If it is earlier than the
        previous change, the time of that change is used. An unchanged value is not recorded.
        """
        if level == self.levels[channel]:
            return
        elapsed = max(at - self._last_tick, 0)
        self._last_tick += elapsed
        put_varint(self.data, elapsed * len(self.levels) + channel)
        if level is None:
            put_varint(self.data, 0)
        else:
            put_varint(self.data, zigzag(level - self._last_known[channel]) + 1)
            self._last_known[channel] = level
        self.levels[channel] = level

    def end(self, at: int) -> None:
        """Mark the values of all series as unknown from the time `at` (tenths of a second) on."""
        for channel in range(len(self.levels)):
            self.put(at, channel, None)

    def snapshot(self, at: int) -> bytes:
        """Return the bytes encoded so far, with all values ending at the time `at`.

        `at` is in tenths of a second. The writer itself is unchanged.
        """
        ended = copy(self)
        ended.data = self.data.copy()
        ended.levels = self.levels.copy()
        ended.end(at)
        return bytes(ended.data)


def zigzag(number: int) -> int:
    """Map 0, -1, 1, -2, ... to 0, 1, 2, 3, ..., so that small numbers get short varints."""
    return number << 1 if number >= 0 else (-number << 1) - 1


def read_track(data: bytes, channels: int, ticks: int) -> Track:
    """Decode a block's bytes into a list of (time, series index, quantized value) changes.

    `channels` is the number of series. Times are in tenths of a second since the start of the
    block, and `ticks` is the block's length in that unit. Raises `TrackError` for invalid data.
    """
    track: Track = []
    at = 0
    levels = [0] * channels
    numbers = _read_varints(data)
    for number in numbers:
        elapsed, channel = divmod(number, channels)
        at += elapsed
        code = next(numbers, None)
        if code is None:
            raise TrackError("the track is truncated")
        if at > ticks:
            raise TrackError(f"corrupt history block: expected a time up to {ticks}, found {at}")
        if code == 0:
            track.append((at, channel, None))
            continue
        # The code is the zigzag value plus 1, so an odd code is a step up or no change.
        levels[channel] += code >> 1 if code & 1 else -(code >> 1)
        if abs(levels[channel]) > MAX_LEVEL:
            raise TrackError(
                f"corrupt history block: expected a quantized value up to {MAX_LEVEL}, "
                f"found {levels[channel]}"
            )
        track.append((at, channel, levels[channel]))
    return track


def _read_varints(data: bytes) -> Iterator[int]:
    number = shift = 0
    for byte in data:
        number |= (byte & 127) << shift
        if byte < 128:
            yield number
            number = shift = 0
        else:
            shift += 7
            if shift > 63:
                raise TrackError("corrupt history block: a varint has more than 9 bytes")
    if shift:
        raise TrackError("corrupt history block: the data ends inside a varint")


def merge_tracks(ours: Track, theirs: Track, channels: int) -> bytes:
    """Merge two lists of value changes for the same period, and return the encoded result.

    Values from `theirs` are used only at times when the value in `ours` is unknown.
    """
    our_levels: list[int | None] = [None] * channels
    their_levels: list[int | None] = [None] * channels
    changes = [(change, our_levels) for change in ours]
    changes += [(change, their_levels) for change in theirs]
    changes.sort(key=lambda item: item[0][0])  # by time
    merged = TrackWriter(channels)
    for (at, channel, level), levels in changes:
        levels[channel] = level
        our_level = our_levels[channel]
        merged.put(at, channel, their_levels[channel] if our_level is None else our_level)
    return bytes(merged.data)


class Tier(NamedTuple):
    """One resolution of the history. All times are in seconds."""

    name: str  # also the name of its table
    span: int  # the length of a block
    step: int  # the resolution, or 0 for exact values
    retention: int  # the age at which blocks move to the next tier

    @property
    def channels_per_metric(self) -> int:
        """The number of series per metric: 3 (minimum, mean, maximum), or 1 for exact values."""
        return 3 if self.step else 1

    @property
    def ticks(self) -> int:
        """The length of a block in ticks, which are tenths of a second."""
        return self.span * TICKS_PER_SECOND

    def span_start(self, unix_seconds: float) -> int:
        """Return the start time of the block that covers `unix_seconds` in this tier."""
        return int(unix_seconds // self.span * self.span)


EXACT = Tier("exact", 300, 0, 86_400)
TIERS = (
    EXACT,
    Tier("minutes", 3600, 300, 30 * 86_400),
    Tier("hours", 86_400, 3600, 100 * 365 * 86_400),
)


class Block(NamedTuple):
    """One node's encoded value changes for the period that begins at `start` (Unix seconds).

    `metrics` is the result of `encode_metrics`, which is needed to decode the quantized values.
    """

    tier: Tier
    start: int
    node: str
    metrics: str
    track: bytes

    @property
    def channels(self) -> int:
        """The number of value series ("channels") in this block. Raises `TrackError`."""
        return len(decode_metrics(self.metrics)) * self.tier.channels_per_metric

    def changes(self) -> Track:
        """Decode the block into (time, series index, quantized value). Raises `TrackError`."""
        return read_track(self.track, self.channels, self.tier.ticks)


def merge_blocks(blocks: Iterable[Block]) -> list[Block]:
    """Combine the blocks that describe the same node, period and metrics.

    A later block only fills the holes of an earlier one. A corrupt block counts as empty.
    """
    merged: dict[Block, bytes] = {}
    for block in blocks:
        key, track = block._replace(track=b""), block.track
        if key in merged:
            with suppress(TrackError):
                earlier = _read_changes(block._replace(track=merged[key]))
                track = merge_tracks(earlier, _read_changes(block), block.channels)
        merged[key] = track
    return [key._replace(track=track) for key, track in merged.items()]


def _read_changes(block: Block) -> Track:
    try:
        return block.changes()
    except TrackError:
        return []


class HistoryEvent(NamedTuple):
    """An event in a node's history, such as a restart. `at` is in Unix seconds."""

    at: float
    node: str
    kind: str
    text: str

    @property
    def text_without_node(self) -> str:
        """The text without the node's name, which events from before 0.3.0 have in every alert."""
        # These phrases are part of that stored format, so do not update their wording.
        name, text = self.node, self.text
        if text.removeprefix("over: ").startswith(f"{name} "):
            return text.replace(f"{name} ", "", 1)
        return text.replace(f" of {name}", "", 1).replace(f", as {name} finds", "", 1)


class Span(NamedTuple):
    """The history of all nodes, as blocks and events, for the period that begins at `start`."""

    start: int
    blocks: list[Block]
    events: list[HistoryEvent]


Segment = tuple[float, float, float, float, float]
"""A period with constant values: (start, end, minimum, mean, maximum). Times are Unix seconds."""


def metric_signature(metric: Metric) -> tuple[str, str, float, str, float, bool]:
    """Return the properties of a metric that are needed to decode its quantized values."""
    return metric.name, metric.unit, metric.bound, metric.scale, metric.floor, metric.signed


def encode_metrics(metrics: Sequence[Metric]) -> str:
    """Return the `metric_signature` of each metric as a JSON list."""
    return json.dumps([metric_signature(metric) for metric in metrics])


@lru_cache(maxsize=8)
def decode_metrics(text: str) -> tuple[Metric, ...]:
    """Rebuild metrics from the result of `encode_metrics`. Raises `TrackError`."""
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
    except DECODE_ERRORS as error:
        raise TrackError(f"invalid list of metrics: {error}") from None


class NodeTrack(TrackWriter):
    """An encoder for one node's value changes, with one series ("channel") for each metric."""

    __slots__ = ("metrics",)

    def __init__(self, metrics: Sequence[Metric]) -> None:
        super().__init__(len(metrics))
        self.metrics = metrics

    def channels(self, metrics: Sequence[Metric]) -> Sequence[int | None]:
        """Return the series index of each of `metrics`, or None for one that is not recorded."""
        known = {metric_signature(metric): channel for channel, metric in enumerate(self.metrics)}
        return [known.get(metric_signature(metric)) for metric in metrics]


def round_value(number: float) -> float:
    """Round to 9 digits. Floating-point noise would double the size of JSON responses."""
    return float(f"{number:.9g}")


@lru_cache(maxsize=2048)
def _level_to_value(metrics: str, metric: int, level: int) -> float:
    return round_value(finite_value(decode_metrics(metrics)[metric], level))


def read_segments(block: Block) -> dict[str, list[Segment]]:
    """Decode a block into periods of constant value, keyed by metric and ordered by time.

    A corrupt block gives an empty result.
    """
    width = block.tier.channels_per_metric
    try:
        metrics = decode_metrics(block.metrics)
        track = block.changes()
    except TrackError:
        return {}
    segments: list[list[Segment]] = [[] for _ in metrics]
    current_values: list[list[float | None]] = [[None] * width for _ in metrics]
    changed_at = [0] * len(metrics)
    # A final change closes the last segment of each metric.
    track += [(block.tier.ticks, metric * width, None) for metric in range(len(metrics))]
    for at, channel, level in track:
        metric, position = divmod(channel, width)
        values = current_values[metric]
        if at > changed_at[metric]:
            # In the exact tier, minimum, mean and maximum are the same channel.
            low, mean, high = values[0], values[width // 2], values[-1]
            if low is not None and mean is not None and high is not None:
                start = block.start + changed_at[metric] / TICKS_PER_SECOND
                end = block.start + at / TICKS_PER_SECOND
                segments[metric].append((start, end, low, mean, high))
            changed_at[metric] = at
        values[position] = None if level is None else _level_to_value(block.metrics, metric, level)
    return {metric.name: each for metric, each in zip(metrics, segments, strict=True)}


class StepAggregator:
    """An accumulator for the minimum, time-weighted mean and maximum in fixed steps of time.

    There are `count` steps of `length` seconds, starting at `since` (Unix seconds). Iterating
    yields a `Step` for each, or None for a step without data.
    """

    def __init__(self, since: float, length: float, count: int) -> None:
        self._since = since
        self._length = length
        self._weights = [0.0] * count  # the share of each step that has data
        self._sums = [0.0] * count
        self._lows = [float("inf")] * count
        self._highs = [float("-inf")] * count

    def add(self, segments: Iterable[Segment]) -> None:
        """Add periods of constant value to the statistics of all steps that they overlap."""
        # This is the hot loop of every chart. It uses local variables, and comparisons instead of
        # `min` and `max`, which would double its time.
        since, length = self._since, self._length
        weights, sums, lows, highs = self._weights, self._sums, self._lows, self._highs
        for begin, end, low, mean, high in segments:
            at = begin if begin > since else since
            i = int((at - since) // length)
            while at < end and i < len(weights):
                until = since + (i + 1) * length
                if until > end:
                    until = end
                weight = (until - at) / length
                weights[i] += weight
                sums[i] += mean * weight  # a weight is at most 1, so huge values cannot overflow
                if low < lows[i]:
                    lows[i] = low
                if high > highs[i]:
                    highs[i] = high
                at = until
                i += 1

    def __iter__(self) -> Iterator[Step | None]:
        steps = zip(self._weights, self._sums, self._lows, self._highs, strict=True)
        for weight, total, low, high in steps:
            if weight:
                mean = round_value(total / weight)
                yield low, min(max(mean, low), high), high  # clamp rounding errors
            else:
                yield None


def build_chart(
    blocks: Iterable[Block], since: float, until: float, points: int, only: str | None = None
) -> dict[str, Any]:
    """Aggregate blocks into at most `points` steps from `since` to `until` (Unix seconds).

    Return {times, metrics: {name: {mean, low, high}}} for all metrics, or for the metric `only`.
    `times` are the starts of the steps. They are multiples of the step length, so they do not
    shift when a chart is refreshed. A step without data has the value None. `error_bounds` has the
    widest {bound, scale} with which each metric was recorded.
    """
    length = max(math.ceil((until - since) / points), 1)
    times = range(math.ceil(since / length) * length, math.ceil(until), length)
    aggregators: dict[str, StepAggregator] = {}
    definitions = set()
    for block in blocks:
        definitions.add(block.metrics)
        for metric, segments in read_segments(block).items():
            if only not in (None, metric):
                continue
            if metric not in aggregators:
                aggregators[metric] = StepAggregator(times.start, length, len(times))
            aggregators[metric].add(segments)
    return {
        "times": list(times),
        "metrics": {metric: _columns(steps) for metric, steps in aggregators.items()},
        "error_bounds": _error_bounds(definitions, aggregators),
    }


def _error_bounds(definitions: Iterable[str], names: Container[str]) -> dict[str, Any]:
    metrics: list[Metric] = []
    for text in definitions:
        with suppress(TrackError):
            metrics += decode_metrics(text)
    return {
        metric.name: {"bound": metric.bound, "scale": metric.scale}
        for metric in sorted(metrics, key=lambda each: (each.name, each.scale, each.bound))
        if metric.name in names
    }


def _columns(steps: Iterable[Step | None]) -> dict[str, list[float | None]]:
    low, mean, high = zip(*(step or (None, None, None) for step in steps), strict=True)
    return {"mean": [*mean], "low": [*low], "high": [*high]}


def downsample(blocks: Iterable[Block], tier: Tier) -> Block:
    """Combine a node's blocks into a single block at the coarser resolution `tier`.

    All blocks must lie in one time span of `tier`. The result has the metrics of all the blocks, up
    to `MAX_METRICS`. The metric definitions of newer blocks take precedence.
    """
    decoded = [(block, read_segments(block)) for block in blocks]
    newest, _ = decoded[-1]
    by_name = {metric.name: metric for metric in decode_metrics(newest.metrics)}
    for block, segments in reversed(decoded):
        if segments:  # skip corrupt blocks, which have no segments
            for metric in decode_metrics(block.metrics):
                by_name.setdefault(metric.name, metric)
    metrics = list(by_name.values())[:MAX_METRICS]
    start = tier.span_start(newest.start)

    aggregators = []
    for metric in metrics:
        aggregator = StepAggregator(start, tier.step, tier.span // tier.step)
        for _, segments in decoded:
            aggregator.add(segments.get(metric.name, ()))
        aggregators.append(aggregator)

    width = tier.channels_per_metric
    track = TrackWriter(len(metrics) * width)
    for step_number, steps in enumerate(zip(*aggregators, strict=True)):
        at = step_number * tier.step * TICKS_PER_SECOND
        for index, step in enumerate(steps):
            for position in range(width):
                level = None if step is None else metrics[index].level(step[position])
                track.put(at, index * width + position, level)
    return Block(tier, start, newest.node, encode_metrics(metrics), bytes(track.data))

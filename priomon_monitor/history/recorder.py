"""Records the values that nodes publish, as they arrive.

Each node has an open track (a log of value changes, see blocks.py), which becomes a finished block
every five minutes. A value lasts until the next one arrives, or until the node dies, leaves or
stops publishing. A track has a fixed set of metrics, so a node that declares a new metric gets a
new track. Checks and heartbeats have tracks too, as if they were nodes.

Machines without a hardware clock can start with a time that is wrong by hours. When the clock is
corrected, the open tracks are shifted to the correct time.

An agent that is suspended or frozen knows nothing of that time, so no value is held across it. If
its boot clock stood still too, the time jumps, and only the peers' clocks tell that from a
correction (priomon_core/shared/pauses.py).
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterable, Mapping, Sequence
from functools import partial

from priomon_core.cluster.members import Member
from priomon_core.config import NEVER, SECOND
from priomon_core.filter import Change
from priomon_core.metrics import ABSENT, Metric
from priomon_core.state.identity import Identity
from priomon_core.state.messages import State
from priomon_monitor.history.attribution import Attribution
from priomon_monitor.history.blocks import (
    EXACT,
    MAX_CLOCK_SKEW_SECONDS,
    TICK_NS,
    Block,
    NodeTrack,
    encode_metrics,
    read_track,
)
from priomon_monitor.history.silent_periods import SilentPeriod
from priomon_node.agent import Agent

# If a node publishes more than this in five minutes, the rest is not recorded.
MAX_TRACK_BYTES = 16_384
# The limit per five-minute span. Once a node reaches it, its newly declared metrics are recorded
# only from the next span on.
MAX_TRACKS_PER_NODE = 8
MAX_DELAY_ROUNDS = 10  # gossip rounds that an update may take to arrive
MIN_SLEEP_NS = 5 * SECOND  # a busy machine can delay an agent for less than this
MAX_PAUSES = 64  # older ones no longer matter for dating anything
SPAN_NS = EXACT.span * SECOND


class Recorder:
    """The in-memory history of all nodes that `agent` knows, including itself.

    `clock` returns Unix time in ns. `saved` are the members of the agent's previous run.
    """

    def __init__(
        self, agent: Agent, clock: Callable[[], int], saved: Iterable[Member] = ()
    ) -> None:
        self._agent = agent
        self._clock = clock
        # The tracks of the current span, by node. Only a node's last track is still written.
        self._tracks: dict[str, list[NodeTrack]] = {}
        self._attribution = Attribution(agent, saved)
        self._sources: dict[str, Identity] = {}  # the node that last wrote to each track
        self._subjects: set[str] = set()  # the keys in `_tracks` of current checks and heartbeats
        self._resumed: set[int] = set()  # the keys of the nodes that have returned in this span
        self._start = clock() // SPAN_NS * SPAN_NS
        self._clock_offset = clock() - agent.now_ns()
        self.clock_jumps = 0
        """The number of times that the clock has been set."""
        self.finished: list[Block] = []
        """Blocks that will not change any more. The caller removes them after saving them."""
        self.on_update: Callable[[Identity, int, int], None] = lambda *_: None
        """Called with the origin, version and sample time (ns) of each update that arrives."""
        self.on_wake: Callable[[float, float], None] = lambda *_: None
        """Called with the start and end (Unix seconds) of a time in which the agent did not run."""
        self._awake_at = NEVER  # when the agent runs next, unless it is suspended
        self._pauses: deque[tuple[int, int]] = deque(maxlen=MAX_PAUSES)  # (time, length) in ns
        latest = agent.replica.latest
        for slot, version in enumerate(agent.replica.versions):
            times = latest.sampled(slot, version)
            for metric, level in latest.changes(slot, 0, version):
                self._record(slot, [(metric, level)], times[metric])
        latest.recorder = self._receive

    def open_blocks(self, node: str) -> list[Block]:
        """Return a node's unfinished blocks of history, which cover the current five minutes."""
        return [self._block(node, track, track.data) for track in self._tracks.get(node, ())]

    def unsaved_blocks(self, only: str | None = None) -> list[Block]:
        """Return the unsaved blocks of all nodes or one. Open ones end at the current time."""
        self.rotate()
        now = self._current_tick()
        return [block for block in self.finished if only in (None, block.node)] + [
            self._block(node, track, track.snapshot(now))
            for node, tracks in self._tracks.items()
            if only in (None, node)
            for track in tracks
        ]

    def resume(self, identity: Identity) -> None:
        """Record the values of a node that has returned. It sends only those that have changed."""
        replica = self._agent.replica
        if (slot := replica.latest.find(identity.key)) is not None:
            self._resumed.add(identity.key)
            changes = replica.latest.changes(slot, 0, replica.versions[slot])
            self._record(slot, changes, self._agent.now_ns())

    def end(self, node: str) -> None:
        """Mark a node's values as unknown from now on."""
        end = partial(self._end_track, self._agent.now_ns())
        if (identity := self._agent.replica.latest.current(node)) is None:
            end(node)
        else:
            self._attribution.submit(identity, end)

    def erase(self, period: SilentPeriod) -> None:
        """Erase the unsaved values that were only held during a silent period."""
        period = period.after_last_change(self.unsaved_blocks(period.node))
        self.finished[:] = map(period.erase_from, self.finished)
        self._erase_open_blocks(period)

    def expect_call(self, within: int) -> None:
        """Note that the agent is awake, and calls again `within` ns unless it is suspended."""
        self.rotate()
        self._awake_at = self._agent.now_ns() + within

    def paused_since(self, at: int) -> int:
        """Return how long (ns) the agent's clock has stood still since it showed `at`."""
        return sum(length for paused_at, length in self._pauses if at < paused_at)

    def _skip_pause(self, paused_at: int, length: int) -> None:
        """Leave a gap for a pause that the agent's clock has not counted, and shift the rest."""
        until = (paused_at + self._clock_offset) // TICK_NS * TICK_NS / SECOND
        since = until - length / SECOND
        end = (self._start + SPAN_NS) / SECOND
        self._finish_copies()
        earlier = [SilentPeriod(it.node, since, end).erase_from(it) for it in self.finished]
        for node in self._tracks:
            self._erase_open_blocks(SilentPeriod(node, self._start / SECOND, since))
        self._shift_tracks(length)
        self.finished[:0] = earlier
        self._pauses.append((paused_at, length))
        self.on_wake(since, until)

    def _erase_sleep(self, since: float, until: float) -> None:
        self.finished[:] = [
            SilentPeriod(block.node, since, until).erase_from(block) for block in self.finished
        ]
        for node in self._tracks:
            self._erase_open_blocks(SilentPeriod(node, since, until))
        self.on_wake(since, until)

    def _erase_open_blocks(self, period: SilentPeriod) -> None:
        node = period.node
        tracks = self._tracks.get(node, [])
        for index, block in enumerate(self.open_blocks(node)):
            tracks[index] = NodeTrack(tracks[index].metrics)
            period.copy_rest(block, tracks[index])

    def _end_track(self, ended_at: int, name: str) -> None:
        self._attribution.vacate(name)
        if name in self._tracks:
            self._tracks[name][-1].end(self._tick_at(ended_at))

    def record_subjects(
        self,
        metrics: Sequence[Metric],
        values: Mapping[str, Sequence[float | None]],
        peaks: Mapping[str, Sequence[float | None]],
    ) -> None:
        """Record the current values of all checks and heartbeats.

        `values` is keyed by `subject_key`. A check or heartbeat that is missing from it is recorded
        as unknown. `metrics` must be the same in every call. A value in `peaks` that is higher than
        the current one is recorded for one tick.
        """
        self.rotate()
        for key in self._subjects - values.keys():
            self.end(key)
        self._subjects = set()
        for key, current in values.items():
            track = self._tracks.setdefault(key, [NodeTrack(metrics)])[-1]
            if tuple(track.metrics) != tuple(metrics):
                continue  # a machine has this name
            self._subjects.add(key)
            at = self._current_tick()
            for channel, peak in enumerate(peaks.get(key, ())):
                if peak is not None and peak > (current[channel] or 0):
                    at = max(at, 1)
                    track.put(at - 1, channel, metrics[channel].level(peak))
            for channel, (metric, value) in enumerate(zip(metrics, current, strict=True)):
                track.put(at, channel, None if value is None else metric.level(value))

    def rotate(self) -> None:
        """If the current five-minute period has ended, finish its blocks and start new ones."""
        now = self._clock()
        offset = now - self._agent.now_ns()
        jump = offset - self._clock_offset
        self._clock_offset = offset
        if abs(jump) > MAX_CLOCK_SKEW_SECONDS * SECOND:
            clock = self._agent.cluster_clock
            if clock is None or clock.pauses.paused_at is None:
                self._shift_tracks(jump)
            else:
                self._skip_pause(clock.pauses.paused_at, jump)
        self._attribution.release()
        if not 0 <= now - self._start < SPAN_NS:
            self._begin_span(now // SPAN_NS * SPAN_NS)
        awake_at, running_at = self._awake_at, now - offset
        self._awake_at = max(awake_at, running_at)
        if running_at - awake_at >= MIN_SLEEP_NS:
            self._erase_sleep((awake_at + offset) / SECOND, now // TICK_NS * TICK_NS / SECOND)

    def close(self) -> None:
        """Mark all values as unknown from now on, and move the open blocks to `self.finished`."""
        self.rotate()
        self._attribution.release(force=True)
        for node in self._tracks:
            self._end_track(self._agent.now_ns(), node)
        self._finish()

    def _begin_span(self, start: int) -> None:
        """Finish the open blocks, and start new ones for the period at `start` (Unix ns)."""
        previous = self._tracks
        follows_directly = start == self._start + SPAN_NS  # not so after a suspend
        self._finish()
        self._start = start
        for node, tracks in previous.items():
            if (identity := self._identity_if_active(node)) is not None:
                self._tracks[node] = [_continue_track(tracks[-1], identity.metrics, 0)]
            elif node in self._subjects and follows_directly:
                self._tracks[node] = [_continue_track(tracks[-1], tracks[-1].metrics, 0)]
        self._sources = {name: each for name, each in self._sources.items() if name in self._tracks}
        self._resumed = set()

    def _shift_tracks(self, jump: int) -> None:
        """Shift the timestamps in the unfinished blocks after the clock has jumped by `jump` (ns).

        The shifted values can straddle two five-minute periods. If the first period has already
        ended, they are split at the boundary.
        """
        self.clock_jumps += 1
        span_number, offset = divmod(self._start + jump, SPAN_NS)
        self._start = span_number * SPAN_NS
        self.finished = []  # these have wrong times; the backfill replaces them
        is_first_span_over = self._clock() >= self._start + SPAN_NS
        for node, tracks in self._tracks.items():
            for index, track in enumerate(tracks):
                first, second = _split_track(track, offset // TICK_NS)
                if is_first_span_over and first.data:
                    self.finished.append(self._block(node, first, first.data))
                tracks[index] = second if is_first_span_over else first
        if is_first_span_over:
            self._start += SPAN_NS

    def _receive(self, slot: int, changes: Sequence[Change], sampled_at: int) -> None:
        self._record(slot, changes, sampled_at)
        if changes:
            latest, (metric, _) = self._agent.replica.latest, changes[0]
            version = latest.changed[slot * latest.metrics + metric]
            self.on_update(latest.identity(slot), version, sampled_at)

    def _record(self, slot: int, changes: Sequence[Change], sampled_at: int) -> None:
        """Append a node's changed values to its history. This is called for every gossip update.

        `slot` is the node's index in the agent's table of nodes.
        """
        self.rotate()
        identity, detection = self._agent.replica.latest.identity(slot), self._agent.node.detection
        if detection is not None and detection.membership.state(identity.key) >= State.DEAD:
            return  # a peer has passed on its last values, and no death would follow to end them
        # A value from before this agent's start may be outdated, so that time is left to peers.
        sampled_at = max(sampled_at, self._agent.started_ns)
        self._attribution.submit(identity, partial(self._write, identity, changes, sampled_at))

    def _write(
        self, identity: Identity, changes: Sequence[Change], sampled_at: int, name: str
    ) -> None:
        metrics = identity.metrics
        if self._sources.get(name) is not identity:
            self._sources[name] = identity
            if name != identity.full_name and identity.full_name in self._tracks:
                changes = [*self._end_track_of_copy(identity, sampled_at), *changes]
        tracks = self._tracks.get(name)
        if tracks is None:
            tracks = self._tracks[name] = [NodeTrack(metrics)]
        track = tracks[-1]
        at = self._tick_at(sampled_at)
        if metrics is not track.metrics:  # the node has declared its metrics again
            channels = track.channels(metrics)
            if None in channels and len(tracks) < MAX_TRACKS_PER_NODE:
                # There is a new metric, which needs a new track.
                previous = track
                track = _continue_track(previous, metrics, at)
                previous.end(at)
                tracks.append(track)
            else:
                # Keep the track, and map the new metric numbers to its channels.
                for removed in set(range(len(track.levels))) - set(channels):
                    track.put(at, removed, None)
                mapped = [(channels[metric], level) for metric, level in changes]
                changes = [(channel, level) for channel, level in mapped if channel is not None]
        if len(track.data) < MAX_TRACK_BYTES:
            for channel, level in changes:
                track.put(at, channel, None if level >= ABSENT else level)

    def _end_track_of_copy(self, identity: Identity, ended_at: int) -> list[Change]:
        """End the separate track of a copy that succeeds its original, and return its values."""
        track = self._tracks[identity.full_name][-1]
        levels = _continue_track(track, identity.metrics, 0).levels
        track.end(self._tick_at(ended_at))
        return [(metric, level) for metric, level in enumerate(levels) if level is not None]

    def _current_tick(self) -> int:
        """Return the time since the start of the current block, in ticks (tenths of a second)."""
        return min((self._clock() - self._start) // TICK_NS, EXACT.ticks)

    def _tick_at(self, time: int) -> int:
        """Return the tick of a past time on the agent's clock (ns)."""
        return self._current_tick() - (self._agent.now_ns() - time) // TICK_NS

    def _finish(self) -> None:
        self._finish_copies()
        self._tracks = {}

    def _finish_copies(self) -> None:
        for node in self._tracks:
            self.finished += [block for block in self.open_blocks(node) if block.track]

    def _block(self, node: str, track: NodeTrack, data: bytes | bytearray) -> Block:
        return Block(EXACT, self._start // SECOND, node, encode_metrics(track.metrics), bytes(data))

    def _identity_if_active(self, node: str) -> Identity | None:
        """Return the `Identity` of the named node if it has published values recently, or None.

        A live node publishes at regular intervals even if its values do not change.
        """
        latest = self._agent.replica.latest
        source = self._sources.get(node)
        identity = (source and latest.current(source.full_name)) or latest.current(node)
        slot = None if identity is None else latest.find(identity.key)
        if identity is None or slot is None:
            return None
        if identity.key in self._resumed:  # its first update may be a round away
            return identity
        max_silence = (
            2 * min(metric.longest_silence for metric in identity.metrics) * SECOND
            + MAX_DELAY_ROUNDS * self._agent.period
        )
        if self._agent.now_ns() - latest.published[slot] >= max_silence:
            return None
        return identity


def _split_track(track: NodeTrack, shift: int) -> tuple[NodeTrack, NodeTrack]:
    """Delay recorded value changes by `shift` tenths of a second, and split them in two.

    Return the changes that fall into the current five-minute block and those for the next block.
    """
    first = NodeTrack(track.metrics)
    second = NodeTrack(track.metrics)
    for at, channel, level in read_track(bytes(track.data), len(track.levels), EXACT.ticks):
        moved = at + shift
        if moved < EXACT.ticks:
            first.put(moved, channel, level)
        second.put(moved - EXACT.ticks, channel, level)  # earlier changes become initial values
    return first, second


def _continue_track(previous: NodeTrack, metrics: Sequence[Metric], at: int) -> NodeTrack:
    """Return a new recording of `metrics` that starts with the last values of `previous`.

    `at` is its start time, in tenths of a second since the start of the block.
    """
    track = NodeTrack(metrics)
    for metric, channel in enumerate(previous.channels(metrics)):
        if channel is not None:
            track.put(at, metric, previous.levels[channel])
    return track

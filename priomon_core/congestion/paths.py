"""The round trips to individual peers, each split into distance and queueing delay.

The *base* of a path is its shortest round trip, and anything above it is queueing delay, as in
LEDBAT (RFC 6817). But a node measures mostly after trouble, so its first sample may include a
queue. A minimum that is much longer than the round trip to the nearest peer must therefore be
confirmed: distance gives the same round trip every time, and a queue does not, unless it is always
full. So nothing is confirmed while the nearest peer answers late, because all paths may then begin
with the same queue.

    The path's samples                          Meaning
    are near the minimum three times in a row   distance: the minimum is the base
    differ by more than `TARGET_DELAY_NS`       a queue, on top of the nearest peer's base
    neither yet                                 undecided: measure again
    stay late for `ROUTE_CHANGE_NS`             a new route, since lower rates did not help

All times are in ns.
"""

from __future__ import annotations

from priomon_core.config import NEVER, SECOND

TARGET_DELAY_NS = SECOND // 4  # more queueing delay than this means congestion
BURST_DELAY_NS = SECOND  # a shorter queue beyond the node's own link may be one round's burst
LONG_DELAY_NS = 2 * SECOND  # a node drains a longer queue by sending almost nothing
USUAL_BASE_NS = SECOND * 2 // 5  # the longest base that needs no confirmation
MAX_BASE_NS = SECOND * 5 // 2  # four geostationary satellite hops
STEADY_SAMPLES = 3  # consecutive samples near a path's minimum that confirm it
JITTERY_SAMPLES = 10  # samples of any kind that confirm it, because jitter rarely repeats a minimum
ROUTE_CHANGE_NS = 60 * SECOND
SAMPLE_TTL_NS = 12 * SECOND  # a sample counts for this long, plus its own length
PEAK_HALF_LIFE_NS = 30 * SECOND  # see `peak_delay`
MAX_PEAK_NS = 4 * SECOND
OUTLIER_RATIO = 8  # of a round trip to the shortest one
MAX_PATHS = 64  # the least recently measured path is forgotten first


class Path:
    """The round trips to one peer.

    Attributes:
        shortest: The shortest round trip, or `NEVER` if no echo has returned.
        is_confirmed: Whether `shortest` is known to be free of queueing delay.
        latest, measured_at: The last round trip or a lower bound for it, and when that was found.
        echoed_at: When an echo last returned.
        delay: The part of `latest` that was spent in queues which no rate limit accounts for, or 0
            if it is below `TARGET_DELAY_NS`.
        late_since: Since when all samples have been late, or `NEVER`.
    """

    def __init__(self) -> None:
        self.shortest = NEVER
        self.is_confirmed = False
        self.latest = 0
        self.measured_at = 0
        self.echoed_at = 0
        self.delay = 0
        self.late_since = NEVER
        self.spread = 0  # the difference between the longest and the shortest round trip
        self._longest = 0
        self._samples = 0
        self._steady_samples = 0

    def add(self, round_trip: int, is_evidence: bool = True) -> None:
        """Update the minimum, and if the sample `is_evidence`, whether that is due to distance."""
        if not is_evidence:
            self.shortest = min(self.shortest, round_trip)
            return
        tolerance = max(TARGET_DELAY_NS // 4, round_trip // 16)
        is_steady = abs(round_trip - self.shortest) <= tolerance
        self.shortest = min(self.shortest, round_trip)
        if is_steady:
            self._steady_samples += 1
        else:
            self._steady_samples = 1 if round_trip == self.shortest else 0
        self._longest = max(self._longest, round_trip)
        self.spread = self._longest - self.shortest
        self._samples += 1
        is_jitter = self._samples >= JITTERY_SAMPLES and self.spread < self.shortest
        if self.shortest <= MAX_BASE_NS and (self._steady_samples >= STEADY_SAMPLES or is_jitter):
            self.is_confirmed = True

    def is_recent(self, now: int) -> bool:
        """Return whether the last sample still says something about the path."""
        return now - self.measured_at < SAMPLE_TTL_NS + self.latest


class Paths:
    """The network paths to the most recently measured peers, by node key.

    Attributes:
        base: The base of the path to the nearest peer, and so a lower bound for all others.
        slow: The paths whose last round trip is recent and longer than `TARGET_DELAY_NS`.
    """

    def __init__(self) -> None:
        self.base = USUAL_BASE_NS
        self.slow: dict[int, Path] = {}
        self._paths: dict[int, Path] = {}
        self._nearest = Path()
        self._nearby = NEVER, 0  # see `note_estimate`
        self._longest_base = 0
        self._peak = self._peak_at = 0

    # Measurements

    def record(self, key: int, round_trip: int, now: int, is_explained: bool = False) -> int:
        """Record the round trip of an echo, and return how much of it is queueing delay.

        Set `is_explained` if either node has a rate limit, which already deals with any queue.
        """
        path = self._touch(key)
        if now - path.late_since > ROUTE_CHANGE_NS and round_trip <= MAX_BASE_NS:
            self._forget_route(key)
            path = self._touch(key)
        estimate, nearby = self._nearby
        if key == nearby and estimate < path.shortest:
            path.add(estimate)  # it may be from before a queue filled
        path.add(max(round_trip, 1), path is self._nearest or not self._is_nearest_late(now))
        path.echoed_at = now
        if path.shortest <= self._nearest.shortest:
            self._nearest = path
            self.base = path.shortest if path.is_confirmed else min(path.shortest, USUAL_BASE_NS)
        if path.is_confirmed:
            confirmed = (each.shortest for each in self._paths.values() if each.is_confirmed)
            self._longest_base = max(confirmed)
        delay = self._note_latest(key, round_trip, now, is_explained)
        path.late_since = min(path.late_since, now) if delay > TARGET_DELAY_NS else NEVER
        return delay

    def note_overdue(self, key: int, since: int, now: int, is_explained: bool = False) -> None:
        """Record that a peer is running, but has owed an answer since the time `since`."""
        path = self._touch(key)
        waited = now - max(since, path.echoed_at)
        if waited > (path.latest if key in self.slow else TARGET_DELAY_NS):
            self._note_latest(key, waited, now, is_explained)

    def note_estimate(self, key: int, round_trip: int) -> None:
        """Remember the nearest peer according to messages other than echoes."""
        if round_trip < self._nearby[0]:
            self._nearby = round_trip, key

    def note_peak(self, delay: int, now: int) -> None:
        """Record a queueing delay, or a long round trip that may include one."""
        if delay > self.peak_delay(now):
            self._peak, self._peak_at = min(delay, MAX_PEAK_NS), now

    def expire(self, now: int) -> None:
        """Stop counting slow samples that are too old."""
        if self.slow:
            self.slow = {key: path for key, path in self.slow.items() if path.is_recent(now)}

    def _touch(self, key: int) -> Path:
        """Return the path to a peer, creating it if necessary, and mark it as recently used."""
        path = self._paths.pop(key) if key in self._paths else Path()
        self._paths[key] = path
        if len(self._paths) > MAX_PATHS:
            oldest = next(key for key, each in self._paths.items() if each is not self._nearest)
            del self._paths[oldest]
            self.slow.pop(oldest, None)
        return path

    def _forget_route(self, key: int) -> None:
        """Forget a path. A longer route to the nearest peer makes all other paths longer too."""
        if key == self._nearby[1]:
            self._nearby = NEVER, 0
        if self._paths.pop(key) is self._nearest:
            self._paths.clear()
            self.slow.clear()
            self._nearest = Path()
            self._nearby = NEVER, 0
            self._longest_base = 0

    def _note_latest(self, key: int, round_trip: int, now: int, is_explained: bool) -> int:
        """Store a round trip or a lower bound for it, and return its queueing delay."""
        path = self._paths[key]
        delay = round_trip - (path.shortest if self._has_base(path) else self.base)
        path.latest = round_trip
        path.measured_at = now
        # A path without a base of its own may be as long as the longest other one.
        may_be_far = not self._has_base(path) and round_trip <= self._longest_base + TARGET_DELAY_NS
        path.delay = delay if delay > TARGET_DELAY_NS and not (is_explained or may_be_far) else 0
        if path.delay > BURST_DELAY_NS:
            self.note_peak(path.delay, now)
        self.slow.pop(key, None)
        if round_trip > TARGET_DELAY_NS:
            self.slow[key] = path
        return delay

    def _is_nearest_late(self, now: int) -> bool:
        """Return whether the path to the nearest peer has recently been found to have a queue."""
        nearest = self._nearest
        return nearest.late_since != NEVER and self._has_base(nearest) and nearest.is_recent(now)

    def _has_base(self, path: Path) -> bool:
        """Return whether a path's shortest round trip is free of queueing delay."""
        return path.is_confirmed or path.shortest <= self.base + TARGET_DELAY_NS

    # Queries

    @property
    def longest_delay(self) -> int:
        """The longest recent queueing delay on any path."""
        return max([path.delay for path in self.slow.values()]) if self.slow else 0

    def peak_delay(self, now: int) -> int:
        """Return the longest queueing delay so far, which fades slowly after its queue has drained.

        The senders then speed up again, and may refill the queue before any echo shows it.
        """
        return int(self._peak * 0.5 ** ((now - self._peak_at) / PEAK_HALF_LIFE_NS))

    @property
    def was_ever_slow(self) -> bool:
        """Whether any path has had a noticeable delay since the node started."""
        return self._peak > 0

    def was_slow(self, now: int) -> bool:
        """Return whether any path has had a noticeable delay in the last minute or two."""
        return self.peak_delay(now) > TARGET_DELAY_NS

    @property
    def longest_round_trip(self) -> int:
        """The longest recent round trip on any path, or 0 if all are short."""
        return max([path.latest for path in self.slow.values()]) if self.slow else 0

    def measured_keys(self) -> set[int]:
        """Return the peers whose `expected_round_trip` may differ from that of a stranger."""
        return {*self._paths, *self.slow}

    def nearest_first(self) -> list[int]:
        """Return the keys of the measured peers, sorted by their shortest round trip."""
        known = [self._nearby, *((path.shortest, key) for key, path in self._paths.items())]
        return [key for round_trip, key in sorted(known) if round_trip != NEVER]

    def is_undecided(self, key: int, now: int) -> bool:
        """Return whether the round trips to a measured peer could be either distance or a queue."""
        path = self._paths[key]
        could_be_distance = path.shortest <= MAX_BASE_NS and path.spread <= TARGET_DELAY_NS
        return could_be_distance and not (self._has_base(path) or self._is_nearest_late(now))

    def base_to(self, key: int) -> int:
        """Return the round trip to a peer without any queue, or else the longest known one."""
        path = self._paths.get(key)
        return path.shortest if path is not None and self._has_base(path) else self._longest_base

    def may_be_distance(self, round_trip: int) -> bool:
        """Return whether a reply is too quick to prove a long queue.

        Between two satellite lines, it takes twice as long as from the nearest peer.
        """
        return round_trip <= MAX_BASE_NS and round_trip < 2 * self._nearby[0] + BURST_DELAY_NS

    def is_outlier(self, key: int, round_trip: int) -> bool:
        """Return whether a round trip is too long for both the known distances and jitter."""
        return round_trip > max(OUTLIER_RATIO * self._nearby[0], 2 * self.base_to(key))

    def own_delay(self, key: int) -> int:
        """Return the recent queueing delay that was measured on the path to a peer, or 0."""
        return self.slow[key].delay if key in self.slow else 0

    def expected_round_trip(self, key: int) -> int:
        """Return a cautious estimate of the round trip to a peer, or 0 if there is no basis.

        A peer that was never measured may be as far away as any other.
        """
        return self.slow[key].latest if key in self.slow else self.base_to(key)

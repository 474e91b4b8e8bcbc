"""Quorum reads: asking other nodes for their copy of an origin's values.

A read queries as many nodes in parallel as its consistency `Level` needs, in random order and live
nodes first. It ends as soon as the consistency level is met. If answers are late, it queries twice
as many new nodes at each step, so it succeeds even if most nodes have died unnoticed. Once all
nodes were queried, it repeats the query to the silent ones, with exponential backoff.

Another node is queried at once if a queried node does not know the target, disagrees in an `agree`
read, or is declared dead. A read fails before its timeout only if every live node has answered.

The driver calls `Reads.wake` at `deadline`, and drains `outcomes`.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from random import Random

from priomon_core.config import NEVER
from priomon_core.errors import QueryError, SettingError
from priomon_core.state.messages import (
    HEADER_BYTES,
    READ_NUMBER_BYTES,
    Answer,
    Message,
    Query,
    State,
    decode_age,
    encode_age,
)
from priomon_core.state.peers import Directory
from priomon_core.state.replica import Replica
from priomon_core.state.table import varint_size
from priomon_core.strategy import Outbox, Peer, Receiver

NUMBER_END = 1 << (8 * READ_NUMBER_BYTES)
MAX_READS = 1024  # in progress at a time
MAX_PARALLEL_QUERIES = 64  # per step, so that the answers do not overflow the reader's socket
INITIAL_RETRY_NS = 200_000_000  # until a round trip has been measured
MIN_RETRY_NS = 1_000_000
COUNTED_LEVELS = ("from", "agree")
_MAX_DOUBLINGS = 16
_LEVEL_SYNTAX = re.compile(r"(local|majority|all)|(from|agree)\(\s*(\d{1,6})\s*\)")

Levels = tuple[tuple[int, int], ...]
StateOf = Callable[[int], State]
IsReachable = Callable[[int], bool]


@dataclass(frozen=True, slots=True)
class Level:
    """The consistency level of a read.

    local       the reader's own copy
    from(n)     answers from n other nodes
    agree(n)    answers with the same version and values from n other nodes
    majority    a majority of the known nodes that have not left, counting dead ones and the reader
    all         all of these nodes
    """

    kind: str
    count: int = 0

    def __str__(self) -> str:
        if self.kind in COUNTED_LEVELS:
            return f"{self.kind}({self.count})"
        return self.kind

    @property
    def agrees(self) -> bool:
        """Whether this consistency level requires identical answers."""
        return self.kind == "agree"

    def others(self, nodes: int) -> int:
        """Return how many other nodes must answer in a cluster of `nodes`.

        Raises `QueryError` if the cluster is too small.
        """
        needed = {"local": 0, "majority": nodes // 2, "all": nodes - 1}.get(self.kind, self.count)
        if needed >= nodes:
            raise QueryError(
                f"level {self}: expected at most {nodes - 1}, the number of other known nodes"
            )
        return needed


def parse_level(text: str) -> Level:
    """Parse a consistency level such as "from(3)". Raises `SettingError` if it is invalid."""
    match = _LEVEL_SYNTAX.fullmatch(text.strip())
    if match is not None:
        plain_kind, counted_kind, count = match.groups()
        if plain_kind:
            return Level(plain_kind)
        if int(count) > 0:
            return Level(counted_kind, int(count))
    raise SettingError(
        f"level {text!r}: expected local, from(n), majority, all or agree(n), with n at least 1"
    )


@dataclass(frozen=True, slots=True)
class Reading:
    """One node's copy of the values being read. Times are ns on the reading node's clock.

    `key` identifies the node that has the copy. `levels` are the quantized values: either all of
    them, or only those that changed after the reader's own version. `times` has each metric's
    sample time, as far as the reader can know it (see `LatestValues`).
    """

    key: int
    version: int
    sampled_at: int
    levels: Levels
    times: Mapping[int, int]


@dataclass(frozen=True, slots=True)
class Outcome:
    """The result of a quorum read. It is partial unless the consistency level was `met`.

    Attributes:
        began, ended: The start and end of the read (ns).
        messages: The number of queries sent and answers received.
        answers: One reading per node, in order of arrival.
        result: The agreed reading, or else the freshest one including the reader's own. It always
            has the values of all metrics.
    """

    number: int
    target: int
    level: Level
    met: bool
    began: int
    ended: int
    messages: int
    answers: tuple[Reading, ...]
    result: Reading


class RetryTimer:
    """Estimates from past round trips how long to wait for an answer, like TCP (RFC 6298).

    `delay` (ns) is 1.5 times the mean round trip plus four mean deviations. So with constant
    latency, the answer to a second query arrives within 2.5 round trips of the first query.
    """

    __slots__ = ("_deviation", "_mean", "delay")

    def __init__(self) -> None:
        self.delay = INITIAL_RETRY_NS
        self._mean = 0
        self._deviation = 0

    def add_round_trip(self, round_trip: int) -> None:
        """Update the estimate with a measured round trip (ns)."""
        if self._mean == 0:
            self._mean = round_trip
            self._deviation = round_trip // 2
        else:
            self._deviation += (abs(round_trip - self._mean) - self._deviation) // 4
            self._mean += (round_trip - self._mean) // 8
        self.delay = max(MIN_RETRY_NS, self._mean * 3 // 2 + 4 * self._deviation)


@dataclass
class Read:
    """A read in progress, which needs answers from `needed` other nodes by the time `end` (ns).

    `own` is the reader's copy at the start. `is_reachable` returns whether the node with a key has
    an address and is not dead.
    """

    target: int
    level: Level
    needed: int
    own: Reading
    began: int
    end: int
    is_reachable: IsReachable
    next_step: int
    pause: int = 0  # between two steps (ns)
    steps: int = 0
    messages: int = 0
    alive: list[int] = field(default_factory=list)  # nodes that were not queried yet
    suspected: list[int] = field(default_factory=list)  # likewise; they are asked last
    unanswered: dict[int, list[int]] = field(default_factory=dict)  # the times of a node's queries
    answers: dict[int, Reading] = field(default_factory=dict)

    @property
    def since(self) -> int:
        """The version after which this read's queries ask for changes.

        This is the reader's own version, or 0 (all values) if the answers must be compared.
        """
        return 0 if self.level.agrees else self.own.version

    @property
    def missing(self) -> int:
        """The number of answers that are still needed."""
        if self.level.agrees:
            votes = Counter(map(_content, self.answers.values()))
            return self.needed - max(votes.values(), default=0)
        return self.needed - len(self.answers)

    @property
    def expected(self) -> list[int]:
        """The nodes that were queried and may still answer."""
        return [key for key in self.unanswered if self.is_reachable(key)]

    @property
    def deadline(self) -> int:
        """The time (ns) of the next step or of the timeout."""
        return min(self.next_step, self.end)

    def draw_peers(self, count: int, random: Random) -> list[int]:
        """Remove and return up to `count` random nodes that were not queried yet."""
        drawn: list[int] = []
        for pool in (self.alive, self.suspected):
            while pool and len(drawn) < count:
                index = int(random.random() * len(pool))
                pool[index], pool[-1] = pool[-1], pool[index]
                key = pool.pop()
                if self.is_reachable(key):
                    drawn.append(key)
        return drawn

    def outcome(self, number: int, now: int) -> Outcome:
        """Return the result of the read from the answers received so far."""
        answers = tuple(self.answers.values())
        met = self.missing <= 0
        result = max((self.own, *answers), key=lambda reading: reading.version)
        if self.level.agrees and met:
            agreed, _ = Counter(map(_content, answers)).most_common(1)[0]
            result = next(reading for reading in answers if _content(reading) == agreed)
        elif result is not self.own and not self.level.agrees:
            # The answer has only the changes. The other values are those of the reader's copy.
            levels = dict(self.own.levels) | dict(result.levels)
            times = {**self.own.times, **result.times}
            result = replace(result, levels=tuple(sorted(levels.items())), times=times)
        return Outcome(
            number, self.target, self.level, met, self.began, now, self.messages, answers, result
        )


def _content(reading: Reading) -> tuple[int, Levels]:
    return reading.version, reading.levels


class Reads(Receiver):
    """Runs the reads of one node, and answers the queries of others. All times are in ns."""

    def __init__(
        self, replica: Replica, outbox: Outbox, directory: Directory, random: Random
    ) -> None:
        self.outbox = outbox
        self.outcomes: list[Outcome] = []
        self.deadline = NEVER
        self._replica = replica
        self._directory = directory
        self._random = random
        # A random start keeps late answers to an earlier process from matching a new read.
        self._number = int(random.random() * NUMBER_END)
        self._reads: dict[int, Read] = {}
        self._retry_timer = RetryTimer()

    def start(self, target: int, level: Level, within: int, now: int, state: StateOf) -> int:
        """Start a quorum read of the node `target`'s values, and return the read's ID number.

        `within` is the timeout, and `state` returns the membership state for a node's key. The read
        may end at once. Raises `QueryError` if it cannot start.
        """
        replica = self._replica
        slot = replica.known(target)
        if slot is None:
            raise QueryError(
                f"origin {target:08x} is not known here; it has left, or has not been heard of yet"
            )
        if len(self._reads) >= MAX_READS:
            raise QueryError(f"{MAX_READS} reads are under way; try again when some have ended")
        states = {
            key: state(key)
            for key, version in zip(replica.values.keys, replica.versions, strict=True)
            if version and key != replica.key
        }
        needed = level.others(1 + sum(each != State.LEFT for each in states.values()))

        def is_reachable(key: int) -> bool:
            return state(key) < State.DEAD and self._directory.peer_of(key) is not None

        own = self._own_reading(slot, now)
        read = Read(target, level, needed, own, now, now + within, is_reachable, next_step=now)
        read.alive = [key for key in states if states[key] == State.ALIVE]
        read.suspected = [key for key in states if states[key] == State.SUSPECT]
        read.pause = self._retry_timer.delay
        number = self._next_number()
        self._reads[number] = read
        self._advance(number, read, now)
        return number

    def receive(self, message: Message, source: Peer, now: int) -> None:
        """Handle a query or an answer."""
        if isinstance(message, Query):
            self._on_query(message, source, now)
        elif isinstance(message, Answer):
            self._on_answer(message, now)

    def wake(self, now: int) -> None:
        """End the reads that have timed out, and continue those whose answers are late."""
        for number, read in list(self._reads.items()):
            if read.deadline <= now:
                self._advance(number, read, now)

    def _own_reading(self, slot: int, now: int) -> Reading:
        values = self._replica.values
        version = self._replica.versions[slot]
        sampled_at = now - values.age(slot, version, now)
        times = dict(enumerate(values.sampled(slot, version)))
        levels = values.changes(slot, 0, version)
        return Reading(self._replica.key, version, sampled_at, levels, times)

    def _next_number(self) -> int:
        while True:
            self._number = (self._number + 1) % NUMBER_END
            if self._number not in self._reads:
                return self._number

    def _on_query(self, query: Query, source: Peer, now: int) -> None:
        replica = self._replica
        values = replica.values
        version = age = changes_size = 0
        levels: Levels = ()
        slot = replica.known(query.target)
        if slot is not None:
            version = replica.versions[slot]
            age = encode_age(values.age(slot, version, now))
            changes_size = values.size_of_changes(slot, query.since, version)
            if version > query.since:
                levels = tuple(values.changes(slot, query.since, version))
        size = HEADER_BYTES + READ_NUMBER_BYTES + varint_size(version) + changes_size
        self.outbox.append((source, Answer(replica.key, query.number, version, age, levels, size)))

    def _on_answer(self, answer: Answer, now: int) -> None:
        read = self._reads.get(answer.number)
        if read is None or answer.sender not in read.unanswered:
            return  # late, duplicated or unsolicited
        query_times = read.unanswered.pop(answer.sender)
        read.messages += 1
        if len(query_times) == 1:  # after a retry the round trip is ambiguous (Karn's algorithm)
            self._retry_timer.add_round_trip(now - query_times[0])
        if answer.version:
            sampled_at = now - decode_age(answer.age)
            times = {metric: sampled_at for metric, _ in answer.levels}
            reading = Reading(answer.sender, answer.version, sampled_at, answer.levels, times)
            read.answers[answer.sender] = reading
        self._advance(answer.number, read, now)

    def _advance(self, number: int, read: Read, now: int) -> None:
        """Query more nodes if a read needs answers, and end the read if no progress is possible."""
        if read.missing > 0 and now < read.end:
            if now >= read.next_step:
                self._step(number, read, now)
            else:  # replace nodes whose answers were useless
                count = min(read.missing, MAX_PARALLEL_QUERIES) - len(read.expected)
                self._send_queries(number, read, read.draw_peers(count, self._random), now)
        if read.missing <= 0 or now >= read.end or not read.expected:
            del self._reads[number]
            self.outcomes.append(read.outcome(number, now))
        self.deadline = min((other.deadline for other in self._reads.values()), default=NEVER)

    def _step(self, number: int, read: Read, now: int) -> None:
        """Query the next batch of nodes.

        If all were queried, retry those that have not answered.
        """
        count = min(read.missing << read.steps, MAX_PARALLEL_QUERIES)
        keys = read.draw_peers(count, self._random)
        if not keys:
            silent = read.expected
            keys = self._random.sample(silent, min(len(silent), MAX_PARALLEL_QUERIES))
            read.pause *= 2
        read.steps = min(read.steps + 1, _MAX_DOUBLINGS)
        read.next_step = now + read.pause
        self._send_queries(number, read, keys, now)

    def _send_queries(self, number: int, read: Read, keys: Sequence[int], now: int) -> None:
        query = Query(self._replica.key, number, read.target, read.since)
        for key in keys:
            peer = self._directory.peer_of(key)
            if peer is not None:
                read.unanswered.setdefault(key, []).append(now)
                read.messages += 1
                self.outbox.append((peer, query))

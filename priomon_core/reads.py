"""Reading the state of a node through others.

A read asks as many nodes in parallel as its level needs, in random order and those first that are
held alive, and is over as soon as the level is met. Where nothing comes in time it asks others,
twice as many each time, so that it gets through although most are dead and nobody has noticed yet;
once everybody was asked it asks again whoever is silent, half as often each time. A node that knows
nothing of the target, that disagrees where agreement is wanted, or that is found dead before it
answers, is replaced at once. A read ends before its deadline only when its level is met, or when
every live node was asked and has answered.

Nothing here decides about clocks or sockets: the driver calls `wake` at the `deadline`, and drains
`outcomes`.

How long it waits for an answer before somebody else is asked is decided by what round trips took so
far, as in TCP (RFC 6298).
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from random import Random
from typing import Protocol

from priomon_core.config import NEVER
from priomon_core.errors import QueryError, SettingError
from priomon_core.messages import (
    HEADER_BYTES,
    READ_NUMBER_BYTES,
    Answer,
    Message,
    Query,
    State,
    decode_age,
    encode_age,
)
from priomon_core.replica import Replica
from priomon_core.strategy import Outbox, Peer, Receiver
from priomon_core.table import varint_size

NUMBER_END = 1 << (8 * READ_NUMBER_BYTES)
MAX_READS = 1024  # under way at a time
# Questions in one step, so that a read of everybody does not flood the reader's own socket.
MAX_PARALLEL_QUERIES = 64

Levels = tuple[tuple[int, int], ...]
StateOf = Callable[[int], State]
IsReachable = Callable[[int], bool]


class PeerLocator(Protocol):
    """Where origins live. An `AgentReplica` is one."""

    def peer_of(self, key: int) -> Peer | None:
        """Where datagrams for an origin go, None if nobody knows."""
        ...


@dataclass(frozen=True, slots=True)
class Reading:
    """What the node `key` holds of a read's target: a version, the time of its sample (ns of the
    reader's clock), and levels.

    The levels are those that changed after the version that the reader held, or all. `times` says
    of each metric when the sample was taken that its level comes from, as far as the reader can
    know (see replica.py).
    """

    key: int
    version: int
    sampled_at: int
    levels: Levels
    times: Mapping[int, int]


@dataclass(frozen=True, slots=True)
class Outcome:
    """How a read ended, from `began` to `ended` (ns). Unless the level was `met`, it is partial.

    `answers` are what other nodes hold, one each, in the order in which they came. `result` is the
    freshest of these and of what the reader held itself, or what was agreed upon, with all levels.
    `messages` were sent and received.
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


class Read:
    """One read under way. `own` is what the reader held when it began, with all levels; `needed`
    other nodes have to answer.

    `is_there` says whether a node (a key) can be expected to answer now: it has an address and is
    not held dead.
    """

    def __init__(
        self,
        target: int,
        level: Level,
        needed: int,
        own: Reading,
        began: int,
        end: int,
        is_there: IsReachable,
    ) -> None:
        self.target = target
        self.level = level
        self.own = own
        self.began = began
        self.end = end
        self.next_step = began
        self.pause = 0  # ns between two steps
        self.steps = 0
        self.messages = 0
        self.alive: list[int] = []  # whom it may still ask: held alive,
        self.suspected: list[int] = []  # and suspected, who come last
        self.unanswered: dict[int, list[int]] = {}  # when each was asked who has not answered
        self.is_reachable = is_there
        self.answers: dict[int, Reading] = {}
        self._needed = needed

    @property
    def since(self) -> int:
        """The version that the others are told: where they have to agree, all send all that they
        hold.
        """
        return 0 if self.level.agrees else self.own.version

    @property
    def missing(self) -> int:
        """How many answers are wanted yet."""
        if self.level.agrees:
            return self._needed - max(
                Counter(map(_content, self.answers.values())).values(), default=0
            )
        return self._needed - len(self.answers)

    @property
    def expected(self) -> list[int]:
        """The nodes that were asked and may still answer."""
        return [key for key in self.unanswered if self.is_reachable(key)]

    @property
    def deadline(self) -> int:
        """When there is something to do at the latest (ns)."""
        return min(self.next_step, self.end)

    def draw_peers(self, count: int, random: Random) -> list[int]:
        """Some of those who were not asked yet."""
        drawn: list[int] = []
        for pool in (self.alive, self.suspected):
            while pool and len(drawn) < count:
                at = int(random.random() * len(pool))
                pool[at], pool[-1] = pool[-1], pool[at]
                key = pool.pop()
                if self.is_reachable(key):
                    drawn.append(key)
        return drawn

    def outcome(self, number: int, now: int) -> Outcome:
        """How it ended."""
        answers = tuple(self.answers.values())
        met = self.missing <= 0
        result = max((self.own, *answers), key=lambda held: held.version)
        if self.level.agrees and met:
            content, _ = Counter(map(_content, answers)).most_common(1)[0]
            result = next(held for held in answers if _content(held) == content)
        elif result is not self.own and not self.level.agrees:
            levels = dict(self.own.levels) | dict(result.levels)
            result = replace(
                result,
                levels=tuple(sorted(levels.items())),
                times={**self.own.times, **result.times},
            )
        return Outcome(
            number, self.target, self.level, met, self.began, now, self.messages, answers, result
        )


def _content(held: Reading) -> tuple[int, Levels]:
    return held.version, held.levels


class Reads(Receiver):
    """The reads of one node, and its answers to those of others. Both go to `outbox`.

    `deadline` is when `wake` has something to do; `outcomes` collects how reads ended, for the
    driver to drain.
    """

    def __init__(
        self, replica: Replica, outbox: Outbox, finder: PeerLocator, random: Random
    ) -> None:
        self.outbox = outbox
        self.outcomes: list[Outcome] = []
        self.deadline = NEVER
        self._replica = replica
        self._finder = finder
        self._random = random
        # So that late answers to an earlier process are ignored.
        self._number = int(random.random() * NUMBER_END)
        self._reads: dict[int, Read] = {}
        self._patience = RetryTimer()

    def start(self, target: int, level: Level, within: int, now: int, state: StateOf) -> int:
        """Read the origin `target` (a key) within so many ns; returns the number of the read, whose
        outcome may be there already.

        `state` says for what a node is held. Raises `QueryError`.
        """
        replica, values = self._replica, self._replica.values
        slot = replica.known(target)
        if slot is None:
            raise QueryError(
                f"origin {target:08x} is not known here; it has left, or has not been heard of yet"
            )
        if len(self._reads) >= MAX_READS:
            raise QueryError(f"{MAX_READS} reads are under way; try again when some have ended")
        others = [
            key
            for key, version in zip(values.keys, replica.versions, strict=True)
            if version and key != replica.key
        ]
        states = {key: state(key) for key in others}
        needed = level.others(1 + sum(held != State.LEFT for held in states.values()))
        version = replica.versions[slot]
        times = dict(enumerate(values.sampled(slot, version)))
        own = Reading(
            replica.key,
            version,
            now - values.age(slot, version, now),
            values.changes(slot, 0, version),
            times,
        )
        find = self._finder.peer_of
        read = Read(
            target,
            level,
            needed,
            own,
            now,
            now + within,
            lambda key: state(key) < State.DEAD and find(key) is not None,
        )
        read.alive = [key for key in others if states[key] == State.ALIVE]
        read.suspected = [key for key in others if states[key] == State.SUSPECT]
        read.pause = self._patience.delay
        self._number = (self._number + 1) % NUMBER_END
        while self._number in self._reads:
            self._number = (self._number + 1) % NUMBER_END
        number = self._number
        self._reads[number] = read
        self._proceed(number, read, now)
        return number

    def receive(self, message: Message, source: Peer, now: int) -> None:
        """Serve a query, or take an answer."""
        if isinstance(message, Query):
            self._serve(message, source, now)
        elif isinstance(message, Answer):
            self._hear(message, now)

    def wake(self, now: int) -> None:
        """End the reads whose time is over, and go on with those whose answers are late."""
        for number, read in list(self._reads.items()):
            if read.deadline <= now:
                self._proceed(number, read, now)

    def _serve(self, query: Query, source: Peer, now: int) -> None:
        """Tell what this node holds."""
        replica, values = self._replica, self._replica.values
        slot = replica.known(query.target)
        version = 0 if slot is None else replica.versions[slot]
        age, size = 0, HEADER_BYTES + READ_NUMBER_BYTES + varint_size(version)
        levels: Levels = ()
        if slot is not None:
            levels = (
                tuple(values.changes(slot, query.since, version)) if version > query.since else ()
            )
            age = encode_age(values.age(slot, version, now))
            size += values.size_of_changes(slot, query.since, version)
        self.outbox.append((source, Answer(replica.key, query.number, version, age, levels, size)))

    def _hear(self, answer: Answer, now: int) -> None:
        """Take an answer, unless it is a second one, late, or from somebody who was not asked."""
        read = self._reads.get(answer.number)
        asked = None if read is None else read.unanswered.pop(answer.sender, None)
        if read is None or asked is None:
            return
        read.messages += 1
        if len(asked) == 1:  # else nobody knows which question this answers
            self._patience.add_round_trip(now - asked[0])
        if answer.version:
            sampled_at = now - decode_age(answer.age)
            times = dict.fromkeys(dict(answer.levels), sampled_at)
            read.answers[answer.sender] = Reading(
                answer.sender, answer.version, sampled_at, answer.levels, times
            )
        self._proceed(answer.number, read, now)

    def _proceed(self, number: int, read: Read, now: int) -> None:
        """End a read if nothing more can come of it, else ask whom there is to ask."""
        if read.missing > 0 and now < read.end:
            if now >= read.next_step:
                self._step(number, read, now)
            else:
                self._ask(
                    number,
                    read,
                    read.draw_peers(
                        min(read.missing, MAX_PARALLEL_QUERIES) - len(read.expected), self._random
                    ),
                    now,
                )
        if read.missing <= 0 or now >= read.end or not read.expected:
            del self._reads[number]
            self.outcomes.append(read.outcome(number, now))
        self.deadline = min((other.deadline for other in self._reads.values()), default=NEVER)

    def _step(self, number: int, read: Read, now: int) -> None:
        """Ask others, since too few have answered in time."""
        keys = read.draw_peers(min(read.missing << read.steps, MAX_PARALLEL_QUERIES), self._random)
        if not keys:
            keys = self._random.sample(read.expected, min(len(read.expected), MAX_PARALLEL_QUERIES))
            read.pause *= 2
        read.steps = min(read.steps + 1, 16)
        read.next_step = now + read.pause
        self._ask(number, read, keys, now)

    def _ask(self, number: int, read: Read, keys: Sequence[int], now: int) -> None:
        query = Query(self._replica.key, number, read.target, read.since)
        for key in keys:
            peer = self._finder.peer_of(key)
            if peer is not None:
                read.unanswered.setdefault(key, []).append(now)
                read.messages += 1
                self.outbox.append((peer, query))


INITIAL_RETRY_NS = 200_000_000  # ns, before anything was measured
MIN_RETRY_NS = 1_000_000  # ns


class RetryTimer:
    """`delay` (ns) is half above the mean round trip, and four times their mean deviation more.

    So where all take equally long, an answer of the second node asked still comes within two and a
    half round trips.
    """

    __slots__ = ("_deviation", "_mean", "delay")

    def __init__(self) -> None:
        self._mean = self._deviation = 0
        self.delay = INITIAL_RETRY_NS

    def add_round_trip(self, trip: int) -> None:
        """A round trip took so many ns."""
        if self._mean == 0:
            self._mean, self._deviation = trip, trip // 2
        else:
            self._deviation += (abs(trip - self._mean) - self._deviation) // 4
            self._mean += (trip - self._mean) // 8
        self.delay = max(MIN_RETRY_NS, self._mean * 3 // 2 + 4 * self._deviation)


COUNTED_LEVELS = ("from", "agree")
_WRITTEN = re.compile(r"(local|majority|all)|(from|agree)\(\s*(\d{1,6})\s*\)")


@dataclass(frozen=True, slots=True)
class Level:
    """`local`: what the reader holds itself. `from(n)`: n other nodes answered. `majority`, `all`:
    so many of the nodes that the reader knows and that have not left, dead ones and itself among
    them. `agree(n)`: n other nodes answered with the same version and values."""

    kind: str
    count: int = 0

    def __str__(self) -> str:
        return f"{self.kind}({self.count})" if self.kind in COUNTED_LEVELS else self.kind

    @property
    def agrees(self) -> bool:
        """Whether answers have to be equal."""
        return self.kind == "agree"

    def others(self, nodes: int) -> int:
        """How many nodes beside the reader have to answer of `nodes` in all.

        Raises `QueryError` if there are fewer.
        """
        wanted = {"local": 0, "majority": nodes // 2, "all": nodes - 1}.get(self.kind, self.count)
        if wanted >= nodes:
            raise QueryError(
                f"level {self}: expected at most {nodes - 1}, the other nodes that this one knows"
            )
        return wanted


def parse_level(text: str) -> Level:
    """Read a level. Raises `SettingError` for anything else."""
    found = _WRITTEN.fullmatch(text.strip())
    if found is None or (found[3] and not int(found[3])):
        raise SettingError(
            f"level {text!r}: expected local, from(n), majority, all or agree(n), with n from 1 on"
        )
    return Level(found[1]) if found[1] else Level(found[2], int(found[3]))

"""Keeps the history of all nodes beside a running agent, and answers questions about it.

What nodes publish is noted as it arrives: one open track for each node, and a finished block for it every five minutes. A value counts as
known until the next one, or until the node dies, leaves or falls silent.

The newest minutes are in memory, the rest is on disk. If the disk is full or hangs, the agent warns and goes on; blocks wait for an hour to
be written. Small machines start with a clock that is wrong by hours, so what is in memory is put right when the clock is.

*Gaps* are filled from a peer: what happened before this agent started, while it was cut off, and while its clock was wrong.

    GET /v1/history?tier=exact&before=UNIX

answers with the newest blocks of a tier that begin before a time: those of all nodes in one span. So an agent that lacks some time asks for
one span after the other, back to what it has. Agents with a data budget neither ask nor are asked. If no peer serves history, or its clock
differs, the gap stays after some tries.
"""

from __future__ import annotations

import asyncio
import sqlite3
import time
from base64 import b64decode, b64encode
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import suppress
from functools import partial
from itertools import groupby
from pathlib import Path
from random import sample
from typing import Any, TypeVar

from priomon_core.config import SECOND
from priomon_core.filter import Change
from priomon_core.identity import Address, Identity
from priomon_core.metrics import ABSENT
from priomon_node.agent import Agent
from priomon_node.history.archive import ADVICE, Archive, RepairedError
from priomon_node.history.blocks import (
    EXACT,
    TICK,
    TIERS,
    Block,
    Happening,
    NodeTrack,
    Span,
    Tier,
    TrackError,
    chart,
    declare,
    read_track,
    stretches,
)
from priomon_node.logs import EVENTS, UP, Log, sentence, told
from priomon_node.network.peers import Neighbours, neighbours
from priomon_node.waiting import Worker, beat
from priomon_node.web.view import Json

LONGEST_TRACK = 16_384  # bytes; a node that publishes more in five minutes has the rest left out
ROUNDS = 10  # that news may take to get here
SPAN = EXACT.span * SECOND

LOOK = 5.0  # seconds between two looks whether the agent is cut off
WRITE = 30.0  # seconds between two looks for finished blocks
PATIENCE = 10.0  # seconds for the disk
WAITING = 3600  # seconds that blocks wait for a disk that fails
MOST_EVENTS = 1000  # that wait to be written
SHOWN = 600.0  # seconds for which people are told of a problem that is over at once
SAME = 30.0  # seconds by which the times differ that two agents note for one event; as many as their clocks may
TOGETHER = 60.0  # seconds within which the same happens to several nodes at once
MOST_TOLD = 2000  # events of all nodes in an answer
SEVERAL = {kind.past: kind.several for kind in EVENTS.values() if kind.several} | {"started": UP.several}  # what happened to several nodes
STARTS = ("started", "joined", "restarted", "returned")  # what a node notes of its start, and what others do
ARRIVING = 60 * SECOND  # after it met the first node, in which the agent gets to know those that were there before

Result = TypeVar("Result")

UNNOTICED = 60.0  # seconds that an agent may have been cut off before it knows
LONGEST = 30 * 86_400  # seconds of the past that a new agent asks for
PAUSE = 0.5  # seconds between two requests
AGAIN = (60.0, 600.0, 3600.0)  # seconds until others are asked again if nobody has answered, or the clocks differ
CHOICE = 5  # living nodes of which those are asked that have run longest
LONGEST_TEXT = 200  # characters about an event
APART = 30.0  # seconds by which clocks may differ


class Recorder:
    """Notes the publications of all nodes that `agent` knows, itself among them. `clock` tells Unix time in ns."""

    def __init__(self, agent: Agent, clock: Callable[[], int] = time.time_ns) -> None:
        self._agent = agent
        self._clock = clock
        self._tracks: dict[str, NodeTrack] = {}
        self._start = clock() // SPAN * SPAN
        self._ahead = clock() - agent.now_ns()
        self.times_set = 0
        """How often somebody has set the clock. The open blocks move along; peers have the time before them."""
        self.finished: list[Block] = []
        """Blocks that will not change any more; their reader removes them."""
        holdings = agent.replica.holdings
        for slot, version in enumerate(agent.replica.versions):
            times = holdings.sampled(slot, version)
            for metric, level in holdings.changes(slot, 0, version):
                self._note(slot, [(metric, level)], times[metric])
        holdings.recorder = self._note

    def open(self, node: str) -> list[Block]:
        """The block of a node that is being written, if there is one."""
        track = self._tracks.get(node)
        return [] if track is None else [self._block(node, track, track.data)]

    def unwritten(self) -> list[Block]:
        """All blocks that are not on disk; those that are being written end now."""
        return self.finished + [self._block(node, track, track.until(self._now())) for node, track in self._tracks.items()]

    def end(self, node: str) -> None:
        """From now on nothing is known of a node."""
        if (track := self._tracks.get(node)) is not None:
            track.end(self._now())

    def turn(self) -> None:
        """Finish the blocks if their time is over; what is known goes on in new ones."""
        now = self._clock()
        before, self._ahead = self._ahead, now - self._agent.now_ns()
        if abs(self._ahead - before) > APART * SECOND:
            self._move(self._ahead - before)
        if not 0 <= now - self._start < SPAN:
            self._begin(now // SPAN * SPAN)

    def _begin(self, start: int) -> None:
        """Finish the blocks, and begin those of the span at `start` (Unix ns)."""
        former = self._tracks
        self._finish()
        self._start = start
        for node, track in former.items():
            if (identity := self._heard(node)) is not None:
                self._tracks[node] = begun = NodeTrack(identity.metrics)
                for metric, channel in enumerate(track.channels(identity.metrics)):
                    begun.put(0, metric, None if channel is None else track.levels[channel])

    def _move(self, jump: int) -> None:
        """Note the open blocks again after the clock has jumped (ns). They may lie in two spans now."""
        self.times_set += 1
        span, offset = divmod(self._start + jump, SPAN)
        self._start, self.finished = span * SPAN, []
        is_over = self._clock() >= self._start + SPAN
        for node, track in self._tracks.items():
            first, second = NodeTrack(track.metrics), NodeTrack(track.metrics)
            for at, channel, level in read_track(bytes(track.data), len(track.levels), EXACT.ticks):
                if (moved := at + offset // TICK) < EXACT.ticks:
                    first.put(moved, channel, level)
                second.put(moved - EXACT.ticks, channel, level)
            if is_over and first.data:
                self.finished.append(self._block(node, first, first.data))
            self._tracks[node] = second if is_over else first
        if is_over:
            self._start += SPAN

    def close(self) -> None:
        """Finish all blocks: nothing more will be known."""
        for track in self._tracks.values():
            track.end(self._now())
        self._finish()

    def _note(self, slot: int, changes: Sequence[Change], sampled_at: int) -> None:
        self.turn()
        agent = self._agent
        identity = agent.replica.holdings.identity(slot)
        track = self._tracks.get(identity.name)
        if track is None:
            track = self._tracks[identity.name] = NodeTrack(identity.metrics)
        at = self._now() - (agent.now_ns() - sampled_at) // TICK
        if (metrics := identity.metrics) is not track.metrics:  # the node has declared others since the track began
            channels = track.channels(metrics)
            for gone in {*range(len(track.levels))} - {*channels}:
                track.put(at, gone, None)
            changes = [(channel, level) for metric, level in changes if (channel := channels[metric]) is not None]
        if len(track.data) < LONGEST_TRACK:
            for channel, level in changes:
                track.put(at, channel, None if level >= ABSENT else level)

    def _now(self) -> int:
        """Ticks since the span began."""
        return min((self._clock() - self._start) // TICK, EXACT.ticks)

    def _finish(self) -> None:
        self.finished += [self._block(node, track, track.data) for node, track in self._tracks.items() if track.data]
        self._tracks = {}

    def _block(self, node: str, track: NodeTrack, data: bytes | bytearray) -> Block:
        return Block(EXACT, self._start // SECOND, node, declare(track.metrics), bytes(data))

    def _heard(self, node: str) -> Identity | None:
        """The identity of a node that published lately, as every living one does."""
        holdings = self._agent.replica.holdings
        identity = holdings.current(node)
        slot = None if identity is None else holdings.find(identity.key)
        if identity is None or slot is None:
            return None
        silence = min(metric.longest_silence for metric in identity.metrics) * SECOND
        return identity if self._agent.now_ns() - holdings.published[slot] < 2 * silence + ROUNDS * self._agent.period else None


def told_once(events: Iterable[Happening]) -> Iterator[Happening]:
    """The events of a node in order of time. One that a peer noted too, whose history this agent has taken, is told once."""
    said, until = "", 0.0
    for event in sorted(events, key=lambda event: event.at):
        what = "start" if event.kind in STARTS else event.text if event.kind == "alert" else event.kind
        if what != said or event.at > until:
            yield event
        said, until = what, event.at + SAME


def grouped(events: Iterable[Happening]) -> Iterator[Json]:
    """The events of all nodes in order of time as {unix_seconds, kind, nodes, text}.

    What happens to several nodes within a minute is told once, but nothing is told before what the same node did earlier. `text` goes on
    after their names.
    """
    by_node = groupby(sorted(events, key=lambda event: event.node), lambda event: event.node)
    found: dict[str, Json] = {}  # the last one of each kind
    last: dict[str, float] = {}  # from when the last one of each node is told
    for event in sorted([event for _, each in by_node for event in told_once(each)], key=lambda event: event.at):
        several = SEVERAL.get(event.kind, event.text)
        before = found.get(several)
        is_next = before is not None and event.at - before["unix_seconds"] < TOGETHER and event.node not in before["nodes"]
        if before is not None and is_next and last.get(event.node, 0.0) <= before["unix_seconds"]:
            last[event.node] = before["unix_seconds"]
            before["nodes"].append(event.node)
            before["text"] = several
            continue
        if before is not None:
            yield before
        name, text = event.node, event.text
        last[name] = event.at
        begins = text.removeprefix("over: ").startswith(f"{name} ")
        for named in [f"{name} "] if begins else [f" of {name}", f", as {name} finds"]:  # the latter of metrics, see `Conditions`
            text = text.replace(named, "", 1)
        found[several] = {"unix_seconds": event.at, "kind": event.kind, "nodes": [event.node], "text": text}
    yield from found.values()


class History:
    """The history in `folder`, of at most `megabytes`."""

    def __init__(self, folder: Path, megabytes: float, log: Log, clock: Callable[[], int] = time.time_ns) -> None:
        self.problem: str | None = None
        """Why it cannot be written or read now."""
        self._advice = ""
        self._repaired: list[RepairedError] = []  # what nobody was told of yet
        self._told_until = 0.0  # Unix time, if the problem may be over before
        self._archive = Archive(folder / "history.db", round(megabytes * 1e6))
        self._log = log
        self._clock = clock
        self._worker = Worker()
        self._turn = asyncio.Lock()
        self._noted: list[Happening] = []  # events that are not on disk, with their times by the clock of the agent
        self._first_met: int | None = None  # when the agent met the first other node (ns); its network may come late
        self._recorder: Recorder
        self._agent: Agent

    def begin(self, agent: Agent) -> None:
        """Note from now on what the nodes publish that `agent` knows, and what happens to them."""
        self._agent, self._recorder = agent, Recorder(agent, self._clock)
        self._note(agent.identity.name, "started", UP.one)
        self._log.listeners.append(self._hear)

    async def keep(self) -> None:
        while True:
            await beat(WRITE)
            await asyncio.shield(self.write())  # whoever ends this has to wait until the disk is free

    async def write(self) -> None:
        """Write what is finished, and see to it that the file is still there."""
        self._recorder.turn()
        if self._recorder.finished:
            await self._save()
        else:
            await self._call(self._archive.look)

    async def close(self) -> None:
        """Write everything, and let go of the file."""
        self._recorder.close()
        await self._save()
        with suppress(OSError, sqlite3.Error):
            await self._worker.call(self._archive.close)

    async def answer(self, node: str, since: float, until: float, points: int, only: str | None = None) -> Json:
        """What is known of a node from `since` to `until` (Unix seconds), in at most so many points, of `only` one metric or all.

        {node, times, metrics, events}: `times` and `metrics` are as in `chart`, `events` are {unix_seconds, kind, text}.
        """

        def found(blocks: Iterable[Block], events: Iterable[Happening]) -> Json:
            happened = [{"unix_seconds": event.at, "kind": event.kind, "text": event.text} for event in told_once(events)]
            return {"node": node, **chart(blocks, since, until, points, only), "events": happened}

        newest, events = self._newest(node), [event for event in self._events() if event.node == node and since <= event.at < until]

        def read() -> Json:
            blocks, happened = self._archive.read(node, since, until)
            return found([*blocks, *newest], [*happened, *events])

        return await self._call(read) or found(newest, events)

    async def events(self, since: float, until: float) -> Json:
        """What happened to all nodes from `since` to `until` (Unix seconds).

        {events, since_unix_seconds}, see `grouped`. The latter is later than `since` if nothing is known of the time before, or if so much
        happened that earlier events are left out.
        """
        newest = self._events()
        kept, begin = await self._call(lambda: self._archive.events(since, until, MOST_TOLD)) or ([], None)
        begin = min([until, *(event.at for event in newest)]) if begin is None else begin
        found = grouped([*kept, *(event for event in newest if since <= event.at < until)])
        return {"events": sorted(found, key=lambda event: float(event["unix_seconds"])), "since_unix_seconds": max(since, begin)}

    async def series(self, node: str, metric: str, since: float, until: float) -> list[tuple[float, float]]:
        """The values of a metric from `since` to `until` (Unix seconds), as (time from which it holds, value)."""
        newest = self._newest(node)

        def read(blocks: Iterable[Block]) -> list[tuple[float, float]]:
            found = [stretch for block in blocks for stretch in stretches(block).get(metric, ())]
            return sorted((max(begin, since), mean) for begin, end, _, mean, _ in found if begin < until and end > since)

        return (await self._call(lambda: read(self._archive.read(node, since, until)[0])) or []) + read(newest)

    def now(self) -> float:
        """Unix time in seconds."""
        return self._clock() / SECOND

    @property
    def times_set(self) -> int:
        """How often somebody has set the clock while the agent ran."""
        return self._recorder.times_set

    async def newest(self) -> int | None:
        """When the newest blocks on disk begin."""
        return await self._call(partial(self._archive.newest, self.now()))

    async def span(self, tier: Tier, before: float) -> Span | None:
        """The newest span that begins before a time, as in `Archive.span`, with what is not on disk yet."""
        newest, events = self._recorder.unwritten() if tier is EXACT else [], self._events()
        kept = await self._call(lambda: self._archive.span(tier, before)) or Span(0, [], [])
        start = max((block.start for block in (*kept.blocks, *newest) if block.start < before), default=None)
        if start is None:
            return None
        if kept.start != start:
            kept = Span(start, [], [])
        blocks = [block for block in newest if block.start == start]
        return Span(start, kept.blocks + blocks, kept.events + [event for event in events if start <= event.at < start + tier.span])

    async def for_peer(self, tier: Tier, before: float) -> Json:
        """The same for a peer that has a gap, see `packed`."""
        return packed(await self.span(tier, before), self.now())

    async def add(self, blocks: Sequence[Block], events: Sequence[Happening]) -> bool:
        """Add what a peer knows. Returns whether there is room for more."""

        def save() -> bool:
            self._archive.save(blocks, events, self.now())
            return self._archive.has_room

        return bool(await self._call(save))

    def status(self) -> Json:
        """{bytes, problem, advice}: the size on disk, why history is not kept now, or None, and what to do or what was done."""
        return {"bytes": self._archive.size, "problem": self.problem, "advice": self._advice}

    def complaints(self) -> Iterator[str]:
        """A sentence about what is wrong with it, if anything is."""
        if self.problem is not None:
            yield f"The history fails: {self.problem} ({self._archive.file}). {self._advice[:1].upper()}{self._advice[1:]}."

    def _newest(self, node: str) -> list[Block]:
        """What is not on disk yet."""
        self._recorder.turn()
        return [block for block in self._recorder.finished if block.node == node] + self._recorder.open(node)

    def _hear(self, kind: str, /, **fields: Any) -> None:
        """Take a report of the agent."""
        if kind == "node joined" and self._was_there(fields["name"]):
            return
        if kind in ("node died", "node left"):
            self._recorder.end(fields["name"])
        if past := (how := told(kind, fields)).past:
            is_known = how.one and kind != "alert fires"  # which says more
            self._note(fields["name"], past, how.one if is_known else sentence(kind, fields))

    def _was_there(self, node: str) -> bool:
        """Whether a node that this agent has just met was there before it.

        Generations are the times of starts (Unix ms). One in the future says only that a clock is wrong.
        """
        agent, now = self._agent, self._agent.now_ns()
        if self._first_met is None:
            self._first_met = now
        known, started = agent.replica.holdings.current(node), self.now() - (now - agent.started_ns) / SECOND
        is_younger = known is not None and started < known.generation / 1000 <= self.now() + APART
        return now - self._first_met < ARRIVING and not is_younger

    def _note(self, node: str, kind: str, text: str) -> None:
        if len(self._noted) < MOST_EVENTS:
            self._noted.append(Happening(self._agent.now_ns() / SECOND, node, kind, text))

    def _events(self) -> list[Happening]:
        """What is not on disk yet, by the clock as it goes now."""
        ahead = self.now() - self._agent.now_ns() / SECOND
        return [event._replace(at=round(event.at + ahead, 3)) for event in self._noted]

    async def _save(self) -> None:
        blocks, events, now = [*self._recorder.finished], self._events(), self.now()

        def save() -> bool:
            self._archive.save(blocks, events, now)
            return True

        if await self._call(save):
            del self._recorder.finished[: len(blocks)], self._noted[: len(events)]
            if self.problem is not None and self.now() >= self._told_until:
                self._log.info("history works again")
                self.problem = None
        else:
            self._recorder.finished = [block for block in self._recorder.finished if block.start > now - WAITING]
            self._noted = self._noted[sum(event.at <= now - WAITING for event in events) :]

    async def _call(self, work: Callable[[], Result]) -> Result | None:
        """What `work` returns beside the event loop, or None if the disk fails."""

        def repair() -> Result:
            try:
                return work()
            except RepairedError as error:  # which may have taken so long that nobody waits any more
                self._repaired.append(error)
                return work()

        try:
            async with asyncio.timeout(PATIENCE), self._turn:
                return await self._worker.call(repair)
        except Exception as error:  # whatever is wrong with the history, the agent goes on
            self._fail(error)
            return None
        finally:
            while self._repaired:
                self._fail(self._repaired.pop(0))
                self._told_until = self.now() + SHOWN

    def _fail(self, error: Exception) -> None:
        reason = str(error) or f"no answer within {PATIENCE:g} s"
        if reason != self.problem:
            advice = ADVICE.get(getattr(error, "sqlite_errorcode", 0), "trying again; everything else goes on")
            self._advice = getattr(error, "advice", advice)
            self._log.warning("history fails", file=self._archive.file, reason=reason, advice=self._advice)
        self.problem = reason


def packed(span: Span | None, now: float) -> Json:
    """A span as JSON; `start` is null if there is none."""
    start, blocks, events = span or (None, [], [])
    metrics = [*dict.fromkeys(block.metrics for block in blocks)]
    rows = [[block.node, metrics.index(block.metrics), b64encode(block.track).decode()] for block in blocks]
    return {"unix_seconds": now, "start": start, "metrics": metrics, "blocks": rows, "events": events}


def unpacked(answer: Json, tier: Tier, before: float, now: float) -> Span | None:
    """The span that a peer sent. Raises `TrackError` if anything in it is not as it should be."""
    try:
        if not abs(answer["unix_seconds"] - now) <= APART:
            raise TrackError("its clock differs")
        if (start := answer["start"]) is None:
            return None
        if not (isinstance(start, int) and 0 <= start < before and start == tier.begin(start)):
            raise TrackError(f"no span begins at {start}")
        blocks = []
        for node, number, track in answer["blocks"]:
            name = Identity(node, 1, Address("", 1)).name
            block = Block(tier, start, name, answer["metrics"][number], b64decode(track))
            block.changes()  # which must make sense
            blocks.append(block)
        events = []
        for at, node, kind, text in answer["events"]:
            if not (start <= at < start + tier.span and len(text) <= LONGEST_TEXT and f"{node}{kind}{text}".isprintable()):
                raise TrackError("an event that cannot be")
            events.append(Happening(float(at), node, kind, text))
    except (ArithmeticError, AttributeError, LookupError, TypeError, ValueError) as error:
        raise TrackError(f"not what an agent sends: {error}") from None
    return Span(start, blocks, events)


class Gaps:
    """Asks living peers for what `history` lacks."""

    def __init__(self, agent: Agent, history: History, neighbours: Neighbours, log: Log) -> None:
        self._agent = agent
        self._history = history
        self._neighbours = neighbours
        self._log = log
        self._worker = Worker()

    async def fill(self) -> None:
        """Ask at the start, and whenever the agent was cut off."""
        since = await self._history.newest() or self._history.now() - LONGEST
        while True:
            while self._agent.alone or self._agent.identity.budget or not self._peers():
                await beat(LOOK)
            times_set = self._history.times_set
            for pause in AGAIN:
                now = self._history.now()  # a clock that was wrong may be right by now
                if await self._ask_for(since, now, EXACT.begin(now) + EXACT.span):
                    break
                await asyncio.sleep(pause)
            while not self._agent.alone and self._history.times_set == times_set:
                await beat(LOOK)
            since = self._history.now() - UNNOTICED
            if self._history.times_set != times_set:
                since = await self._history.newest() or since

    async def _ask_for(self, since: float, until: float, before: float) -> bool:
        """Ask one peer for the spans of a gap that begin before a time, and another if the first is no use. False if none answers."""
        for url in self._peers()[:2]:
            try:
                spans = sum([await self._walk(url, tier, since, until, before) for tier in TIERS[:2]])
            except Exception as error:  # whatever a peer sends, this agent goes on
                self._log.debug("no history from peer", peer=url, reason=str(error))
                continue
            if spans:
                self._log.info("history filled", peer=url, spans=spans)
            return True
        return False

    async def _walk(self, url: str, tier: Tier, since: float, until: float, before: float) -> int:
        """Take one span after the other, back to `since`. Returns how many there were."""
        for count in range(LONGEST // tier.span):
            span = await self._worker.call(partial(self._fetch, url, tier, before))
            if span is None or span.start + tier.span <= since:
                return count
            if not await self._history.add(span.blocks, [event for event in span.events if since <= event.at < until]):
                return count
            before = span.start
            await asyncio.sleep(PAUSE)
        return count

    def _fetch(self, url: str, tier: Tier, before: float) -> Span | None:
        """The newest span before a time that a peer has; may block."""
        answer = self._neighbours.ask(url, f"/v1/history?tier={tier.name}&before={before}", "blocks")
        return unpacked(answer, tier, before, self._history.now())

    def _peers(self) -> list[str]:
        """Where some living nodes answer, those first that have run longest."""
        living = [identity for identity in neighbours(self._agent) if not identity.budget]
        some = sorted(sample(living, min(CHOICE, len(living))), key=lambda identity: identity.generation)
        return [url for identity in some if (url := self._neighbours.url_of(identity))]

"""Server-sent events over HTTP, to clients that may stall or go without a word. Browsers get them
compressed.

Nobody waits for a reader. Each has a queue with a limit and is dropped when that is full: holding
events back would harm the other readers, and leaving some out would give a false picture.

When there are as many streams as there may be, a new one takes the place of the oldest. Its page
opens another one, so that everybody sees something, if not all the time.
"""

from __future__ import annotations

import asyncio
import json
import zlib
from collections.abc import AsyncGenerator, Callable
from contextlib import aclosing, suppress
from typing import Any

from starlette.datastructures import Headers
from starlette.responses import Response
from starlette.types import Receive, Scope, Send

from priomon_node.web.server import SHUTDOWN_GRACE_SECONDS, connection_limit, wait_for_turn

Event = tuple[int, str, str]  # number since the start, kind, fields as JSON

HEARTBEAT_SECONDS = 15.0  # seconds without an event until a stream sends a comment
UPDATE_INTERVAL_SECONDS = 1.0  # seconds between two pieces of news
GZIP_OPTIONS = (1, zlib.DEFLATED, 16 + 12, 5)  # quick, and 32 kB of memory for each client


OPEN_STREAMS: list[Stream] = []
"""Those that are open in this process, the oldest first."""


class Subscription(asyncio.Queue[Event]):
    """The events for one reader.

    `ended` is set when no more will come: the source was closed, or the reader was dropped.
    """

    def __init__(self, limit: int, ended: asyncio.Event | None) -> None:
        super().__init__(limit)
        self.ended = ended or asyncio.Event()


class EventSource:
    """Publishes events to its subscriptions, each of which holds up to `limit` events."""

    def __init__(self, limit: int = 256) -> None:
        self._limit = limit
        self._listeners: set[Subscription] = set()
        self._published = 0
        self._dropped = 0

    def publish(self, kind: str, /, **fields: Any) -> None:
        """Send an event to all readers; returns at once.

        Fields that JSON cannot hold become text.
        """
        self._published += 1
        if not self._listeners:
            return
        event = (self._published, kind, json.dumps(fields, default=str))
        for listener in [listener for listener in self._listeners if listener.full()]:
            self._dropped += 1
            self.unsubscribe(listener)
        for listener in self._listeners:
            listener.put_nowait(event)

    def subscribe(self, ended: asyncio.Event | None = None) -> Subscription:
        """Receive what is published from now on."""
        subscription = Subscription(self._limit, ended)
        self._listeners.add(subscription)
        return subscription

    def unsubscribe(self, subscription: Subscription) -> None:
        """End a subscription; ending it twice is no error."""
        self._listeners.discard(subscription)
        subscription.ended.set()

    def close(self) -> None:
        """End all subscriptions."""
        for listener in list(self._listeners):
            self.unsubscribe(listener)

    def counters(self) -> dict[str, int]:
        """For the agent's counters: events that wait now, and readers dropped since the start."""
        return {
            "events_waiting": sum(listener.qsize() for listener in self._listeners),
            "event_readers_dropped": self._dropped,
        }


class Stream(Response):
    """Events as `texts`, until the client disconnects, `ended` is set, or the client's credentials
    expire or are revoked.
    """

    media_type = "text/event-stream"

    def __init__(self, texts: AsyncGenerator[str, None], ended: asyncio.Event) -> None:
        # Or nginx would collect what it passes on.
        super().__init__(headers={"cache-control": "no-store", "x-accel-buffering": "no"})
        del self.headers["content-length"]
        self._texts = texts
        self._ended = ended
        self._replaced = asyncio.Event()
        self._gzip: Any = None

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        is_revoked = scope.get("is_revoked", lambda: False)

        async def gone() -> None:
            while (await receive())["type"] != "http.disconnect":
                pass

        async def tell() -> None:
            async with aclosing(self._texts):
                async for text in self._texts:
                    if is_revoked():
                        return
                    await send(
                        {
                            "type": "http.response.body",
                            "body": self._pack(text, zlib.Z_SYNC_FLUSH),
                            "more_body": True,
                        }
                    )

        if "gzip" in Headers(scope=scope).get("accept-encoding", ""):
            self.headers["content-encoding"] = "gzip"
            self._gzip = zlib.compressobj(*GZIP_OPTIONS)
        await send({"type": "http.response.start", "status": 200, "headers": self.raw_headers})
        if scope.get("method") == "HEAD":
            await send({"type": "http.response.body"})
            return
        if len(OPEN_STREAMS) >= connection_limit() // 2:
            OPEN_STREAMS.pop(0)._replaced.set()
        OPEN_STREAMS.append(self)
        # A client that does not read blocks the sending for ever, so the stream must be able to end
        # without it.
        tasks = {
            asyncio.ensure_future(each)
            for each in (tell(), gone(), self._ended.wait(), self._replaced.wait())
        }
        try:
            await asyncio.wait(
                tasks, timeout=scope.get("most_seconds"), return_when=asyncio.FIRST_COMPLETED
            )
        finally:
            if self in OPEN_STREAMS:
                OPEN_STREAMS.remove(self)
            for task in tasks:
                task.cancel()
            await asyncio.wait(tasks)
        with suppress(TimeoutError):
            async with asyncio.timeout(SHUTDOWN_GRACE_SECONDS):
                await send({"type": "http.response.body", "body": self._pack("", zlib.Z_FINISH)})

    def _pack(self, text: str, flush: int) -> bytes:
        return (
            text.encode()
            if self._gzip is None
            else self._gzip.compress(text.encode()) + self._gzip.flush(flush)
        )


def event_stream(events: EventSource) -> Stream:
    """What `events` publishes from now on, and comments that break long silences.

    A reader that is too slow is dropped.
    """
    ended = asyncio.Event()

    async def texts() -> AsyncGenerator[str, None]:
        subscription = events.subscribe(ended)
        try:
            yield ": connected\n\n"
            while True:
                try:
                    number, kind, fields = await asyncio.wait_for(
                        subscription.get(), HEARTBEAT_SECONDS
                    )
                    yield f"id: {number}\nevent: {kind}\ndata: {fields}\n\n"
                except TimeoutError:
                    yield ": alive\n\n"
        finally:
            events.unsubscribe(subscription)

    return Stream(texts(), ended)


async def live_updates(
    look: Callable[[int], tuple[int, dict[str, Any]]],
) -> AsyncGenerator[str, None]:
    """An event `live_updates` with what `look` finds, at once and then every second. A slow reader
    gets it less often.

    `look` is given what it returned before, 0 at first, and returns that and the news.
    """
    turn = 0
    while True:
        await wait_for_turn()
        turn, found = look(turn)
        yield f"event: news\ndata: {json.dumps(found, separators=(',', ':'))}\n\n"
        await asyncio.sleep(UPDATE_INTERVAL_SECONDS)

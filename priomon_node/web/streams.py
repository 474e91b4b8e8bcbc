"""Server-sent events for clients that may stall or vanish. Browsers get them compressed.

At the limit on streams, a new stream replaces the oldest one. The affected page reconnects, so
every viewer gets updates at least part of the time.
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

from priomon_node.web.event_source import EventSource
from priomon_node.web.server import SHUTDOWN_GRACE_SECONDS, connection_limit, wait_for_turn

KEEPALIVE_SECONDS = 10.0  # an idle stream sends a comment this often, or ends if it was revoked
UPDATE_INTERVAL_SECONDS = 1.0
GZIP_OPTIONS = (1, zlib.DEFLATED, 16 + 12, 5)  # fast, and only 32 kB per client


OPEN_STREAMS: list[Stream] = []
"""All open streams of this process, oldest first."""


class Stream(Response):
    """A response that streams the strings in `texts` as server-sent events.

    The stream ends when the client disconnects, `ended` is set, or the client's credentials expire
    or are revoked.
    """

    media_type = "text/event-stream"

    def __init__(self, texts: AsyncGenerator[str, None], ended: asyncio.Event) -> None:
        # X-Accel-Buffering stops nginx from buffering the stream.
        super().__init__(headers={"cache-control": "no-store", "x-accel-buffering": "no"})
        del self.headers["content-length"]
        self._texts = texts
        self._ended = ended
        self._replaced = asyncio.Event()
        self._gzip: Any = None

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        is_revoked = scope.get("is_revoked", lambda: False)

        async def wait_for_disconnect() -> None:
            while (await receive())["type"] != "http.disconnect":
                pass

        async def send_events() -> None:
            async with aclosing(self._texts):
                async for text in self._texts:
                    if is_revoked():
                        return
                    body = self._encode(text, zlib.Z_SYNC_FLUSH)
                    await send({"type": "http.response.body", "body": body, "more_body": True})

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
        # Sending blocks forever if the client stops reading, so it runs as a task that can be
        # cancelled.
        steps = send_events(), wait_for_disconnect(), self._ended.wait(), self._replaced.wait()
        tasks = {asyncio.ensure_future(step) for step in steps}
        try:
            await asyncio.wait(
                tasks, timeout=scope.get("max_stream_seconds"), return_when=asyncio.FIRST_COMPLETED
            )
        finally:
            if self in OPEN_STREAMS:
                OPEN_STREAMS.remove(self)
            for task in tasks:
                task.cancel()
            await asyncio.wait(tasks)
        with suppress(TimeoutError):
            async with asyncio.timeout(SHUTDOWN_GRACE_SECONDS):
                await send({"type": "http.response.body", "body": self._encode("", zlib.Z_FINISH)})

    def _encode(self, text: str, flush: int) -> bytes:
        data = text.encode()
        return data if self._gzip is None else self._gzip.compress(data) + self._gzip.flush(flush)


def event_stream(events: EventSource) -> Stream:
    """Stream all future events, with heartbeat comments in between. Slow clients are dropped."""
    ended = asyncio.Event()

    async def texts() -> AsyncGenerator[str, None]:
        subscription = events.subscribe(ended)
        try:
            yield ": connected\n\n"
            while True:
                try:
                    async with asyncio.timeout(KEEPALIVE_SECONDS):
                        number, kind, fields = await subscription.get()
                    yield f"id: {number}\nevent: {kind}\ndata: {fields}\n\n"
                except TimeoutError:
                    yield ": alive\n\n"
        finally:
            events.unsubscribe(subscription)

    return Stream(texts(), ended)


async def live_updates(
    poll: Callable[[int], tuple[int, dict[str, Any]]],
) -> AsyncGenerator[str, None]:
    """Yield an event named `news` immediately, then every second, or less often for a slow client.

    `poll` takes the revision from its previous call (0 at first), and returns the new revision and
    the changes since the previous one.
    """
    revision = 0
    while True:
        await wait_for_turn()
        revision, changes = poll(revision)
        yield f"event: news\ndata: {json.dumps(changes, separators=(',', ':'))}\n\n"
        await asyncio.sleep(UPDATE_INTERVAL_SECONDS)

"""A response for bodies that grow with the cluster, such as /metrics."""

from __future__ import annotations

import asyncio
from collections.abc import Iterator

from starlette.responses import Response
from starlette.types import Receive, Scope, Send

BUFFER_BYTES = 1 << 20


class ChunkedResponse(Response):
    """A response that sends its body while `chunks` produces it, so it is never all in memory.

    A body that fits in the buffer is sent as an ordinary response, with a Content-Length.
    """

    def __init__(self, chunks: Iterator[bytes], content_type: str) -> None:
        super().__init__(headers={"content-type": content_type})
        del self.headers["content-length"]
        self._chunks = chunks

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        body, may_have_more = await self._fill_buffer()
        if not may_have_more:
            self.headers["content-length"] = str(len(body))
        await send({"type": "http.response.start", "status": 200, "headers": self.raw_headers})
        while may_have_more:
            await send({"type": "http.response.body", "body": body, "more_body": True})
            body, may_have_more = await self._fill_buffer()
        await send({"type": "http.response.body", "body": body})

    async def _fill_buffer(self) -> tuple[bytes, bool]:
        """Return the next part of the body, and whether it has filled the buffer."""
        buffer = bytearray()
        for chunk in self._chunks:
            buffer += chunk
            await asyncio.sleep(0)  # let the event loop answer probes
            if len(buffer) >= BUFFER_BYTES:
                return bytes(buffer), True
        return bytes(buffer), False

"""Serves a wheel of the agent's own release to the holders of an open invitation."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from dataclasses import dataclass, field
from hashlib import sha256

from starlette.exceptions import HTTPException
from starlette.requests import Request
from starlette.responses import Response

from priomon_core.errors import PriomonError
from priomon_core.state.identity import Address
from priomon_node.network.invitations import Invitations
from priomon_node.runtime.concurrency import DiskWorker
from priomon_node.runtime.types import Json
from priomon_node.web.chunked import BUFFER_BYTES, ChunkedResponse
from priomon_node.web.endpoints import endpoint

BUILD_TIMEOUT_SECONDS = 60
CACHE_SECONDS = 60  # downloads share one wheel, and an idle agent holds none


@dataclass
class InstallApi:
    """The request handler. It imports the module that builds wheels only when it is used."""

    invitations: Invitations
    page_url: Callable[[], str]
    get_http: Callable[[], Address | None]
    _worker: DiskWorker = field(default_factory=lambda: DiskWorker(BUILD_TIMEOUT_SECONDS))
    _building: asyncio.Task[memoryview] | None = None

    @endpoint("GET /install/{token}/{file}")
    async def download(self, request: Request) -> Response:
        """Return the wheel. `token` is the download token of an open invitation."""
        if not self.invitations.allows_download(request.path_params["token"]):
            raise HTTPException(404, "no such invitation is open; `priomon invite` creates one")
        try:
            wheel = await self._build()
        except (PriomonError, OSError) as error:
            raise HTTPException(503, str(error)) from None
        chunks = (
            bytes(wheel[start : start + BUFFER_BYTES])
            for start in range(0, len(wheel), BUFFER_BYTES)
        )
        return ChunkedResponse(chunks, "application/zip")

    async def describe_wheel(self, token: str, scheme: str) -> Json:
        """Return {url, sha256} for an invitation's download token, or {error}."""
        from priomon_node.installation.wheel import FILE_NAME

        try:
            checksum = sha256(await self._build()).hexdigest()
        except (PriomonError, OSError) as error:
            return {"error": str(error)}
        origin = self.page_url() or f"{scheme}://{self.get_http()}"
        return {"url": f"{origin}/install/{token}/{FILE_NAME}", "sha256": checksum}

    async def _build(self) -> memoryview:
        from priomon_node.installation.wheel import map_wheel

        if self._building is None:
            self._building = asyncio.create_task(self._worker.call(map_wheel))
            asyncio.get_running_loop().call_later(CACHE_SECONDS, self._forget)
        return await asyncio.shield(self._building)

    def _forget(self) -> None:
        self._building = None

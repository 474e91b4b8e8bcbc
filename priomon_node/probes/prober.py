"""Runs HTTP, TCP or ping probes against one target, with one overall timeout for each probe."""

from __future__ import annotations

import asyncio
import time
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import TYPE_CHECKING

from priomon_node.concurrency import Worker
from priomon_node.probes.connector import Connector, connect_tcp
from priomon_node.probes.guard import AddressGuard
from priomon_node.probes.ping import ping
from priomon_node.probes.result import Cause, ProbeError, ProbeResult
from priomon_node.probes.target import HttpOptions, Target

if TYPE_CHECKING:
    from priomon_node.probes.http import HttpRequest

_loader = Worker()


class Prober:
    """Probes one target, one probe at a time. `timeout` is in seconds.

    With `use_proxy`, URLs go through the proxies that the environment sets. An `AddressGuard`
    cannot check the addresses behind a proxy.
    """

    def __init__(
        self,
        target: Target,
        timeout: float,
        options: HttpOptions | None = None,
        use_proxy: bool = False,
    ) -> None:
        self._target = target
        self._timeout = timeout
        self._options = options or HttpOptions()
        self._use_proxy = use_proxy
        self._worker = Worker()  # a DNS lookup that hangs blocks only this prober
        self._request_class: type[HttpRequest] | None = None

    async def probe(self, guard: AddressGuard | None = None) -> ProbeResult:
        """Probe the target, and return the result whether it succeeds or fails."""
        connector = Connector(self._target, self._worker, guard)
        request = None
        cause, reason = None, ""
        started = time.monotonic()
        try:
            if self._target.kind == "http":
                request = await self._create_request(connector)
                started = time.monotonic()
            async with self._deadline(connector):
                if request is not None:
                    await request.check()
                else:
                    attempt = ping if self._target.kind == "ping" else connect_tcp
                    await connector.try_addresses(self._target, attempt)
        except ProbeError as error:
            cause, reason = error.cause, str(error)
        seconds = time.monotonic() - started
        if request is None:
            return ProbeResult(cause, reason, seconds)
        return ProbeResult(cause, reason, seconds, request.certificate, request.redirected_to)

    async def fetch(self, max_bytes: int, guard: AddressGuard | None = None) -> bytes:
        """Return the body of the target, which must be a URL. Raises `ProbeError`."""
        connector = Connector(self._target, self._worker, guard)
        request = await self._create_request(connector)
        async with self._deadline(connector):
            return await request.read(max_bytes)

    async def _create_request(self, connector: Connector) -> HttpRequest:
        if self._request_class is None:
            # Loading takes seconds on a small machine. It must neither stall the event loop nor
            # count against the deadline.
            try:
                self._request_class = await asyncio.wrap_future(_loader.submit(_load_http_client))
            except (ImportError, OSError) as error:
                reason = f"the HTTP client cannot be loaded: {error}"
                raise ProbeError(Cause.UNAVAILABLE, reason) from None
        return self._request_class(self._target, self._options, connector, self._use_proxy)

    @asynccontextmanager
    async def _deadline(self, connector: Connector) -> AsyncIterator[None]:
        try:
            async with asyncio.timeout(self._timeout):
                yield
        except TimeoutError:
            reason = f"{connector.timeout_reason} within {self._timeout:g} s"
            raise ProbeError(connector.timeout_cause, reason) from None


def _load_http_client() -> type[HttpRequest]:
    from priomon_node.probes import http

    http.tls_context(verify=True)
    return http.HttpRequest

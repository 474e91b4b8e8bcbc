"""Runs HTTP, TCP, ping, TLS or DNS probes against one target, with one timeout for each probe."""

from __future__ import annotations

import asyncio
import time
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from functools import partial
from importlib import import_module
from typing import TYPE_CHECKING

from priomon_node.probes.connector import Connector, FallbackResolver, connect_tcp
from priomon_node.probes.guard import AddressGuard
from priomon_node.probes.ping import ping
from priomon_node.probes.result import Cause, ProbeError, ProbeResult
from priomon_node.runtime.concurrency import Worker
from priomon_node.settings.http_options import HttpOptions
from priomon_node.settings.target import Target

if TYPE_CHECKING:
    from priomon_node.probes.http import HttpRequest

_loader = Worker()
_loaded: set[tuple[str, bool]] = set()  # the arguments of `_load_client` that have succeeded


@dataclass
class Prober:
    """Probes one target, one probe at a time. `timeout` is in seconds.

    With `use_proxy`, URLs go through the proxies that the environment sets. An `AddressGuard`
    cannot check the addresses behind a proxy. `fallback` resolves the names that DNS does not.
    """

    target: Target
    timeout: float
    options: HttpOptions = field(default_factory=HttpOptions)
    use_proxy: bool = False
    fallback: FallbackResolver | None = None
    _worker: Worker = field(default_factory=Worker)  # a lookup that hangs blocks only this prober

    async def probe(self, guard: AddressGuard | None = None) -> ProbeResult:
        """Probe the target, and return the result whether it succeeds or fails."""
        target, options = self.target, self.options
        connector = Connector(target, self._worker, guard, self.fallback)
        request = certificate = None
        cause, reason = None, ""
        started = time.monotonic()
        try:
            await _load_client(target.kind, options.verify_tls)
            started = time.monotonic()
            async with self._deadline(connector):
                match target.kind:
                    case "http":
                        request = self._create_request(connector)
                        await request.check()
                    case "tls":
                        from priomon_node.probes.tls import fetch_certificate

                        certificate = await fetch_certificate(target, options.verify_tls, connector)
                    case "dns":
                        from priomon_node.probes.dns import check_records

                        await check_records(target, options.contains, connector)
                    case "ping":
                        await connector.try_addresses(target, ping)
                    case "tcp":
                        await connector.try_addresses(target, connect_tcp)
        except ProbeError as error:
            cause, reason = error.cause, str(error)
        seconds = time.monotonic() - started - connector.wasted_seconds
        redirected_to = found = ""
        if request is not None:
            certificate, redirected_to = request.certificate, request.redirected_to
            found = request.found if cause is Cause.CONTENT else ""
        addresses = tuple(connector.addresses)
        return ProbeResult(cause, reason, seconds, certificate, redirected_to, addresses, found)

    async def fetch(self, max_bytes: int, guard: AddressGuard | None = None) -> bytes:
        """Return the body of the target, which must be a URL. Raises `ProbeError`."""
        connector = Connector(self.target, self._worker, guard, self.fallback)
        await _load_client("http", self.options.verify_tls)
        async with self._deadline(connector):
            return await self._create_request(connector).read(max_bytes)

    def _create_request(self, connector: Connector) -> HttpRequest:
        from priomon_node.probes.http import HttpRequest

        return HttpRequest(self.target, self.options, connector, self.use_proxy)

    @asynccontextmanager
    async def _deadline(self, connector: Connector) -> AsyncIterator[None]:
        try:
            async with asyncio.timeout(self.timeout):
                yield
        except TimeoutError:
            reason = f"{connector.timeout_reason} within {self.timeout:g} s"
            raise ProbeError(connector.timeout_cause, reason) from None


async def _load_client(kind: str, verify_tls: bool) -> None:
    """Import the libraries for a kind of target in a thread. Raises `ProbeError`.

    That takes seconds on a small machine, and must neither stall the event loop nor count against
    the deadline.
    """
    if kind in ("ping", "tcp") or (kind, verify_tls) in _loaded:
        return
    try:
        await asyncio.wrap_future(_loader.submit(partial(_import_client, kind, verify_tls)))
    except (ImportError, OSError) as error:
        reason = f"the {kind.upper()} client cannot be loaded: {error}"
        raise ProbeError(Cause.UNAVAILABLE, reason) from None
    _loaded.add((kind, verify_tls))


def _import_client(kind: str, verify_tls: bool) -> None:
    import_module(f"priomon_node.probes.{kind}")
    if kind in ("http", "tls"):
        from priomon_node.probes.tls import tls_context

        tls_context(kind, verify_tls)

"""Resolves host names, checks addresses against the guard, and opens sockets for one probe."""

from __future__ import annotations

import asyncio
import errno
import socket
import sys
import time
from collections.abc import Awaitable, Callable, Sequence
from functools import partial
from typing import Any, NamedTuple, TypeVar

from priomon_node.platform.processes import describe_errno
from priomon_node.platform.tcp import ATTEMPT_DELAY_SECONDS as ATTEMPT_DELAY_SECONDS
from priomon_node.platform.tcp import alternate_families
from priomon_node.probes.guard import AddressGuard, parse_address
from priomon_node.probes.result import Cause, ProbeError
from priomon_node.runtime.concurrency import Worker
from priomon_node.settings.target import Target

# macOS reports every failed lookup as a missing name, even if it cannot reach the resolver.
CONFIRMS_MISSING_NAMES = sys.platform != "linux"
MEMBER_LOOKUP_SECONDS = 0.5  # then the member's own address is used
_NO_SUCH_NAME = (socket.EAI_NONAME, getattr(socket, "EAI_NODATA", socket.EAI_NONAME))
_NO_ROUTE = (
    errno.ENETUNREACH,
    errno.EHOSTUNREACH,
    errno.ENETDOWN,
    errno.EADDRNOTAVAIL,
    errno.EAFNOSUPPORT,
)
_OUT_OF_RESOURCES = (errno.EMFILE, errno.ENFILE, errno.ENOBUFS, errno.ENOMEM)

Result = TypeVar("Result")
FallbackResolver = Callable[[str], str | None]
"""Returns the IP address for a name that the system cannot resolve quickly, or None."""


class Endpoint(NamedTuple):
    """One result of a name lookup."""

    family: socket.AddressFamily
    sockaddr: tuple[Any, ...]


class Connector:
    """Resolves names and makes connections for one probe. Name lookups run in `worker`."""

    def __init__(
        self,
        target: Target,
        worker: Worker,
        guard: AddressGuard | None,
        fallback: FallbackResolver | None = None,
    ) -> None:
        self._fallback = fallback
        self._worker = worker
        self._guard = guard
        self.timeout_cause = Cause.TIMEOUT
        self.timeout_reason = f"{target} did not answer"
        """The failure reason to report if the probe times out now. Each step updates it."""
        self.addresses: list[str] = []
        """See `ProbeResult.addresses`."""
        self.wasted_seconds = 0.0
        """The time spent waiting for DNS about a member, whose own address was then used."""

    def on_connected(self, timeout_reason: str) -> None:
        """Record that the server accepted a connection, so that a timeout now counts as a stall.

        `timeout_reason` is the failure text to report if the probe then times out.
        """
        self.timeout_cause, self.timeout_reason = Cause.STALLED, timeout_reason

    async def resolve(self, host: str, port: int) -> list[Endpoint]:
        """Return the addresses of a host, alternating between IPv6 and IPv4.

        Raises `ProbeError`.
        """
        previous_step = self.timeout_cause, self.timeout_reason
        self.timeout_cause = Cause.RESOLVER
        self.timeout_reason = f"the lookup of {host} did not finish"
        address = None if self._fallback is None else self._fallback(host)
        started = time.monotonic()
        try:
            async with asyncio.timeout(None if address is None else MEMBER_LOOKUP_SECONDS):
                entries = await self._worker.call(partial(_look_up, host, port))
        except (ProbeError, OSError) as error:  # OSError: too slow, or the worker is unavailable
            if address is not None:
                self.wasted_seconds += time.monotonic() - started
                entries = _look_up(address, port)  # an IP address, so this does not block
            elif isinstance(error, ProbeError):
                raise
            else:
                raise ProbeError(Cause.UNAVAILABLE, f"cannot look up {host}: {error}") from None
        self.timeout_cause, self.timeout_reason = previous_step
        return [Endpoint(family, sockaddr) for family, *_, sockaddr in alternate_families(entries)]

    def select(self, endpoints: Sequence[Endpoint]) -> list[Endpoint]:
        """Return the addresses that the guard allows and that this machine has a route to.

        Raises `ProbeError` if there are none.
        """
        allowed = []
        objections = []
        for endpoint in endpoints:
            address = endpoint.sockaddr[0]
            if self._guard is not None and (objection := self._guard(parse_address(address))):
                objections.append(f"{address} is not allowed: {objection}")
            else:
                allowed.append(endpoint)
        if not allowed:
            raise ProbeError(Cause.BLOCKED, min(objections))
        routable = list(filter(_has_route, allowed))
        addresses = [endpoint.sockaddr[0] for endpoint in routable or allowed]
        self.addresses = list(dict.fromkeys(self.addresses + addresses))
        if not routable:
            raise ProbeError(Cause.NO_ROUTE, f"there is no route to {min(addresses)}")
        return routable

    async def try_addresses(
        self, target: Target, attempt: Callable[[Endpoint], Awaitable[Result]]
    ) -> Result:
        """Run `attempt` on the target's addresses with staggered starts, until one succeeds.

        Raises `ProbeError` if all of them fail.
        """

        async def try_address(endpoint: Endpoint, delay: float) -> Result | ProbeError:
            await asyncio.sleep(delay)
            try:
                return await attempt(endpoint)
            except ProbeError as error:
                return error
            except OSError as error:
                return describe_connection_error(str(target), error)

        endpoints = self.select(await self.resolve(target.host, target.port))
        tasks = [
            asyncio.create_task(try_address(endpoint, index * ATTEMPT_DELAY_SECONDS))
            for index, endpoint in enumerate(endpoints)
        ]
        errors = []
        pending = set(tasks)
        try:
            while pending:
                done, pending = await asyncio.wait(pending, return_when=asyncio.FIRST_COMPLETED)
                for task in done:
                    outcome = task.result()
                    if not isinstance(outcome, ProbeError):
                        return outcome
                    errors.append(outcome)
        finally:
            for task in tasks:
                task.cancel()
            await asyncio.wait(tasks)  # until their sockets are closed
        # An answer such as "connection refused" says more than an unreachable address.
        raise min(errors, key=lambda error: error.cause == Cause.UNREACHABLE)


def _look_up(host: str, port: int) -> Sequence[tuple[Any, ...]]:
    """Return the result of `getaddrinfo`. This call blocks. Raises `ProbeError`."""
    try:
        return socket.getaddrinfo(host, port, type=socket.SOCK_STREAM)
    except UnicodeError:
        raise ProbeError(Cause.UNKNOWN_HOST, f"{host} is not a valid host name") from None
    except OSError as error:
        detail = error.strerror
        if isinstance(error, socket.gaierror) and error.errno in _NO_SUCH_NAME:
            if not CONFIRMS_MISSING_NAMES or _is_missing_in_dns(host):
                raise ProbeError(Cause.UNKNOWN_HOST, f"the name {host} does not exist") from None
            detail = "the resolver gave no usable answer"
        raise ProbeError(Cause.RESOLVER, f"the lookup of {host} failed: {detail}") from None


def _is_missing_in_dns(host: str) -> bool:
    """Return whether the resolver answers that a name has no address. This call blocks."""
    import dns.exception
    import dns.resolver

    try:
        dns.resolver.Resolver().resolve(host, "A", search=True)
    except dns.exception.DNSException as error:
        return isinstance(error, dns.resolver.NXDOMAIN | dns.resolver.NoAnswer)
    return False


def _has_route(endpoint: Endpoint) -> bool:
    """Return whether the routing table has a way to an address. This sends no packet."""
    address, port, *scope = endpoint.sockaddr
    try:
        with socket.socket(endpoint.family, socket.SOCK_DGRAM) as sock:
            sock.connect((address, port or 1, *scope))  # BSD and Windows reject port 0
    except OSError as error:
        return error.errno not in _NO_ROUTE
    return True


async def connect_tcp(endpoint: Endpoint) -> None:
    """Open a TCP connection and close it again. Raises `OSError`."""
    with socket.socket(endpoint.family, socket.SOCK_STREAM) as sock:
        sock.setblocking(False)
        await asyncio.get_running_loop().sock_connect(sock, endpoint.sockaddr)


def describe_connection_error(peer: str, error: OSError) -> ProbeError:
    """Convert the `OSError` from a failed connection to `peer` into a `ProbeError`."""
    if isinstance(error, ConnectionRefusedError):
        return ProbeError(Cause.REFUSED, f"{peer} refused the connection")
    # asyncio replaces `strerror` with a text of its own.
    detail = describe_errno(error.errno) if error.errno else "all of its addresses failed"
    if error.errno in _OUT_OF_RESOURCES:
        return ProbeError(Cause.UNAVAILABLE, f"the agent cannot open a connection: {detail}")
    return ProbeError(Cause.UNREACHABLE, f"{peer} is unreachable: {detail}")

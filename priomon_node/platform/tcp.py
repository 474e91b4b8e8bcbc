"""Opens a TCP connection to whichever address of a name works (RFC 8305, Happy Eyeballs).

`socket.create_connection` waits the whole timeout for each address in turn, so a few addresses that
drop packets, as behind a broken IPv6 router, hide one that works.
"""

from __future__ import annotations

import selectors
import socket
import time
from collections.abc import Iterable, Sequence
from contextlib import suppress
from itertools import chain, zip_longest
from math import inf
from typing import Any

from priomon_node.platform.processes import describe_errno

ATTEMPT_DELAY_SECONDS = 0.25  # the head start that each address of a name gets over the next one

AddressInfo = tuple[Any, ...]  # one result of `socket.getaddrinfo`
SocketOption = tuple[int, int, int | bytes]  # the arguments of `setsockopt`


def alternate_families(addresses: Iterable[AddressInfo]) -> list[AddressInfo]:
    """Return the addresses of a name so that IPv6 and IPv4 take turns."""
    by_family: dict[int, list[AddressInfo]] = {}
    for each in addresses:
        by_family.setdefault(each[0], []).append(each)
    return list(filter(None, chain.from_iterable(zip_longest(*by_family.values()))))


def create_connection(
    address: tuple[str | None, int],
    timeout: object = None,
    source_address: tuple[str, int] | None = None,
    *,
    all_errors: bool = False,
    socket_options: Sequence[SocketOption] | None = None,
) -> socket.socket:
    """Return the first connection that any address of a host accepts within `timeout` seconds.

    This call blocks, and raises `OSError`. It can replace the functions of the same name in
    `socket` and urllib3, which pass a placeholder for the default timeout.
    """
    seconds = timeout if isinstance(timeout, int | float) else socket.getdefaulttimeout()
    waiting = alternate_families(socket.getaddrinfo(*address, type=socket.SOCK_STREAM))
    deadline = time.monotonic() + (seconds or inf)
    # However many addresses there are, the last one gets half of the time.
    delay = min(ATTEMPT_DELAY_SECONDS, (seconds or inf) / 2 / max(len(waiting), 1))
    errors: list[OSError] = []
    with selectors.DefaultSelector() as attempts:
        try:
            while waiting or attempts.get_map():
                remaining = deadline - time.monotonic()
                try:
                    if waiting:
                        attempt = _start_attempt(waiting.pop(0), source_address, socket_options)
                        attempts.register(attempt, selectors.EVENT_WRITE, attempt)
                    connection = _await_attempt(attempts, delay if waiting else remaining)
                except OSError as error:
                    errors.append(error)
                    continue
                if connection is not None:
                    connection.settimeout(seconds)
                    return connection
                if not waiting:
                    errors.append(TimeoutError("timed out"))
                    break
        finally:
            for key in attempts.get_map().values():
                key.data.close()
    if all_errors:
        raise ExceptionGroup("create_connection failed", errors)
    # A refusal says more than an address that is silent or has no route.
    refusals = [error for error in errors if isinstance(error, ConnectionRefusedError)]
    raise (refusals or errors or [OSError("the name has no address")])[-1]


def _start_attempt(
    target: AddressInfo, source: tuple[str, int] | None, options: Sequence[SocketOption] | None
) -> socket.socket:
    family, kind, protocol, _, address = target
    attempt = socket.socket(family, kind, protocol)
    try:
        attempt.setblocking(False)
        for option in options or ():
            attempt.setsockopt(*option)
        if source:
            attempt.bind(source)
        with suppress(BlockingIOError):
            attempt.connect(address)
    except BaseException:
        attempt.close()
        raise
    return attempt


def _await_attempt(attempts: selectors.BaseSelector, seconds: float) -> socket.socket | None:
    """Remove and return the next attempt that ends, if any does in time. Raises its `OSError`."""
    ended = attempts.select(None if seconds == inf else seconds)
    if not ended:
        return None
    attempt: socket.socket = attempts.unregister(ended[0][0].fileobj).data
    if number := attempt.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR):
        attempt.close()
        raise OSError(number, describe_errno(number))
    return attempt

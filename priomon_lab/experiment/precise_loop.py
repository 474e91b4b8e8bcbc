"""Provides an event loop whose timers are precise enough to emulate the delays of a LAN.

On Linux, asyncio waits with epoll, which rounds every timeout up to a whole millisecond. A datagram
that is held back would be up to 1 ms late. That can double the round trip within a site, so that
the tree takes other sites for near ones. Setting the timer earlier does not help, because it is
rounded up to the same millisecond.
"""

import asyncio
import select
import selectors
import sys

if sys.platform == "linux":

    class _PreciseSelector(selectors.EpollSelector):
        """Waits for the epoll object itself with `select`, whose timeout is in microseconds."""

        def select(self, timeout: float | None = None) -> list[tuple[selectors.SelectorKey, int]]:
            if timeout is None or timeout > 0:
                select.select([self], [], [], timeout)
            return super().select(0)

else:
    _PreciseSelector = selectors.DefaultSelector  # neither kqueue nor `select` rounds like this


def create_precise_loop() -> asyncio.AbstractEventLoop:
    """Return a new event loop that does not round its timers up to milliseconds."""
    return asyncio.SelectorEventLoop(_PreciseSelector())

"""Requests to stop and to reload the agent.

Windows has no SIGHUP, so only `priomon reload` reloads an agent there.
"""

from __future__ import annotations

import asyncio
import os
import signal
import sys
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from threading import Timer


def install_handlers(
    stop: Callable[[], object], reload: Callable[[], object], terminal_closed: Callable[[], object]
) -> None:
    """Have the running event loop call `stop` on SIGINT and SIGTERM, and `reload` on SIGHUP.

    A SIGHUP from closing the terminal calls `terminal_closed` instead, except under nohup.
    """
    loop = asyncio.get_running_loop()
    if sys.platform == "win32":
        # These handlers run when the loop next wakes up, which it does at least once a second.
        for number in (signal.SIGINT, signal.SIGTERM, signal.SIGBREAK):
            signal.signal(number, lambda *_: loop.call_soon_threadsafe(stop))
        return

    started_in_terminal = signal.getsignal(signal.SIGHUP) != signal.SIG_IGN and has_terminal()

    def on_sighup() -> None:
        if started_in_terminal and not has_terminal():
            terminal_closed()
        else:
            reload()

    for number in (signal.SIGINT, signal.SIGTERM):
        loop.add_signal_handler(number, stop)
    loop.add_signal_handler(signal.SIGHUP, on_sighup)


@contextmanager
def interrupt_on_termination() -> Iterator[None]:
    """Treat the first SIGTERM or SIGHUP like Ctrl-C. Under nohup, SIGHUP stays ignored."""
    numbers = [signal.SIGTERM]
    if sys.platform != "win32" and signal.getsignal(signal.SIGHUP) != signal.SIG_IGN:
        numbers.append(signal.SIGHUP)

    def interrupt(*_: object) -> None:
        for number in numbers:  # both the shell and the kernel report a closed terminal
            signal.signal(number, signal.SIG_IGN)
        raise KeyboardInterrupt

    with ExitStack() as handlers:
        for number in numbers:
            handlers.callback(signal.signal, number, signal.signal(number, interrupt))
        yield


def has_terminal() -> bool:
    """Return whether this process has an open controlling terminal. Always False on Windows."""
    if sys.platform == "win32":
        return False
    try:
        os.close(os.open("/dev/tty", os.O_RDWR | os.O_NOCTTY))
    except OSError:
        return False
    return True


def kill_self_after(seconds: int) -> None:
    """End this process after a delay, even if its main thread hangs."""
    if sys.platform == "win32":
        timer = Timer(seconds, os._exit, [1])
        timer.daemon = True
        timer.start()
    else:
        signal.alarm(seconds)

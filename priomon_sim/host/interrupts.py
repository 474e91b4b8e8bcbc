"""Lets Ctrl-C stop a simulation between two events, where its state can still be summarised."""

import signal
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from functools import partial
from threading import current_thread, main_thread
from types import FrameType

from priomon_sim.engine.clock import Clock


@contextmanager
def stopping_between_events(clock: Clock) -> Iterator[None]:
    """Pass the `KeyboardInterrupt` of a signal to `Clock.interrupt`, instead of raising it.

    A second one is raised as well, because the event under way may never end.
    """

    def handle(handler: Callable[..., object], number: int, frame: FrameType | None) -> None:
        try:
            handler(number, frame)
        except KeyboardInterrupt:
            clock.interrupt()
            if clock.interrupts > 1:
                raise

    with ExitStack() as stack:
        for number in (signal.SIGINT, signal.SIGTERM):
            if current_thread() is main_thread() and callable(handler := signal.getsignal(number)):
                stack.callback(signal.signal, number, handler)
                signal.signal(number, partial(handle, handler))
        yield

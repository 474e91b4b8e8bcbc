"""The standard streams, and key presses for full-screen programs.

Output uses ANSI escape sequences on every system, and key presses arrive in the same form.
"""

from __future__ import annotations

import io
import os
import signal
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from types import FrameType
from typing import NoReturn

ESCAPE_TIMEOUT_SECONDS = 0.05  # the wait that tells the Esc key from an escape sequence
READ_BYTES = 4096

if sys.platform == "win32":
    import ctypes
    import msvcrt
    from queue import SimpleQueue
    from threading import Thread

    ENABLE_PROCESSED_INPUT = 0x1  # the console turns Ctrl-C into a signal
    ENABLE_VIRTUAL_TERMINAL_PROCESSING = 0x4
    SPECIAL_KEY_PREFIXES = ("\x00", "\xe0")  # each is followed by a scan code
    ESCAPE_SEQUENCES = {
        "H": "\x1b[A",
        "P": "\x1b[B",
        "M": "\x1b[C",
        "K": "\x1b[D",
        "G": "\x1b[H",
        "O": "\x1b[F",
        "I": "\x1b[5~",
        "Q": "\x1b[6~",
    }

    def _set_console_flag(descriptor: int, flag: int, is_on: bool) -> None:
        console = ctypes.c_void_p(msvcrt.get_osfhandle(descriptor))
        mode = ctypes.c_ulong()
        if ctypes.windll.kernel32.GetConsoleMode(console, ctypes.byref(mode)):
            changed = mode.value | flag if is_on else mode.value & ~flag
            ctypes.windll.kernel32.SetConsoleMode(console, changed)

    class Terminal:
        """A Windows console. The methods are those of the POSIX class below."""

        def __init__(self, input_fd: int, output_fd: int) -> None:
            self._input_fd = input_fd
            self._output = open(output_fd, "wb", closefd=False)  # noqa: SIM115
            self._events: SimpleQueue[str | None] = SimpleQueue()  # keys, or None for a wakeup
            self._is_reading = False

        @contextmanager
        def handling_signals(self) -> Iterator[None]:
            # Ctrl-Break is a signal even in raw mode, and would end the process without cleanup.
            # Resizing sends no signal, so the new size is used from the next redraw on.
            previous = signal.signal(signal.SIGBREAK, _exit_on_signal)
            try:
                yield
            finally:
                signal.signal(signal.SIGBREAK, previous)

        def enter_raw_mode(self) -> None:
            _set_console_flag(self._input_fd, ENABLE_PROCESSED_INPUT, False)

        def leave_raw_mode(self) -> None:
            _set_console_flag(self._input_fd, ENABLE_PROCESSED_INPUT, True)

        def suspend(self) -> None:
            pass  # Windows has no job control

        def wake(self) -> None:
            self._events.put(None)

        def read(self, on_resume: Callable[[], None]) -> str:
            # A thread reads only one key, so that none is still reading after the key that quits.
            if not self._is_reading:
                self._is_reading = True
                Thread(target=self._read_key, daemon=True).start()
            key = self._events.get()
            if key is None:
                return ""
            self._is_reading = False
            return key

        def _read_key(self) -> None:
            key = msvcrt.getwch()
            if key in SPECIAL_KEY_PREFIXES:
                key = ESCAPE_SEQUENCES.get(msvcrt.getwch(), "")
            self._events.put(key)

        def write(self, text: str) -> None:
            # Unlike `os.write`, a file object converts UTF-8 for the console.
            self._output.write(text.encode(errors="replace"))
            self._output.flush()

else:
    import select
    import termios
    import tty

    class Terminal:
        """A POSIX terminal."""

        def __init__(self, input_fd: int, output_fd: int) -> None:
            self._input_fd = input_fd
            self._output_fd = output_fd
            self._original_modes = termios.tcgetattr(input_fd)
            self._wakeup_reader, self._wakeup_writer = os.pipe()
            os.set_blocking(self._wakeup_writer, False)

        @contextmanager
        def handling_signals(self) -> Iterator[None]:
            """Make `read` return on a resize, and raise `SystemExit` on SIGTERM and SIGHUP."""
            handlers: dict[int, Callable[[int, FrameType | None], object]] = {
                signal.SIGWINCH: _wake_only,
                signal.SIGCONT: _wake_only,
                signal.SIGTERM: _exit_on_signal,
                signal.SIGHUP: _exit_on_signal,
            }
            previous = {number: signal.signal(number, new) for number, new in handlers.items()}
            signal.set_wakeup_fd(self._wakeup_writer, warn_on_full_buffer=False)
            try:
                yield
            finally:
                signal.set_wakeup_fd(-1)
                for number, handler in previous.items():
                    signal.signal(number, handler)

        def enter_raw_mode(self) -> None:
            """Deliver each key at once and without echo, including Ctrl-C and Ctrl-Z."""
            tty.setraw(self._input_fd, termios.TCSADRAIN)

        def leave_raw_mode(self) -> None:
            """Restore the original modes."""
            with suppress(termios.error):  # the terminal may have been closed
                termios.tcsetattr(self._input_fd, termios.TCSADRAIN, self._original_modes)

        def suspend(self) -> None:
            """Suspend the whole process group, as the terminal does on Ctrl-Z."""
            os.kill(0, signal.SIGTSTP)

        def wake(self) -> None:
            """Make `read` return. This is safe to call from any thread."""
            with suppress(BlockingIOError):  # a wakeup is already pending
                os.write(self._wakeup_writer, b"\0")

        def read(self, on_resume: Callable[[], None]) -> str:
            """Wait for input and return it, or return "" when woken.

            `on_resume` is called if the process has been stopped and continued.
            """
            ready, _, _ = select.select([self._input_fd, self._wakeup_reader], [], [])
            if self._wakeup_reader in ready:
                signals = os.read(self._wakeup_reader, READ_BYTES)
                if signal.SIGCONT in signals:
                    on_resume()
            return self._read_input() if self._input_fd in ready else ""

        def _read_input(self) -> str:
            try:
                typed = os.read(self._input_fd, READ_BYTES)
                if typed.endswith(b"\x1b"):  # this may be the start of an escape sequence
                    ready, _, _ = select.select([self._input_fd], [], [], ESCAPE_TIMEOUT_SECONDS)
                    if ready:
                        typed += os.read(self._input_fd, READ_BYTES)
            except OSError:
                typed = b""
            if not typed:
                _exit_on_signal(signal.SIGHUP)  # the terminal was closed
            return typed.decode(errors="ignore")

        def write(self, text: str) -> None:
            """Write text without buffering. Raises `OSError`."""
            data = text.encode(errors="replace")
            while data:
                written = os.write(self._output_fd, data)
                data = data[written:]


def _wake_only(*_: object) -> None:
    """Do nothing. Python writes a signal to the wakeup descriptor only if it has a handler."""


def _exit_on_signal(number: int, *_: object) -> NoReturn:
    raise SystemExit(128 + number)


def prepare_output() -> None:
    """Make standard output and standard error accept UTF-8 and ANSI escape sequences."""
    if sys.platform == "win32":
        for stream in (sys.stdout, sys.stderr):
            if isinstance(stream, io.TextIOWrapper):
                stream.reconfigure(encoding="utf-8", errors="replace")
                if stream.isatty():
                    _set_console_flag(stream.fileno(), ENABLE_VIRTUAL_TERMINAL_PROCESSING, True)

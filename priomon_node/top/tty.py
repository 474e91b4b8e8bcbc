"""Full-screen terminal input and output, which restores the terminal on exit.

Only changed lines are redrawn. Ctrl-C and Ctrl-Z are read as ordinary keys, so they cannot stop the
program while the terminal is in raw mode.
"""

from __future__ import annotations

import os
import re
import select
import signal
import termios
import tty
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from types import FrameType
from typing import NoReturn

ENTER_FULL_SCREEN = "\x1b[?1049h\x1b[?25l\x1b[?7l"  # alternate screen, no cursor, no wrapping
LEAVE_FULL_SCREEN = "\x1b[?7h\x1b[?25h\x1b[?1049l"
ESCAPE_TIMEOUT_SECONDS = 0.05  # the wait that tells the Esc key from an escape sequence
DEFAULT_SIZE = (80, 24)  # for terminals that report no size, such as serial lines
READ_BYTES = 4096

KEY_PATTERN = re.compile(r"\x1b(?:\[[0-9;?]*[@-~]|O.)|.", re.DOTALL)
KEY_NAMES = {
    **dict.fromkeys(("\x1b[A", "\x1bOA"), "up"),
    **dict.fromkeys(("\x1b[B", "\x1bOB"), "down"),
    **dict.fromkeys(("\x1b[C", "\x1bOC"), "right"),
    **dict.fromkeys(("\x1b[D", "\x1bOD"), "left"),
    **dict.fromkeys(("\x1b[H", "\x1bOH", "\x1b[1~", "\x1b[7~"), "home"),
    **dict.fromkeys(("\x1b[F", "\x1bOF", "\x1b[4~", "\x1b[8~"), "end"),
    **dict.fromkeys(("\r", "\n"), "enter"),
    **dict.fromkeys(("\x7f", "\b"), "backspace"),
    "\x1b[5~": "page up",
    "\x1b[6~": "page down",
    "\x1b": "escape",
    "\x03": "ctrl-c",
    "\x0c": "ctrl-l",
    "\x1a": "ctrl-z",
}


def parse_keys(typed: str) -> list[str]:
    """Split terminal input into key names and printable characters, dropping unknown keys."""
    names = [KEY_NAMES.get(key, key) for key in KEY_PATTERN.findall(typed)]
    return [name for name in names if name.isprintable()]


@contextmanager
def full_screen(input_fd: int, output_fd: int) -> Iterator[Screen]:
    """Switch a terminal to full-screen mode. It is restored even after SIGTERM or SIGHUP."""
    screen = Screen(input_fd, output_fd)
    handlers: dict[int, Callable[[int, FrameType | None], object]] = {
        signal.SIGWINCH: _wake_only,
        signal.SIGCONT: _wake_only,
        signal.SIGTERM: _exit_on_signal,
        signal.SIGHUP: _exit_on_signal,
    }
    previous = {number: signal.signal(number, handler) for number, handler in handlers.items()}
    signal.set_wakeup_fd(screen.wakeup_fd, warn_on_full_buffer=False)
    try:
        screen.enter()
        yield screen
    finally:
        screen.restore()
        signal.set_wakeup_fd(-1)
        for number, handler in previous.items():
            signal.signal(number, handler)


def _wake_only(*_: object) -> None:
    """Do nothing. Python writes a signal to the wakeup descriptor only if it has a handler."""


def _exit_on_signal(number: int, *_: object) -> NoReturn:
    raise SystemExit(128 + number)


class Screen:
    """A terminal in full-screen mode. Create one with `full_screen`."""

    def __init__(self, input_fd: int, output_fd: int) -> None:
        self._input_fd = input_fd
        self._output_fd = output_fd
        self._original_modes = termios.tcgetattr(input_fd)
        self._drawn: Sequence[str] = ()
        self._size = DEFAULT_SIZE
        # Writing to `wakeup_fd` makes `wait_for_keys` return.
        self._wakeup_reader, self.wakeup_fd = os.pipe()
        os.set_blocking(self.wakeup_fd, False)

    @property
    def size(self) -> tuple[int, int]:
        """The number of columns and rows."""
        columns, rows = os.get_terminal_size(self._output_fd)
        return (columns, rows) if columns and rows else DEFAULT_SIZE

    def draw(self, lines: Sequence[str], size: tuple[int, int]) -> None:
        """Draw one line per row of a screen of the given size."""
        if size != self._size or len(lines) != len(self._drawn):
            self._size = size
            self._drawn = [""] * len(lines)
            self._write("\x1b[2J")  # clear the screen
        updates = []
        for row, (line, drawn) in enumerate(zip(lines, self._drawn, strict=True), start=1):
            if line != drawn:
                updates.append(f"\x1b[{row};1H{line}\x1b[K")
        self._write("".join(updates))
        self._drawn = lines

    def wake(self) -> None:
        """Make `wait_for_keys` return. This is safe to call from any thread."""
        with suppress(BlockingIOError):  # a wakeup is already pending
            os.write(self.wakeup_fd, b"\0")

    def wait_for_keys(self) -> list[str]:
        """Block until a key is pressed or a redraw is needed, and return the pressed keys."""
        ready, _, _ = select.select([self._input_fd, self._wakeup_reader], [], [])
        if self._wakeup_reader in ready:
            signals = os.read(self._wakeup_reader, READ_BYTES)
            if signal.SIGCONT in signals:
                self.enter()
        if self._input_fd not in ready:
            return []
        keys = parse_keys(self._read())
        if "ctrl-z" in keys:
            self.restore()
            os.kill(0, signal.SIGTSTP)  # suspend the whole process group, as the terminal would
            self.enter()
        if "ctrl-l" in keys:
            self.enter()
        return keys

    def _read(self) -> str:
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

    def enter(self) -> None:
        """Enter full-screen mode. The next `draw` redraws everything."""
        tty.setraw(self._input_fd, termios.TCSADRAIN)
        self._drawn = ()
        self._write(ENTER_FULL_SCREEN)

    def restore(self) -> None:
        """Restore the terminal's original screen and modes."""
        with suppress(OSError, termios.error):  # the terminal may have been closed
            self._write(LEAVE_FULL_SCREEN)
            termios.tcsetattr(self._input_fd, termios.TCSADRAIN, self._original_modes)

    def _write(self, text: str) -> None:
        data = text.encode(errors="replace")
        while data:
            written = os.write(self._output_fd, data)
            data = data[written:]

"""The terminal as a screen: lines go out, keys come in, and afterwards it is as it was before.

A line is made of spans, each with a style. The styles look right on dark and on light screens: grey
is normal, and colour means "look here".

Only lines that changed are written. Ctrl-C and Ctrl-Z are keys like others, so they cannot end or
stop the program while the terminal is in a state that nobody could type in.
"""

from __future__ import annotations

import os
import re
import select
import signal
import termios
import tty
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from math import ceil, floor
from types import FrameType
from typing import NoReturn

from priomon_core.formatting import escape_terminal

# Parameters of the escape sequence SGR.
PLAIN, BOLD, DIM, SELECTED, BAD, WARN = "", "1", "2", "7", "1;31", "33"
MONOCHROME_STYLES = {BAD: BOLD, WARN: BOLD}  # what stands for them where colours are not wanted

Span = tuple[str, str]  # text and style
Line = Sequence[Span]

# For terminals without these characters: the console of Linux, and locales other than UTF-8.
ASCII_FALLBACKS = str.maketrans("━╾╸─╴✗▾…↑↓←→▁▂▃▄▅▆▇█", "==---x^~^v<>__..::##")

HALVES = {"━━": "━", "━─": "╾", "━ ": "╸", "──": "─", "─ ": "╴", "  ": " "}
EIGHTHS = " ▁▂▃▄▅▆▇█"

ENTER_FULL_SCREEN = "\x1b[?1049h\x1b[?25l\x1b[?7l"  # the other screen, without cursor and wrapping
LEAVE_FULL_SCREEN = "\x1b[?7h\x1b[?25h\x1b[?1049l"
ESCAPE_TIMEOUT_SECONDS = 0.05  # seconds in which it follows an Esc that was not pressed
DEFAULT_SIZE = (80, 24)  # of terminals that do not know theirs, such as serial lines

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


def display_width(text: str) -> int:
    """The columns that a text takes on the screen."""
    if text.isascii():
        return len(text)
    from unicodedata import (  # large tables, which agents with plain names need not have
        combining,
        east_asian_width,
    )

    return sum(
        0 if combining(each) else 2 if east_asian_width(each) in "WF" else 1 for each in text
    )


def truncate(text: str, columns: int) -> str:
    """The beginning of a text that is too long."""
    if display_width(text) <= columns:
        return text
    while display_width(text) >= columns and text:
        text = text[:-1]
    return text + "…" if columns > 0 else ""


def truncate_middle(name: str, columns: int) -> str:
    """Both ends of a name that is too long: names of machines differ at either."""
    if display_width(name) <= columns:
        return name
    tail = name[-(columns // 2) :]
    return truncate(name, columns - display_width(tail)) + tail


def align_left(text: str, columns: int) -> str:
    """A text and spaces behind it."""
    return text + " " * (columns - display_width(text))


def align_right(text: str, columns: int) -> str:
    """A text and spaces before it."""
    return " " * (columns - display_width(text)) + text


def justify(start: Line, end: Line, columns: int) -> Line:
    """Two parts at the two ends of a line; the first is cut if both do not fit."""
    room = columns - sum(display_width(text) for text, _ in end) - 2
    kept: list[Span] = []
    for text, style in start:
        kept.append((truncate(text, room), style))
        room -= display_width(kept[-1][0])
    return [*kept, (" " * (room + 2), PLAIN), *end]


def plain_text(line: Line) -> str:
    """The text alone."""
    return "".join(text for text, _ in line).rstrip()


def line_formatter(
    environment: Mapping[str, str], encoding: str, terminal: bool = True
) -> Callable[[Line], str]:
    """How to write lines there: with styles on a terminal, without colours if NO_COLOR is set, and
    only with characters that it knows.
    """
    colours = not environment.get("NO_COLOR")
    simple = environment.get("TERM") == "linux" or "utf" not in encoding.lower()

    def styled(text: str, style: str) -> str:
        return (
            f"\x1b[{style if colours else MONOCHROME_STYLES.get(style, style)}m{text}\x1b[m"
            if style
            else text
        )

    def write(line: Line) -> str:
        text = (
            "".join(styled(escape_terminal(text), style) for text, style in line)
            if terminal
            else escape_terminal(plain_text(line))
        )
        return text.translate(ASCII_FALLBACKS) if simple else text

    return write


def render_bar(low: float, high: float, columns: int) -> str:
    """A bar from 0 to 100: heavy up to `low`, which is certain, and light up to `high`, which is
    possible.
    """
    certain = floor(2 * columns * min(max(low, 0), 100) / 100)
    possible = ceil(2 * columns * min(max(high, 0), 100) / 100)
    line = ("━" * certain + "─" * (possible - certain)).ljust(2 * columns)
    return "".join(HALVES[line[i : i + 2]] for i in range(0, 2 * columns, 2))


def render_chart(values: Sequence[float | None], top: float, rows: int) -> list[str]:
    """The area under a curve, a column for each value; `top` reaches the upper edge.

    A value that exists is always seen.
    """
    heights = [
        0 if value is None else min(max(round(8 * rows * value / top), 1), 8 * rows)
        for value in values
    ]
    return [
        "".join(EIGHTHS[min(max(height - 8 * below, 0), 8)] for height in heights)
        for below in reversed(range(rows))
    ]


def parse_keys(typed: str) -> list[str]:
    """The names of the keys in what a terminal sent.

    A printable character is its own name; other keys are left out.
    """
    return [
        name
        for key in KEY_PATTERN.findall(typed)
        if (name := KEY_NAMES.get(key, key)).isprintable()
    ]


@contextmanager
def full_screen(source: int, target: int) -> Iterator[Screen]:
    """The terminal behind two file descriptors.

    While it is taken, SIGTERM and SIGHUP end the program in order.
    """
    screen = Screen(source, target)
    handlers: dict[int, Callable[[int, FrameType | None], object]] = {
        signal.SIGWINCH: _ring,
        signal.SIGCONT: _ring,
        signal.SIGTERM: _end,
        signal.SIGHUP: _end,
    }
    before = {number: signal.signal(number, handler) for number, handler in handlers.items()}
    signal.set_wakeup_fd(screen.wakeup_fd, warn_on_full_buffer=False)
    try:
        screen.enter()
        yield screen
    finally:
        screen.restore()
        signal.set_wakeup_fd(-1)
        for number, handler in before.items():
            signal.signal(number, handler)


def _ring(*_: object) -> None:
    """Do nothing: Python writes every signal that has a handler to the button."""


def _end(number: int, *_: object) -> NoReturn:
    raise SystemExit(128 + number)


class Screen:
    """What `full_screen` takes."""

    def __init__(self, source: int, target: int) -> None:
        self._source = source
        self._target = target
        self._modes = termios.tcgetattr(source)
        self._shown: Sequence[str] = ()
        self._size = DEFAULT_SIZE
        # What is written to the button wakes `wait_for_keys`.
        self._bell, self.wakeup_fd = os.pipe()
        os.set_blocking(self.wakeup_fd, False)

    @property
    def size(self) -> tuple[int, int]:
        """Columns and rows."""
        columns, rows = os.get_terminal_size(self._target)
        return (columns, rows) if columns and rows else DEFAULT_SIZE

    def draw(self, lines: Sequence[str], size: tuple[int, int]) -> None:
        """Show lines, as many as a screen of this size has."""
        if size != self._size or len(lines) != len(self._shown):
            self._size, self._shown = size, [""] * len(lines)
            self._write("\x1b[2J")
        rows = enumerate(zip(lines, self._shown, strict=True), 1)
        self._write(
            "".join(f"\x1b[{row};1H{line}\x1b[K" for row, (line, shown) in rows if line != shown)
        )
        self._shown = lines

    def wake(self) -> None:
        """Let `wait_for_keys` return. Any thread may call it."""
        with suppress(BlockingIOError):  # it is awake already
            os.write(self.wakeup_fd, b"\0")

    def wait_for_keys(self) -> list[str]:
        """The keys that were pressed, none if there is something else to draw."""
        ready, _, _ = select.select([self._source, self._bell], [], [])
        if self._bell in ready and signal.SIGCONT in os.read(self._bell, 4096):
            self.enter()
        if self._source not in ready:
            return []
        pressed = parse_keys(self._read())
        if "ctrl-z" in pressed:
            self.restore()
            os.kill(0, signal.SIGTSTP)  # all of the job, as the terminal does it
            self.enter()
        if "ctrl-l" in pressed:
            self.enter()
        return pressed

    def _read(self) -> str:
        try:
            typed = os.read(self._source, 4096)
            if (
                typed.endswith(b"\x1b")
                and select.select([self._source], [], [], ESCAPE_TIMEOUT_SECONDS)[0]
            ):
                typed += os.read(self._source, 4096)
        except OSError:
            typed = b""
        if not typed:
            _end(signal.SIGHUP)  # the terminal is gone
        return typed.decode(errors="ignore")

    def enter(self) -> None:
        """Make the terminal a screen, and forget what it shows."""
        tty.setraw(self._source, termios.TCSADRAIN)
        self._shown = ()
        self._write(ENTER_FULL_SCREEN)

    def restore(self) -> None:
        """Make the terminal what it was."""
        with suppress(OSError, termios.error):  # it may be gone
            self._write(LEAVE_FULL_SCREEN)
            termios.tcsetattr(self._source, termios.TCSADRAIN, self._modes)

    def _write(self, text: str) -> None:
        data = text.encode(errors="replace")
        while data:
            data = data[os.write(self._target, data) :]

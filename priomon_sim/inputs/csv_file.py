"""Opens a text file that may be gzipped, and reads it by lines, records or blocks of lines."""

import csv
import gzip
import io
import re
import zlib
from collections import deque
from collections.abc import Iterator
from contextlib import contextmanager, nullcontext
from itertools import islice
from pathlib import Path
from typing import IO, Any

from priomon_core.errors import PriomonError
from priomon_core.helpers.text_files import NOT_UNICODE
from priomon_sim.inputs.cells import POINT_SEPARATORS, SEPARATORS, SPACES, split_records
from priomon_sim.inputs.copies import STRAY_BYTES, choose_decoding, is_stored_input
from priomon_sim.inputs.progress import report_reading

SAMPLE_LINES = 200  # the header is looked for in this many lines
START_BYTES = 1 << 16  # they decide the encoding
BLOCK_CHARS = 1 << 18
MAX_LINE_CHARS = 4_000_000
SLOW_FILE_BYTES = 2_000_000  # reading a larger file shows its progress
LFS_START = b"version https://git-lfs"
LFS_POINTER = "this is a Git LFS pointer, and not the data; fetch the data with `git lfs pull`"


class TraceError(PriomonError, ValueError):
    """A recording cannot be read. The message starts with the file and, if known, the line."""


class Lines:
    """An open file, read by lines or by blocks of lines. `count` is the number of lines so far."""

    def __init__(self, file: CsvFile, text: IO[str], raw: IO[bytes]) -> None:
        self.count = 0
        self.pending: deque[str] = deque()
        """The lines that were put back, and come next."""
        self._file, self._text, self._raw = file, text, raw

    def __iter__(self) -> Iterator[str]:
        while line := self.pending.popleft() if self.pending else self._finish_line(""):
            self.count += 1
            yield line

    def read_block(self, chars: int) -> str:
        """Return whole lines of about this many characters, without adding them to `count`."""
        if self._file.size > SLOW_FILE_BYTES:
            report_reading(self._file.path.name, self._raw.tell() / self._file.size)
        text = self._text.read(chars)
        return text + self._finish_line(text)

    def put_back(self, text: str) -> None:
        """Let a block be read again, by lines."""
        self.pending += io.StringIO(text, newline="")

    def _finish_line(self, text: str) -> str:
        room = MAX_LINE_CHARS - (len(text) - 1 - max(text.rfind("\n"), text.rfind("\r")))
        rest = self._text.readline(-1 if self._file.is_stored else room + 1)
        if len(rest) > room:
            self._file.refuse_unless_stored(
                self.count + text.count("\n") + 1,
                f"found a line of more than {MAX_LINE_CHARS:,} characters, which is the limit",
            )
        return rest


class CsvFile:
    """A CSV file, optionally gzipped, of which at most `max_lines` lines are read.

    All methods raise `TraceError`.

    Attributes:
        sample: Its first lines.
        separators: The separators that it may have, which is only `separator` if that is given.
        is_stored: Whether it is a run's copy of an input.
        is_cut: Whether `records` has stopped at `max_lines`.
    """

    def __init__(self, path: Path, max_lines: int | None = None, separator: str = "") -> None:
        self.is_cut = False
        self.path = path
        self.max_lines = max_lines
        with self._open() as (_, content):
            self.size, self.is_stored = path.stat().st_size, is_stored_input(path)
            self._decoding = choose_decoding(path, content.read(START_BYTES))
        self.sample: list[str] = []
        with self.open_lines() as lines:
            chars = 0
            for line in islice(lines, SAMPLE_LINES):
                self.sample.append(line)
                if (chars := chars + len(line)) > 2 * MAX_LINE_CHARS:
                    break
        text = "".join(self.sample)
        if "\0" in text:
            raise self.error(0, "not a text file; if it is a spreadsheet, save it as CSV")
        if not text.strip():
            raise self.error(1, "the file is empty; expected a header with column names")
        self.separators = separator or self._list_separators()

    def error(self, line: int, message: str) -> TraceError:
        """Return an error for a line, or for the whole file if `line` is 0."""
        location = f"{self.path}:{line}" if line else str(self.path)
        return TraceError(f"{location}: {message}")

    def check_text(self, line: int, text: str) -> None:
        """Refuse a cell or a name that is used, if it had bytes that are not Unicode."""
        if STRAY_BYTES in text:
            raise self.error(line, NOT_UNICODE)

    def refuse_unless_stored(self, line: int, message: str) -> None:
        """Enforce a limit. A run's copy is exempt, because it may be older than the limit."""
        if not self.is_stored:
            raise self.error(line, message)

    def records(self, separator: str) -> Iterator[tuple[int, list[str]]]:
        """Yield the line number and the cells of each non-empty record."""
        with self.open_lines() as lines:
            yield from self.split(lines, separator)

    def split(self, lines: Lines, separator: str) -> Iterator[tuple[int, list[str]]]:
        """Yield the records in `lines`, from which others may take blocks in between."""
        try:
            for _, cells in split_records(lines, separator, strict=True, limit=self.max_lines):
                yield lines.count, cells
        except csv.Error as error:
            message = f"not CSV ({error}); expected cells separated by commas"
            raise self.error(lines.count, message) from error
        self.is_cut = bool(next(iter(lines), ""))

    def read_lines(self, first: int = 0) -> Iterator[str]:
        """Yield the lines, without the `first` ones."""
        with self.open_lines() as lines:
            yield from islice(lines, first, self.max_lines)

    def has_only_points(self, separator: str) -> bool:
        """Return whether a quick search shows that no number implies a decimal comma."""
        if separator not in POINT_SEPARATORS:
            return False
        comma = r'"[-+\d. ]*,\d' if separator == "," else ","
        with self.open_lines() as lines:
            while text := lines.read_block(BLOCK_CHARS):
                if re.search(comma, text) or re.search(r"\.\d{3}\.", text):
                    return False
        return True

    @contextmanager
    def open_lines(self) -> Iterator[Lines]:
        """Open the file as text."""
        with (
            self._open() as (raw, content),
            io.TextIOWrapper(content, *self._decoding, newline="") as text,
        ):
            yield Lines(self, text, raw)

    def _list_separators(self) -> str:
        if declared := re.fullmatch(r'"?sep=(.)"?\s*', self.sample[0]):  # Excel's convention
            return declared[1]
        text = "".join(self.sample)
        rows = (line.strip() for line in reversed(self.sample) if not line.startswith("#"))
        last_rows = "\n".join(islice(filter(None, rows), 2))  # the last one may be cut off
        has_only_spaces = SPACES in last_rows and not re.search(
            r"[\t;|]|\D,|,\D", last_rows.partition("\n")[0]
        )
        # The first separator also stands for a single column.
        present = "".join(mark for mark in SEPARATORS[1:] if mark in text)
        return SEPARATORS[0] + present + SPACES * has_only_spaces

    @contextmanager
    def _open(self) -> Iterator[tuple[IO[bytes], Any]]:
        """Yield the file and its unpacked content, and convert their errors to `TraceError`."""
        unpack: Any = gzip.open if self.path.suffix == ".gz" else nullcontext
        try:
            with self.path.open("rb") as raw:
                if raw.peek().startswith(LFS_START):
                    raise self.error(0, LFS_POINTER)
                with unpack(raw) as content:
                    yield raw, content
        except EOFError as error:
            raise self.error(0, "the gzip file is truncated; copy it again") from error
        except (gzip.BadGzipFile, zlib.error) as error:  # BadGzipFile is an OSError
            message = f"the name ends in .gz, but the file is damaged or not a gzip file ({error})"
            raise self.error(0, message) from error
        except OSError as error:
            message = f"cannot be read ({error.strerror}); expected a .csv or .csv.gz file"
            raise self.error(0, message) from error

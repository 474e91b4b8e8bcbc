"""Rotates the file to which launchd redirects the agent's output, because launchd does not."""

from __future__ import annotations

import logging
import os
from contextlib import suppress
from pathlib import Path

LOG_FILE_VARIABLE = "ROTATED_LOG_FILE"
MAX_LOG_BYTES = 5_000_000
_STDOUT, _STDERR = 1, 2


class OutputRotator(logging.Handler):
    """A log handler that renames a full `file` to FILE.1, and redirects the output to a new one.

    Unlike `RotatingFileHandler`, this also covers output that bypasses `logging`, such as
    tracebacks.
    """

    def __init__(self, file: Path) -> None:
        super().__init__()
        self._file = file

    def emit(self, record: logging.LogRecord) -> None:
        """Rotate the file if it is full. After an error, the output stays where it is."""
        with suppress(OSError):
            if os.fstat(_STDERR).st_size < MAX_LOG_BYTES:
                return
            with suppress(FileNotFoundError):  # the user has deleted it
                self._file.replace(f"{self._file}.1")
            with self._file.open("ab") as file:
                os.dup2(file.fileno(), _STDOUT)
                os.dup2(file.fileno(), _STDERR)


def rotate_output() -> None:
    """Keep rotating the file that `LOG_FILE_VARIABLE` names, if it is set."""
    if path := os.environ.pop(LOG_FILE_VARIABLE, None):  # child processes must not inherit it
        logging.getLogger().addHandler(OutputRotator(Path(path)))

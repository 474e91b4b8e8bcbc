"""The versioned format of a state file, and its atomic replacement.

This is separate from `directory.py` so that the root service can use it without importing asyncio.
"""

from __future__ import annotations

import json
import os
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass
from enum import Enum, auto
from itertools import islice
from math import isfinite
from pathlib import Path
from typing import Any, Generic, TypeVar
from zlib import crc32

from priomon_core.errors import PriomonError
from priomon_node.platform.files import replace_with_retries, set_permission_bits, sync_folder

Content = TypeVar("Content", covariant=True)

ITEMS_PER_PIECE = 1000
_PARSE_ERRORS = (ValueError, TypeError, LookupError, AttributeError, OverflowError, RecursionError)


class StoredError(PriomonError):
    """A state file cannot be parsed. The message says why."""


class NewerVersionError(StoredError):
    """A state file was written by a newer release."""


class Backup(Enum):
    """The content of NAME.previous, from which a state file is restored if it is damaged."""

    NONE = auto()
    PREVIOUS = auto()
    """The file as it was before the last save. This needs no additional write."""
    MIRROR = auto()
    """The same as the file, for data that rarely changes and may exist nowhere else.

    Both copies have a checksum, so that a damaged one is never copied over the intact one.
    """


@dataclass(frozen=True)
class Stored(Generic[Content]):
    """The name and versioned JSON format of a state file.

    `parse` converts the file's JSON to the agent's types, and raises `ValueError`, `TypeError` or
    `LookupError` if it cannot. `migrations[n]` converts version n to version n + 1; only append
    to this tuple. Version 0 has no version number in the file. Later versions are JSON objects with
    the key "version".
    """

    name: str
    parse: Callable[[Any], Content]
    migrations: tuple[Callable[[Any], Any], ...] = ()
    durable: bool = False
    """Whether writes are synced to disk, so that they survive a power cut."""
    backup: Backup = Backup.NONE

    @property
    def backup_name(self) -> str:
        """The name of the file's backup copy."""
        return f"{self.name}.previous"

    def read(self, text: bytes) -> Content:
        """Parse a file's bytes, migrating older versions. Raises `StoredError`."""
        newest = len(self.migrations)
        try:
            content = json.loads(text, parse_float=_parse_finite)
            version = content.pop("version", 0) if isinstance(content, dict) else 0
            if version > newest:
                raise NewerVersionError(
                    f"a later release of PrioMon wrote the file in format version {version}, "
                    f"and this release reads up to version {newest}"
                )
            if self.backup is Backup.MIRROR:
                checksum = content.pop("checksum", None)  # releases before 0.4.0 wrote none
                if checksum not in (None, _checksum(content)):
                    raise ValueError("the content does not match its checksum")
            for migrate in self.migrations[version:]:
                content = migrate(content)
            return self.parse(content)
        except _PARSE_ERRORS as error:
            raise StoredError(str(error) or type(error).__name__) from None

    def write(self, content: Any) -> str:
        """Return the text of a file with this content, in the newest version."""
        return "".join(self.encode(content))

    def encode(self, content: Any) -> list[str]:
        """Return the result of `write` in pieces, so that a large text is never copied.

        In a file without a checksum, a long list in the outer object may be given as an iterator.
        """
        if self.backup is Backup.MIRROR:
            content = content | {"checksum": _checksum(content)}
        if self.migrations:
            content = {"version": len(self.migrations)} | content
        if not isinstance(content, dict):
            return [json.dumps(content), "\n"]
        pieces = ["{"]
        for index, (key, value) in enumerate(content.items()):
            pieces.append(f"{', ' if index else ''}{json.dumps(key)}: ")
            pieces += _encode_list(value) if isinstance(value, Iterator) else [json.dumps(value)]
        return [*pieces, "}\n"]


def _encode_list(items: Iterator[Any]) -> Iterator[str]:
    yield "["
    separator = ""
    while batch := list(islice(items, ITEMS_PER_PIECE)):
        yield separator + json.dumps(batch)[1:-1]
        separator = ", "
    yield "]"


def _checksum(content: Any) -> int:
    return crc32(json.dumps(content).encode())


def _parse_finite(text: str) -> float:
    if not isfinite(number := float(text)):
        raise ValueError(f"the number {text} is too large")
    return number


def unchanged(content: Any) -> Any:
    """Return the content as it is. Use this as the migration for a version with the same layout."""
    return content


def replace_file(
    file: Path,
    text: str | Sequence[str],
    durable: bool = False,
    mode: int = 0o600,
    keep_as: Path | None = None,
) -> None:
    """Replace a file atomically. If `durable`, sync it so that it also survives a power cut.

    `text` may be in pieces. With `keep_as`, the old file is renamed to that path just before
    the new one takes its place.
    """
    file.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
    temporary = file.with_name(f".{file.name}.draft")
    try:
        # Always create a new file, because an existing one could be a link to another file.
        temporary.unlink(missing_ok=True)
        descriptor = os.open(temporary, os.O_WRONLY | os.O_CREAT | os.O_EXCL, mode)
        with open(descriptor, "w", encoding="utf-8") as opened:  # noqa: PTH123
            set_permission_bits(descriptor, mode)  # a service may have to read the file
            opened.writelines([text] if isinstance(text, str) else text)
            opened.flush()
            if durable:
                os.fsync(descriptor)
        if keep_as is not None:
            with suppress(FileNotFoundError):
                replace_with_retries(file, keep_as)
        replace_with_retries(temporary, file)
    except OSError:
        with suppress(OSError):
            temporary.unlink()
        raise
    if durable:
        sync_folder(file.parent)

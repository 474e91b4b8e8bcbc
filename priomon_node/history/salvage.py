"""Reads the rows that are left in a damaged SQLite file, page by page.

SQLite finds a page through those above it, so one bad page can cost a whole table. Here every page
counts that can still be read. To which table it belongs is known from the pages above it and, where
these are damaged, from the pointer map: files with `auto_vacuum` note the parent of each page
there. https://www.sqlite.org/fileformat.html describes the format.
"""

from __future__ import annotations

import struct
from array import array
from collections.abc import Iterator, Mapping
from functools import lru_cache
from pathlib import Path
from typing import Any, Self

PAGE_BYTES = 4096
ENTRIES_PER_MAP_PAGE = PAGE_BYTES // 5  # pages whose parents one page of the pointer map holds
PTRMAP_BTREE = 5  # what the pointer map says of a page whose parent it names
MAX_TREE_DEPTH = 20  # floors of a tree
INTERIOR_TABLE, INTERIOR_INDEX, LEAF_TABLE, LEAF_INDEX = 5, 2, 13, 10  # kinds of pages
INTERIOR_TYPES = (INTERIOR_TABLE, INTERIOR_INDEX)
# Bytes that a row has on its own page at least if it goes on on others,.
MIN_LOCAL_BYTES = (PAGE_BYTES - 12) * 32 // 255 - 23
MAX_LOCAL_INDEX_BYTES = (PAGE_BYTES - 12) * 64 // 255 - 23  # and at most, in an index
MAX_LOCAL_TABLE_BYTES = PAGE_BYTES - 35
MAX_ROW_BYTES = 1 << 18  # bytes of a row; the agent writes none that long
INTEGER_BYTES_BY_TYPE = {1: 1, 2: 2, 3: 3, 4: 4, 5: 6, 6: 8}  # bytes, by type
FLOAT, ZERO, ONE, BLOB = 7, 8, 9, 12

Row = tuple[Any, ...]


class PageReader:
    """The pages of `file`; `roots` names the trees that begin at some of them.

    A context manager. Raises `OSError`.
    """

    def __init__(self, file: Path, roots: Mapping[int, str]) -> None:
        self._file = file.open("rb")
        self._count = file.stat().st_size // PAGE_BYTES
        self._page = lru_cache(maxsize=16)(self._read)
        self._roots = roots
        # Of the tree to which each page belongs, 0 for none.
        self._root = array("L", [0]) * (self._count + 1)
        for root in roots:
            waiting = [root]
            while waiting:
                if (number := waiting.pop()) <= self._count and not self._root[number]:
                    self._root[number] = root
                    waiting += self._below(number)
        for number in range(1, self._count + 1):
            self._root[number] = self._root_above(number)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self._file.close()

    def rows(self, tree: str) -> Iterator[Row]:
        """The rows of a tree that can be read. Those of a table with a rowid begin with that."""
        for number, root in enumerate(self._root):
            if root and self._roots[root] == tree:
                page = self._page(number)
                for at in _cells(page):
                    try:
                        yield self._row(page, at)
                    except (LookupError, ValueError, struct.error):  # it is damaged
                        continue

    def _read(self, number: int) -> bytes:
        """A page; one that the disk does not give is empty."""
        try:
            self._file.seek((number - 1) * PAGE_BYTES)
            return self._file.read(PAGE_BYTES)
        except OSError:
            return bytes(PAGE_BYTES)

    def _below(self, number: int) -> list[int]:
        """The pages right below one; none if it is damaged."""
        page = self._page(number)
        found = (
            [_number(page, at) for at in (8, *_cells(page))] if page[0] in INTERIOR_TYPES else []
        )
        return found if all(0 < below <= self._count for below in found) else []

    def _root_above(self, number: int) -> int:
        """The root of the tree to which a page belongs, by the pointer map if the pages above it
        did not tell; 0 if there is none.
        """
        for _ in range(MAX_TREE_DEPTH):
            # In its page of the map, which itself belongs to no tree.
            place = (number - 2) % (ENTRIES_PER_MAP_PAGE + 1) - 1
            if self._root[number] or number < 3 or place < 0:
                return self._root[number]
            entries = self._page(number - 1 - place)
            number = _number(entries, 5 * place + 1)
            if entries[5 * place] != PTRMAP_BTREE or not 0 < number <= self._count:
                return 0
        return 0

    def _row(self, page: bytes, at: int) -> Row:
        size, at = _varint(page, at + 4 if page[0] == INTERIOR_INDEX else at)
        if page[0] != LEAF_TABLE:
            return _columns(self._payload(page, at, size, MAX_LOCAL_INDEX_BYTES))
        number, at = _varint(page, at)
        return number, *_columns(self._payload(page, at, size, MAX_LOCAL_TABLE_BYTES))

    def _payload(self, page: bytes, at: int, size: int, largest: int) -> bytes:
        """The bytes of a row, of which its page has at most `largest`; the rest is on other pages."""
        if size > MAX_ROW_BYTES:
            raise ValueError("no row is that long")
        if size <= largest:
            return page[at : at + size]
        here = MIN_LOCAL_BYTES + (size - MIN_LOCAL_BYTES) % (PAGE_BYTES - 4)
        here = here if here <= largest else MIN_LOCAL_BYTES
        found, following = page[at : at + here], _number(page, at + here)
        while len(found) < size:
            if not 0 < following <= self._count:
                raise ValueError("the rest is lost")
            page = self._page(following)
            found, following = found + page[4 : 4 + size - len(found)], _number(page, 0)
        return found


def _cells(page: bytes) -> tuple[int, ...]:
    """Where the cells of a page begin; none if it is damaged."""
    if page[0] not in (*INTERIOR_TYPES, LEAF_TABLE, LEAF_INDEX):
        return ()
    head, count = 12 if page[0] in INTERIOR_TYPES else 8, int.from_bytes(page[3:5], "big")
    if head + 2 * count > PAGE_BYTES:
        return ()
    cells = struct.unpack_from(f">{count}H", page, head)
    return cells if all(head + 2 * count <= cell < PAGE_BYTES for cell in cells) else ()


def _number(page: bytes, at: int) -> int:
    """The number of another page."""
    return int.from_bytes(page[at : at + 4], "big")


def _varint(data: bytes, at: int) -> tuple[int, int]:
    """A number of at most eight bytes, and where it ends."""
    number = 0
    for end in range(at, at + 8):
        number = number << 7 | data[end] & 127
        if data[end] < 128:
            return number, end + 1
    raise ValueError("no number is that long")


def _columns(record: bytes) -> Row:
    """The values of a row."""
    begin, at = _varint(record, 0)
    end, found = begin, list[Any]()
    while at < end:
        kind, at = _varint(record, at)
        size = INTEGER_BYTES_BY_TYPE.get(kind, 8 if kind == FLOAT else max(kind - BLOB, 0) // 2)
        if len(field := record[begin : begin + size]) < size:
            raise ValueError("it ends early")
        begin += size
        if kind >= BLOB:
            found.append(field.decode() if kind % 2 else field)
        elif kind == FLOAT:
            found += struct.unpack(">d", field)
        else:
            found.append(
                None
                if kind == 0
                else kind - ZERO
                if kind in (ZERO, ONE)
                else int.from_bytes(field, "big", signed=True)
            )
    return tuple(found)

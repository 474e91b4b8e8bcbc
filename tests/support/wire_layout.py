"""Parses datagrams with only the tables in docs/reference/wire.md, so that tests check that page.

Generating the page from code instead would require a schema for every message, which nothing else
would use.
"""

from __future__ import annotations

import re
from pathlib import Path
from typing import Any

PAGE = Path(__file__).parent.parent.parent / "docs/reference/wire.md"
COUNTED = re.compile("(ones of |2\\^)?(.+) \N{MULTIPLICATION SIGN} (.+)")
SIZED = re.compile(r"(\d+|varint|text|long text) (.+)")
OPTIONAL = re.compile(r"(.+) (if|unless) (.+?)(?: is ([\d or]+))?")
RANGE = re.compile(r"(-?\d+):(\d+)")

Fields = dict[str, Any]


class Layout:
    """The tables of docs/reference/wire.md, parsed.

    `kinds` maps a datagram's first byte to its message kind. `flags` maps (message or part, field,
    bit) to the name of a flag. `codes` has the ranges of each prefix code.
    """

    def __init__(self, page: str) -> None:
        rows = [
            [cell.strip(" `") for cell in line.strip("|").split("|")]
            for line in page.splitlines()
            if line.startswith("| ")
        ]
        self.kinds = {
            int(row[0], 16): row[1] for row in rows if row[0].startswith("0x") and len(row) == 4
        }
        self.formats = {int(row[2]) for row in rows if row[0].startswith("0x")}
        self._parts = {row[1]: row[3] for row in rows if len(row) == 4} | {
            row[0]: row[1] for row in rows if len(row) == 2
        }
        self.flags = {
            (whose, row[1], int(row[2])): row[3]
            for row in rows
            if len(row) == 5 and row[2].isdigit()
            for whose in row[0].split(", ")
        }
        self.codes = {
            row[0]: [(int(first), int(width)) for first, width in RANGE.findall(row[1])]
            for row in rows
            if len(row) == 3 and RANGE.match(row[1])
        }
        self._data = b""
        self._at = 0

    def read(self, data: bytes) -> Fields:
        """Return a datagram's fields and flags by name, with repeated parts as lists."""
        self._data, self._at = data, 0
        header: Fields = {}
        self._fields("every message", "1 kind, 2 cluster, 4 sender", header)
        found = header | {"message": self.kinds[header["kind"]]}
        self._part(found["message"], found)
        if found.get("claims"):
            self._part("claims", found)
        assert self._at == len(data), f"{found['message']}: {len(data) - self._at} B are left"
        return found

    def _part(self, name: str, found: Fields) -> None:
        self._fields(name, self._parts[name], found)

    def _fields(self, of: str, layout: str, found: Fields) -> None:
        for bracketed, plain in re.findall(r"\[([^\]]+)\]|([^\[\],]+)", layout):
            if plain.strip():
                self._field(of, plain.strip(), found)
            elif bracketed:
                match = OPTIONAL.fullmatch(bracketed)
                assert match, bracketed
                fields, word, name, values = match.groups()
                value = found.get(name, 0)
                if (value in map(int, values.split(" or ")) if values else bool(value)) == (
                    word == "if"
                ):
                    self._fields(of, fields, found)

    def _field(self, of: str, field: str, found: Fields) -> None:
        if match := COUNTED.fullmatch(field):
            function, name, item = match.groups()
            number = found[name]
            count = (
                number.bit_count()
                if function == "ones of "
                else 1 << number
                if function
                else number
            )
            found[item] = (
                self._bits(count)
                if item == "bit"
                else [self._item(of, item, found) for _ in range(count)]
            )
        elif field == "dense entries":
            found[field] = self._dense_entries(found["count"], 2048 if found["wide"] else 4)
        elif field == "flags":
            self._flagged(of, field, self._integer(1), found)
        elif match := SIZED.fullmatch(field):
            size, name = match.groups()
            if size.endswith("text"):
                found[name] = self._take(
                    self._varint() if size.startswith("long") else self._integer(1)
                ).decode()
            else:
                self._flagged(
                    of,
                    name,
                    self._varint() if size == "varint" else self._integer(int(size)),
                    found,
                )
        else:
            self._part(field, found)

    def _dense_entries(self, count: int, slack: int) -> list[tuple[tuple[int, int], ...]]:
        """Return the (metric, level) pairs of each entry."""
        unread = ""

        def bits(width: int) -> int:
            nonlocal unread
            while len(unread) < width:
                unread += f"{self._integer(1):08b}"
            taken, unread = unread[:width], unread[width:]
            return int("0" + taken, 2)

        def number(code: str) -> int:
            return next(first + bits(width) for first, width in self.codes[code] if bits(1))

        bits(8 + 3)
        entries = []
        for _ in range(count):
            number("skipped")
            bits((number("between") + 1 + slack).bit_length())
            number("older")
            changed = number("changed")
            entries.append(tuple((i, number("level")) for i in range(64) if changed >> i & 1))
        assert entries and "1" not in unread
        return entries

    def _item(self, of: str, item: str, found: Fields) -> Fields:
        inner = dict(found)
        self._field(of, item, inner)
        return inner

    def _flagged(self, of: str, field: str, number: int, found: Fields) -> None:
        """Store a number, and each of its flags under its own name."""
        for (whose, where, bit), flag in self.flags.items():
            if (whose, where) == (of, field):
                found[flag] = number & bit != 0
                number &= ~bit
        assert field != "flags" or not number, f"{of} has other flags"
        found[field] = number

    def _take(self, count: int) -> bytes:
        start, self._at = self._at, self._at + count
        assert self._at <= len(self._data), "it ends early"
        return self._data[start : self._at]

    def _integer(self, size: int) -> int:
        return int.from_bytes(self._take(size))

    def _varint(self) -> int:
        number = shift = 0
        while (byte := self._integer(1)) > 127:
            number |= (byte & 127) << shift
            shift += 7
        return number | byte << shift

    def _bits(self, count: int) -> list[int]:
        number = int.from_bytes(self._take(-(-count // 8)), "little")
        assert not number >> count
        return [number >> i & 1 for i in range(count)]

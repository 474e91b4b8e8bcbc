"""Writes and reads fields that do not fill whole bytes, starting at each byte's highest bit.

Bits are kept as texts of zeros and ones. Python joins and slices those in time that does not grow
with the length of the datagram, which is not true of shifting one large integer.
"""

from __future__ import annotations

from priomon_core.encoding import Reader
from priomon_core.errors import WireError
from priomon_core.state.codes import Code


def lowest_bits(number: int, width: int) -> str:
    """Return the lowest `width` bits of a number."""
    return f"{number:b}".zfill(width)[-width:]


def pack_bits(bits: str) -> bytes:
    """Return bits as bytes, padded with zeros."""
    padding = -len(bits) % 8
    return (int(bits, 2) << padding).to_bytes((len(bits) + padding) // 8)


class BitReader:
    """A cursor in the rest of a datagram. Every method reads a field or raises `WireError`."""

    def __init__(self, reader: Reader) -> None:
        rest = reader.data[reader.position :]
        self._reader = reader
        self._length = 8 * len(rest)
        self._bits = f"{int.from_bytes(rest):b}".zfill(self._length)
        self._position = 0

    def integer(self, width: int, what: str) -> int:
        """Read an integer of `width` bits, which must be at least 1."""
        start = self._position
        self._position = end = start + width
        if end > self._length:
            raise WireError(f"{what}: expected {width} bits, found the end of the datagram")
        return int(self._bits[start:end], 2)

    def number(self, code: Code) -> int:
        """Read a number in a prefix code."""
        start = self._bits.find("1", self._position) + 1
        zeros = start - 1 - self._position
        if not 0 <= zeros < len(code.ranges):
            raise WireError(f"{code.name}: expected a 1 within {len(code.ranges)} bits")
        number, width = code.ranges[zeros]
        self._position = start
        if width:
            number += self.integer(width, code.name)
            if abs(number) > code.limit:
                raise WireError(f"{code.name}: {number} is beyond the limit of {code.limit}")
        return number

    def finish(self) -> None:
        """Read the padding, and move the datagram's `Reader` to the next byte."""
        padding = -self._position % 8
        if padding and self.integer(padding, "padding"):
            raise WireError("padding: expected only zeros")
        self._reader.skip(self._position // 8, "bits")

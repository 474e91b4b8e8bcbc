"""Range hashes, which two nodes compare to find the entries that only one of them has.

Entries are ordered by their 64-bit fingerprints. A range holds the fingerprints that start with the
same hexadecimal digits, so it splits into 16 smaller ranges. The hash of a range is the sum of its
fingerprints, so no Merkle tree has to be maintained.
"""

from __future__ import annotations

from bisect import bisect_left, insort
from typing import NamedTuple

BRANCHES = 16
MAX_DEPTH = 8


def short_hash(number: int) -> int:
    """Return the lower 32 bits of a fingerprint or of a sum of fingerprints.

    Messages carry only these bits.
    """
    return number & 0xFFFF_FFFF


class Range(NamedTuple):
    """The range of entry hashes (fingerprints) whose first `depth` hex digits are `prefix`.

    The default is the whole store.
    """

    depth: int = 0
    prefix: int = 0

    def split(self) -> list[Range]:
        """Return the 16 parts of this range."""
        return [Range(self.depth + 1, self.prefix * BRANCHES + digit) for digit in range(BRANCHES)]


class RangeIndex:
    """The keys of a store, ordered by the fingerprints of their entries."""

    def __init__(self) -> None:
        self._fingerprints: list[int] = []
        self._keys: dict[int, str] = {}
        self._sum = 0

    def add(self, fingerprint: int, key: str) -> None:
        """Add an entry."""
        insort(self._fingerprints, fingerprint)
        self._keys[fingerprint] = key
        self._sum += fingerprint

    def remove(self, fingerprint: int) -> None:
        """Remove an entry from the index."""
        del self._fingerprints[bisect_left(self._fingerprints, fingerprint)]
        del self._keys[fingerprint]
        self._sum -= fingerprint

    def key(self, fingerprint: int) -> str:
        """Return the key of the entry with this fingerprint."""
        return self._keys[fingerprint]

    def fingerprints(self, span: Range) -> list[int]:
        """Return the fingerprints in a range, in ascending order."""
        shift = 64 - 4 * span.depth
        start = bisect_left(self._fingerprints, span.prefix << shift)
        stop = bisect_left(self._fingerprints, (span.prefix + 1) << shift)
        return self._fingerprints[start:stop]

    def hash(self, span: Range) -> int:
        """Return the 32-bit hash of a range."""
        if span.depth == 0:
            return short_hash(self._sum)
        return short_hash(sum(self.fingerprints(span)))

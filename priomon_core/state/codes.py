"""The codes of the dense wire format: prefix codes for numbers, and truncated versions.

These definitions serve both for counting bits (dense.py) and for writing them (wire/dense.py).
They are part of wire format 4, and can never change.
"""

from __future__ import annotations

from types import SimpleNamespace

from priomon_core.metrics import MAX_METRICS
from priomon_core.state.table import MAX_VERSION, row_of

try:
    import cython
except ImportError:
    cython = SimpleNamespace(compiled=False)

if not cython.compiled:
    from priomon_core.helpers.arrays import bit_length

_TABLE_LENGTH = 1024  # the sizes of smaller numbers are looked up


class Code:
    """A prefix code for integers whose absolute value is at most `limit`.

    Each of the `ranges` is (first, width), and holds the 2^width numbers from `first` on. A number
    is written as a 0 for each range before its own, a 1, and its offset in `width` bits. Frequent
    ranges therefore come first. Ranges do not overlap, so each number has one encoding.
    """

    def __init__(self, name: str, limit: int, ranges: list[tuple[int, int]]) -> None:
        self.name = name
        self.limit = limit
        self.ranges = ranges
        self._sizes = row_of([len(self.encode(number)) for number in range(_TABLE_LENGTH)])

    def encode(self, number: int) -> str:
        """Return the bits of a number, as a text of zeros and ones."""
        index = self._find_range(number)
        first, width = self.ranges[index]
        return "0" * index + f"{1 << width | number - first:b}"

    def size(self, number: int) -> int:
        """Return the length of `encode(number)`."""
        if 0 <= number < _TABLE_LENGTH:
            size: int = self._sizes.cells[number]
            return size
        index = self._find_range(number)
        return index + 1 + self.ranges[index][1]

    def _find_range(self, number: int) -> int:
        for index, (first, width) in enumerate(self.ranges):
            if 0 <= number - first < 1 << width:
                return index
        raise ValueError(f"{self.name}: {number} is out of range")


# The number of origins between two entries. In a busy cluster, 10 to 40% of them have an entry.
SKIPPED = Code(
    "skipped",
    1 << 24,
    [(0, 2), (4, 2), (8, 3), (16, 4), (32, 5), (64, 6), (128, 8), (384, 11), (2432, 24)],
)
# The number of versions between an entry's base and its version.
BETWEEN = Code("between", MAX_VERSION, [(0, 0), (1, 0), (2, 1), (4, 4), (20, 10), (1044, 30)])
# How much older an entry is than the newest one, in the push's unit of time.
OLDER = Code("older", 1 << 24, [(0, 2), (4, 2), (8, 5), (40, 11), (2088, 24)])
# The bitmap of the metrics in an entry. CPU (1) and network (4) change most often.
CHANGED = Code(
    "changed",
    (1 << MAX_METRICS) - 1,
    [
        (4, 1),
        (1, 0),
        (6, 4),
        (2, 1),
        (22, 10),
        (1_046, 16),
        (66_582, 24),
        (16_843_798, 32),
        (4_311_811_094, 44),
        (17_596_497_855_510, 56),
        (0, 0),
    ],
)
# A quantized value. CPU and network have about 200 levels, and other percentages up to 1,000.
# Users' metrics may be negative or much finer, and should take about as many bits as a varint.
LEVEL = Code(
    "level",
    (1 << 54) - 1,
    [
        (1, 8),
        (0, 0),
        (257, 10),
        (1_281, 13),
        (9_473, 20),
        (-1_024, 10),
        (-1_049_600, 20),
        (1_058_049, 27),
        (-135_267_328, 27),
        (135_275_777, 40),
        (1_099_646_903_553, 54),
        (-18_014_398_644_749_312, 54),
    ],
)


def version_width(steps: int, slack: int) -> int:
    """Return how many of its lowest bits stand for a version that is `steps` after its base.

    They suffice for a recipient that has any version from the base to the new one, or one that is
    up to `slack` / 2 outside that range.
    """
    return bit_length(steps + slack)


def expand_version(truncated: int, width: int, expected: int) -> int:
    """Return the number nearest to `expected` that has the lowest `width` bits of `truncated`.

    Of two equally near numbers, this is the higher one.
    """
    window = 1  # a 64-bit variable when compiled, so that the shift cannot overflow
    window <<= width
    highest = expected + (window >> 1)
    return highest - ((highest - truncated) & (window - 1))

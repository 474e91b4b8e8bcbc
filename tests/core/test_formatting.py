"""Tests of how numbers are formatted for people."""

import pytest

from priomon_core.formatting import format_quantity


@pytest.mark.parametrize(
    ("value", "unit", "expected"),
    [
        (7.0, "%", "7%"),
        (0.01234, "s", "0.0123 s"),
        (999.6, "files", "1,000 files"),
        (1024, "files", "1,020 files"),
        (-25_430, "EUR", "-25,400 EUR"),
        (3e12, "jobs", "3e+12 jobs"),
        (1.234e6, "B/s", "1.23 MB/s"),
        (999_700, "B", "1 MB"),
        (2e15, "B", "2,000 TB"),
    ],
)
def test_quantities_have_three_significant_digits(value, unit, expected):
    assert format_quantity(value, unit) == expected

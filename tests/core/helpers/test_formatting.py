"""Tests of how values are formatted for people, and how untrusted text is escaped."""

import pytest

from priomon_core.helpers.formatting import (
    escape_mail_header,
    escape_spreadsheet,
    escape_terminal_json,
    format_duration,
    format_exact_duration,
    format_names,
    format_quantity,
    round_outward,
)


@pytest.mark.parametrize(
    ("value", "unit", "expected"),
    [
        (7.0, "%", "7%"),
        (0.01234, "s", "0.0123 s"),
        (999.6, "files", "1,000 files"),
        (1024, "files", "1,020 files"),
        (999.4, "B", "999 B"),
        (-25_430, "EUR", "-25,400 EUR"),
        (3e12, "jobs", "3e+12 jobs"),
        (1.234e6, "B/s", "1.23 MB/s"),
        (999_700, "B", "1 MB"),
        (2e15, "B", "2,000 TB"),
    ],
)
def test_quantities_have_three_significant_digits(value, unit, expected):
    assert format_quantity(value, unit) == expected


@pytest.mark.parametrize(
    ("seconds", "rounded", "exact"),
    [
        (0, "0 s", "0 s"),
        (0.25, "0 s", "250 ms"),
        (1, "1 s", "1 s"),
        (60, "60 s", "1 min"),
        (89.25, "89 s", "89.25 s"),
        (90, "2 min", "90 s"),
        (89 * 60, "89 min", "89 min"),
        (90 * 60, "2 h", "90 min"),
        (24 * 3600, "24 h", "1 day"),
        (47 * 3600, "47 h", "47 h"),
        (48 * 3600, "2 days", "2 days"),
    ],
)
def test_durations_are_shown_in_a_fitting_unit(seconds, rounded, exact):
    assert (format_duration(seconds), format_exact_duration(seconds)) == (rounded, exact)


def test_negative_duration_is_shown_as_zero():
    assert format_duration(-5) == "0 s"


@pytest.mark.parametrize(
    ("names", "expected"),
    [("a", "a"), ("ab", "a and b"), ("abcd", "a, b, c and d"), ("abcde", "a, b, c and 2 more")],
)
def test_long_list_of_names_is_shortened(names, expected):
    assert format_names(list(names)) == expected


@pytest.mark.parametrize(
    ("escape", "value", "expected"),
    [
        (escape_spreadsheet, " =1+1", "' =1+1"),
        (escape_spreadsheet, "web-1", "web-1"),
        (escape_mail_header, "=?a\r\n", "= ?a??"),
        (escape_terminal_json, {"a\x1b": ["é\u202e", 1]}, {"a?": ["é?", 1]}),
    ],
)
def test_untrusted_text_is_escaped(escape, value, expected):
    assert escape(value) == expected


def test_interval_is_rounded_outward_but_not_for_floating_point_errors():
    assert round_outward(42.99, 43.01) == (42.9, 43.1)
    assert round_outward(-12.34, 0.1 + 0.2) == (-12.4, 0.3)

"""Tests that durations are read as people type them and as PrioMon prints them."""

from random import Random

import pytest

from priomon_core.errors import SettingError
from priomon_core.helpers.formatting import format_duration, format_exact_duration
from priomon_node.settings.durations import read_duration


@pytest.mark.parametrize(
    ("text", "seconds"),
    [
        ("90", 90),
        ("0", 0),
        (".5", 0.5),
        ("500ms", 0.5),
        ("1,020 ms", 1.02),
        ("5 min", 300),
        ("5\N{NO-BREAK SPACE}MIN", 300),
        ("1.1h", 3960),
        ("2H", 7200),
        ("10M", 600),
        ("1h30m", 5400),
        ("1 hour and 30 minutes", 5400),
        ("1 day, 2 h", 93_600),
        ("1w", 604_800),
        ("1,5h", 5400),
    ],
)
def test_duration_is_read(text, seconds):
    assert read_duration(text) == seconds


@pytest.mark.parametrize(
    "text", ["", "h", "-5s", "1h30", "0,500 s", "1m 1m", "5 miles", "nan", "9" * 400]
)
def test_text_that_is_not_clearly_a_duration_is_refused(text):
    with pytest.raises(SettingError, match="expected a time such as"):
        read_duration(text)


def test_months_are_refused_with_advice():
    with pytest.raises(SettingError, match="vary in length"):
        read_duration("1 month")


def test_whatever_is_printed_can_be_read():
    random = Random(1)
    for _ in range(1000):
        seconds = round(random.randrange(400) * random.choice([0.001, 0.1, 1, 60, 3600, 86_400]), 3)
        assert read_duration(format_exact_duration(seconds)) == seconds
        rounded = read_duration(format_duration(seconds))
        assert rounded == pytest.approx(seconds, rel=0.34, abs=0.5)

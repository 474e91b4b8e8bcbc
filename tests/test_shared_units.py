"""Scenarios and agents accept the same spellings of durations and data budgets."""

import re
from itertools import product

import pytest
from pydantic import TypeAdapter

from priomon_core.errors import SettingError
from priomon_node.settings.durations import read_duration
from priomon_node.settings.values import RawValue, parse_data_budget
from priomon_sim.scenario.parameters import SECONDS
from priomon_sim.scenario.units import (
    BUDGET,
    DURATION,
    Budget,
    Duration,
    interpolate,
    to_axis_value,
)

NUMBERS = {"2": 2, "+2": 2, "2.": 2, ".5": 0.5, "1,5": 1.5, "1,500": 1500, "2e2": 200}
TIME_UNITS = {"": 1, "us": 1e-6, "MS": 1e-3, "sec": 1, "m": 60, "Hours": 3600, "d": 86_400}
BUDGET_UNITS = {"GB/month": 1e9, "MB per month": 1e6, "mb/Month": 1e6, "GB / mo": 1e9}


def read_budget(text):
    return parse_data_budget(RawValue(text, "a test", None))


def spell(units):
    for (number, count), space, (unit, size) in product(NUMBERS.items(), ("", " "), units.items()):
        yield f"{number}{space}{unit}", pytest.approx(count * size)


def test_both_programs_and_the_schema_read_each_duration():
    pattern = TypeAdapter(Duration).json_schema()["pattern"]
    for text, seconds in [*spell(TIME_UNITS), ("1h30m", 5400), ("1 day, 2 h and 1,5 s", 93_601.5)]:
        assert read_duration(text) == DURATION.parse(text) / 1e9 == SECONDS.parse(text) == seconds
        assert re.search(pattern, text)


def test_both_programs_and_the_schema_read_each_budget():
    pattern = TypeAdapter(Budget).json_schema()["pattern"]
    for text, size in spell(BUDGET_UNITS):
        assert read_budget(text) == BUDGET.parse(text) == size
        assert re.search(pattern, text)


@pytest.mark.parametrize(
    ("readers", "texts"),
    [
        ((read_duration, DURATION.parse), ["-1 s", "1h30", "0,500 s", "1m 1m", "1 mo", "1e999"]),
        ((read_budget, BUDGET.parse), ["-1 GB/month", "2 GB", "0 MB/month", "1e999 GB/month"]),
    ],
)
def test_both_programs_refuse_the_same(readers, texts):
    for read, text in product(readers, texts):
        with pytest.raises(SettingError):
            read(text)


def test_sweep_reads_every_spelling_of_a_duration_but_not_in_free_text():
    assert to_axis_value("gossip.period", "1m") == (60, "s")
    assert to_axis_value("gossip.parameters.distance", "1m") == ("1m", "")
    assert interpolate("30 sec", "1m30s", 0.5, "linear") == "60 s"
    assert interpolate("1 GB per month", "3 GB/mo", 0.5, "linear") == "2000 MB/month"

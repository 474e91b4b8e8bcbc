"""The tables that the simulator prints."""

import re

import pytest

from priomon_results.formatting import PLACEHOLDER, Section
from priomon_sim.cli.tables import print_details, print_section
from tests.support import bare


@pytest.fixture(scope="module")
def summary(tmp_path_factory):
    folder = tmp_path_factory.mktemp("run")
    run = bare.run(
        nodes=3, duration="2 s", workload={"kind": "synthetic"}, quiet=True, folder=folder
    )
    return run.summary | {"notes": ["the same note"], "database": next(folder.glob("*.db"))}


def cells(capsys):
    rows = [re.split("[│┃]", line)[1:-1] for line in capsys.readouterr().out.splitlines()]
    return [row for row in rows if row]


def test_table_omits_empty_columns_and_aligns_text_left_and_numbers_right(capsys):
    rows = [["a", "", "b", "1", "x"], ["[b]", PLACEHOLDER, "c", "2", "y"]]
    headings = ["name", "empty", "text", "number", "extra"]
    print_section(Section("", headings, rows, text_columns=3, terminal_columns=3))
    assert cells(capsys)[1:] == [[" a    ", " b    ", "      1 "], [" [b]  ", " c    ", "      2 "]]


@pytest.mark.parametrize(
    ("p50", "settled", "text"),
    [
        (None, None, "no data"),
        (0.25, None, "0.25, 0.9"),
        (0.25, 0.99, "0.25, 0.9; up to 0.99 seen once all updates have arrived"),
    ],
)
def test_details_show_the_effect_of_the_filter(summary, capsys, p50, settled, text):
    cpu = {
        "published": 1000,
        "filtered": 3000,
        "error_in_bounds": {"p50": p50, "p99": 0.9, "max": 2},
        "settled_error_in_bounds": {"p50": 0, "p99": 0, "max": settled},
    }
    print_details([summary | {key: summary[key] | {"cpu": value} for key, value in cpu.items()}])
    rows = {name.strip(): value.strip() for name, value, *_ in cells(capsys)}
    assert rows["cpu: published"] == "1,000 of 4,000 (25.0%)"
    assert rows["cpu: error in bounds (p50, p99)"] == text


@pytest.mark.parametrize("settled", [True, False, None])
def test_seeds_share_one_table_and_each_warning_appears_once(summary, capsys, settled):
    print_details([summary | {"seed": seed, "settled": settled} for seed in (1, 2)])
    output = capsys.readouterr().out
    assert output.count("notebook: 3 nodes") == 1 and "median" in output
    *warnings, note = output.rpartition("┘\n")[2].splitlines()
    assert " ".join(warnings).count("too little time") == (settled is False)
    assert note == "note: the same note"


def test_table_with_too_many_columns_continues_below_without_breaking_words(capsys):
    numbers = [f"{n} [0 99]" for n in range(14)]
    headings = ["name", *["reliability"] * 14]
    print_section(Section("", headings, [["a", *numbers]], text_columns=1))
    rows = [[cell.strip() for cell in row] for row in cells(capsys)]
    assert [row[0] for row in rows] == ["name", "a"] * 2
    assert rows[0] + rows[2][1:] == headings and rows[1][1:] + rows[3][1:] == numbers

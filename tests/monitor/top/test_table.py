"""The table of machines and the notices above it, at different widths."""

import pytest

from priomon_monitor.overview.table import (
    BY_NAME,
    View,
    natural_width,
    render_page,
    render_summary,
    render_table,
)
from priomon_node.display.text import plain_text


def table(overview, columns=78, rows=20, **view):
    rendered = render_table(overview, overview["nodes"], View(**view), columns, rows)
    return [*map(plain_text, rendered.lines)]


@pytest.mark.parametrize("columns", range(38, 170, 13))
def test_every_line_fills_the_width_and_values_stay_under_their_titles(make_overview, columns):
    header, *rows = table(make_overview(4), columns)
    assert {len(line) for line in (header, *rows[1:])} == {columns}  # the first machine is down
    for title, value in (("network", "2 MB/s"), ("age", "3 s")):
        if f" {title}" in header:
            assert header.rindex(title) + len(title) == rows[-1].rindex(value) + len(value)


@pytest.mark.parametrize("name", ["web-1", "x" * 30])
def test_natural_width_is_the_least_at_which_nothing_is_left_out(make_overview, name):
    overview = make_overview(1)
    overview["nodes"][0]["name"] = name

    def is_complete(columns):
        header, row = table(overview, columns)
        return "storage" in header and name in row

    width = natural_width(overview)
    assert (is_complete(width - 1), is_complete(width)) == (False, True)
    assert len(plain_text(render_page(overview)[-1])) == 1 + max(width, 78)
    assert len(plain_text(render_page(overview, 60)[-1])) == 59


@pytest.mark.parametrize(
    ("machines", "columns", "tables"), [(11, 155, 1), (11, 156, 2), (10, 300, 1), (21, 300, 3)]
)
def test_tables_stand_side_by_side_only_if_needed_and_if_they_fit(
    make_overview, machines, columns, tables
):
    header, *rows = table(make_overview(machines), columns, rows=10)
    assert header.count("name") == tables and len(header) <= columns
    assert " ".join(rows).count("web-") == min(machines, 10 * tables)


@pytest.mark.parametrize(("selected", "shown"), [(1, (0, 10)), (15, (9, 19)), (30, (20, 30))])
def test_selected_machine_is_in_the_middle_except_at_the_ends(make_overview, selected, shown):
    overview = make_overview(30)
    view = View(selected=(f"web-{selected}", f"10.0.0.{selected}:7946"))
    assert render_table(overview, overview["nodes"], view, 78, 10).shown == range(*shown)


@pytest.mark.parametrize("order", [BY_NAME, "cpu", "network"])
def test_sorted_column_is_marked(make_overview, order):
    header = table(make_overview(2), order=order)[0]
    assert f"{order} ▾" in header and header.count("▾") == 1


@pytest.mark.parametrize(
    ("changes", "words"),
    [
        ({"state": "suspect"}, ["?", "web-1", "1%"]),
        ({"state": "suspect", "severity": "warn"}, ["!", "web-1", "1%"]),
        ({"state": "left", "severity": "gone"}, ["web-1", "away"]),
        ({"state": "left", "state_seconds": 60.0}, ["web-1", "away", "for"]),
    ],
)
def test_state_of_a_machine_shows_in_its_row(make_overview, changes, words):
    overview = make_overview(1)
    overview["nodes"][0] |= changes
    assert table(overview)[1].split()[:3] == words


@pytest.mark.parametrize(
    ("value", "unit", "text"),
    [(123, "files", "123 files"), (123, "queues", "123"), (-1.2345e-100, "queues", "-1.23e-100")],
)
def test_long_value_loses_its_unit_before_it_is_cut(make_overview, value, unit, text):
    overview = make_overview(1) | {"metrics": [{"name": "m", "unit": unit}]}
    overview["nodes"][0] |= {"values": [[value, None, None]], "age_seconds": None}
    assert table(overview)[1].removeprefix("  web-1").strip()[:8] == text[:8]


@pytest.mark.parametrize(
    ("count", "rows", "shown"), [(2, 4, 2), (3, 4, 1), (6, 24, 6), (7, 24, 5), (7, 27, 5)]
)
def test_notices_take_a_quarter_of_the_rows_and_the_rest_is_counted(
    make_overview, count, rows, shown
):
    overview = make_overview(3)
    _, *lines, _ = map(
        plain_text, render_summary(overview, overview["notices"][:1] * count, 78, rows)
    )
    assert lines[shown:] == [f"  and {count - shown} more"] * (count > shown)


@pytest.mark.parametrize(
    ("width", "whole", "texts"),
    [
        (43, False, ["web-2 is down. Two machines tried."]),
        (42, False, ["web-2 is down."]),
        (42, True, ["web-2 is down. Two machines", "tried."]),
    ],
)
def test_long_notice_is_wrapped_or_loses_its_last_sentences(make_overview, width, whole, texts):
    overview = make_overview(3)
    _, *lines, _ = map(
        plain_text, render_summary(overview, overview["notices"][:1], width, 24, whole)
    )
    assert [line[2:].removesuffix("6 min").strip() for line in lines] == texts


def test_only_a_lone_machine_gets_the_hint_to_invite_others(make_overview):
    alone, pair = (" ".join(map(plain_text, render_page(make_overview(n)))) for n in (1, 2))
    assert ("invite" in alone, "seen by" in alone) == (True, False)
    assert ("invite" in pair, "seen by" in pair) == (False, True)


@pytest.mark.parametrize(
    ("reading", "text"), [([0, 0, 2e4], " <20 kB/s"), ([1.23e6, 6e5, 2.5e6], " ~1.2 MB/s")]
)
def test_value_on_a_log_scale_is_not_shown_as_exact(make_overview, reading, text):
    overview = make_overview(2)
    overview["metrics"][2] = overview["metrics"][2] | {"scale": "log"}
    overview["nodes"][1]["values"][2] = reading
    assert text in table(overview)[-1]

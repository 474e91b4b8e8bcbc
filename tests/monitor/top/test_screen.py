"""The screen of `priomon top`, rendered as text."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any
from unittest.mock import MagicMock, Mock

import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from priomon_monitor.overview.table import View, render_page
from priomon_monitor.top import screen
from priomon_monitor.top.keys import handle_key
from priomon_monitor.top.screen import render_frame
from priomon_monitor.top.sources import Details, RecentHistory, Snapshot
from priomon_node.display.text import BAD, WARN, display_width, line_formatter, plain_text
from tests.support.sample_status import sample_checks

Make = Callable[[int], dict[str, Any]]

START = View()
DETAILS = Details(
    "web-2",
    {"cpu": {"age_seconds": 4.0}, "memory": {"missing_seconds": 70.0}},
    ["why: suspicion timed out after 3.0 s"],
    RecentHistory(
        3600, {"cpu": [10.0] * 38}, [{"unix_seconds": 1.8e9 - 372, "text": "web-2 died"}]
    ),
)


def render(snapshot: Snapshot, view: View = START, columns: int = 80, rows: int = 24) -> list[str]:
    return [plain_text(line) for line in render_frame(snapshot, view, columns, rows).lines]


def test_problems_come_first_and_only_they_are_coloured(
    make_overview: Make,
) -> None:
    overview = make_overview(12)
    assert render(Snapshot(overview))[:8] == [
        " 10 of 12 machines are fine                                       seen by web-1",
        " ✗ web-2 is down. Two machines tried.                                     6 min",
        " ! web-3 uses 93% of its disk.                                            6 min",
        "",
        "   name          cpu            memory           network  storage           age",
        " ✗ web-2         down for 6 min",
        " ! web-3           3% ─            -              2 MB/s   93% ━━━━━━━╴     3 s",
        "   web-1           1% ╴            -              2 MB/s   20% ━╾           3 s",
    ]
    lines = render_frame(Snapshot(overview), START, 80, 24).lines
    assert {text.strip() for line in lines for text, style in line if style in (BAD, WARN)} == {
        "✗",
        "web-2",
        "!",
        "web-3",
        "93%",
        "━━━━━━━╴",
    }


def test_table_scrolls_to_selection_and_splits_on_wide_screens(
    make_overview: Make,
) -> None:
    overview = make_overview(200)
    view = View(selected=("web-150", "10.0.0.150:7946"))
    lines = render(Snapshot(overview), view)
    assert any(line.startswith("   web-150 ") for line in lines)
    assert lines[-1].endswith("142 to 158 of 200")
    wide = render(Snapshot(overview), view, 160, 24)
    assert ("web-133" in wide[5]) and ("web-150" in wide[5])
    assert wide[-1].endswith("133 to 166 of 200")


def test_machine_details_show_state_explanation_and_history(make_overview: Make) -> None:
    overview = make_overview(12)
    view = View(opened=True, selected=("web-2", "10.0.0.2:7946"))
    lines = render(Snapshot(overview, DETAILS), view)
    assert lines[3:15] == [
        " web-2  10.0.0.2:7946  down for 6 min",
        "",
        " why: suspicion timed out after 3.0 s",
        " 6 min ago: web-2 died",
        "",
        " cpu  2%                       4 s ago    memory  not measured",
        " ──                           0% to 7%                                 for 70 s",
        "",
        "",
        " " + "▂" * 37,
        " last 60 min                  max ~10%    last 60 min",
        "",
    ]
    tall = render_frame(Snapshot(overview, DETAILS), START, 80, 50)
    assert tall.detailed is overview["nodes"][0], (
        "below the table there is room for the first machine"
    )
    assert " why: suspicion timed out after 3.0 s" in [plain_text(line) for line in tall.lines]


def test_metrics_without_a_table_column_appear_only_in_the_machine_details(
    make_overview: Make,
) -> None:
    overview = make_overview(12)
    further = {"load": "per core", "swap": "%", "gpu": "%", "blog": "failing"}
    overview["metrics"] += [
        {"name": name, "unit": unit, "listed": False} for name, unit in further.items()
    ]
    for node in overview["nodes"]:
        node["values"] += [[1.5, 1.0, 2.25], [94.0, 89.0, 99.0], None, [1.0, 0.0, 2.0]]
    overview["notices"][1] |= {"metric": "swap"}
    assert (
        render(Snapshot(overview))[4]
        == "   name          cpu            memory           network  storage           age"
    )
    assert "load" not in "".join(plain_text(line) for line in render_page(overview))
    page = render_frame(
        Snapshot(overview), View(opened=True, selected=("web-3", "10.0.0.3:7946")), 80, 24
    ).lines
    (line,) = [line for line in page if "load" in plain_text(line)]
    assert plain_text(line) == " load 1.5 per core    swap 94%    blog failing"
    assert (" 94%", WARN) in line
    tall = [
        plain_text(line)
        for line in render_frame(
            Snapshot(overview), View(opened=True, selected=("web-3", "10.0.0.3:7946")), 80, 60
        ).lines
    ]
    assert any(line.startswith(" load  1.5 per core") for line in tall), "there is room for a curve"


def test_connection_problem_is_shown(make_overview: Make) -> None:
    lines = render(Snapshot(make_overview(2), problem="no agent is responding", stale_seconds=12))
    assert lines[1] == " ! no updates for 12 s: no agent is responding"


def test_non_interactive_output_lists_all_machines_with_full_names(make_overview: Make) -> None:
    overview = make_overview(100)
    overview["nodes"][50]["name"] = name = "ip-10-0-0-123.eu-central-1.compute.internal"
    lines = [plain_text(line) for line in render_page(overview)]
    assert len(lines) == 105
    assert any(name in line for line in lines)
    assert any(
        line.startswith("   ip-10-0-0-…e.internal ")
        for line in render(
            Snapshot(overview), View(selected=(name, overview["nodes"][50]["address"]))
        )
    )


@pytest.mark.verify
@settings(max_examples=40, suppress_health_check=[HealthCheck.function_scoped_fixture])
@given(
    st.integers(1, 250),
    st.integers(1, 80),
    st.sampled_from((1, 2, 3, 40, 300)),
    st.booleans(),
    st.text(max_size=40),
)
def test_frame_fits_every_screen_size(
    make_overview: Make, columns: int, rows: int, count: int, alone: bool, name: str
) -> None:
    overview = make_overview(count)
    overview["nodes"][0]["name"] = name
    view = View(opened=alone, selected=(name, overview["nodes"][0]["address"]))
    lines = render_frame(Snapshot(overview, DETAILS), view, columns, rows).lines
    assert len(lines) == rows
    assert max(display_width(plain_text(line)) for line in lines) < max(columns, 40)


@pytest.mark.parametrize(
    ("environment", "encoding", "written"),
    [
        ({}, "utf-8", "\x1b[1;31m✗ web\x1b[m ━─"),
        ({"NO_COLOR": "1"}, "UTF-8", "\x1b[1m✗ web\x1b[m ━─"),
        ({"TERM": "linux"}, "utf-8", "\x1b[1;31mx web\x1b[m =-"),
        ({}, "iso8859-1", "\x1b[1;31mx web\x1b[m =-"),
    ],
)
def test_formatter_adapts_to_terminal_and_encoding(
    environment: dict[str, str], encoding: str, written: str
) -> None:
    assert line_formatter(environment, encoding)([("✗ web", BAD), (" ━─", "")]) == written


def test_formatter_escapes_control_characters() -> None:
    assert (
        line_formatter({}, "utf-8")([("web\x1b[2J\n!", "")])
        == line_formatter({}, "utf-8", terminal=False)([("web\x1b[2J\n!", "")])
        == "web?[2J?!"
    )


def test_first_checks_are_shown_above_the_machines(make_overview: Make) -> None:
    overview = make_overview(12) | {"checks": sample_checks() * 2}
    lines = render(Snapshot(overview))
    assert [line.split()[:2] for line in lines[4:11]] == [
        ["check", "state"],
        ["✗", "shop"],
        ["blog", "up"],
        ["router", "up"],
        ["and", "5"],
        [],
        ["name", "cpu"],
    ]
    assert "c checks" in lines[-1]
    assert "nightly-backup" in "\n".join(map(plain_text, render_page(overview)))


def test_key_c_opens_the_screen_of_checks(make_overview: Make) -> None:
    overview = make_overview(12) | {"checks": sample_checks()}
    view = handle_key("c", START, overview, 10)
    assert "✗ mail (frankfurt)  down: HTTP 502" in "\n".join(render(Snapshot(overview), view))
    view = handle_key("end", view, overview, 10)
    assert render(Snapshot(overview), view)[2].startswith(" ✓ nightly-backup  up: last ran 3 h ago")
    assert handle_key("escape", view, overview, 10) == START


def test_screen_without_checks_does_not_mention_them(make_overview: Make) -> None:
    overview = make_overview(12) | {"checks": []}
    assert handle_key("c", START, overview, 10) == START
    assert "check" not in "\n".join(render(Snapshot(overview), View(first_check=3)))


WEB_3 = View(opened=True, selected=("web-3", "10.0.0.3:7946"))


@pytest.mark.parametrize(
    ("view", "footer"),
    [
        (View(filter="web-1", typing=True), " /web-1_ 4 of 12 machines  Enter done"),
        (View(filter="web-1"), " /web-1 4 of 12 machines  ↑↓ select"),
        (View(help=True), " any key back"),
        (WEB_3, " Esc all machines  ↑↓ next machine"),
    ],
)
def test_footer_shows_the_keys_of_the_current_view(make_overview: Make, view, footer) -> None:
    lines = render(Snapshot(make_overview(12)), view)
    assert lines[-1].startswith(footer)
    assert any("time since the latest published sample" in line for line in lines) is view.help


def test_opened_machine_shows_only_its_own_notices_and_its_disks(make_overview: Make) -> None:
    disk = {"path": "/srv", "percent": 91.2, "used_bytes": 456e9, "size_bytes": 500e9}
    text = "\n".join(render(Snapshot(make_overview(12), Details("web-3", disks=[disk])), WEB_3))
    assert "web-3 uses 93%" in text and "web-2" not in text
    assert "/srv  91% full, 456.0 of 500.0 GB" in text


@pytest.mark.parametrize(("columns", "per_row"), [(77, 1), (78, 2)])
@pytest.mark.parametrize("rows", [32, 41, 70])
def test_charts_grow_to_eight_rows_and_leave_room_for_all_panels_and_notes(
    make_overview: Make, columns, per_row, rows
) -> None:
    history = RecentHistory(3600, {"cpu": [100.0] * 80})
    details = Details("web-3", explanation=["the last note"], history=history)
    lines = render(Snapshot(make_overview(12), details), WEB_3, columns, rows)
    captions = [line.count("last 60 min") for line in lines if "last 60 min" in line]
    assert captions == [per_row] * (4 // per_row) and " the last note" in lines
    height = sum("█" in line for line in lines)
    spare_rows = rows - 3 - lines.index(" the last note")
    assert height == 8 or (height < 8 and 0 <= spare_rows < len(captions))


@pytest.mark.parametrize(
    ("unit", "value", "is_full"),
    [("%", 50, False), ("B/s", 50e3, False), ("B/s", 200e3, True), ("jobs", 0.5, True)],
)
def test_chart_is_scaled_to_its_maximum_except_for_percentages_and_little_traffic(
    make_overview: Make, unit, value, is_full
) -> None:
    overview = make_overview(1) | {"metrics": [{"name": "m", "unit": unit}]}
    overview["nodes"][0]["values"] = [[value, value, value]]
    details = Details("web-1", history=RecentHistory(3600, {"m": [0.0, value]}))
    chart = [line for line in render(Snapshot(overview, details), rows=40) if "█" in line]
    assert (len(chart), {line.index("█") for line in chart}) == (8 if is_full else 4, {78})


@pytest.mark.parametrize(("rows", "checks"), [(15, 0), (16, 2), (20, 4)])
def test_checks_take_a_fifth_of_a_screen_that_is_tall_enough(make_overview: Make, rows, checks):
    overview = make_overview(12) | {"checks": sample_checks()}
    text = "\n".join(render(Snapshot(overview), rows=rows))
    assert sum(check["name"] in text for check in sample_checks()) == checks


def test_screen_follows_the_opened_machine_until_the_user_quits(make_overview: Make, monkeypatch):
    overview = make_overview(12)
    terminal, poller = MagicMock(size=(80, 24)), Mock(latest=Snapshot(overview))
    terminal.__enter__.return_value = terminal
    terminal.wait_for_keys.side_effect = [["/", "q", "escape"], ["down", "enter"], ["q"]]
    monkeypatch.setattr(screen, "full_screen", lambda *_: terminal)
    monkeypatch.setattr(screen, "Poller", lambda *_: poller)
    monkeypatch.setattr(screen, "sys", Mock(stdout=Mock(encoding="utf-8")))
    screen.run_screen(Mock(), overview)
    assert [call.args[0] for call in poller.follow.call_args_list] == [None, None, ("web-2", 37)]
    assert [len(call.args[0]) for call in terminal.draw.call_args_list] == [24] * 3


def test_problems_are_grouped_by_cause_and_silenced_ones_are_marked(make_overview: Make) -> None:
    def down(name, **fields):
        notice = {"id": name, "subject": {"name": name}, "text": f"{name} is down. Check it."}
        return notice | {"severity": "bad", "since_seconds": 5, "node": name} | fields

    notices = [down("nas", silenced=True), down("shop", cause="sql"), down("sql", cause="db")]
    notices += [down("db"), down("a", cause="b"), down("b", cause="a")]
    lines = map(plain_text, render_page(make_overview(2) | {"notices": notices}))
    assert [line[3:].partition(" Check it.")[0] for line in lines if "is down" in line] == [
        "db is down. It affects shop and sql.",
        "a is down.",
        "b is down.",
        "Silenced: nas is down.",
    ]

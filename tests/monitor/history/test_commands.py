"""Tests the subcommand `history`: its time arguments, its output, and CSV export."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable, Iterator
from datetime import datetime
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
from click.testing import CliRunner, Result

from priomon_core.config import SECOND
from priomon_core.metrics import BUILT_IN
from priomon_monitor.checks.recording import METRICS as CHECK_METRICS
from priomon_monitor.history import service
from priomon_monitor.history.blocks import (
    EXACT,
    TICKS_PER_SECOND,
    Block,
    HistoryEvent,
    TrackWriter,
    encode_metrics,
)
from priomon_monitor.history.commands import _rows, parse_time
from priomon_monitor.history.service import History
from priomon_node.cli import main
from priomon_node.client import http_client
from priomon_sim.inputs.trace import read_trace
from priomon_sim.inputs.trace_columns import Columns
from tests.support.app_client import AppClient
from tests.support.fake_agent import fake_program

NOW = datetime(2026, 12, 17, 14, 30, 20)
BEGIN = 1_734_393_600  # 2024-12-17 00:00 UTC
RETENTION = "The history reaches back 24 h, to 2024-12-17 00:00."


@pytest.mark.parametrize(
    ("text", "found"),
    [
        ("03:00", datetime(2026, 12, 17, 3)),
        ("14:30", datetime(2026, 12, 17, 14, 30)),
        ("14:31", datetime(2026, 12, 16, 14, 31)),
        ("yesterday 7:05", datetime(2026, 12, 16, 7, 5)),
        ("2026-12-01", datetime(2026, 12, 1)),
        ("2026-12-01 08:15:30", datetime(2026, 12, 1, 8, 15, 30)),
    ],
)
def test_parse_time_accepts_clock_times_and_iso_dates(text: str, found: datetime) -> None:
    assert parse_time(text, NOW) == found


@pytest.mark.parametrize(
    ("text", "minutes"), [("02:05", 5), ("02:30", 40), ("01:30", 100), ("02:10", 0)]
)
def test_parse_time_picks_the_latest_occurrence_when_daylight_saving_ends(
    monkeypatch: pytest.MonkeyPatch, text: str, minutes: int
) -> None:
    with monkeypatch.context() as patch:
        patch.setenv("TZ", "Europe/Berlin")
        time.tzset()
        # 02:10 for the second time, as summer time ended.
        now = datetime.fromtimestamp(1_792_890_600)
        assert now.timestamp() - parse_time(text, now).timestamp() == 60 * minutes
    time.tzset()


@pytest.fixture
def run_history(
    still_agent: Callable[..., Any], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> Iterator[Callable[..., Result]]:
    """Return a function that runs the subcommand against ten minutes of history, in UTC."""
    monkeypatch.setenv("TZ", "UTC")
    time.tzset()
    log: Any = SimpleNamespace(info=print, warning=print, listeners=[])
    history = History(tmp_path, 10, log, lambda: (BEGIN + 3600) * SECOND)
    history.start(agent := still_agent())
    blocks = []
    for start, levels in ((BEGIN, (20, 100, 0, 30)), (BEGIN + 300, (180, 100, 100, 30))):
        track = TrackWriter(len(BUILT_IN))
        for metric, level in enumerate(levels):
            track.put(10 * TICKS_PER_SECOND if start == BEGIN else 0, metric, level)
        blocks.append(Block(EXACT, start, "web-3", encode_metrics(BUILT_IN), bytes(track.data)))
    down = [
        HistoryEvent(BEGIN + 1200 + i, name, "died", f"{name} is down. Last load: cpu {i} %.")
        for i, name in enumerate("ab")
    ]
    others = [
        HistoryEvent(BEGIN - 3600, "db-1", "alert", "db-1 uses 96 % of its disk."),
        HistoryEvent(BEGIN + 1800, "a", "returned", "is back"),
    ]
    asyncio.run(
        history.add(
            blocks, [HistoryEvent(BEGIN + 400, "web-3", "died", "died: no answer"), *down, *others]
        )
    )
    track = TrackWriter(len(CHECK_METRICS))
    for channel, value in enumerate((100.0, 20.0)):
        track.put(0, channel, CHECK_METRICS[channel].level(value))
    check = Block(EXACT, BEGIN, "check:shop", encode_metrics(CHECK_METRICS), bytes(track.data))
    asyncio.run(history.add([check], []))
    program = fake_program(agent)
    program.monitor.history = history
    monkeypatch.setattr(http_client, "Client", lambda url, *_, **__: AppClient(program, url))
    request = AppClient.request

    def request_a_day_later(*arguments: Any, **options: Any) -> Any:
        response = request(*arguments, **options)
        if "headline" in response:
            response["unix_seconds"] = BEGIN + 86_400
        return response

    monkeypatch.setattr(AppClient, "request", request_a_day_later)
    yield lambda *arguments: CliRunner().invoke(main, ["history", *arguments])
    monkeypatch.undo()
    time.tzset()


def test_history_of_one_machine_shows_metrics_and_events(
    run_history: Callable[..., Result],
) -> None:
    result = run_history("web-3", "--at", "2024-12-17 00:10", "--last", "15m")
    assert result.output.splitlines() == [
        "web-3 from 2024-12-16 23:55 to 2024-12-17 00:10",
        "",
        "metric   at 00:10   lowest    mean       highest",
        "cpu      90%        10%       50.7%      90%                  ▁▁▁▁▁▁▁▁▁▁▇▇▇▇▇▇▇▇▇▇",
        "memory   20%        20%       20%        20%                  ▂▂▂▂▂▂▂▂▂▂▂▂▂▂▂▂▂▂▂▂",
        "network  10.2 MB/s  <20 kB/s  5.21 MB/s  10.2 MB/s            ▁▁▁▁▁▁▁▁▁▁██████████",
        "storage  3%         3%        3%         3%                   ▁▁▁▁▁▁▁▁▁▁▁▁▁▁▁▁▁▁▁▁",
        "",
        "Error bounds: cpu 5%, memory 2%, network a factor of 2, storage 1%.",
        "",
        "00:06  died: no answer",
        "",
        RETENTION,
    ]
    assert (
        len(run_history("web-3", "--at", "2024-12-17 00:10", "--metric", "cpu").output.splitlines())
        == 10
    )


def test_csv_export_is_a_valid_simulator_trace(
    run_history: Callable[..., Result], tmp_path: Path
) -> None:
    file = tmp_path / "past.csv"
    file.write_text(run_history("web-3", "--at", "2024-12-17 00:10", "--csv").output)
    trace = read_trace(
        file,
        {"cpu": Columns(columns=("cpu",)), "storage": Columns(columns=("storage",))},
        time="time",
        node="node",
    )
    assert (trace.nodes, trace.interval, trace.filled) == (["web-3"], 2.0, 0)
    assert trace.series[0][[0, -1]].tolist() == [[10, 3], [90, 3]]


def test_csv_export_keeps_the_rows_from_before_a_new_metric():
    means = {"cpu": {"mean": [None, 10, 20]}, "queue": {"mean": [None, None, 7]}}
    chart = {"node": "db", "times": [0, 2, 4], "metrics": means}
    rows = _rows(chart, [{"name": name} for name in means])
    assert list(rows) == [(2, "db", 10, None), (4, "db", 20, 7)]


def test_history_without_a_machine_lists_events_by_day(run_history: Callable[..., Result]) -> None:
    assert run_history("--at", "2024-12-17 00:10").output.splitlines() == [
        "There is no history before 16 December, 23:00.",
        "Monday, 16 December",
        "  23:00  db-1     uses 96 % of its disk.",
        "Tuesday, 17 December",
        "  00:06  web-3    died: no answer",
        "  00:20  a and b  are down",
        "  00:30  a        is back",
        "  01:00  me       is up",
        "",
        RETENTION,
    ]
    assert (
        run_history("--at", "2024-12-17 00:19", "--last", "5m").output
        == f"No events in 5 min.\n\n{RETENTION}\n"
    )
    assert (
        run_history("--at", "2024-12-15").output
        == f"There is no history before 16 December, 23:00.\n\n{RETENTION}\n"
    )


def test_events_are_fetched_in_several_requests_if_needed(
    run_history: Callable[..., Result], monkeypatch: pytest.MonkeyPatch
) -> None:
    whole = run_history("--at", "2024-12-17 02:00", "--last", "2d").output
    monkeypatch.setattr(service, "MAX_EVENTS_PER_ANSWER", 3)
    assert run_history("--at", "2024-12-17 02:00", "--last", "2d").output == whole


@pytest.mark.parametrize(
    ("arguments", "why"),
    [
        (
            ["web-3", "--at", "25:00"],
            "expected a time such as 03:00, 'yesterday 14:30' or 2026-12-17T14:30, found '25:00'",
        ),
        (["web-3", "--at", "2999-01-01"], "2999-01-01 is in the future"),
        (["web-3", "--last", "six"], "expected a time such as 90s, 10m, 2h or 1d, found 'six'"),
        (["web-3", "--metric", "x"], "--metric x: expected one of cpu, memory, network, storage"),
        (
            ["--metric", "cpu"],
            "--metric needs a machine, such as me, or --csv for all machines",
        ),
        (["web-4"], "unknown node 'web-4'"),
    ],
)
def test_invalid_arguments_give_a_clear_error(
    run_history: Callable[..., Result], arguments: list[str], why: str
) -> None:
    result = run_history(*arguments)
    assert result.exit_code and why in result.output


def test_history_of_a_check_shows_its_uptime_and_response_time(run_history) -> None:
    output = run_history("shop", "--at", "2024-12-17 00:10", "--last", "30m").output
    heading, _, _, uptime, response_time, *_ = output.splitlines()
    assert heading.startswith("shop from ")
    assert uptime.split()[:5] == ["uptime", "-", "100%", "100%", "100%"]
    assert response_time.startswith("response_time") and " ms" in response_time

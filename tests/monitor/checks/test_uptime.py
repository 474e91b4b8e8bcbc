"""Tests how the uptime of checks is counted and saved."""

import json
from datetime import UTC, date, datetime

import pytest

from priomon_monitor.checks import uptime as uptime_module
from priomon_monitor.checks.uptime import UptimeLog
from priomon_monitor.checks.uptime_file import UPTIME_FILE
from priomon_monitor.checks.uptime_record import DAYS, MAX_INTERVALS, Interval, Record
from priomon_monitor.checks.views import check_view

NOON = datetime(2026, 6, 1, 12, tzinfo=UTC).timestamp()
DAY = 86_400


def row(state, name="shop", node=None):
    return check_view(name, "http", "", state) | {"node": node}


class Harness:
    def __init__(self):
        self.log = UptimeLog()
        self.seconds = 0

    def spend(self, seconds, *rows):
        """Record these rows every 10 s."""
        for _ in range(seconds // 10):
            self.log.record(rows, self.seconds, NOON + self.seconds)
            self.seconds += 10

    def read(self, **identity):
        self.spend(70)  # the summaries are cached for a minute
        return self.log.fill(row("up", **identity), NOON + self.seconds)

    def restart(self):
        text = UPTIME_FILE.write(self.log.saved_file.content())
        self.log = UptimeLog()
        self.log.restore(UPTIME_FILE.read(text.encode()))


@pytest.fixture
def harness():
    return Harness()


def test_only_time_up_or_down_is_counted(harness):
    for seconds, state in [(200, "up"), (100, "warning"), (110, "down"), (500, "unknown")]:
        harness.spend(seconds, row(state))
    harness.spend(500, row("paused"))
    assert harness.read()["uptime"] == {"1d": 0.75, "30d": 0.75, "90d": 0.75}
    assert harness.read()["observed_seconds"] == {"1d": 400, "30d": 400, "90d": 400}


def test_intermittent_failures_count_in_proportion(harness):
    harness.spend(100, row("warning") | {"failure_rate": 0.4})
    assert harness.read()["uptime"]["1d"] == 0.6


def test_hourly_counters_of_version_1_keep_their_uptime(harness):
    hour, day = int(NOON // 3600), date(2026, 6, 1).toordinal()
    hours = [[hour - 1, 2700, 900], [hour - 5, 400, 0], [hour - 3, 0, 0]]
    days = [[day, 3100, 900], [day - 2, 1000, 3000], [day - 60, 2000, 0]]
    saved = json.dumps({"version": 1, "checks": [["", "shop", hours, days]]})
    harness.log.restore(UPTIME_FILE.read(saved.encode()))
    harness.restart()
    result = harness.read()
    assert result["uptime"] == {"1d": 0.775, "30d": 0.5125, "90d": 0.61}
    assert result["days"][-3:] == [0.25, None, 0.775]


def test_uptime_falls_as_soon_as_a_check_is_down(harness):
    harness.spend(30, row("up"))
    assert harness.log.fill(row("up"), NOON + harness.seconds)["uptime"]["1d"] == 1
    harness.spend(20, row("down"))
    assert harness.log.fill(row("down"), NOON + harness.seconds)["uptime"]["1d"] == 0.75


def test_time_in_which_the_agent_was_suspended_or_stopped_is_left_out(harness):
    harness.spend(60, row("down"))
    harness.seconds += 3600
    harness.spend(60, row("down"))
    harness.restart()
    harness.seconds += 3600
    harness.spend(110, row("up"))
    assert harness.read()["uptime"]["1d"] == 0.5


def test_each_period_covers_only_its_own_days(harness):
    for days, state in [(60, "down"), (29, "down"), (2, "up")]:
        harness.spend(110, row(state))
        harness.seconds += days * DAY
    harness.spend(110, row("up"))
    result = harness.read()
    assert result["uptime"] == {"1d": 1.0, "30d": 1.0, "90d": 0.666667}
    assert result["days"] == [None] * 27 + [1.0, None, 1.0]


def test_local_checks_of_different_machines_have_separate_uptime(harness):
    harness.spend(100, row("up", node="a"), row("down", node="b"))
    uptimes = [harness.read(node=node)["uptime"]["1d"] for node in ("a", "b", None)]
    assert uptimes == [1.0, 0.0, None]


def test_record_of_a_check_has_a_fixed_size(harness):
    for _ in range(250):
        harness.spend(20, row("up"))
        harness.seconds += DAY
    [(_, _, intervals, days, _)] = harness.log.saved_file.content()["checks"]
    assert (len(intervals), len(days)) == (MAX_INTERVALS, DAYS)


def test_wrong_clock_does_not_erase_the_record(harness):
    harness.spend(110, row("down"))
    harness.seconds += 1000 * DAY
    harness.spend(110, row("up"))
    harness.seconds -= 1000 * DAY
    assert harness.read()["uptime"]["90d"] == 0.0


def test_uptime_log_evicts_removed_checks_and_reports_when_it_is_full(harness, monkeypatch):
    monkeypatch.setattr(uptime_module, "MAX_CHECKS", 2)
    harness.spend(30, row("up", "old"))
    harness.spend(30, *(row("up", name) for name in "abc"))
    assert "leaves out 1 of" in next(harness.log.warnings())
    uptimes = [harness.read(name=name)["uptime"]["1d"] for name in ("old", "a", "b", "c")]
    assert uptimes == [None, 1.0, 1.0, None]


def test_steps_show_downtime_and_time_that_was_not_observed():
    record = Record()
    for interval in (Interval(0, 130, 1.0), Interval(130, 200, 0.0), Interval(450, 460, 1.0)):
        record.add(interval, 500)
    assert record.by_step(range(0, 500, 100)) == [1.0, 0.3, None, None, 1.0]

"""Tests schedules, definitions, and the state that follows from a job's pings."""

from dataclasses import replace
from datetime import datetime

import pytest

from priomon_core.errors import SettingError
from priomon_monitor.heartbeats.definitions import Heartbeat, parse_heartbeat
from priomon_monitor.heartbeats.pings import RESUMED, Pings, parse_event
from priomon_monitor.heartbeats.schedule import Cron, Interval
from priomon_monitor.heartbeats.status import job_status

HOUR = 3600
NOW = 1_800_000_000
HOURLY = Heartbeat("job", Interval(HOUR), 600, "token")


def unix(text):
    return datetime.fromisoformat(text).timestamp()


@pytest.mark.parametrize(
    ("expression", "last_ping", "due"),
    [
        ("0 3 * * *", "2026-06-01 03:10+02:00", "2026-06-02 03:00+02:00"),
        ("@daily", "2026-06-01 03:10+02:00", "2026-06-02 00:00+02:00"),
        ("0 9 * * mon-fri", "2026-06-05 09:01+02:00", "2026-06-08 09:00+02:00"),
        # The job's clock is ahead, so its ping seems to come before the run.
        ("0 3 * * *", "2026-06-01 02:59:45+02:00", "2026-06-02 03:00+02:00"),
        ("0 3 * * *", "2026-06-01 02:59:00+02:00", "2026-06-01 03:00+02:00"),
        # Days of 23 and 25 hours
        ("0 4 * * *", "2026-03-28 04:01+01:00", "2026-03-29 04:00+02:00"),
        ("0 4 * * *", "2026-10-24 04:01+02:00", "2026-10-25 04:00+01:00"),
        # 02:30 does not exist.
        ("30 2 * * *", "2026-03-28 02:31+01:00", "2026-03-29 03:00+02:00"),
        # 02:30 occurs twice, and the job ends in the first or in the second of these hours.
        ("30 2 * * *", "2026-10-25 02:31+02:00", "2026-10-26 02:30+01:00"),
        ("30 2 * * *", "2026-10-25 02:10+01:00", "2026-10-26 02:30+01:00"),
        ("30 * * * *", "2026-10-25 02:31+02:00", "2026-10-25 02:30+01:00"),
    ],
)
def test_next_run_follows_from_the_cron_schedule(expression, last_ping, due):
    assert Cron(expression, "Europe/Berlin").next_due(unix(last_ping)) == unix(due)


@pytest.mark.parametrize(
    ("pings", "state", "reason"),
    [
        (Pings(), "unknown", "this machine has not received the job's pings yet"),
        (Pings(reset_age=HOUR + 600), "unknown", "waiting for the first ping"),
        (Pings(reset_age=60, outcome=RESUMED), "unknown", "resumed, and waiting for a ping"),
        (Pings(reset_age=HOUR + 601), "down", "late, has never reported"),
        (Pings(2 * HOUR, None, "resumed"), "down", "late, has not reported since it was resumed"),
        (Pings(9 * HOUR, HOUR + 600, "ok"), "up", "last ran 70 min ago"),
        (Pings(9 * HOUR, HOUR + 601, "ok"), "down", "late, last ran 70 min ago"),
        (Pings(60, 9 * HOUR, "ok"), "up", "last ran 9 h ago"),
        (Pings(9 * HOUR, 30, "3"), "down", "the last run failed with exit code 3"),
        (Pings(9 * HOUR, 30, "fail"), "down", "the last run failed"),
        (Pings(9 * HOUR, 900, "ok", 600), "up", "started 10 min ago"),
        (Pings(9 * HOUR, 900, "ok", 601), "down", "late, started 10 min ago and has not finished"),
        # A job that keeps starting but never ends is late too.
        (Pings(9 * HOUR, 2 * HOUR, "ok", 5), "down", "late, started 5 s ago and has not finished"),
    ],
)
def test_state_follows_from_the_pings(pings, state, reason):
    assert job_status(HOURLY, pings, NOW)[:2] == (state, reason)


def test_failure_counts_as_a_sign_of_life_until_the_next_run_is_missed():
    assert not job_status(HOURLY, Pings(9 * HOUR, HOUR, "fail"), NOW).lateness
    assert job_status(HOURLY, Pings(9 * HOUR, 2 * HOUR, "fail"), NOW).lateness


def test_time_zone_that_this_machine_lacks_makes_the_state_unknown():
    heartbeat = replace(HOURLY, schedule=Cron("0 3 * * *", "Mars/Olympus"))
    assert job_status(heartbeat, Pings(reset_age=99 * HOUR), NOW).state == "unknown"


@pytest.mark.parametrize(
    ("fields", "grace"),
    [
        ({"every": "1m"}, 60),
        ({"every": 7200}, 720),
        ({"cron": "0 3 * * *"}, HOUR),
        ({"every": "1d", "grace": "6h"}, 6 * HOUR),
    ],
)
def test_definition_has_its_grace_period_and_can_be_stored(fields, grace):
    heartbeat = parse_heartbeat({"name": "job", **fields}, NOW)
    assert heartbeat.grace_seconds == grace
    assert Heartbeat.from_stored("job", heartbeat.to_stored()) == heartbeat
    assert heartbeat.token not in repr(heartbeat)


@pytest.mark.parametrize(
    ("fields", "message"),
    [
        ({}, "expected either every"),
        ({"every": "1d", "cron": "@daily"}, "expected either every"),
        ({"every": "5s"}, "every: expected 10 s to 366 days, found 5s"),
        ({"every": "daily"}, "every: expected a time such as"),
        ({"every": "1d", "grace": "0"}, "grace: expected 1 s to"),
        ({"every": "1d", "timezone": "UTC"}, "only a cron schedule has a time zone"),
        ({"every": "1d", "owner": "me"}, "owner: there is no such key"),
        ({"every": "1d", "name": "a/b"}, "name: expected"),
        ({"cron": "0 3 * *"}, "cron: expected minute, hour"),
        ({"cron": "0 0 3 * * *"}, "cron: expected minute, hour"),
        ({"cron": "0 0 3 ? * MON-FRI"}, "cron: expected minute, hour"),
        ({"cron": "@daily", "timezone": "EDT"}, "name a city, such as America/New_York"),
        ({"cron": "@daily", "timezone": "new york"}, "did you mean America/New_York"),
        ({"cron": "0 25 * * *"}, "cron: bad hour"),
        ({"cron": "0 0 31 2 *"}, "cron: bad day-of-month"),
        ({"cron": "@daily", "timezone": "Berlin"}, "timezone: expected a name"),
        ({"cron": "@daily", "timezone": "../../passwd"}, "timezone: expected a name"),
        ({"cron": "@daily", "timezone": "Europe"}, "timezone: expected a name"),
    ],
)
def test_invalid_definition_is_explained(fields, message):
    with pytest.raises(SettingError, match=message):
        parse_heartbeat({"name": "job", **fields}, NOW)


@pytest.mark.parametrize(
    ("fields", "schedule"),
    [
        ({"every": "90m"}, "every 90 min"),
        ({"every": "60h"}, "every 60 h"),
        ({"every": "1w"}, "every 7 days"),
        ({"cron": "0 3 * * *", "timezone": "utc"}, "0 3 * * * (UTC)"),
        ({"cron": "@Daily", "timezone": "europe/berlin"}, "@daily (Europe/Berlin)"),
        ({"cron": "0 3 * * *\t/usr/bin/backup --all"}, "0 3 * * * (UTC)"),
        ({"cron": "@weekly root monitor"}, "@weekly (UTC)"),
        ({"cron": "0 3 * * sun monitor"}, "0 3 * * sun (UTC)"),
    ],
)
def test_schedule_is_read_as_typed_and_shown_exactly(fields, schedule):
    assert str(parse_heartbeat({"name": "job", **fields}, NOW).schedule) == schedule


def test_stored_time_zone_abbreviation_keeps_working():
    assert Cron("0 3 * * *", "EST").next_due(NOW) > NOW


def test_url_suffixes_are_those_of_healthchecks():
    suffixes = ["", "0", "start", "fail", "1", "007", "255"]
    assert list(map(parse_event, suffixes)) == ["ok", "ok", "start", "fail", "1", "7", "255"]
    for suffix in ("256", "-1", "ok", "٣"):
        with pytest.raises(SettingError):
            parse_event(suffix)

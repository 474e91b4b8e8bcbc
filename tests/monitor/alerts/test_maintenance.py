"""Planned and recurring silences."""

from datetime import datetime

import pytest

from priomon_core.config import SECOND
from priomon_core.errors import SettingError
from priomon_core.shared.kinds import ConfigStore
from priomon_core.shared.store import Writer
from priomon_monitor.alerts import maintenance
from priomon_monitor.alerts.maintenance import list_plans, parse_plan, put_plans


def unix(text):
    return datetime.fromisoformat(text).timestamp()


# A Friday. Berlin's clocks go forward on the Sunday, and back on 31 October.
NOW = unix("2027-03-26 12:00+01:00")


def plan(now=NOW, **fields):
    return parse_plan({"nodes": "web", "for": "1h", "timezone": "Europe/Berlin", **fields}, now)


@pytest.fixture
def config():
    return ConfigStore(Writer(lambda: 1, lambda *_: None))


@pytest.mark.parametrize(
    ("typed", "start"),
    [
        ("22:00", "2027-03-26 22:00+01:00"),
        ("2:00", "2027-03-27 02:00+01:00"),
        ("sat 02:00", "2027-03-27 02:00+01:00"),
        ("Saturday, at 2 AM", "2027-03-27 02:00+01:00"),
        ("tomorrow 11:30pm", "2027-03-27 23:30+01:00"),
        ("today 11:30", "2027-03-26 11:30+01:00"),
        ("fri 11:00", "2027-04-02 11:00+02:00"),
        ("sun 02:30", "2027-03-28 03:30+02:00"),  # that time does not exist
        ("2027-10-31 02:30", "2027-10-31 02:30+02:00"),  # that time exists twice
        ("2027-06-01T02:00", "2027-06-01 02:00+02:00"),
        ("2027-06-01T02:00Z", "2027-06-01 04:00+02:00"),
        ("in 90m", "2027-03-26 13:30+01:00"),
        (NOW + 60, "2027-03-26 12:01+01:00"),
    ],
)
def test_start_is_read_as_people_type_it_and_survives_an_export(typed, start):
    planned = plan(at=typed, reason="kernel")
    assert planned.window(NOW) == (unix(start), unix(start) + 3600, planned.timezone)
    assert parse_plan(planned.to_fields(), NOW + 86_400) == planned


@pytest.mark.parametrize(
    ("fields", "problem"),
    [
        *[
            ({"at": text}, "at: expected a time such as")
            for text in ("sat", "s 2:00", "25:00", "2")
        ],
        ({"at": "3/4/2027 02:00"}, "at: expected a time such as"),
        ({"at": "2029-01-01 00:00"}, "at: expected a silence that ends within 366 days"),
        ({"at": "22:00", "cron": "0 2 * * *"}, "at: expected either"),
        ({"at": "22:00", "for": "0s"}, "for: expected a time from 1 s"),
        ({"at": "22:00", "timezone": "Berlin"}, "did you mean Europe/Berlin"),
        ({"at": "22:00", "reason": "x" * 200}, "the reason is 19 bytes too long"),
        ({"at": "22:00", "nodes": ""}, "nodes: expected"),
        ({"at": "22:00", "until": "23:00"}, "until: there is no such key"),
        ({"cron": "0 2 * *"}, "cron: expected minute"),
        ({"cron": "0 * * * *"}, "for: each window would last until the next one starts"),
        ({"cron": "0 4 * * *", "for": "1d"}, "for: each window"),  # one day a year has 25 hours
    ],
)
def test_mistakes_are_refused(fields, problem):
    with pytest.raises(SettingError, match=problem):
        plan(**fields)


@pytest.mark.parametrize(
    ("first_day", "starts"),
    [
        ("2027-03-27", ["27 02:30+01:00", "28 03:00+02:00", "29 02:30+02:00"]),
        ("2027-10-29", ["29 02:30+02:00", "30 02:30+02:00", "31 02:30+02:00"]),
    ],
)
def test_daily_window_opens_once_a_day_for_its_length_across_daylight_saving(first_day, starts):
    daily, first = plan(cron="30 2 * * *"), int(unix(f"{first_day} 00:00Z"))
    expected = [unix(f"{first_day[:8]}{start}") for start in starts]
    for now in range(first, first + 3 * 86_400, 600):
        assert daily.is_open(now) == any(start <= now < start + 3600 for start in expected)


def test_single_window_leaves_the_store_when_it_is_over(config):
    put_plans(config, [plan(at="13:00")], 0, NOW)
    assert len(list_plans(config, 7199 * SECOND)) == 1
    assert not list_plans(config, 7201 * SECOND)
    with pytest.raises(SettingError, match="over already"):
        put_plans(config, [plan(at="14:00"), plan(at="today 10:00")], 7201 * SECOND, NOW)
    assert not list_plans(config, 7201 * SECOND)


def test_unreadable_plans_are_reported(config):
    plans = [plan(at=NOW + number) for number in range(maintenance.MAX_PLANS)]
    put_plans(config, plans, 0, NOW)
    config.put({"maintenance x": '["web",60,"","","",null,"0 2 * * *","Mars/Olympus",0]'}, 0, None)
    assert len(list_plans(config, 0)) == maintenance.MAX_PLANS
    assert maintenance.count_unreadable_plans(config, 0) == 1

"""Tests what the status page derives from a report."""

import re

import pytest

from priomon_monitor.checks.uptime_record import DAY_SECONDS, MAX_OUTAGES, Interval, Record, Totals
from priomon_monitor.status import summary
from priomon_monitor.status.rendering import render_documents, slug_of
from priomon_monitor.status.report import Report, Service, State
from tests.support.status_page import sample_record

NOON = 20_000 * DAY_SECONDS + 12 * 3600


def service(name="Shop", state=State.OPERATIONAL, record=None, group=""):
    return Service(name, group, state, record or Record(), [])


def report(*services):
    return Report(NOON, "", "", list(services), is_current=True, is_complete=True)


def test_day_is_green_only_as_far_as_it_was_observed_to_be_up():
    record = sample_record(NOON, outages=[(5, 1), (4, 60)], days=6, gaps=[(3.5, 36 * 60)])
    days = list(summary.list_days(service(record=record), NOON))
    assert len(days) == 90
    assert [(day.level, day.is_partial) for day in days[-8:]] == [
        ("none", False),
        ("up", True),
        ("minor", False),
        ("major", False),
        ("none", False),
        ("up", True),
        ("up", False),
        ("up", False),
    ]


@pytest.mark.parametrize(
    ("totals", "text"),
    [((0, 0), "no data"), ((5, 0), "100%"), ((7e6, 1), "99.99%"), ((3, 1), "75%"), ((0, 9), "0%")],
)
def test_uptime_is_never_rounded_up(totals, text):
    assert summary.format_uptime(Totals(*totals)) == text


@pytest.mark.parametrize(
    ("states", "text"),
    [
        ("operational operational", "All services are operational"),
        ("unknown maintenance", "The status of A is unknown"),
        ("operational maintenance", "B is under maintenance"),
        ("down degraded down", "A and C are down"),
        ("degraded degraded degraded unknown", "3 services are degraded"),
    ],
)
def test_headline_names_the_services_in_the_worst_state(states, text):
    services = map(service, "ABCD", map(State, states.split()))
    assert summary.headline(report(*services))[1] == text


def test_page_says_when_it_omits_incidents():
    def list_incidents(count):
        record = sample_record(NOON, [(1 + number, 5) for number in range(count)])
        incidents, is_truncated = summary.list_incidents(report(service(record=record)))
        return len(incidents), is_truncated

    assert (list_incidents(3), list_incidents(60)) == ((3, False), (MAX_OUTAGES, True))


def test_what_a_clock_that_was_ahead_has_recorded_is_ignored():
    record = Record()
    for start in (NOON + 365 * DAY_SECONDS, NOON - 300):
        record.add(Interval(start, start + 300, 0.0), start + 300)
    incidents, _ = summary.list_incidents(report(service(state=State.DOWN, record=record)))
    assert incidents == [summary.Incident(NOON - 300, NOON, "Shop", False, is_ongoing=True)]


def test_outage_whose_end_was_not_observed_is_not_shown_as_over():
    record = sample_record(NOON - 3000, [(1, 5), (1 / 144, 10)])
    page = render_documents(report(service(state=State.UNKNOWN, record=record)))["/status"]
    texts = re.findall(r"was down for (.*?)<", page.body.decode().replace("\xa0", " "))
    assert texts == ["at least 10 min", "5 min"]


def test_services_of_one_name_are_told_apart_and_share_the_worse_badge():
    both = report(service("API", group="EU"), service("API", State.DOWN, group="US"))
    assert summary.headline(both)[1] == "API (US) is down"
    assert b"API: down" in render_documents(both)["/status/badges/api.svg"].body


@pytest.mark.parametrize(
    ("name", "slug"), [("Café / Shop (EU)", "café-shop-eu"), ("..", "2e2e"), ("商店", "商店")]
)
def test_every_display_name_has_a_slug(name, slug):
    assert slug_of(name) == slug

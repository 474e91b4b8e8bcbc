"""Tests the times that agents show while a clock is wrong, and after it has been corrected."""

import re
import time

import pytest

from priomon_core.alerting import dating
from priomon_monitor.status import middleware, summary
from tests.histories.history import History
from tests.histories.player import play

pytestmark = pytest.mark.verify


def boot_with_clock(name, clock):
    return [("stop", name), ("clock", name, clock), ("start", name)]


def outage_while_clock_is(clock):
    """Return a history in which a1 has lost its files, and so has no reason to doubt its clock."""
    boot = [("stop", "a1"), ("damage", "a1", "*"), ("clock", "a1", clock), ("start", "a1")]
    outage = [("memory", "a1", 99), ("wait", 60), ("clock", "a1", "right"), ("wait", 30)]
    return History("a1", [*boot, *outage, ("memory", "a1", 40)])


@pytest.mark.parametrize("clock", ["a year ahead", "a year behind", "1970"])
def test_duration_is_right_although_the_clock_was_set_during_the_alert(clock):
    judge = play(outage_while_clock_is(clock))
    assert not judge.violations
    (resolution,) = (each for each in judge.messages["mail"] if each["state"] == "resolved")
    assert re.search(r"lasted (\d\d s|[12] min)", resolution["text"])


@pytest.mark.parametrize("clock", ["a year ahead", "a year behind"])
def test_machine_is_not_back_after_a_year(clock):
    steps = [("crash", "a2"), *boot_with_clock("a1", clock), ("wait", 200), ("start", "a2")]
    judge = play(History("a1 a2", steps))
    assert not judge.violations
    assert judge.messages["mail"][-1]["title"] == "Resolved: a2 is back after 3 min"


def test_no_uptime_is_recorded_while_the_clock_is_in_doubt(monkeypatch):
    monkeypatch.setattr(summary, "MAX_LEAD_SECONDS", 10**12)  # the page shows all that is stored
    steps = [("clock", "a1", "a year ahead"), ("shop", "fails"), ("wait", 60)]
    assert not play(History("a1", [*steps, ("clock", "a1", "right")])).violations


def test_judge_notices_a_wrong_time_in_a_message(monkeypatch):
    monkeypatch.setattr(dating, "TOLERANCE_SECONDS", 10**12)
    judge = play(outage_while_clock_is("1970"))
    assert any("days in" in each.detail for each in judge.violations)


def test_judge_notices_a_status_page_that_uses_the_system_clock(monkeypatch):
    build = middleware.build_report
    monkeypatch.setattr(middleware, "build_report", lambda *given: build(*given[:-1], time.time()))
    steps = [("clock", "a2", "a year behind"), ("settle",), ("clock", "a2", "right")]
    assert {each.kind for each in play(History("a1 a2", steps)).violations} == {"wrong time"}

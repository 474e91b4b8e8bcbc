"""The records of the notifier of releases before 0.4.0."""

import pytest

from priomon_core.compat.notification_log import (
    FLAP_WINDOW_NS,
    AlertDetails,
    NotificationLog,
    RecordState,
)
from priomon_core.config import SECOND
from tests.support.core_cluster import CoreCluster

FIRING, UNOWNED, RESOLVED, UNCERTAIN = RecordState


@pytest.fixture
def log():
    return NotificationLog(CoreCluster(1).members["n0"].node)


def test_one_call_records_the_states_of_all_incidents(log):
    states = {"down a": RESOLVED, "down b": FIRING, "full:disk:/ c": UNCERTAIN, "down d": UNOWNED}
    log.record(dict.fromkeys(states, FIRING), 0)
    log.record(states, 0)
    assert {incident: log.get(incident, 0).state for incident in states} == states
    assert log.open(0).keys() == states.keys() - {"down a"}


@pytest.mark.parametrize(
    ("state", "elapsed", "times"),
    [
        (RESOLVED, FLAP_WINDOW_NS - SECOND, 2),
        (RESOLVED, FLAP_WINDOW_NS, 1),
        (UNCERTAIN, FLAP_WINDOW_NS, 2),
        (UNOWNED, 0, 1),
    ],
)
def test_record_counts_how_often_an_incident_has_fired_recently(log, state, elapsed, times):
    log.record({"down a": FIRING}, 0)
    log.record({"down a": state}, 0)
    log.record({"down a": FIRING}, elapsed)
    assert log.get("down a", elapsed).times == times


def test_later_notification_changes_only_the_severity(log):
    for details in (AlertDetails("warning", 1, "a"), AlertDetails("critical", 2, "b")):
        log.record({"down a": FIRING}, 0, {"down a": details})
    log.take_over(["down a"], UNOWNED, 0, min_age=7)
    assert log.get("down a", 0) == (UNOWNED, 1, ("critical", 1, "a"))
    assert log.entry("down a", 0).age == 7


@pytest.mark.parametrize(
    "end", [lambda log: log.withdraw("down a", 0), lambda log: log.record({"down a": FIRING}, 0)]
)
def test_announcement_lasts_until_it_is_withdrawn_or_a_record_is_newer(log, end):
    log.record({"down a": FIRING}, 0)
    log.announce_resolution(["down a"], 0)
    assert log.announcer_of("down a", 0) == log.last_sender(0) is not None
    end(log)
    assert log.announcer_of("down a", 0) is None

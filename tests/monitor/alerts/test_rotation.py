"""Steady incidents take turns, without losing or noticeably delaying anything."""

import pytest

from priomon_core.alerting.episodes import Episode
from priomon_monitor.alerts.evaluation import rotation
from tests.histories.history import History
from tests.histories.player import play


def steady_incidents(count):
    firing = {f"rule{number} db": Episode(1) for number in range(count)}
    queue = rotation.Rotation(firing)
    queue.advance("context")
    queue.enqueue(firing)
    return firing, queue


@pytest.mark.parametrize(("count", "share"), [(25, 25), (250, 25), (2001, 34)])
def test_each_incident_is_observed_within_a_cycle(count, share):
    firing, queue = steady_incidents(count)
    unobserved = set(firing)
    for _ in range(rotation.EVALUATIONS_PER_CYCLE):
        due = firing.keys() - queue.advance("context")
        assert len(due) == share
        unobserved -= due
        queue.enqueue(due)
    assert not unobserved


def test_changed_episode_or_context_ends_the_rest():
    firing, queue = steady_incidents(500)
    firing["rule499 db"] = Episode(1, "critical")
    assert queue.advance("context") & {"rule498 db", "rule499 db"} == {"rule498 db"}
    assert not queue.advance("another context")


@pytest.mark.verify
def test_invariants_hold_while_incidents_rest(monkeypatch):
    monkeypatch.setattr(rotation, "MIN_PER_EVALUATION", 1)
    problems = [("memory", "a1", 99), ("disk", "a2", "/", 99), ("array", "a1", "warning")]
    changes = [("array", "a1", "failing"), ("crash", "a2"), ("shop", "fails"), ("wait", 90)]
    repairs = [("memory", "a1", 40), ("start", "a2"), ("shop", "works"), ("sleep", 700)]
    steps = [("depend", "a1", "a2"), *problems, ("wait", 60), *changes, *repairs]
    judge = play(History("a1 a2", steps))
    assert not judge.violations
    assert judge.alerts.keys() >= {"memory_full", "disk_full", "array_degraded", "down"}

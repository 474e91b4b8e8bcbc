"""Every guard with which the observer withholds a source's answer, each beside its opposite."""

from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from priomon_core.alerting.episodes import Episode
from priomon_core.alerting.freshness import Freshness
from priomon_core.config import SECOND
from priomon_monitor.alerts.evaluation.observer import Observer
from priomon_monitor.alerts.evaluation.sources import Clear, Holds, Unknown, View
from priomon_monitor.alerts.wording import Reason, Statement
from priomon_node.settings.rules import Rule

NOW = 10_000 * SECOND
METRIC, STRANGER, CHECK = "memory_full me", "memory_full gone", "failing:check:shop"
OWN_PART, PEER_PART = "failing:container:web me", "failing:container:web peer"
HOLDS = Holds(Statement("it", "fails"))
RECOVERED, RULE_OFF, DELETED = map(Clear, (Reason.RECOVERED, Reason.RULE_OFF, Reason.DELETED))
USUAL = {
    "uptime": 3600,
    "isolated_for": None,
    "is_rejoining": False,
    "is_permanent": True,
    "is_removed": False,
    "was_seen": False,
    "rule": Rule("failing", "critical"),
    "reads_all_rules": True,
    "has_configuration": True,
    "current_machines": ("me", "peer"),
    "episode": Episode(1),
    "search_error": None,
}


def observe(key, answer, **changes):
    """Return what becomes of a source's `answer`, in a situation that differs from the usual."""
    it = SimpleNamespace(**USUAL | changes)
    agent = Mock(identity=SimpleNamespace(name="me"))
    agent.registry.is_removed.return_value = it.is_removed
    agent.registry.find_original = lambda name: name
    agent.registry.is_within_return_timeout.return_value = it.uptime < 180
    freshness = Freshness(agent.node, NOW - it.uptime * SECOND, agent.registry)
    if it.isolated_for is not None:
        freshness.set_majority(False, NOW - it.isolated_for * SECOND)
        freshness.set_majority(it.is_rejoining, NOW)
    source = Mock(rules=["failing"], is_permanent=it.is_permanent)
    source.candidates = Mock(return_value=[], side_effect=it.search_error)
    source.observe.side_effect = [answer]
    rulebook = Mock(is_complete=it.reads_all_rules, built_in=lambda *_: it.rule)
    ledger = SimpleNamespace(firing={key: it.episode} if it.episode else {})
    observer = Observer(agent, rulebook, ledger, freshness, source, source)
    observer.add(source)
    view = View(
        NOW,
        dict.fromkeys(it.current_machines),
        members=dict.fromkeys(("me", "peer")),
        reported=ledger.firing,
        has_majority=freshness.has_rejoined(NOW),
        has_configuration=it.has_configuration,
    )
    return observer.observe_all([key], (), [key] if it.was_seen else [], view)[key]


@pytest.mark.parametrize(
    ("key", "answer", "situation", "expected"),
    [
        (STRANGER, HOLDS, {}, "removed"),
        (STRANGER, HOLDS, {"isolated_for": 5}, "unknown"),
        (STRANGER, HOLDS, {"uptime": 60}, "unknown"),
        (STRANGER, HOLDS, {"uptime": 60, "is_removed": True}, "removed"),
        ("cut-off", RECOVERED, {}, "recovered"),
        (METRIC, RULE_OFF, {}, "rule_off"),
        (METRIC, RULE_OFF, {"isolated_for": 5}, "unknown"),
        (METRIC, RULE_OFF, {"reads_all_rules": False}, "unknown"),
        (METRIC, RULE_OFF, {"reads_all_rules": False, "episode": None}, "rule_off"),
        (METRIC, RECOVERED, {"isolated_for": 5}, "recovered"),
        (METRIC, HOLDS, {"uptime": 5}, "reported"),
        (METRIC, KeyError(), {}, "unknown"),
        (METRIC, RECOVERED, {"search_error": KeyError()}, "unknown"),
        ("later_rule:check:shop", RECOVERED, {}, "unknown"),
        (CHECK, DELETED, {}, "deleted"),
        (CHECK, DELETED, {"uptime": 60}, "unknown"),
        (CHECK, DELETED, {"uptime": 60, "was_seen": True}, "deleted"),
        (CHECK, DELETED, {"has_configuration": False}, "unknown"),
        (OWN_PART, DELETED, {"has_configuration": False}, "deleted"),
        (OWN_PART, HOLDS, {"rule": None}, "rule_off"),
        (OWN_PART, HOLDS, {"rule": None, "isolated_for": 5}, "unknown"),
        (OWN_PART, HOLDS, {"uptime": 5}, "unknown"),
        (OWN_PART, HOLDS, {"isolated_for": 5}, "reported"),
        (OWN_PART, RECOVERED, {"current_machines": ["peer"]}, "unknown"),
        (PEER_PART, RECOVERED, {}, "recovered"),
        (PEER_PART, RECOVERED, {"current_machines": ["me"]}, "unknown"),
        (PEER_PART, HOLDS, {"isolated_for": 600}, "unknown"),
        (CHECK, HOLDS, {}, "reported"),
        (CHECK, HOLDS, {"isolated_for": 600, "is_rejoining": True}, "unknown"),
        (CHECK, HOLDS, {"isolated_for": 299}, "unknown"),
        (CHECK, HOLDS._replace(is_first_hand=True), {"isolated_for": 5}, "reported"),
        (CHECK, HOLDS, {"isolated_for": 599}, "shown"),
        (CHECK, HOLDS, {"isolated_for": 600}, "reported"),
        (CHECK, HOLDS._replace(may_report=False), {"isolated_for": 600}, "shown"),
        (CHECK, HOLDS, {"isolated_for": 600, "is_permanent": False}, "unknown"),
        (CHECK, Unknown(""), {"isolated_for": 600}, "unknown"),
        (CHECK, RECOVERED, {"isolated_for": 600}, "unknown"),
        (CHECK, RECOVERED, {"isolated_for": 600, "episode": None}, "recovered"),
        (
            CHECK,
            RECOVERED,
            {"isolated_for": 600, "episode": Episode(1, is_own_view=True)},
            "recovered",
        ),
    ],
)
def test_guard(key, answer, situation, expected):
    seen = observe(key, answer, **situation)
    if isinstance(seen, Holds):
        assert ("reported" if seen.may_report else "shown") == expected
    else:
        assert (seen.reason if isinstance(seen, Clear) else "unknown") == expected


@pytest.mark.parametrize(("explicit", "severity"), [((), "warning"), (("severity",), "critical")])
def test_source_changes_only_a_default_severity(explicit, severity):
    rule = Rule("failing", "critical", explicit_keys=frozenset(explicit))
    assert observe(CHECK, HOLDS._replace(severity="warning"), rule=rule).rule.severity == severity

"""Finding rules, and comparing their versions between machines."""

from dataclasses import replace
from types import SimpleNamespace

import pytest

from priomon_core.alerting.episodes import Episode
from priomon_core.alerting.incidents import Incident
from priomon_core.metrics import BUILT_IN, CHECK_UNIT, Metric
from priomon_core.state.identity import Address
from priomon_monitor.alerts.evaluation.rulebook import Rulebook
from priomon_node.cluster.machines import Machine
from priomon_node.settings.rules import BUILT_IN_RULES, Rule

METRICS = (*BUILT_IN, Metric("blog", CHECK_UNIT, 0.5), Metric("queue", "jobs", 1.0, alarm=90.0))
MEMORY_FULL = next(rule for rule in BUILT_IN_RULES if rule.name == "memory_full")


def make_rulebook(*local, status=None):
    rulebook = Rulebook(status, (*local, *BUILT_IN_RULES))
    rulebook.set_metrics(METRICS)
    return rulebook


@pytest.mark.parametrize(
    ("metric", "is_check"), [("blog", True), ("queue", False), ("unknown", False), ("", False)]
)
def test_rule_is_about_a_check_if_its_metric_is_one(metric, is_check):
    assert make_rulebook().is_check(Rule("mine", metric=metric)) == is_check


@pytest.mark.parametrize(
    ("name", "metrics"),
    [
        ("memory_full", ["memory"]),
        ("queue_alarm", ["queue"]),
        ("gone_alarm", ["gone"]),
        ("too_hot", ["temperature"]),
        ("check_down", []),
        ("unknown", []),
    ],
)
def test_rules_are_found_by_name_even_without_their_metric(name, metrics):
    rules = make_rulebook(Rule("too_hot", metric="temperature", above=80)).named(name)
    assert [(rule.name, rule.metric) for rule in rules] == [(name, metric) for metric in metrics]


def test_each_change_is_counted_and_applies_to_known_machines():
    rulebook, machine = make_rulebook(), SimpleNamespace(labels=("db-1",))
    steps = [
        (rulebook.set_metrics, METRICS, 0, 95),
        (rulebook.set_metrics, BUILT_IN, 1, 95),
        (rulebook.set_local, [replace(MEMORY_FULL, above=80)], 1, 80),
        (rulebook.set_shared, [replace(MEMORY_FULL, above=70, nodes=("web-*",))], 1, 80),
        (rulebook.set_shared, [replace(MEMORY_FULL, above=70)], 1, 70),
    ]
    for change, argument, changes, above in steps:
        before = rulebook.changes
        change(argument)
        assert rulebook.changes - before == changes
        assert rulebook.of_machine(machine)["memory_full"].above == above


@pytest.mark.parametrize(
    ("fields", "is_new_version"),
    [
        ({"above": 80}, True),
        ({"below": 1}, True),
        ({"within": 60}, True),
        ({"metric": "cpu"}, True),
        ({"nodes": ("db-*",)}, True),
        ({"severity": "off"}, True),
        ({"above": 95.0}, False),
        ({"severity": "critical"}, False),
        ({"wait": 1.0}, False),
        ({"advice": "Restart it."}, False),
    ],
)
def test_version_depends_only_on_when_the_condition_holds(fields, is_new_version):
    rulebook = make_rulebook(replace(MEMORY_FULL, **fields))
    assert bool(rulebook.version(Incident.parse("memory_full db-1"))) == is_new_version
    assert rulebook.version(Incident.parse("down db-1")) == ""


@pytest.mark.parametrize(("rule", "key"), [("away", "down db-1"), ("alarm", "queue_alarm db-1")])
def test_version_covers_every_rule_that_opens_the_incident(rule, key):
    assert make_rulebook(Rule(rule, "off")).version(Incident.parse(key))


@pytest.mark.parametrize(
    ("limits", "recorded", "applied", "takes_over", "may_end"),
    [
        ({"above": 80}, "queue above 90", {}, True, True),
        ({"above": 90}, "queue above 90", {}, False, True),
        ({"above": 100}, "queue above 90", {"above": 90}, False, True),
        ({"below": 10}, "queue below 5", {}, True, True),
        ({"below": 1}, "queue below 5", {"below": 5}, False, True),
        ({"above": 1}, "queue below 5", {}, False, False),
        ({"above": 80}, "cpu above 90", {}, False, False),
        ({"above": 80, "below": 1}, "queue above 90", {}, False, False),
        ({"above": 80}, "", {}, False, False),
    ],
)
@pytest.mark.parametrize("is_used", [True, False])
def test_episode_has_the_strictest_threshold_while_its_version_is_in_use(
    limits, recorded, applied, takes_over, may_end, is_used
):
    rule = Rule("backlog", metric="queue", **limits)
    status = SimpleNamespace(get=lambda name, topic: {"backlog": "other"} if is_used else {})
    rulebook = make_rulebook(rule, status=status)
    episode = Episode(rule_version="other", threshold=recorded)
    case = Incident.parse("backlog web"), episode, {"web": SimpleNamespace(labels=["web"])}
    assert rulebook.tighten(rule, *case) == (replace(rule, **applied) if is_used else rule)
    assert rulebook.takes_over(*case) == (takes_over or not is_used)
    assert rulebook.may_end(*case) == (may_end or not is_used)


@pytest.mark.parametrize(("their_rules", "expected"), [({}, ["load"]), ({"busy": "0badcafe"}, [])])
def test_metric_may_wait_only_if_no_member_can_have_a_rule_for_it(their_rules, expected):
    status = SimpleNamespace(get=lambda name, topic: their_rules, machines_with=lambda _: ["other"])
    rulebook = make_rulebook(Rule("too_hot", metric="temperature", above=80), status=status)
    rulebook.set_shared([Rule("flat", metric="battery", below=10)])
    other = Machine("other", 1, Address("127.0.0.1", 1), release="0.13.0", version=1)
    may_wait = rulebook.unwatched({"other": other})
    names = ["load", "temperature", "battery", "storage", "storage_home"]
    assert [name for name in names if may_wait(Metric(name, "", 1.0))] == expected

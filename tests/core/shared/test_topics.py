"""Tests for the topics facts, health and busiest of the status store."""

import pytest

from priomon_core.shared.busiest import Consumer, publish_busiest, rank_consumers, read_busiest
from priomon_core.shared.facts import Facts, publish_facts, read_facts
from priomon_core.shared.health import (
    Counts,
    HealthItem,
    State,
    machines_with_new_items,
    publish_health,
    read_counts_generation,
    read_health,
)
from priomon_core.shared.status import MAX_ITEMS, StatusItem, StatusStore
from priomon_core.shared.store import Writer

FACTS = Facts("Debian 12", "Linux 6.1", "x86_64", None, "N100", 4, 16 * 10**9, 1_800_000_000, False)
DEGRADED = HealthItem("md", "md0", State.WARNING, "is degraded: 1 of 2 disks", 1)


@pytest.fixture
def status():
    return StatusStore(Writer(lambda: 1, lambda *_: None), lambda: "nas")


@pytest.mark.parametrize("facts", [FACTS, Facts()])
def test_facts_survive_encoding(status, facts):
    publish_facts(status, facts, 0)
    assert read_facts(status, "nas") == facts


def test_jitter_of_boot_time_and_memory_is_not_published(status):
    publish_facts(status, FACTS, 0)
    changes = status.changes
    jittered = FACTS._replace(boot_unix_seconds=1_800_000_001, memory_bytes=15.9 * 10**9)
    publish_facts(status, jittered, 1)
    assert status.changes == changes

    rebooted = FACTS._replace(boot_unix_seconds=1_800_000_060, memory_bytes=8 * 10**9)
    publish_facts(status, rebooted, 2)
    assert read_facts(status, "nas") == rebooted


def test_long_and_unprintable_facts_still_fit_in_an_entry(status):
    publish_facts(status, Facts(*["\x1b[2J" + "é" * 500] * 5), 0)
    assert read_facts(status, "nas").os == "?[2J" + "é" * 38
    assert status.dropped("nas") == 0


def test_health_round_trips_and_a_machine_is_listed_only_while_it_has_health_items(status):
    publish_health(status, {"md": Counts(warning=1, ok=2)}, [DEGRADED], 0)
    health = read_health(status, "nas")
    assert health == ({"md": Counts(warning=1, ok=2)}, {("md", "md0"): DEGRADED})
    assert health.lists_all("md") and list(machines_with_new_items(status)) == ["nas"]

    publish_health(status, {"md": Counts(ok=3)}, [], 1)
    assert read_health(status, "nas").items == {}
    assert not machines_with_new_items(status)


def test_health_has_the_generation_of_its_publisher(status):
    publish_health(status, {"md": Counts(warning=1)}, [DEGRADED], 0, generation=7)
    assert read_counts_generation(status, "nas") == 7
    assert read_health(status, "nas").problems == [DEGRADED._replace(generation=7)]


def test_preexisting_item_is_listed_but_hidden_from_the_alert_rules(status):
    unit = HealthItem("unit", "old.service", State.FAILING, "has failed", preexisting=True)
    publish_health(status, {"unit": Counts(failing=1)}, [unit], 0)
    assert read_health(status, "nas").problems == [unit]
    assert not machines_with_new_items(status)


def test_item_over_the_quota_is_counted_as_omitted(status):
    status.publish("other", {str(n): StatusItem("x", 99) for n in range(MAX_ITEMS - 1)}, 0)
    publish_health(status, {"md": Counts(warning=1), "disk": Counts(ok=1)}, [DEGRADED], 0)
    health = read_health(status, "nas")
    assert (health.items, health.omitted) == ({}, 1)
    assert not health.lists_all("md") and health.lists_all("disk")


def test_items_of_an_unreadable_health_source_count_as_possibly_hidden(status):
    engine = HealthItem("container", "Docker", State.UNKNOWN, "cannot be read")
    publish_health(status, {"container": Counts(unknown=1, is_partial=True)}, [engine], 0)
    assert not read_health(status, "nas").lists_all("container")


def test_top_three_processes_are_published_in_order_and_can_be_withdrawn(status):
    consumers = [Consumer("process", f"p{n}", n + 0.04, 100 - n) for n in range(5)]
    publish_busiest(status, rank_consumers([*consumers, Consumer("service", "idle")], 10), 0)
    busiest = read_busiest(status, "nas")
    assert [(each.name, each.cpu_percent) for each in busiest["cpu"]] == [
        ("p4", 4.0),
        ("p3", 3.0),
        ("p2", 2.0),
    ]
    assert [each.name for each in busiest["memory"]] == ["p0", "p1", "p2"]
    publish_busiest(status, {}, 1)
    assert read_busiest(status, "nas") == {}


@pytest.mark.parametrize(
    "text",
    [
        "{",
        "7",
        "[]",
        '"abcdefghi"',
        '{"md":7}',
        '{"md":[-1]}',
        "[[1,2,3,4]]",
        "[" * 700,
        '[{"md":7},-1]',
        '[{"md":[-1]},"x"]',
    ],
)
def test_malformed_status_entries_are_read_as_unknown(status, text):
    for topic, key in [("facts", "all"), ("health", "counts"), ("busiest", "cpu")]:
        status.publish(topic, {key: StatusItem(text)}, 0)
    assert read_facts(status, "nas") is None
    assert read_health(status, "nas") is None
    assert read_counts_generation(status, "nas") is None
    assert not read_busiest(status, "nas").get("cpu")

    publish_health(status, {"md": Counts(warning=1)}, [], 0)
    status.publish("item", {"md md0": StatusItem(text)}, 0)
    assert read_health(status, "nas").omitted == 1


def test_change_of_one_topic_keeps_the_others_cached(status):
    publish_facts(status, FACTS, 0)
    facts = read_facts(status, "nas")
    publish_health(status, {}, [], 0)
    assert read_facts(status, "nas") is facts

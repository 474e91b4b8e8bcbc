"""Whole agents at long gossip periods: what a user reads about an alarm and about a power loss."""

import pytest

from priomon_core.config import SECOND
from priomon_core.helpers.formatting import format_duration
from priomon_node.display.notices import group_notices
from tests.support.programs import ALERTS, Cluster
from tests.support.recorded_cluster import WRITE_SECONDS, RecordedCluster

MEMORY_ALARM = {"memory": {"alarm": 80}}


def overview(cluster):
    return cluster["web"].expect("GET", "/v1/overview")


def wait_for_sample(cluster, name):
    agent = cluster[name].agent
    cluster.wait((agent.node.sample_due - cluster[name].call(agent.now_ns)) / SECOND + 1)


def last_value_at(cluster, observer, before):
    chart = cluster.chart(observer, "db")
    points = zip(chart["times"], chart["metrics"]["cpu"]["mean"], strict=True)
    return max(at for at, mean in points if mean is not None and at < before)


@pytest.mark.essential
def test_alarm_between_two_samples_is_shown_at_once_but_fires_no_rule():
    rules = {"alarm": {"for": "0s"}}
    with Cluster(period=60, metrics=MEMORY_ALARM, alerts=rules) as cluster:
        cluster.start("web", "db")
        cluster.wait(100)
        wait_for_sample(cluster, "db")
        cluster["db"].hardware.set_memory(92)
        cluster.wait(3)
        assert overview(cluster)["headline"] == "1 of 2 machines is fine"
        [notice] = overview(cluster)["notices"]
        assert (notice["node"], notice["state"]) == ("db", "pending")
        assert "92%" in notice["text"]
        cluster.wait(17)
        cluster["db"].hardware.set_memory(40)
        cluster.wait(3)
        assert overview(cluster)["headline"] == "Both machines are fine"
        assert cluster.channel.titles == []


@pytest.mark.essential
def test_full_memory_is_listed_once_and_not_for_a_dead_machine():
    with Cluster(metrics=MEMORY_ALARM) as cluster:
        cluster.start("web", "db")
        cluster["db"].hardware.set_memory(97)
        cluster.wait(20)
        notices = overview(cluster)["notices"]
        assert [notice["metric"] for notice in notices] == ["memory", "memory"]
        [listed] = group_notices(notices)
        assert "97%" in listed["text"]
        cluster.crash("db")
        cluster.wait(30)
        assert [notice["rule"] for notice in overview(cluster)["notices"]] == ["down"]


@pytest.mark.essential
@pytest.mark.parametrize(
    ("settings", "tolerance"),
    [({"period": 10, "suspicion_unit": 3}, 10), ({"period": 60}, 30)],
    ids=str,
)
def test_outage_has_one_length(settings, tolerance):
    with Cluster([], **settings) as cluster:
        cluster.start("web", "nas", "db")
        cluster.wait(4 * settings["period"])
        cluster["db"].hardware.set_memory(70)
        wait_for_sample(cluster, "db")
        cluster.crash("db")
        seconds = 16 * settings["period"]
        cluster.wait(seconds)
        for host in cluster.running:
            shown = host.expect("GET", "/v1/nodes/db")["nodes"][0]["state_seconds"]
            assert shown == pytest.approx(seconds, abs=tolerance)
            why = host.expect("GET", "/v1/why/db")
            assert why["told"][0] == f"db has been down for {format_duration(shown)}"
            assert why["why"]["for_seconds"] < why["why"]["down_seconds"] == pytest.approx(shown)


@pytest.mark.verify
def test_settings_from_the_guide_notify_within_seconds():
    settings = {"sample_every": 1, "alerts": {"alarm": {"for": "0s"}}}
    with Cluster(ALERTS, period=60, metrics=MEMORY_ALARM, **settings) as cluster:
        cluster.start("web", "db")
        cluster.wait(130)
        cluster["db"].hardware.set_memory(92)
        cluster.wait(5)
        assert len(cluster.channel.titles) == len(cluster["web"].evaluator.notices()) == 1


@pytest.mark.verify
@pytest.mark.parametrize(("period", "tolerance"), [(60, 120), (10, 30), (1, 4)])
def test_power_loss_is_dated_from_the_last_sign_of_life(period, tolerance):
    with RecordedCluster(period=period) as cluster:
        cluster.start("web", "nas", "db", notify=cluster.channels)
        cluster.wait(45 + 3 * period)
        cluster.crash("db")
        off = pytest.approx(cluster.now, abs=tolerance)
        cluster.until(lambda: cluster.channel.titles, 60 + 30 * period)
        chart = cluster.chart("web", "db")
        assert [it["unix_seconds"] for it in chart["events"] if it["kind"] == "died"] == [off]
        assert [gap["since_unix_seconds"] for gap in chart["gaps"]] == [off]
        assert last_value_at(cluster, "web", cluster.now) == off
        node = cluster["web"].expect("GET", "/v1/nodes/db")["nodes"][0]
        assert cluster.now - node["state_seconds"] == off

        cluster.start("db")
        on = cluster.now
        cluster.until(lambda: len(cluster.channel.titles) == 2, 120 + 10 * period)
        [((_, start), end)] = cluster.incidents("web").items()
        assert on - (end - start) == off
        for observer in cluster.agents:
            assert last_value_at(cluster, observer, on - 2) == off
            kinds = [event["kind"] for event in cluster.chart(observer, "db")["events"]]
            assert kinds.count("died") == 1


@pytest.mark.verify
def test_wait_of_the_down_rule_still_counts_from_the_verdict():
    with Cluster(ALERTS, period=10, alerts={"down": {"for": "40s"}}) as cluster:
        cluster.start("web", "db")
        cluster.wait(110)
        cluster.crash("db")
        cluster.until(lambda: cluster["web"].evaluator.alerts, 300)
        cluster.wait(35)
        assert cluster.channel.titles == []
        cluster.wait(15)
        assert cluster.channel.titles == ["db is down"]


@pytest.mark.essential
def test_downtime_that_nobody_has_noticed_gets_no_values():
    with RecordedCluster(("history",), period=60) as cluster:
        cluster.start_time += 120  # a block ends during the downtime
        cluster.start("web", "db")
        cluster.wait(100)
        cluster.crash("db")
        off = cluster.now
        cluster.wait(120)
        cluster.start("db")
        on = cluster.now
        cluster.wait(100)
        for observer in cluster.agents:
            assert off - 2 <= last_value_at(cluster, observer, on - 2) <= off + WRITE_SECONDS
            assert last_value_at(cluster, observer, cluster.now) > cluster.now - 5


@pytest.mark.verify
def test_lone_survivor_soon_reports_again_and_learns_what_happened():
    with RecordedCluster(period=10) as cluster:
        cluster.start("web", "nas", "db", notify=cluster.channels)
        cluster.wait(40)
        cluster.crash("nas", "db")
        cluster.until(lambda: cluster.channel.titles, 600)
        cluster.start("nas", "db")
        cluster.wait(60)
        assert cluster["web"].evaluator.alerts["cut-off web"].state == "resolved"
        cluster.wait(70)
        assert len(cluster.channel.titles) == 2
        for name in ("nas", "db"):
            assert "interrupted" in [
                event["kind"] for event in cluster.chart("web", name)["events"]
            ]

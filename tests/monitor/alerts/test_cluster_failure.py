"""A failure of the whole cluster stops the watchdog's pings, and is reported afterwards."""

import json
from itertools import pairwise
from unittest.mock import Mock

import pytest

from priomon_monitor.alerts import watchdog
from priomon_monitor.alerts.cluster_outages import GAP_PREFIX, list_outages
from priomon_monitor.alerts.delivery.dispatcher import Dispatcher
from priomon_monitor.alerts.evaluation.absences import Absences
from tests.histories.history import CHANNELS
from tests.support.played import playing
from tests.support.programs import ALERTS, Cluster

pytestmark = pytest.mark.verify

URL = "http://watchdog.invalid/secret-uuid"


def each(action, names="a1 a2"):
    return [(action, name) for name in names.split()]


def outage_alerts(player):
    alerts = [part for message in player.messages["pager"] for part in message["alerts"]]
    return [part for part in alerts if part["rule"] == "cluster_down"]


def test_power_cut_is_one_message_and_lasts_from_the_last_stop_to_the_first_start():
    with playing("a1 a2 a3") as player:
        player.run(("crash", "a3"), ("wait", 90), *each("crash"), ("sleep", 580))
        player.run(*each("start", "a2 a3"), ("wait", 70), ("start", "a1"), ("wait", 70))
        host = player.cluster["a1"]
        agent = host.agent
        ((start, end),) = list_outages(agent.node.stores.incidents, host.context.run(agent.now_ns))
    (alert,) = outage_alerts(player)
    assert alert["title"] == "PrioMon was down on all machines for about 10 min"
    assert "lost power" in alert["text"] and "cannot be reached" not in alert["text"]
    assert 578 <= end - start <= 612


RELAY = [("crash", "a1"), ("wait", 90), ("start", "a1"), ("crash", "a2"), ("wait", 90)]
CASES = {
    "a lone machine crashes": ("a1", [("crash", "a1"), ("sleep", 70)], 1),
    "only a laptop stays on": ("a1 laptop1", [("crash", "a1"), ("wait", 70)], 1),
    "a quick restart": ("a1", [("crash", "a1"), ("sleep", 20)], 0),
    "a clean reboot": ("a1", [("stop", "a1"), ("sleep", 300)], 0),
    "a UPS shuts all down": ("a1 a2", [*each("stop"), ("sleep", 700)], 1),
    "maintenance": ("a1", [("silence", "a1", "*", 740), ("stop", "a1"), ("sleep", 700)], 0),
    "one machine stays on": ("a1 a2", [("crash", "a1"), ("wait", 90)], 0),
    "they are off in turn": ("a1 a2", RELAY, 0),
    "one loses its state": ("a1 a2", [*each("crash"), ("damage", "a2", "*"), ("sleep", 90)], 1),
}


@pytest.mark.parametrize("name", CASES)
def test_number_of_messages_about_an_outage(name):
    machines, steps, count = CASES[name]
    with playing(machines) as player:
        player.run(*steps, *each("start", machines), ("wait", 60))
    assert len(outage_alerts(player)) == count


def test_machine_that_stays_off_is_named():
    with playing("a1 a2 a3") as player:
        player.run(*each("crash", "a1 a2 a3"), ("sleep", 300), *each("start"), ("wait", 210))
    (alert,) = outage_alerts(player)
    assert "a3 cannot be reached" in alert["text"]


def test_idle_cluster_writes_nothing_after_its_start():
    with Cluster(ALERTS, period=5) as cluster:
        cluster.start("hub")
        cluster.start("kiosk", data="100MB/month")
        cluster.wait(60)
        writes = []
        for agent in cluster.agents.values():
            agent.node.stores.write_listeners.append(lambda _, entries, now: writes.extend(entries))
        cluster.wait(900)
        assert writes == []
        assert not cluster["hub"].agent.node.stores.incidents.find(GAP_PREFIX, agent.now_ns())


def test_power_cut_is_reported_although_most_machines_return_after_the_first_gap_has_expired():
    with playing("a1 a2 a3") as player:
        player.run(*each("crash", "a1 a2 a3"), ("sleep", 300), ("start", "a1"), ("wait", 800))
        player.run(*each("start", "a2 a3"), ("wait", 70))
    (alert,) = outage_alerts(player)
    assert alert["title"] == "PrioMon was down on all machines for about 5 min"


def test_servers_that_crash_a_minute_apart_are_both_reported_after_a_longer_wait():
    with Cluster(ALERTS, alerts={"down": {"for": "2m"}}) as cluster:
        cluster.start("a1", "a2", "a3")
        for name, seconds in ("a2", 30), ("a3", 60):
            cluster.wait(seconds)
            cluster.crash(name)
        cluster.wait(150)
    assert cluster.channel.titles == ["a2 is down", "a3 is down"]


def set_watchdog(player, url=URL):
    return player.cluster["a1"].expect("POST", "/v1/settings", {"watchdog": url})


def pings_during(player, seconds):
    requests = player.cluster.transport.requests
    requests.clear()
    player.run(("wait", seconds))
    return [time for time, name in requests if name == "watchdog"]


def test_one_agent_pings_every_two_minutes_until_the_setting_is_removed():
    with playing("a1 a2") as player:
        set_watchdog(player)
        pauses = [later - earlier for earlier, later in pairwise(pings_during(player, 270))]
        assert pauses == pytest.approx([120, 120], abs=5)
        set_watchdog(player, None)
        assert not pings_during(player, 130)


@pytest.mark.parametrize("name", ["a1", "a2"])
def test_agent_that_cannot_ping_leaves_it_to_another(name):
    with playing("a1 a2") as player:
        player.run(("break", "watchdog", "refuses"))
        set_watchdog(player)
        player.run(("wait", 80))
        host = player.cluster[name]
        assert "watchdog cannot be pinged" in host.list_warnings()[0]
        player.run(("break", "watchdog", "refuses", name), ("wait", 100))
        assert not host.list_warnings()


@pytest.mark.parametrize(
    ("machines", "steps", "pings"),
    [
        ("a1", [("break", "chat", "denies"), ("backup", "a1", "failure")], 1),
        ("a1", [*[("break", name, "denies") for name in CHANNELS], ("backup", "a1", "failure")], 0),
        ("a1 a2 a3", each("crash", "a2 a3"), 0),
    ],
)
def test_pings_need_a_majority_and_a_channel_that_works(machines, steps, pings):
    with playing(machines) as player:
        player.run(*steps, ("wait", 40))
        set_watchdog(player)
        assert len(pings_during(player, 20)) == pings


@pytest.mark.parametrize("part", [(Absences, "candidates"), (Dispatcher, "_dispatch")])
def test_pings_stop_when_a_part_of_alerting_keeps_failing(monkeypatch, part):
    with playing("a1") as player:
        monkeypatch.setattr(*part, Mock(side_effect=RuntimeError))
        player.run(("wait", 40))
        set_watchdog(player)
        assert not pings_during(player, 20)
        player.cluster.errors.clear()


def test_watchdog_without_a_url_wakes_only_every_few_seconds():
    with Cluster(ALERTS) as cluster:
        sleep = Mock(wraps=watchdog.sleep_until_tick)
        cluster.replace(watchdog, "sleep_until_tick", sleep)
        cluster.start("a1")
        cluster.wait(20)
        assert 4 <= sleep.call_count <= 6


def test_url_is_neither_shown_nor_stored_in_the_clear_and_survives_a_new_key():
    with playing("a1") as player:
        shown = set_watchdog(player)["settings"]["watchdog"]
        assert shown == "http://watchdog.invalid/***"
        set_watchdog(player, shown)  # as a form or an export without secrets does
        player.run(("change_key", "replacement", "restart"))
        assert pings_during(player, 20)
        host = player.cluster["a1"]
        assert host.context.run(host.shared.settings.secret, "watchdog") == URL
        texts = [file.read_text() for file in player.cluster.folder.rglob("*.json")]
        assert "secret-uuid" not in json.dumps([texts, host.expect("GET", "/v1/configuration")])

"""Tests that notifications follow the current state across restarts and rule changes."""

from __future__ import annotations

import json
from hashlib import blake2b

import pytest

from priomon_core.alerting.incidents import CLUSTER, FILESYSTEM, MACHINES, Incident, Subject
from priomon_core.alerting.receipts import UNCONFIRMED, Receipt
from priomon_monitor.alerts import ChannelError
from priomon_monitor.alerts.silences import Silence, start_silence
from priomon_monitor.alerts.state_file import ALERTS_FILE
from priomon_node.measure.system import Memory
from tests.monitor.alerts.site import NAMES, QUICK, Site
from tests.support.overview import build_overview
from tests.support.programs import (
    FakeChannel,
)


@pytest.fixture
def site():
    with Site() as site:
        site.start(*NAMES)
        site.wait(15)
        yield site


def edit_saved_alerts(host, **fields):
    file = host.state_dir / ALERTS_FILE.name
    file.write_text(json.dumps(json.loads(file.read_text()) | fields))


FULL, FREED = "memory on n1 is 99% full", "Resolved: memory on n1 is no longer full"
STRICT = {"memory_full": {"for": "5s", "above": "80"}}


@pytest.mark.verify
@pytest.mark.parametrize(("forget_alerts", "seconds"), [(False, 90), (True, 330)])
def test_incident_that_clears_during_a_full_restart_resolves_and_can_fire_again(
    site, forget_alerts, seconds
):
    site.set_memory(99)
    site.wait(20)
    site.set_memory(40)
    site.crash(*NAMES)
    if forget_alerts:
        for name in NAMES:
            edit_saved_alerts(site[name], alerts={})
    site.start(*NAMES)
    site.wait(seconds)
    site.set_memory(99)
    site.wait(20)
    assert site.titles == [FULL, FREED, FULL]


@pytest.mark.verify
def test_restart_does_not_extend_the_resolve_delay_of_a_flapping_alert(site):
    for clear_seconds in (70, 130, 200):  # the third resolution is due after 240 s
        site.set_memory(99)
        site.wait(20)
        site.set_memory(40)
        site.wait(clear_seconds)
    assert len(site.titles) == 5
    site.power_cycle()
    site.wait(90)
    assert site.titles[5:] == [FREED]


@pytest.mark.verify
def test_alert_is_not_resolved_using_data_from_before_a_system_suspend(site):
    site.set_disks(films=99)
    site.wait(20)
    site.set_disks(films=50)
    site.wait(20)
    site.loop.now += 3600  # all machines are suspended while the disk fills again
    site.wait(5)
    site.set_disks(films=99)
    site.wait(90)
    assert len(site.titles) == 1


@pytest.mark.verify
@pytest.mark.parametrize(("percent_on_return", "expected"), [(99, [FULL]), (40, [FULL, FREED])])
def test_brief_recovery_is_not_reported_while_its_machine_is_down(
    site, percent_on_return, expected
):
    def memory_titles():
        parts = site.channel.alerts
        return [part["title"] for part in parts if part["rule"] == "memory_full"]

    site.set_memory(99)
    site.wait(20)
    site.set_memory(40)
    site.wait(15)
    site.crash("n1")
    site.wait(150)
    assert memory_titles() == [FULL]
    site.start("n1")
    site.set_memory(percent_on_return)
    site.wait(150)
    assert memory_titles() == expected


@pytest.mark.verify
def test_pending_and_firing_alerts_survive_a_restart(site):
    site.reload(alerts={"memory_full": {"for": "60s"}})
    site.set_memory(99)
    site.wait(45)
    site.power_cycle()
    site.wait(30)
    assert site.titles == [FULL]
    site.power_cycle()
    assert site["n0"].evaluator.alerts["memory_full n1"].state == "firing"
    site.wait(120)
    assert site.titles == [FULL]


@pytest.mark.verify
def test_alert_from_a_local_rule_stays_open_while_its_agent_restarts(site):
    site["n2"].settings["alerts"] = STRICT
    site.set_memory(85)
    for seconds in (40, 400):
        site.crash("n2")
        site.start("n2")
        site.wait(seconds)
    assert site.titles == ["memory on n1 is 85% full"]


def test_switching_a_rule_off_resolves_its_incidents(site):
    site.set_memory(99)
    site.wait(20)
    site.reload(alerts={"memory_full": "off"})
    site.wait(80)
    assert site.titles == [FULL, "Resolved: n1 is no longer monitored by the rule memory_full"]


@pytest.mark.verify
def test_removing_a_machine_resolves_all_its_incidents(site):
    site.set_memory(99)
    site.wait(20)
    site.crash("n1")
    site.wait(100)
    assert site.titles == [FULL, "n1 is down"]
    site.agents["n0"].registry.remove("n1", site.agents["n0"].now_ns())
    site.wait(90)
    assert site.titles[2:] == ["Resolved: n1 was removed from the cluster (and 1 more)"]
    assert {(part["rule"], part["reason"]) for part in site.channel.last_alerts} == {
        ("down", "removed"),
        ("memory_full", "removed"),
    }


@pytest.mark.verify
def test_alert_stays_firing_while_its_metric_has_no_value_yet_after_a_restart(site):
    site.set_memory(99)
    site.wait(20)
    site.crash("n1")
    site.replace(Memory, "read", lambda *_: {})
    (file := site.folder / "queue").write_text("1")
    site.start("n1", metrics={"queue": {"unit": "jobs", "bound": 5, "file": str(file)}})
    site.wait(150)
    assert site["n0"].evaluator.alerts["memory_full n1"].state == "firing"
    assert site.titles == [FULL]


@pytest.mark.verify
def test_each_file_system_gets_a_separate_incident(site):
    for disks in (
        {"films": 96, "photos": 50},
        {"films": 96, "photos": 99},
        {"films": 96, "photos": 50},
        {"photos": 50},
    ):
        site.set_disks(**disks)
        site.wait(90)
    assert site.titles == [
        "/films on n1 is 96% full",
        "/photos on n1 is 99% full",
        "Resolved: /photos on n1 is no longer full",
        "Resolved: /films on n1 is no longer mounted or monitored",
    ]
    assert site.channel.last_alerts[0]["subject"] == {"kind": "filesystem", "name": "/films"}


def test_one_file_system_can_be_excluded_or_silenced(site):
    site.reload(alerts={"disk_full": [{"subjects": "/boot/", "severity": "off"}, {"for": "5s"}]})
    agent = site.agents["n0"]
    start_silence(agent.node, Silence("n1", 3600, "", subject="/films"), agent.now_ns())
    site.set_disks(boot=100, films=99, photos=96)
    site.wait(30)
    assert site.titles == ["/photos on n1 is 96% full"]


@pytest.mark.parametrize(("stops_cleanly", "titles"), [(True, []), (False, ["n1 is down"])])
def test_silence_for_the_rule_away_does_not_cover_a_crash(site, stops_cleanly, titles):
    site.reload(alerts={"away": {"for": "5s"}})
    agent = site.agents["n0"]
    start_silence(agent.node, Silence("n1", 3600, "", rule="away"), agent.now_ns())
    if stops_cleanly:
        site.stop("n1")
    else:
        site.crash("n1")
    site.wait(30)
    assert site["n0"].evaluator.alerts["down n1"].state == "firing"
    assert site.titles == titles


@pytest.mark.verify
def test_guest_that_stops_while_an_agent_is_off_is_not_reported_as_missing(site):
    site.start("n3", tags=["guest=yes"])
    site.wait(10)
    site.stop("n2")
    site.wait(10)
    site.stop("n3")
    site.wait(50)
    site.start("n2")
    site.wait(240)
    assert site.titles == []
    assert "n3" not in site.agents["n2"].registry.members


@pytest.mark.verify
def test_disk_alert_ends_when_its_machine_no_longer_measures_storage(site):
    site.set_disks(films=99)
    site.wait(20)
    site.crash("n1")
    site.start("n1", disable=["storage", "storage_films"])
    site.wait(400)
    (alert,) = site.channel.last_alerts
    assert (alert["state"], alert["reason"]) == ("resolved", "not_measured")


def test_sleeping_laptop_is_neither_reported_nor_counted(site):
    site.reload(alerts={"down": [{"nodes": "n2", "severity": "off"}], "away": {"for": "5s"}})
    site.stop("n2")
    site.wait(40)
    alerts = site["n0"].evaluator
    assert site.titles == []
    assert (
        build_overview(site.agents["n0"], alerts.notices(), alerts.exempt)["headline"]
        == "Both machines are fine"
    )


def test_configured_severity_of_the_down_rule_also_applies_when_only_the_agent_died(site):
    site.reload(alerts={"down": [{"nodes": "n2", "severity": "critical"}]})
    site.kill("n2")
    site.wait(30)
    assert [(part["reason"], part["severity"]) for part in site.channel.last_alerts] == [
        ("agent_dead", "critical")
    ]


def test_custom_rule_named_away_fires_like_any_other_rule(site):
    site.reload(alerts={"away": {"metric": "memory", "above": "90"}})
    site.set_memory(99)
    site.wait(20)
    assert [(part["rule"], part["node"]) for part in site.channel.last_alerts] == [("away", "n1")]


@pytest.mark.verify
def test_failed_channel_still_retries_after_a_restart(site):
    second = FakeChannel("second")
    second.failing_senders = set(NAMES)
    site.channels.append(second)
    site.power_cycle()
    site.set_memory(99)
    site.wait(30)
    site.power_cycle()
    second.failing_senders = set()
    site.wait(30)
    assert site.titles == second.titles == [FULL]


@pytest.mark.verify
def test_agent_that_cannot_send_keeps_an_incident_until_its_resolution_is_due(site):
    site["n2"].reload(alerts=STRICT)
    site.set_memory(85)
    site.wait(90)
    site.channel.failing_senders = {"n2"}
    site.wait(30)
    site.set_memory(40)
    site.wait(30)
    assert site.titles == ["memory on n1 is 85% full"]
    site.wait(45)
    assert site.titles[1:] == [FREED]


@pytest.mark.verify
def test_another_agent_repeats_alerts_to_alertmanager_if_the_first_cannot(site):
    site.channels[:] = [manager := FakeChannel(kind="alertmanager")]
    site.power_cycle()
    site.set_memory(99)
    site.wait(30)
    owner = manager.senders[0]
    manager.failing_senders = {owner}
    site.wait(200)
    assert manager.senders[-1] != owner


def remove_own_channels(site, *names):
    for name in names:
        site[name].reload(notify=None)


def skip_hours(site, hours):
    """Move the clock forward, and let the agents resume every 100 hours and at the end."""
    for start in range(0, hours, 100):
        site.loop.now += min(hours - start, 100) * 3600
        site.wait(25)


def report_and_clear_through_n0_only(site):
    remove_own_channels(site, "n1", "n2")
    site.set_memory(99)
    site.wait(20)
    site.set_memory(40)


@pytest.mark.verify
@pytest.mark.parametrize(("scope", "hours"), [(MACHINES, 7 * 24), (CLUSTER, 1)])
def test_incident_that_ended_without_any_channel_is_reported_when_it_recurs(site, scope, hours):
    def use_channel(is_used):
        if scope == MACHINES:
            site.reload(notify=site.channels if is_used else None)
        else:
            change = {"add" if is_used else "remove": site.channel.address}
            site["n0"].expect("POST", "/v1/alerts/channels", change)

    site.reload(notify=None)
    use_channel(True)
    site.set_memory(99)
    site.wait(20)
    use_channel(False)
    site.set_memory(40)
    site.wait(70)
    skip_hours(site, hours)
    site.set_memory(99)
    site.wait(10)
    use_channel(True)
    site.wait(20)
    assert [title.removeprefix("Reminder: ") for title in site.titles] == [FULL, FULL]


@pytest.mark.verify
def test_resolution_waits_for_the_only_agent_that_has_a_channel(site):
    report_and_clear_through_n0_only(site)
    site.crash("n0")
    site.wait(90)
    skip_hours(site, 7 * 24 - 1)
    site.start("n0")
    site.wait(130)
    assert site.titles == [FULL, FREED, "Missed: n0 is down"]


@pytest.mark.verify
def test_resolution_waits_for_a_channel_that_fails_for_days(site):
    (phone,) = site.channels
    report_and_clear_through_n0_only(site)
    phone.failing_senders = {"n0"}
    phone.error = ChannelError("429 Too Many Requests", seconds=24 * 3600)
    site.wait(70)
    for hours in (23, 1) * 8 + (23,):
        skip_hours(site, hours)
    phone.failing_senders = set()
    skip_hours(site, 1)
    site.wait(70)  # it takes 55 to 65 s, by seed
    assert site.titles == [FULL, FREED]


@pytest.mark.verify
def test_agents_without_channels_do_not_close_an_incident_of_a_rule_that_they_lack(site):
    site["n0"].reload(alerts=STRICT)
    remove_own_channels(site, "n1", "n2")
    site.set_memory(85)
    site.wait(90)
    skip_hours(site, 8 * 24)
    site.wait(80)
    assert {message["state"] for message in site.channel.messages} == {"firing"}


@pytest.mark.verify
@pytest.mark.parametrize("restart_after", [5, 30])
def test_slow_channel_gets_an_alert_once_although_the_sender_restarts(site, restart_after):
    slow = FakeChannel("slow")
    slow.send_seconds = 20
    site.channels.append(slow)
    site.power_cycle()
    site.set_memory(99)
    site.until(lambda: site.titles, 30)
    site.wait(restart_after)
    site.power_cycle()
    site.wait(40)
    assert site.titles == slow.titles == [FULL]


@pytest.mark.parametrize("mount", ["/srv", "/my disk: 100%20", "/tab\there", "/ é" * 100])
def test_incident_can_be_parsed_from_its_key(mount):
    incident = Incident("disk_full", Subject.part("old name", FILESYSTEM, mount))
    assert Incident.parse(incident.key) == incident
    assert incident.key.isprintable() and len(incident.key.encode()) < 120


@pytest.mark.verify
def test_disk_full_fires_and_resolves_while_the_storage_metric_is_disabled(site):
    site["n3"].hardware.set_disks({"/": 10, "/srv": 10})  # storage_srv keeps the collector running
    site.start("n3", disable=["storage"])
    for percent in (99, 50):
        site["n3"].hardware.set_disks({"/": percent, "/srv": 10})
        site.wait(90)
    assert site.titles == ["/ on n3 is 99% full", "Resolved: / on n3 is no longer full"]


def test_another_agent_sends_to_the_channel_that_the_first_one_cannot_reach(site):
    phone, chat = site.channel, FakeChannel("chat")
    site.channels.append(chat)
    site.power_cycle()
    chat.failing_senders = {"n0", "n1"}
    site.set_memory(99)
    site.wait(45)
    assert (phone.titles, chat.titles, chat.senders) == ([FULL], [FULL], ["n2"])


@pytest.mark.verify
def test_incidents_that_a_channel_has_missed_are_sent_as_one_summary(site):
    (phone,) = site.channels
    phone.failing_senders = set(NAMES)
    for name in ("n0", "n1"):
        site.set_memory(99, name)
        site.wait(20)
        site.set_memory(40, name)
    site.wait(100)
    phone.failing_senders = set()
    site.wait(200)
    assert site.titles == ["Missed: 2 alerts began and ended before they could be sent"]
    part = phone.last_alerts[1]
    assert (part["state"], part["was_missed"]) == ("resolved", True)
    assert part["text"].startswith(f"Missed: {FULL}. It began at ")


def test_new_channel_gets_the_open_incidents_but_no_history(site):
    site.set_memory(99, "n0")
    site.set_memory(99)
    site.wait(20)
    site.set_memory(40, "n0")
    site.wait(80)
    site.share(chat := FakeChannel("chat"))
    site.wait(20)
    assert chat.titles == [FULL]


def test_incident_that_was_silenced_throughout_is_never_sent(site):
    agent = site.agents["n0"]
    start_silence(agent.node, Silence("n1", 60, ""), agent.now_ns())
    site.set_memory(99)
    site.wait(20)
    site.set_memory(40)
    site.wait(120)
    assert site.titles == []


@pytest.mark.verify
@pytest.mark.parametrize(("rule", "count"), [({}, 2), ({"for": "40h"}, 1), ("off", 0)])
def test_one_reminder_lists_all_incidents_that_are_still_due(site, rule, count):
    site.reload(alerts=QUICK | {"reminder": rule})
    site.set_memory(99)
    site.wait(20)
    site.set_disks(films=99)
    site.wait(20)
    for hours in (23, 2, 22, 3):
        skip_hours(site, hours)
    assert site.titles[2:] == count * ["Reminder: 2 alerts are still firing"]


@pytest.mark.verify
def test_incident_of_a_machines_own_rule_stays_open_while_that_machine_is_down(site):
    site["n2"].reload(alerts=STRICT)
    site.set_memory(85)
    site.wait(20)
    site.crash("n2")
    site.wait(100)
    assert site.titles == ["memory on n1 is 85% full", "n2 is down"]
    site.agents["n0"].registry.remove("n2", site.agents["n0"].now_ns())
    site.wait(100)
    assert {part["rule"] for part in site.channel.last_alerts} == {"down", "memory_full"}


def test_backlog_that_release_0_3_saved_is_delivered(site):
    site.crash("n0")
    fingerprint = blake2b(site.channel.address.encode(), digest_size=8).hexdigest()
    edit_saved_alerts(site["n0"], owed={fingerprint: {"memory_full n1": {"state": "resolved"}}})
    site.start("n0")
    site.wait(80)
    assert site.titles == [FREED]


@pytest.mark.verify
def test_isolated_agent_corrects_its_message_although_its_clock_is_behind(site):
    """The majority resolves an incident, and the isolated agent then reports it as firing."""
    (phone,) = site.channels
    phone.failing_senders = {"n1"}
    site.set_memory(99)
    site.wait(20)
    ledger, now = site["n0"].evaluator.ledger, site.agents["n0"].now_ns
    (sender,) = site["n0"].dispatcher.senders.values()
    channel = sender.outbox.channel
    site.set_memory(40)  # the last value that the majority sees
    site.wait(4)
    site.isolate("n1")
    site.set_memory(99)
    site.wait(30)
    own = site["n1"].evaluator.ledger
    own.put_receipts(
        channel, {"memory_full n1": Receipt(1, UNCONFIRMED)}, site.agents["n1"].now_ns()
    )
    phone.failing_senders = set()
    site.wait(30)
    assert FULL in [part["title"] for part in phone.last_alerts] and phone.senders[-1] == "n1"

    # With a clock that is ahead, the majority's earlier message has the later version.
    ended = ledger.firing["memory_full n1"]._replace(phase=2)
    ledger.put_episodes({"memory_full n1": ended}, now())
    ledger.put_receipts(channel, {"memory_full n1": Receipt(2, "warning", ended.since)}, now())
    site.set_memory(40)
    site.isolate()
    site.wait(60)
    parts = phone.alerts
    assert [part["state"] for part in parts if part["rule"] == "memory_full"][-1] == "resolved"


def test_machines_that_disagree_on_the_rule_down_do_not_flap_beside_a_shared_rule_away(site):
    site["n0"].expect("POST", "/v1/alerts/rules", {"rule": "away", "for": "30m"})
    site["n1"].reload(alerts={"down": {"nodes": "n2", "severity": "off"}})
    site.crash("n2")
    site.wait(120)
    assert site.titles == ["n2 is down"]


def test_shortened_reminder_interval_applies_at_once(site):
    site.reload(alerts=QUICK | {"reminder": {"for": "4d"}})
    site.set_memory(99)
    site.wait(20)
    skip_hours(site, 97)
    site.reload(alerts=QUICK | {"reminder": {"for": "12h"}})
    skip_hours(site, 13)
    assert site.titles == [FULL, f"Reminder: {FULL}", f"Reminder: {FULL}"]

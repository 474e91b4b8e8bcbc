"""Tests for alerts on containers, units, arrays and disks, with whole agents in virtual time."""

import pytest

from priomon_core.shared.health import Counts, publish_health
from priomon_core.shared.status import MAX_ITEMS, StatusItem
from priomon_monitor.health import accepting
from priomon_node.state.root_snapshot import SNAPSHOT_PATH
from tests.monitor.alerts.site import NAMES
from tests.support.fake_host import item
from tests.support.virtual_cluster import NatRouter

pytestmark = pytest.mark.verify

WEB = item("container", "web")
UNHEALTHY = item("container", "web", "failing", "is unhealthy")
RESTARTING = item("container", "web", "warning", "is restarting")
MDSTAT = "md0 : active raid1 sda1[0]\n      976 blocks super 1.2 [3/{working}] [U__]\n"
RESOLUTION_SECONDS = 240


def degraded(working):
    return item("md", "md0", "warning", f"is degraded: {working} of 3 disks", damage=3 - working)


def start(site, *items):
    """Start three agents, of which n1 has a root service that reports `items`."""
    site.report("n1", *items)
    site.start(*NAMES)
    site.wait(15)


def accept(site, name, change=accepting.accept_item):
    agent = site.agents["n2"]
    change(agent.node.stores, "n1", "", name, agent.now_ns())
    agent.flush()


def accepted(site):
    agent = site.agents["n0"]
    return accepting.list_accepted(agent.node.stores, agent.now_ns())


def test_agent_without_root_service_reports_its_degraded_array_and_the_repair(site):
    site["n1"].hardware.write("proc/mdstat", MDSTAT.format(working=3))
    site.start(*NAMES)
    site.wait(15)
    assert site.node("n1")["health"]["summary"] == "1 RAID array"

    site["n1"].hardware.write("proc/mdstat", MDSTAT.format(working=1))
    (alert,) = site.wait_for_message()["alerts"]
    assert alert["title"] == "md0 on n1 is degraded: 1 of 3 disks"
    assert (alert["rule"], alert["severity"]) == ("array_degraded", "warning")
    assert alert["subject"] == {"kind": "md", "name": "md0"}

    site["n1"].hardware.write("proc/mdstat", MDSTAT.format(working=0))
    assert site.wait_for_message()["severity"] == "critical"

    site["n1"].hardware.write("proc/mdstat", MDSTAT.format(working=3))
    message = site.wait_for_message(RESOLUTION_SECONDS)
    assert message["title"] == "Resolved: md0 on n1 is active"
    assert message["alerts"][0]["reason"] == "recovered"


def test_health_and_facts_cross_nat_and_outlive_their_machine(site):
    site.routers.append(NatRouter("10.0.0.99", "192.168.1."))
    site.report("n1", UNHEALTHY)
    site.start("n0", "n2")
    site.start("n1", address="192.168.1.2")
    assert site.wait_for_message()["title"] == "container web on n1 is unhealthy"

    site.crash("n1")
    site.wait(RESOLUTION_SECONDS)
    assert site.titles[1:] == ["n1 is down"]
    node = site.node("n1")
    assert [each["reason"] for each in node["health"]["items"]] == ["web is unhealthy."]
    assert (node["facts"]["cores"], node["facts"]["memory_bytes"]) == (4, 16 * 10**9)


def test_unit_that_had_failed_before_is_shown_without_a_notification_even_after_restarts(site):
    start(site, item("unit", "old.service", "failing", "has failed"))
    site.power_cycle()
    site.report("n1", item("unit", "new.service", "failing", "has failed"))
    site.wait(90)
    assert site.titles == ["new.service on n1 has failed"]
    items = site.node("n1")["health"]["items"]
    assert {each["name"]: each["preexisting"] for each in items} == {
        "old.service": True,
        "new.service": False,
    }


def test_problem_from_before_a_restart_raises_no_alert(site, monkeypatch):
    site.settings["alerts"] = {"container_failing": {"for": "1m"}}
    start(site, UNHEALTHY)
    site.wait(10)
    site.report("n1", WEB)
    site.crash("n1")
    monkeypatch.setattr("priomon_monitor.health.publisher.START_DELAY_SECONDS", 150)
    site.start("n1")
    site.wait(100)
    assert site.node("n1")["health"]["state"] == "failing"
    site.wait(100)
    assert site.titles == []


def test_results_of_an_earlier_generation_resolve_no_alert(site):
    start(site, UNHEALTHY)
    site.wait_for_message()
    agent = site.agents["n1"]
    earlier = agent.identity.generation - 1
    # A power cut can restore a status from before the failure.
    counts = {"container": Counts(ok=1)}
    publish_health(agent.node.stores.status, counts, [], agent.now_ns(), earlier)
    site.wait(RESOLUTION_SECONDS)
    assert len(site.titles) == 1


@pytest.mark.parametrize("is_blocked", [False, True])
def test_pending_alert_fires_after_the_generation_of_a_running_agent_changes(
    site, monkeypatch, is_blocked
):
    site.settings["alerts"] = {"health_unknown": {"for": "5m"}}
    start(site, WEB if is_blocked else RESTARTING)
    if is_blocked:
        worker = site["n1"].inventory.health._worker
        monkeypatch.setattr(worker, "call", lambda work: site.loop.create_future())
        site.wait(360)
    agent = site.agents["n1"]
    generation = agent.identity.generation
    agent.set_description(agent.metrics, agent.identity.about + " ")
    assert agent.identity.generation > generation
    (alert,) = site.wait_for_message(400)["alerts"]
    assert alert["rule"] == ("health_unknown" if is_blocked else "service_unstable")


def test_short_restart_is_not_reported_but_a_lasting_warning_is(site):
    start(site, RESTARTING)
    site.wait(60)
    site.report("n1", WEB)
    site.wait(60)
    assert site.titles == []
    site.report("n1", RESTARTING)
    assert site.wait_for_message(400)["alerts"][0]["rule"] == "service_unstable"


def test_failure_that_becomes_a_warning_is_still_one_incident(site):
    start(site, UNHEALTHY)
    site.wait_for_message()
    site.report("n1", RESTARTING)
    site.wait(400)
    assert len(site.titles) == 1


def test_container_that_starts_again_is_resolved_only_when_it_is_healthy(site):
    start(site, UNHEALTHY)
    site.wait_for_message()
    site.report("n1", WEB._replace(is_starting=True))
    site.wait(RESOLUTION_SECONDS)
    site.report("n1", UNHEALTHY)
    site.wait(70)
    site.report("n1", WEB._replace(is_starting=True))
    site.wait(70)
    assert len(site.titles) == 1
    site.report("n1", WEB)
    message = site.wait_for_message(RESOLUTION_SECONDS)
    assert message["title"] == "Resolved: container web on n1 is running"


def test_removed_container_is_resolved_as_deleted(site):
    start(site, UNHEALTHY, item("container", "db"))
    site.wait_for_message()
    del site["n1"].hardware.items["web"]
    message = site.wait_for_message(RESOLUTION_SECONDS)
    assert message["title"] == "Resolved: container web on n1 is no longer present or monitored"
    assert message["alerts"][0]["reason"] == "deleted"


@pytest.mark.parametrize("fault", ["stale", "damaged", "missing"])
def test_failure_of_the_root_service_is_unknown_and_not_a_recovery(site, fault):
    site.settings["alerts"] = {"health_unknown": {"for": "2m"}}
    start(site, UNHEALTHY, item("unit", "ssh.service"))
    site.wait_for_message()

    site["n1"].hardware.has_root_service = False
    file = site["n1"].hardware.root / SNAPSHOT_PATH
    if fault == "damaged":
        file.write_text('{"version": 1, "items": [')
    elif fault == "missing":
        file.unlink()
    alerts = site.wait_for_message(600)["alerts"]
    assert {(alert["rule"], alert["state"]) for alert in alerts} == {("health_unknown", "firing")}
    assert site.node("n1")["health"]["state"] == "unknown"
    site.wait(90)
    assert len(site.titles) == 2

    site.report("n1", WEB)
    site.wait(RESOLUTION_SECONDS)
    resolved = [alert for message in site.channel.messages[2:] for alert in message["alerts"]]
    assert [alert["reason"] for alert in resolved] == ["recovered"] * (len(alerts) + 1)
    assert "Resolved: container web on n1 is running" in [alert["title"] for alert in resolved]


def test_item_that_no_longer_fits_in_the_status_is_not_a_recovery(site):
    start(site, UNHEALTHY)
    site.wait_for_message()
    agent = site.agents["n1"]
    crowd = {str(number): StatusItem("x", 95) for number in range(MAX_ITEMS)}
    agent.node.stores.status.publish("other", crowd, agent.now_ns())
    site.wait(RESOLUTION_SECONDS)
    assert len(site.titles) == 1
    assert site.node("n1")["health"]["omitted"] == 1
    assert any("raise no alert" in text for text in site["n1"].inventory.health.warnings())


def test_accepted_problem_alerts_again_when_it_gets_worse(site):
    start(site, degraded(working=2))
    site.wait_for_message()
    accept(site, "md0")
    assert site.wait_for_message()["title"] == "Resolved: md0 on n1 was accepted as it is"
    health = site.node("n1")["health"]
    assert health["state"] == "ok" and health["items"][0]["accepted"]

    site.report("n1", degraded(working=1))
    assert site.wait_for_message()["title"] == "md0 on n1 is degraded"
    assert [each["applies"] for each in accepted(site)] == [False]


def test_acceptance_does_not_cover_an_item_that_has_become_unreadable(site):
    start(site, item("disk", "sdb", "warning", "has 304 reallocated sectors", damage=304))
    site.wait_for_message()
    accept(site, "sdb")
    site.wait_for_message()
    site.report("n1", item("disk", "sdb", "failing", "reports that it is failing", damage=304))
    assert site.wait_for_message()["severity"] == "critical"
    site.report("n1", item("disk", "sdb", "unknown", "cannot be read"))
    site.wait(RESOLUTION_SECONDS)
    assert len(site.titles) == 3
    assert site.node("n1")["health"]["state"] == "unknown"


def test_repair_of_a_pool_ends_its_alert_without_the_root_service(site):
    state_file = "proc/spl/kstat/zfs/tank/state"
    site["n1"].hardware.write(state_file, "DEGRADED")
    site.start(*NAMES)
    assert site.wait_for_message()["title"] == "ZFS pool tank on n1 is degraded"
    site["n1"].hardware.write(state_file, "ONLINE")
    message = site.wait_for_message(RESOLUTION_SECONDS)
    assert message["title"] == "Resolved: ZFS pool tank on n1 has recovered"


def test_acceptance_ends_when_undone_and_after_a_recovery(site):
    start(site, degraded(working=2))
    site.wait_for_message()
    accept(site, "md0")
    site.wait_for_message()
    accept(site, "md0", accepting.undo_acceptance)
    assert site.wait_for_message()["state"] == "firing"

    accept(site, "md0")
    site.report("n1", item("md", "md0"))
    assert site.wait_for_message(RESOLUTION_SECONDS)["state"] == "resolved"
    site.wait(600)
    assert accepted(site) == []
    site.report("n1", degraded(working=2))
    assert site.wait_for_message()["state"] == "firing"


def test_disabled_source_is_withdrawn_and_its_alert_ends(site):
    start(site, UNHEALTHY, item("md", "md0"))
    site.wait_for_message()
    site["n1"].reload(disable_health="container")
    assert site.wait_for_message(RESOLUTION_SECONDS)["alerts"][0]["reason"] == "deleted"
    assert site.node("n1")["health"]["summary"] == "1 RAID array"

    site["n1"].reload(disable_health="all")
    site.wait(60)
    assert site.node("n1")["health"]["counts"] == {}


def test_container_does_not_report_the_arrays_of_its_host(site):
    site["n1"].hardware.write("run/systemd/container", "lxc")
    start(site, degraded(working=1), WEB)
    site.wait(5)
    assert site.node("n1")["health"]["summary"] == "1 container"


def test_progress_of_a_rebuild_is_published_only_every_ten_minutes(site):
    start(site, degraded(working=2))
    site.wait(5)
    status = site.agents["n0"].node.stores.status
    changes = status.changes
    site.report("n1", item("md", "md0", "warning", "is degraded, recovery at 9%", damage=1))
    site.wait(500)
    assert status.changes == changes
    site.wait(150)
    assert site.node("n1")["health"]["items"][0]["reason"] == "md0 is degraded, recovery at 9%."


def test_blocked_collector_makes_its_items_unknown(site, monkeypatch):
    start(site, WEB)
    publisher = site["n1"].inventory.health
    monkeypatch.setattr(publisher._worker, "call", lambda work: site.loop.create_future())
    site.wait(360)
    health = site.node("n1")["health"]
    assert (health["state"], health["summary"]) == ("unknown", "containers not checked")


def test_agent_without_root_service_saves_its_readings_when_a_state_changes(site, monkeypatch):
    monkeypatch.setattr("priomon_monitor.health.publisher.READINGS_SAVE_SECONDS", float("inf"))
    device = "sys/fs/btrfs/data/devinfo/1"
    site["n1"].hardware.write(f"{device}/missing", "0")
    site["n1"].hardware.write(f"{device}/error_stats", "read_errs 0")
    site.start("n1")
    site.wait(15)
    change_marker = site["n1"].inventory.health.state_file.change_marker
    before = change_marker()
    site.wait(70)
    assert change_marker() == before
    site["n1"].hardware.write(f"{device}/error_stats", "read_errs 1")
    site.wait(70)
    assert change_marker() != before


@pytest.mark.parametrize("has_causes", [True, False])  # agents before 0.4.0 record none
def test_accepted_problem_alerts_again_when_it_has_a_new_cause(site, has_causes):
    worn = item("disk", "nvme0", "failing", "is worn")._replace(causes=("wear",))
    start(site, worn if has_causes else worn._replace(causes=()))
    site.wait_for_message()
    accept(site, "nvme0")
    site.wait_for_message()
    site.report("n1", worn)
    site.wait(70)
    assert [each["applies"] for each in accepted(site)] == [True]
    site.report("n1", worn._replace(reason="nvme0 is read-only.", causes=("wear", "nvme 3")))
    assert site.wait_for_message()["title"] == "disk nvme0 on n1 is read-only"

"""Whole agents run shared checks against simulated targets, in virtual time."""

import asyncio
from itertools import pairwise
from unittest.mock import Mock

import pytest

from priomon_monitor.alerts.silences import Silence, start_silence
from priomon_monitor.checks import scheduler
from priomon_monitor.checks.catalog import CheckCatalog
from priomon_monitor.checks.definitions import MAX_CHECKS, parse_definition
from priomon_monitor.checks.probing import run_probe
from priomon_node.cluster.persistence import THROTTLED_SAVE_SECONDS
from priomon_node.probes.guard import NetworkPolicy
from priomon_node.probes.result import Cause, Certificate
from tests.support.editing import pause_check, put_check
from tests.support.programs import START_TIME
from tests.support.sites import hosts  # noqa: F401

DAY = 86_400
SHOP_IS_DOWN = "shop is down: HTTP 502 (seen from 3 of 3 machines)"
SHOP_IS_UP = "Resolved: shop is up again"
SHOP_WORKS_EVERYWHERE = "Resolved: shop works from all probing machines again"


def start(cluster, count, *checks, **fields):
    """Start agents, add checks, let all settle, and return the first check's site."""
    cluster.start(*(f"n{number}" for number in range(count)))
    cluster.wait(5)
    sites = [cluster.add_check(name, **fields) for name in checks or ["shop"]]
    cluster.wait(20)
    return sites[0]


def wait_for_alerts(cluster, count, seconds):
    """Wait until `count` alerts about checks were notified, and return their titles."""
    for _ in range(seconds):
        if len(cluster.check_alerts) >= count:
            break
        cluster.wait(1)
    return cluster.check_alerts


def test_three_machines_probe_and_all_show_the_same_row(cluster):
    start(cluster, 5)
    rows = [cluster.row("shop", observer) for observer in cluster.agents]
    assert all(row == rows[0] for row in rows)
    row = rows[0]
    assert (row["state"], row["reason"], row["response_seconds"]) == ("up", "", 0.1)
    assert [result["state"] for result in row["results"]] == ["up"] * 3
    assert {probe.machine for probe in cluster.internet.probes} == set(cluster.probers("shop"))


@pytest.mark.verify
def test_machines_take_turns_and_a_steady_check_changes_no_vote(cluster):
    start(cluster, 3)
    cluster.wait(30)
    status = cluster.agents["n0"].node.stores.status
    changes = status.changes
    cluster.internet.probes.clear()
    cluster.wait(90)
    gaps = [later.time - probe.time for probe, later in pairwise(cluster.internet.probes)]
    assert gaps == pytest.approx([10] * 8, abs=1.1)
    assert status.changes == changes


@pytest.mark.parametrize(
    ("cause", "title"),
    [
        (Cause.STATUS, SHOP_IS_DOWN),
        (
            Cause.UNKNOWN_HOST,
            SHOP_IS_DOWN.replace("HTTP 502", "the name shop.example does not exist"),
        ),
        (
            Cause.TIMEOUT,
            "shop is down: shop.example did not answer "
            "(seen from 3 of 3 machines, all in one location)",
        ),
    ],
)
def test_outage_is_notified_within_a_minute_and_resolved(cluster, cause, title):
    site = start(cluster, 3)
    site.failure = cause
    assert wait_for_alerts(cluster, 1, 60) == [title]
    assert cluster.channel.messages[0]["severity"] == "critical"
    assert cluster.row("shop")["state"] == "down"
    site.failure = None
    assert wait_for_alerts(cluster, 2, 120) == [title, SHOP_IS_UP]


def test_resolution_is_not_sent_while_a_new_failure_is_being_confirmed(cluster):
    site = start(cluster, 1, every="20s", timeout="20s")
    site.failure = Cause.STATUS
    wait_for_alerts(cluster, 1, 70)
    site.failure = None
    cluster.until(lambda: cluster.row("shop")["state"] == "up", 30)
    cluster.wait(2)
    site.failure = Cause.TIMEOUT  # three probes take until after the resolution would be due
    cluster.wait(100)
    assert cluster.row("shop")["state"] == "down"
    assert len(cluster.check_alerts) == 1


@pytest.mark.verify
def test_first_failure_makes_the_others_probe_at_once(cluster):
    site = start(cluster, 3, every="1h")
    cluster.internet.probes.clear()
    site.failure = Cause.STATUS
    first = cluster.probers("shop")[0]
    cluster[first].reload(check_networks="public")  # makes it probe now
    assert wait_for_alerts(cluster, 1, 40) == [SHOP_IS_DOWN]
    assert cluster.internet.probes[0].machine == first


@pytest.mark.verify
def test_outage_shorter_than_the_retry_delay_is_not_notified(cluster):
    site = start(cluster, 3, every="10s")
    site.failure = Cause.REFUSED
    cluster.wait(9)
    assert cluster.row("shop")["reason"].startswith("confirming a failure: shop.example refused")
    site.failure = None
    cluster.wait(40)
    assert cluster.row("shop")["state"] == "up"
    assert cluster.check_alerts == []


@pytest.mark.verify
def test_failure_from_one_machine_is_a_warning_after_ten_minutes(cluster):
    site = start(cluster, 3)
    site.failures_by_machine["n1"] = Cause.STATUS
    cluster.wait(9 * 60)
    reason = "fails from n1: HTTP 502 (works from 2 of 3 machines)"
    assert (cluster.row("shop")["state"], cluster.row("shop")["reason"]) == ("warning", reason)
    assert cluster.check_alerts == []
    assert wait_for_alerts(cluster, 1, 120) == [f"shop {reason}"]
    assert cluster.channel.messages[0]["severity"] == "warning"

    site.failure = Cause.STATUS
    cluster.wait(180)
    assert cluster.check_alerts[1:] == [SHOP_IS_DOWN]  # and the warning is not "resolved"
    site.failure = None
    site.failures_by_machine.clear()
    assert sorted(wait_for_alerts(cluster, 4, 150)[2:]) == [
        SHOP_IS_UP,
        "Resolved: shop works from all probing machines again",
    ]


def start_partial_failure(cluster, site):
    """Let the site fail from one machine until that is notified, and return the machine."""
    machine = cluster.probers("shop")[0]
    site.failures_by_machine[machine] = Cause.STATUS
    (title,) = wait_for_alerts(cluster, 1, 100)
    assert title.startswith(f"shop fails from {machine}")
    return machine


@pytest.fixture
def quick_partial_rule(cluster):
    cluster.settings["alerts"] = {"check_partial": {"for": 30}}


@pytest.mark.verify
@pytest.mark.usefixtures("quick_partial_rule")
@pytest.mark.parametrize("ending", ["recovers", "is_removed"])
def test_partial_failure_stays_open_while_the_failing_machine_is_down(cluster, ending):
    site = start(cluster, 4)
    machine = start_partial_failure(cluster, site)
    cluster.stop(machine)
    cluster.wait(200)
    assert len(cluster.check_alerts) == 1
    if ending == "recovers":
        site.failures_by_machine.clear()
        cluster.start(machine)
    else:
        agent = next(iter(cluster.agents.values()))
        agent.registry.remove(machine, agent.now_ns())
    assert wait_for_alerts(cluster, 2, 150)[1:] == [SHOP_WORKS_EVERYWHERE]


@pytest.mark.verify
@pytest.mark.usefixtures("quick_partial_rule")
def test_partial_failure_stays_open_if_the_failing_machine_misses_a_restart(cluster):
    machine = start_partial_failure(cluster, start(cluster, 3))
    cluster.wait(THROTTLED_SAVE_SECONDS)  # until the votes are on disk
    cluster.power_cycle(*sorted(cluster.agents.keys() - {machine}))
    cluster.wait(600)
    assert len(cluster.check_alerts) == 1


@pytest.mark.verify
@pytest.mark.usefixtures("quick_partial_rule")
def test_unrelated_machines_that_are_down_do_not_keep_a_partial_failure_open(cluster):
    site = start(cluster, 5)
    site.failure = Cause.STATUS
    wait_for_alerts(cluster, 1, 60)
    cluster.stop(cluster.probers("shop")[0])  # its last vote is a failure, from an earlier outage
    site.failure = None
    assert wait_for_alerts(cluster, 2, 200) == [SHOP_IS_DOWN, SHOP_IS_UP]
    cluster.channel.messages.clear()
    start_partial_failure(cluster, site)
    cluster.stop(cluster.probers("shop")[1])  # its last vote passes
    site.failures_by_machine.clear()
    assert wait_for_alerts(cluster, 2, 200)[1:] == [SHOP_WORKS_EVERYWHERE]


@pytest.mark.verify
@pytest.mark.parametrize("ending", ["site_recovers", "machine_is_removed"])
def test_outage_stays_open_while_a_machine_of_the_failing_majority_is_down(cluster, ending):
    site = start(cluster, 3)
    site.failures_by_machine.update(n1=Cause.STATUS, n2=Cause.STATUS)
    is_down = "shop is down: HTTP 502 (seen from 2 of 3 machines)"
    assert wait_for_alerts(cluster, 1, 60) == [is_down]
    cluster.stop("n2")
    cluster.wait(120)
    assert cluster.check_alerts == [is_down]
    if ending == "site_recovers":
        site.failures_by_machine.clear()
    else:
        agent = cluster.agents["n0"]
        agent.registry.remove("n2", agent.now_ns())
    assert wait_for_alerts(cluster, 2, 150) == [is_down, SHOP_IS_UP]


def test_outage_ends_if_the_only_running_machine_sees_the_recovery(cluster):
    site = start(cluster, 3)
    site.failure = Cause.STATUS
    wait_for_alerts(cluster, 1, 60)
    cluster.stop("n1")
    cluster.stop("n2")
    site.failure = None
    assert wait_for_alerts(cluster, 2, 200) == [SHOP_IS_DOWN, SHOP_IS_UP]


@pytest.mark.verify
def test_outage_ends_if_the_last_vote_of_a_stopped_machine_makes_no_majority(cluster):
    site = start(cluster, 4)
    site.failure = Cause.STATUS
    wait_for_alerts(cluster, 1, 60)
    stopped, still_failing, _ = cluster.probers("shop")
    cluster.stop(stopped)
    site.failure = None
    site.failures_by_machine[still_failing] = Cause.STATUS
    assert wait_for_alerts(cluster, 2, 200) == [SHOP_IS_DOWN, SHOP_IS_UP]


@pytest.mark.verify
def test_dead_machines_are_replaced_and_their_votes_do_not_count(cluster):
    site = start(cluster, 5)
    site.failure = Cause.STATUS
    assert wait_for_alerts(cluster, 1, 60) == [SHOP_IS_DOWN]
    dead = cluster.probers("shop")[:2]
    for name in dead:
        cluster.crash(name)
    site.failure = None
    cluster.wait(45)
    assert cluster.probers("shop") == sorted(cluster.agents)
    assert cluster.row("shop")["state"] == "up"


@pytest.mark.verify
def test_votes_of_members_that_have_not_returned_after_a_power_cut_do_not_count(cluster):
    site = start(cluster, 5)
    site.failure = Cause.STATUS
    wait_for_alerts(cluster, 1, 60)
    missing = cluster.probers("shop")[:2]
    survivors = sorted(cluster.agents.keys() - missing)
    cluster.wait(5)
    cluster.power_cycle(*survivors)
    site.failure = None
    cluster.wait(45)
    assert (cluster.row("shop")["state"], cluster.probers("shop")) == ("up", survivors)


def test_alert_stays_open_on_an_agent_that_cannot_read_the_check(cluster):
    site = start(cluster, 1)
    site.failure = Cause.STATUS
    wait_for_alerts(cluster, 1, 70)
    cluster.lose_key()
    cluster.wait(80)
    assert cluster.any_service.rows() == []
    assert len(cluster.check_alerts) == 1


def test_votes_from_before_a_restart_or_an_edit_do_not_count(cluster):
    site = start(cluster, 3)
    site.seconds = 5
    cluster.crash("n1")
    cluster.start("n1")
    cluster.wait(4)
    assert [each["state"] for each in cluster.row("shop")["results"]] == ["up", "unknown", "up"]
    edited = parse_definition({"target": "https://shop.example/basket"}, "shop")
    cluster.call(put_check, cluster.any_service.catalog, edited)
    assert cluster.row("shop")["reason"] == "waiting for results from n0, n1 and n2"


@pytest.mark.verify
@pytest.mark.parametrize(
    ("fault", "reason"),
    [
        ("offline", "no public address answers this machine"),
        ("without_resolver", "the lookup of shop.example failed"),
    ],
)
def test_machines_with_a_broken_network_abstain_and_are_replaced(cluster, fault, reason):
    start(cluster, 5, "shop", "blog")
    broken = cluster.probers("shop")[:2]
    getattr(cluster.internet, fault).update(broken)
    cluster.wait(100)
    row = cluster.row("shop")
    assert row["state"] == "up"
    assert {each["node"]: each["reason"] for each in row["results"]} == {
        name: reason if name in broken else "" for name in cluster.agents
    }
    getattr(cluster.internet, fault).clear()
    cluster.wait(45)
    assert len(cluster.probers("shop")) == 3
    assert cluster.check_alerts == []


@pytest.mark.verify
def test_location_without_internet_causes_one_alert_and_no_outage(cluster):
    start(cluster, 2, "shop", "blog")
    cluster.add_check("nas", is_public=False)
    cluster.internet.outage = Cause.TIMEOUT
    cluster.wait(150)
    assert cluster.check_alerts == ["the local network seems to be offline"]
    assert "these checks are down: blog and shop." in cluster.channel.messages[0]["text"]
    assert cluster.channel.messages[0]["severity"] == "critical"
    assert [row["state"] for row in cluster.any_service.rows()] == ["unknown", "up", "unknown"]
    cluster.internet.outage = Cause.RESOLVER  # the cached names expire
    cluster.power_cycle()
    cluster.wait(100)
    assert len(cluster.check_alerts) == 1
    cluster.internet.outage = None
    assert wait_for_alerts(cluster, 2, 120)[1:] == ["Resolved: the local network is online again"]


def start_with_offline_lab(cluster):
    """Start two checks in two locations. The only machine of the lab, n2, is offline."""
    cluster.start("n0", "n1", tags=["location=office"])
    cluster.start("n2", tags=["location=lab"])
    cluster.internet.offline.add("n2")
    cluster.wait(5)
    cluster.add_check("shop")
    cluster.add_check("blog")


@pytest.mark.verify
def test_offline_location_is_only_a_warning_while_other_locations_vote(cluster):
    start_with_offline_lab(cluster)
    assert wait_for_alerts(cluster, 1, 90) == ["the location lab seems to be offline"]
    assert cluster.channel.messages[0]["severity"] == "warning"
    assert [row["state"] for row in cluster.any_service.rows()] == ["up", "up"]


@pytest.mark.verify
def test_location_stays_offline_while_its_machine_is_down_until_the_checks_are_removed(cluster):
    start_with_offline_lab(cluster)
    wait_for_alerts(cluster, 1, 90)
    cluster.stop("n2")
    cluster.wait(200)
    assert cluster.check_alerts == ["the location lab seems to be offline"]
    for name in ("shop", "blog"):
        cluster.call(cluster.any_service.catalog.remove, name)
    assert wait_for_alerts(cluster, 2, 150)[1:] == [
        "Resolved: the location lab no longer probes public addresses"
    ]


@pytest.mark.verify
def test_sites_on_one_dead_server_are_reported_down_in_one_notification(cluster):
    start(cluster, 3, "shop", "blog", "wiki")
    for site in cluster.internet.sites.values():
        site.address, site.failure = "93.184.216.1", Cause.TIMEOUT
    wait_for_alerts(cluster, 3, 90)
    (message,) = cluster.channel.messages
    assert [part["rule"] for part in message["alerts"]] == ["check_down"] * 3


@pytest.mark.verify
def test_servers_that_hang_after_connecting_are_not_a_lost_uplink(cluster):
    start(cluster, 2, "shop", "blog")
    for site in cluster.internet.sites.values():
        site.failure = Cause.STALLED
    titles = sorted(title.partition(":")[0] for title in wait_for_alerts(cluster, 2, 90))
    assert titles == ["blog is down", "shop is down"]


@pytest.mark.verify
def test_site_that_is_known_to_be_down_does_not_hide_the_next_outage(cluster):
    start(cluster, 3, "shop", "blog")
    for count, site in enumerate(cluster.internet.sites.values(), 1):
        site.failure = Cause.TIMEOUT
        assert len(wait_for_alerts(cluster, count, 60)) == count
    cluster.wait(60)
    titles = [title.partition(":")[0] for title in cluster.check_alerts]
    assert titles == ["shop is down", "blog is down"]


@pytest.mark.verify
def test_answer_from_a_member_in_another_network_rules_out_a_lost_uplink(cluster):
    cluster.start("n0")
    cluster.start("n1", address="93.184.1.1")
    cluster.start("n2", address="93.184.2.1")
    cluster.wait(5)
    sites = [cluster.add_check("shop"), cluster.add_check("blog")]
    cluster.wait(20)
    for site in sites:
        site.failure = Cause.TIMEOUT
    assert wait_for_alerts(cluster, 2, 90) == [
        f"{name} is down: {name}.example did not answer (seen from 3 of 3 machines)"
        for name in ("blog", "shop")
    ]


@pytest.mark.verify
@pytest.mark.parametrize("seconds", [22, 45])
def test_disconnected_minority_causes_no_false_check_alert(cluster, seconds):
    start(cluster, 5, is_public=False, every="10s", timeout="2s")
    minority = cluster.probers("shop")[:2]
    cluster.isolate(*minority)
    cluster.internet.unplugged.update(minority)
    cluster.wait(seconds)
    cluster.isolate()
    cluster.internet.unplugged.clear()
    for _ in range(30):
        cluster.wait(1)
        assert all(cluster.row("shop", name)["state"] != "down" for name in cluster.agents)


@pytest.mark.verify
def test_only_the_majority_replaces_machines_and_notifies(cluster):
    site = start(cluster, 5)
    assigned = cluster.probers("shop")
    cluster.isolate(assigned[0])
    site.failures_by_machine[assigned[0]] = Cause.STATUS
    cluster.wait(90)
    own_view = cluster.row("shop", assigned[0])
    assert [each["node"] for each in own_view["results"]] == assigned
    assert own_view["state"] == "down"
    assert own_view["reason"].endswith("cannot reach most of the cluster")
    majority_view = cluster.row("shop", assigned[1])
    assert [each["state"] for each in majority_view["results"]] == ["up"] * 3
    cluster.isolate()
    cluster.wait(30)
    assert cluster.check_alerts == []


def test_votes_from_before_a_suspend_do_not_resolve_an_outage(cluster):
    site = start(cluster, 1)
    site.failure = Cause.STATUS
    wait_for_alerts(cluster, 1, 70)
    site.failure = None
    cluster.until(lambda: cluster.row("shop")["state"] == "up", 40)
    cluster.wait(5)
    site.failure = Cause.TIMEOUT
    cluster.loop.now += 3600
    cluster.wait(60)
    assert len(cluster.check_alerts) == 1


def test_single_machine_decides_after_three_failures(cluster):
    site = start(cluster, 1)
    site.failure = Cause.STATUS
    cluster.internet.probes.clear()
    cluster.until(lambda: cluster.row("shop")["state"] == "down", 60)
    assert len(cluster.internet.probes) == 3
    assert wait_for_alerts(cluster, 1, 10) == ["shop is down: HTTP 502 (seen only from n0)"]


def test_of_two_machines_both_must_agree_until_one_is_gone_for_good(cluster):
    site = start(cluster, 2)
    site.failures_by_machine["n0"] = Cause.STATUS
    cluster.wait(60)
    cluster.stop("n1")
    cluster.wait(25)  # as long as a slow restart
    assert cluster.check_alerts == []
    assert wait_for_alerts(cluster, 1, 20) == ["shop is down: HTTP 502 (seen only from n0)"]


def test_unsuitable_machines_are_not_assigned(cluster):
    cluster.start("n0")
    cluster.start("n1", check_networks="none")
    cluster.start("n2")
    cluster["n2"].claim_release("0.2.0")
    cluster.start("n3", data="100MB/month")
    cluster.start("n4", tags=["guest=yes"])
    cluster.start("n5", tags=["role=edge"])
    cluster.wait(15)
    cluster.add_check("all", probes=5)
    cluster.add_check("two", probes=2)
    cluster.add_check("tagged", nodes="role=edge")
    cluster.add_check("metered", nodes="n3")
    cluster.add_check("nobody", nodes="n1")
    assert {name: cluster.probers(name) for name in cluster.any_service.catalog.definitions} == {
        "all": ["n0", "n4", "n5"],
        "two": ["n0", "n5"],
        "tagged": ["n5"],
        "metered": ["n3"],
        "nobody": [],
    }
    assert cluster.row("nobody")["reason"] == "no running machine that accepts checks matches n1"


def test_machine_does_not_probe_itself_if_others_can(cluster):
    cluster.start("n0", "n1", "n2", "n3")
    cluster.wait(5)
    for name in cluster.agents:
        for host in (name, cluster[name].address.host):
            cluster.call(
                put_check,
                cluster.any_service.catalog,
                parse_definition({"target": f"{host}:22"}, "ssh"),
            )
            assert cluster.probers("ssh") == sorted(cluster.agents.keys() - {name})


@pytest.mark.verify
def test_check_that_no_machine_may_run_is_unknown_after_five_minutes(cluster):
    site = start(cluster, 2)
    site.address = "127.0.0.1"
    cluster.wait(280)
    assert cluster.check_alerts == []
    (title,) = wait_for_alerts(cluster, 1, 70)
    assert title == (
        "shop has no verdict: n0 and n1 cannot probe it: in this machine's settings file, "
        "check_networks does not include this loopback address"
    )
    cluster["n0"].reload(check_networks="loopback")
    assert wait_for_alerts(cluster, 2, 90)[1:] == ["Resolved: shop can be checked again"]


@pytest.mark.verify
def test_internet_outage_restarts_the_wait_for_an_unknown_check(cluster):
    site = start(cluster, 2)
    cluster.add_check("blog")  # a single failing site counts as down, not as an internet outage
    public_address = site.address
    site.address = "127.0.0.1"
    cluster.wait(200)
    site.address, cluster.internet.outage = public_address, Cause.TIMEOUT
    cluster.wait(120)
    site.address, cluster.internet.outage = "127.0.0.1", None
    cluster.wait(200)
    assert not any("has no verdict" in title for title in cluster.check_alerts)
    cluster.wait(170)
    assert cluster.check_alerts[-1].startswith("shop has no verdict")


@pytest.mark.verify
def test_slow_site_is_a_warning(cluster):
    site = start(cluster, 2, slow="2s")
    site.seconds = 3.1
    assert wait_for_alerts(cluster, 1, 450) == [
        "shop is slow: it responds in 3.1 s, and the limit is 2 s"
    ]
    assert cluster.row("shop")["state"] == "warning"
    site.seconds = 1.9
    assert wait_for_alerts(cluster, 2, 200)[1:] == ["Resolved: shop is no longer slow"]


def test_expiring_certificate_is_a_warning_until_it_is_renewed(cluster):
    site = start(cluster, 1)
    site.certificate = Certificate("shop.example", START_TIME - 80 * DAY, START_TIME + 10 * DAY)
    assert wait_for_alerts(cluster, 1, 100) == [
        "shop needs a new certificate: "
        "the certificate of shop.example expires on 2027-01-25 08:00 UTC"
    ]
    assert cluster.row("shop")["certificate_expires"] == START_TIME + 10 * DAY
    site.certificate = Certificate("shop.example", START_TIME, START_TIME + 90 * DAY)
    assert wait_for_alerts(cluster, 2, 100)[1:] == ["Resolved: shop has a new certificate"]


@pytest.mark.verify
@pytest.mark.parametrize(
    ("action", "arguments", "outcome"),
    [(CheckCatalog.remove, (), "removed"), (pause_check, (True,), "paused")],
)
def test_alert_ends_and_probes_stop_when_the_check_is_paused_or_removed(
    cluster, action, arguments, outcome
):
    site = start(cluster, 3)
    site.failure = Cause.STATUS
    wait_for_alerts(cluster, 1, 60)
    cluster.call(action, cluster.any_service.catalog, "shop", *arguments)
    cluster.wait(2)
    cluster.internet.probes.clear()
    assert wait_for_alerts(cluster, 2, 90)[1:] == [f"Resolved: the check shop was {outcome}"]
    assert cluster.internet.probes == []
    assert cluster.agents["n0"].node.stores.status.machines_with("vote") == ()


def test_check_can_be_silenced_by_name(cluster):
    start(cluster, 2, "shop", "blog")
    agent = cluster.agents["n0"]
    start_silence(agent.node, Silence("shop", 3600, ""), agent.now_ns())
    for site in cluster.internet.sites.values():
        site.failure = Cause.STATUS
    cluster.wait(60)
    assert cluster.check_alerts == ["blog is down: HTTP 502 (seen from 2 of 2 machines)"]


def test_adding_a_check_waits_for_a_result_from_every_probing_machine(cluster):
    cluster.start("n0", "n1", "n2")
    cluster.wait(5)
    cluster.add_check("shop").failures_by_machine["n2"] = Cause.TIMEOUT
    began = cluster.loop.now
    row = cluster.loop.run_until_complete(cluster.any_service.first_results("shop"))
    assert 10 < cluster.loop.now - began < 14
    assert [(each["state"], each["reason"]) for each in row["results"]] == [
        ("up", ""),
        ("up", ""),
        ("down", "shop.example did not answer"),
    ]


@pytest.mark.verify
def test_adding_a_check_names_a_probing_machine_that_does_not_report(cluster):
    cluster.start("n0", "n1", "n2")
    cluster.wait(5)
    cluster.crash("n2")
    cluster.add_check("shop")
    row = cluster.loop.run_until_complete(cluster.any_service.first_results("shop"))
    assert [each["reason"] for each in row["results"]] == ["", "", "no result yet"]


def test_duration_of_a_check_state_is_not_reset_by_a_briefly_missing_verdict(cluster):
    start(cluster, 1)
    assert cluster.row("shop")["since_seconds"] is None  # it may have been up before the start
    cluster.wait(40)
    site = cluster.add_check("blog", every="10s")
    cluster.wait(30)
    site.failure = Cause.STATUS
    cluster.until(lambda: cluster.row("blog")["state"] == "unknown", 15)
    site.failure = None
    cluster.until(lambda: cluster.row("blog")["state"] == "up", 15)
    assert cluster.row("blog")["since_seconds"] > 30


@pytest.mark.verify
def test_one_machine_runs_the_maximum_number_of_checks_with_bounded_concurrency(cluster):
    cluster.start("n0")
    for number in range(MAX_CHECKS):
        cluster.add_check(f"site{number}").seconds = 9
    cluster.wait(45)
    starts = [probe.time for probe in cluster.internet.probes]
    overlaps = [sum(start <= other < start + 8.99 for other in starts) for start in starts]
    assert max(overlaps) == scheduler.MAX_CONCURRENT_PROBES
    assert [row["state"] for row in cluster.any_service.rows()] == ["up"] * MAX_CHECKS
    assert cluster.agents["n0"].node.stores.status.dropped("n0") == 0


@pytest.mark.usefixtures("hosts")
def test_name_of_a_member_resolves_to_its_address(cluster):
    cluster.start("n0", "n1")
    cluster.wait(5)

    def reason_for(target):
        check, nothing = parse_definition({"target": target}), NetworkPolicy(("loopback",))
        return asyncio.run(run_probe(check, nothing, cluster.any_service.address_of_member)).reason

    assert reason_for("N1:5432").startswith(f"{cluster['n1'].address.host} is not allowed")
    assert reason_for("dv:5432") == "the name dv does not exist"


@pytest.mark.parametrize("is_public", [True, False])
def test_name_that_fails_while_others_resolve_is_down(cluster, is_public):
    site = start(cluster, 2, "shop", "blog", is_public=is_public)
    site.failure = Cause.RESOLVER
    assert wait_for_alerts(cluster, 1, 90) == [
        "shop is down: the lookup of shop.example failed (seen from 2 of 2 machines)"
    ]


def test_slow_probe_shows_in_the_row_at_once(cluster):
    site = start(cluster, 1, every="10s")
    site.seconds = 4
    cluster.wait(15)
    row = cluster.row("shop")
    assert row["response_seconds"] == row["results"][0]["response_seconds"] == 4


@pytest.mark.verify
@pytest.mark.parametrize("is_public", [True, False])
def test_dead_resolver_causes_one_alert_about_dns(cluster, is_public):
    start(cluster, 2, "shop", "blog", is_public=is_public)
    cluster.internet.without_resolver.update(cluster.agents)
    cluster.wait(400)
    assert cluster.check_alerts == ["DNS is failing in the local network"]
    assert "These checks cannot run: blog and shop." in cluster.channel.messages[0]["text"]
    assert cluster.channel.messages[0]["severity"] == "critical"
    cluster.power_cycle()
    cluster.wait(100)
    assert len(cluster.check_alerts) == 1
    cluster.internet.without_resolver.clear()
    assert wait_for_alerts(cluster, 2, 150)[1:] == [
        "Resolved: DNS works again in the local network"
    ]


@pytest.mark.verify
def test_resolver_that_answers_only_for_its_local_zone_makes_no_public_site_down(cluster):
    start(cluster, 1, "shop", "blog")
    cluster.add_check("nas", is_public=False)
    cluster.internet.outage = Cause.RESOLVER
    cluster.wait(150)
    assert cluster.check_alerts == ["DNS is failing in the local network"]


@pytest.mark.verify
def test_dead_resolver_of_one_location_is_a_warning_that_outlasts_its_machine(cluster):
    cluster.start("n0", "n1", tags=["location=office"])
    cluster.start("n2", tags=["location=lab"])
    cluster.internet.without_resolver.add("n2")
    cluster.wait(5)
    cluster.add_check("shop")
    assert wait_for_alerts(cluster, 1, 90) == ["DNS is failing in the location lab"]
    assert cluster.channel.messages[0]["severity"] == "warning"
    cluster.stop("n2")
    cluster.wait(200)
    assert len(cluster.check_alerts) == 1
    cluster.call(cluster.any_service.catalog.remove, "shop")
    assert wait_for_alerts(cluster, 2, 150)[1].endswith("lab no longer probes any host name")


@pytest.mark.verify
def test_site_that_fails_every_other_probe_is_a_warning_until_it_is_steady(cluster, monkeypatch):
    site = start(cluster, 1, every="10s")
    probe = cluster.internet.probe

    def alternate(*arguments):
        site.failure = None if site.failure else Cause.STATUS
        return probe(*arguments)

    with monkeypatch.context() as patch:
        patch.setattr(cluster.internet, "probe", alternate)
        assert wait_for_alerts(cluster, 1, 420) == [
            "shop fails intermittently: 50% of the recent probes from n0 failed"
        ]
        for _ in range(20):
            cluster.wait(1)
            row = cluster.row("shop")
            assert (row["state"], row["failure_rate"]) == ("warning", 0.5)
    site.failure = None
    assert wait_for_alerts(cluster, 2, 250)[1:] == ["Resolved: shop no longer fails intermittently"]


def test_repeated_outages_are_not_intermittent_failures(cluster):
    site = start(cluster, 1, every="10s")
    for failure, state in 2 * [(Cause.STATUS, "down"), (None, "up")]:
        site.failure = failure
        cluster.until(lambda state=state: cluster.row("shop")["state"] == state, 60)
        cluster.wait(2)
    assert cluster.row("shop")["failure_rate"] == 0


def test_votes_are_published_only_when_they_change(cluster, monkeypatch):
    site = start(cluster, 1)
    monkeypatch.setattr("priomon_monitor.checks.service.publish_votes", publish := Mock())
    cluster.wait(3)
    assert not publish.called
    site.failure = Cause.STATUS
    cluster.wait(60)
    assert publish.called


@pytest.mark.verify
@pytest.mark.usefixtures("quick_partial_rule")
@pytest.mark.parametrize("fault", ["stop", "crash"])
def test_partial_failure_ends_once_another_machine_has_taken_over_for_good(cluster, fault):
    machine = start_partial_failure(cluster, start(cluster, 4))
    getattr(cluster, fault)(machine)
    ending = f"Resolved: shop is no longer probed from {machine}, from which it failed"
    assert wait_for_alerts(cluster, 2, 900)[1:] == [ending]


@pytest.mark.verify
@pytest.mark.parametrize(("probes", "ends"), [(2, True), (3, False)])
def test_vote_of_a_stopped_machine_counts_only_until_another_has_taken_over(cluster, probes, ends):
    site = start(cluster, 3, probes=probes)
    failing = cluster.probers("shop")[:2]
    site.failures_by_machine.update(dict.fromkeys(failing, Cause.STATUS))
    wait_for_alerts(cluster, 1, 60)
    cluster.stop(failing[0])
    cluster.wait(900)
    assert (SHOP_IS_UP in cluster.check_alerts) == ends


@pytest.mark.verify
@pytest.mark.parametrize(("fault", "ends"), [("stop", True), ("crash", False)])
def test_location_stays_offline_if_its_last_machine_vanishes_but_not_if_it_is_stopped(
    cluster, fault, ends
):
    cluster.start("n0", "n1", "n2", tags="location=office")
    cluster.start("far", tags="location=branch")
    cluster.wait(5)
    for name in ("shop", "blog"):
        cluster.add_check(name).failures_by_machine["far"] = Cause.RESOLVER
    (title,) = wait_for_alerts(cluster, 1, 900)
    assert "the location branch" in title
    getattr(cluster, fault)("far")
    titles = wait_for_alerts(cluster, 2, 900)[1:]
    assert titles == ["Resolved: the location branch no longer probes any host name"] * ends

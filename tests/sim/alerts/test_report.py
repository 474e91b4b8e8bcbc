"""`incidents SCENARIO` lists the messages of a scenario's own faults and alarms."""

import json

import pytest
from click.testing import CliRunner

from priomon_core.alerting.delivery import Outbox
from priomon_core.config import SEAL_OVERHEAD, SECOND, UDP_IPV4_HEADERS
from priomon_core.shared.sync import Sync
from priomon_sim.alerts.recipients import Deadlines, Outage, Recipients
from priomon_sim.alerts.report import simulate_alerts
from priomon_sim.alerts.sides import find_largest_side
from priomon_sim.cli.main import main
from tests.support.fleet_alerts import FIREWALL, NAT, AlertingFleet, load_fleet, outage, star, tiers

SCENARIO = """
duration: 120 s
defaults: agent
groups:
  hub: {count: 2}
  shop: {count: 3, reaches: hub, data: 2 GB/month}
faults:
  - {kind: crash, at: 15 s, nodes: shop-1, back_after: 30 s}
  - {kind: pause, at: 60 s, nodes: shop-2, lasts: 2 s}
"""


@pytest.fixture
def incidents(tmp_path):
    path = tmp_path / "shops.yaml"
    path.write_text(SCENARIO)
    return lambda *options: CliRunner().invoke(main, ["incidents", str(path), "--quiet", *options])


def list_changes(report):
    return [change for message in report.messages for change in message.changes]


def test_command_lists_messages_outages_and_bytes(incidents):
    (run,) = json.loads(incidents("--json").stdout)["runs"]
    alert, all_clear = run["messages"]
    assert (alert["alerts"], all_clear["all_clears"]) == (["down shop-1"], ["down shop-1"])
    assert 15 < alert["at"] < 45 and all_clear["at"] > 105 and alert["sender"].startswith("hub")
    assert run["unreported"] == [{"subject": "shop-2", "at": 60, "until": 62, "is_overdue": False}]
    assert (run["duplicates"], run["flaws"], [*run["shared_state"]]) == (0, [], ["hub", "shop"])

    text = " ".join(incidents().stdout.split())
    assert text.startswith("shops, seed 1: 2 messages, 0 false alerts, 0 duplicates, 1 unreported")
    assert f"{alert['at']:.1f} s │ {alert['sender']} │ down: shop-1" in text
    assert "no longer down: shop-1" in text and "it ended before an alert was due" in text


def test_headline_counts_false_alerts(incidents):
    # Each of two machines that lose each other reports the other.
    pair = ["--set", "groups.shop.count=0", "--set", "duration=50"]
    pair += ["--set", "faults=[{kind: partition, at: 20 s, nodes: hub-0, lasts: 25 s}]"]
    assert ", 1 false alert, " in incidents(*pair).stdout
    assert json.loads(incidents(*pair, "--json").stdout)["runs"][0]["false_alerts"] == 1


def test_each_seed_is_a_run(incidents):
    output = incidents("--json", "--seeds", "3..4", "--jobs", "1", "--set", "duration=70").stdout
    assert [run["seed"] for run in json.loads(output)["runs"]] == [3, 4]


def test_command_refuses_what_cannot_take_effect(incidents):
    result = incidents("--set", "detection.detector=none")
    assert result.exit_code == 2 and "detection.detector=swim" in result.output
    result = CliRunner().invoke(main, ["incidents", "--set", "nodes=5"])
    assert result.exit_code == 2 and "name one" in result.output


def test_lost_receipts_show_as_duplicates(incidents, monkeypatch):
    monkeypatch.setattr(Outbox, "_record_receipts", lambda *_: None)
    (run,) = json.loads(incidents("--json").stdout)["runs"]
    alerts = sum(message["alerts"] == ["down shop-1"] for message in run["messages"])
    assert run["duplicates"] == alerts - 1 > 0
    assert "the alert was sent again" in incidents().stdout


def test_silence_shows_as_an_overdue_outage(monkeypatch):
    monkeypatch.setattr(Outbox, "poll", lambda *_: [])
    report = simulate_alerts(load_fleet(star(2, 2), outage("shop-0", 40, at=5), duration=50))
    assert report.unreported == [Outage("shop-0", 5 * SECOND, 45 * SECOND, True)]


def test_bytes_of_shared_state_match_a_recount():
    groups, fault = star(2, 3, "2 GB"), outage("shop-0", at=15)
    fleet = AlertingFleet(groups, fault, duration=50)
    sent = {"hub": 0, "shop": 0}

    def count(node, message, now):
        if isinstance(message, Sync):
            sent[fleet.names[node][:-2]] += message.size + UDP_IPV4_HEADERS + SEAL_OVERHEAD

    fleet.driver.on_send = count
    fleet.run_to(50)
    report = simulate_alerts(load_fleet(groups, fault, duration=50))
    assert {each.group: each.sent for each in report.shared_state} == sent


def test_alarm_is_one_alert_and_one_all_clear():
    spike = {"kind": "spike", "at": 20, "lasts": 20, "nodes": "shop-1", "metric": "memory"}
    scenario = load_fleet(
        star(2, 3, "2 GB", **FIREWALL),
        spike | {"value": 99},
        duration=130,
        metrics={"memory": {"alarm": 98}},
    )
    changes = list_changes(simulate_alerts(scenario))
    assert changes == [("memory_alarm shop-1", True), ("memory_alarm shop-1", False)]


@pytest.mark.parametrize(
    ("fault", "duration", "expected"),
    [
        ({"kind": "join"}, 70, []),
        ({"kind": "skew", "rate": 0.8}, 70, []),
        ({"kind": "leave", "back_after": 40}, 70, []),
        ({"kind": "leave", "removed": True}, 650, []),
        ({"kind": "leave"}, 650, ["down shop-0"]),
        ({"kind": "pause", "lasts": 40}, 70, ["down shop-0"]),
        ({"kind": "partition", "lasts": 50}, 70, ["down shop-0", "cut-off shop-0"]),
    ],
)
def test_each_kind_of_fault_gets_its_messages(fault, duration, expected):
    fault = fault | {"at": 15, "nodes": "shop-0"}
    report = simulate_alerts(load_fleet(star(2, 1), fault, duration=duration))
    assert list_changes(report) == [(incident, True) for incident in expected]
    assert not report.flaws and not report.unreported


@pytest.mark.parametrize(
    ("groups", "victim", "size"),
    [
        (star(1, 3, **FIREWALL), "hub-0", 1),
        (star(1, 3, **NAT), "hub-0", 1),
        (star(2, 3, **NAT), "hub-0", 4),
        (star(1, 3, "2 GB"), "hub-0", 3),
        (tiers(2, 2), "gatea-0", 5),
    ],
)
def test_nodes_behind_a_dead_hub_or_gateway_are_cut_off(groups, victim, size):
    fleet = AlertingFleet(groups, has_alerting=False)
    assert len(find_largest_side(fleet.driver)) == len(fleet.names)
    fleet.driver.stop(fleet.names.index(victim))
    assert len(find_largest_side(fleet.driver)) == size


def test_tie_goes_to_the_smallest_key_although_its_node_is_metered():
    driver = AlertingFleet(star(2, 2, "1 GB"), seed=5, has_alerting=False).driver
    first, *others = sorted(range(4), key=lambda node: driver.nodes[node].replica.key)
    assert driver.traffic.budgets[first]
    half = frozenset([first, [node for node in others if not driver.traffic.budgets[node]][-1]])
    driver.links.cut(0, half, frozenset(others) - half)
    driver.links.cut(1, frozenset(others) - half, half)
    assert find_largest_side(driver) == half


def test_half_without_the_smallest_key_owes_only_a_cut_off():
    rules = set()
    for lost in ("hub-0, hub-1", "hub-2, hub-3"):
        fault = {"kind": "crash", "at": 15, "nodes": lost}
        report = simulate_alerts(load_fleet({"hub": {"count": 4}}, fault, duration=100))
        assert not report.flaws
        rules.add(frozenset(incident.split()[0] for incident, _ in list_changes(report)))
    assert rules == {frozenset(["down"]), frozenset(["cut-off"])}


@pytest.mark.parametrize(("is_told", "findings"), [(True, []), (False, ["0.0 s, hub: lost"])])
def test_loss_of_the_majority_needs_a_node_that_says_so(is_told, findings):
    recipients = Recipients(seed=1)
    recipients.node_lost("hub", 0)
    recipients.majority_lost("hub", 0)
    if is_told:
        recipients.receive([("cut-off shop", True)], 50 * SECOND, unrecorded=True)
    recipients.finish(61 * SECOND)
    assert recipients.result.findings == [f"seed 1, {finding}" for finding in findings]


def test_deadlines_grow_with_the_period_and_the_send_interval():
    assert Deadlines.of_fleet(SECOND, 0) == Deadlines()
    assert Deadlines.of_fleet(2 * SECOND, 10 * SECOND).notify == 100 * SECOND

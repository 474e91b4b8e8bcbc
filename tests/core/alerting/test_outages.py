"""Outages: a node reports others as down only if a majority answers its roll call."""

from __future__ import annotations

from types import SimpleNamespace

import pytest

from priomon_core.alerting import confirmed_deaths
from priomon_core.alerting.episodes import Episode
from priomon_core.alerting.freshness import MAX_QUIET_PERIODS
from priomon_core.alerting.incidents import CUT_OFF
from priomon_core.alerting.ledger import Ledger
from priomon_core.alerting.outages import MAX_AWAY_NS, Outages
from priomon_core.cluster.live_nodes import live_keys
from priomon_core.cluster.members import RETURN_TIMEOUT_SECONDS
from priomon_core.config import SECOND
from priomon_core.state.messages import Ask, State
from tests.support.core_cluster import CoreCluster
from tests.support.lone_node import Prober, lone_stores
from tests.support.member_cluster import MemberCluster
from tests.support.notifying_cluster import Inbox, settled


def test_majority_check_fails_on_a_node_that_was_just_partitioned_into_a_minority() -> None:
    cluster = CoreCluster(7, loss=0.1)
    cluster.until(cluster.well, 60)
    cluster.split(["n0", "n1", "n2"], ["n3", "n4", "n5", "n6"])
    cluster.run(0.1)  # lets the datagrams in flight arrive
    since = cluster.now
    outages = {name: Outages(cluster.members[name].node) for name in ("n0", "n3")}
    for _ in range(4):
        confirmed = {
            name: each.confirm_majority(since, cluster.now) for name, each in outages.items()
        }
        cluster.run(0.25)
    # No node is suspected yet.
    assert {name: each.evaluate(cluster.now)[CUT_OFF] for name, each in outages.items()} == {
        "n0": False,
        "n3": False,
    }
    assert confirmed == {"n0": False, "n3": True}


def test_majority_check_usually_succeeds_within_a_second_despite_packet_loss() -> None:
    cluster = CoreCluster(20, loss=0.2)
    cluster.until(cluster.well, 60)
    cluster.crash("n1", "n2", "n3", "n4", "n5", "n6")
    outages, confirmed = Outages(cluster.members["n0"].node), 0
    for _ in range(20):
        since = cluster.now
        assert not outages.confirm_majority(since, since)
        cluster.run(1)
        confirmed += outages.confirm_majority(since, cluster.now)
    assert confirmed >= 18


@pytest.mark.parametrize("lasts", [2, 5, 30])
def test_node_that_regains_a_majority_holds_back_alerts_for_as_long_as_it_had_none(
    lasts: int,
) -> None:
    cluster = CoreCluster(7)
    cluster.until(cluster.well, 60)
    node = cluster.members["n0"].node
    outages, seen = Outages(node), []
    cluster.split(["n0"], [f"n{i}" for i in range(1, 7)])
    for _ in range(lasts + 60):
        cluster.run(1)
        seen.append((len(live_keys(node)) > 3, outages.evaluate(cluster.now)[CUT_OFF] is False))
        if [majority for majority, _ in seen].count(False) == lasts:
            cluster.heal()
    lost = sum(not majority for majority, _ in seen)
    silent = sum(majority and not judges for majority, judges in seen)
    assert lost >= lasts
    assert silent == min(lost, MAX_QUIET_PERIODS)


def test_recovery_is_not_notified_if_the_node_has_died_again() -> None:
    inbox = settled(9)
    inbox.cluster.crash("n5")
    inbox.run(40)
    inbox.cluster.start("n5", 2)
    inbox.run(60)  # the resolution is about to be due
    inbox.cluster.crash("n5")
    inbox.run(60)
    assert inbox.changes == [("down n5", True)]


@pytest.mark.parametrize("rule", ["down", CUT_OFF])
@pytest.mark.parametrize("kind", [Ask.PING, Ask.ACK])
def test_only_an_ack_confirms_that_a_node_is_back(kind: Ask, rule: str) -> None:
    peers = Prober(peers=4)
    node = SimpleNamespace(replica=peers.replica, detection=peers.detection, stores=lone_stores())
    incident = f"{rule} {peers.detection.membership.name(peers.keys[2])}"
    peers.now += SECOND
    peers.receive(2, kind)
    confirmed = Outages(node).verify({incident: (False, peers.now)})
    assert (incident in confirmed) == (kind == Ask.ACK)


def test_node_that_answers_pings_is_not_reported_down() -> None:
    inbox = settled(5)
    # Simulate a stale report from the far side of a healed partition.
    inbox.rules = lambda name: {"down n3": name != "n3" or None}
    inbox.run(20)
    assert not inbox.changes


def test_nodes_that_left_do_not_count_towards_the_majority() -> None:
    inbox = settled(7)
    for name in ("n2", "n3", "n4", "n5"):
        inbox.cluster.leave(name)
    inbox.run(5)
    inbox.cluster.crash("n6")
    inbox.run(30)
    assert inbox.changes == [("down n6", True)]


def test_survivors_report_being_cut_off_when_most_nodes_die_at_once() -> None:
    inbox = settled(7)
    inbox.cluster.crash("n2", "n3", "n4", "n5")
    inbox.run(60)
    assert (inbox.changes, inbox.cut_off) == ([], ["n0", "n1", "n6"])


def test_deaths_that_were_reported_do_not_count_towards_the_majority() -> None:
    inbox = settled(5)
    inbox.cluster.crash("n3", "n4")
    inbox.run(14)
    assert sorted(inbox.changes) == [("down n3", True), ("down n4", True)]
    inbox.cluster.crash("n2")
    inbox.run(60)
    assert inbox.changes[2:] == [("down n2", True)]


def wait_with_episodes(inbox: Inbox) -> None:
    """Let no node record an absence, as during the `for` of the rule `down`."""
    inbox.rules = lambda name: dict.fromkeys(f"down {each}" for each in inbox.cluster.members)


def count_death_records(inbox: Inbox, name: str) -> int:
    incidents = inbox.cluster.members[name].node.stores.incidents
    return len(incidents.find(confirmed_deaths.PREFIX, inbox.cluster.now))


def test_nodes_that_die_one_by_one_leave_a_majority_before_they_are_reported() -> None:
    inbox = settled(4)
    wait_with_episodes(inbox)
    for name in ("n1", "n2", "n3"):
        inbox.cluster.crash(name)
        inbox.run(45)
    assert (inbox.changes, inbox.cut_off) == ([], [])
    inbox.rules = lambda name: {}
    inbox.run(10)
    assert sorted(inbox.changes) == [(f"down n{number}", True) for number in (1, 2, 3)]


def test_death_that_is_reported_in_time_needs_no_other_record() -> None:
    inbox = settled(4)
    inbox.cluster.crash("n3")
    inbox.run(60)
    assert count_death_records(inbox, "n0") == 0


def test_node_that_gets_no_acks_does_not_shrink_the_cluster() -> None:
    peers = Prober(peers=4)
    node = SimpleNamespace(replica=peers.replica, detection=peers.detection, stores=lone_stores())
    outages = Outages(node)
    for key in peers.keys[:2]:
        peers.detection.condemn(key, peers.now, "test")
    for _ in range(300):  # the other two seem alive, but do not hear this node
        peers.now += SECOND
        outages.evaluate(peers.now)
        for peer in (2, 3):
            peers.receive(peer, Ask.PING)
    assert not outages.lacks_majority
    peers.detection.condemn(peers.keys[2], peers.now, "test")
    outages.evaluate(peers.now)
    assert outages.lacks_majority


def test_record_of_a_death_does_not_apply_to_a_later_one() -> None:
    inbox = settled(3)
    wait_with_episodes(inbox)
    for _ in range(2):
        inbox.cluster.heal()
        inbox.run(30)
        inbox.cluster.split(["n0", "n1"], ["n2"])
        inbox.run(45)
    assert count_death_records(inbox, "n0") == 1
    inbox.cluster.heal()
    inbox.run(30)
    inbox.cluster.split(["n0"], ["n1", "n2"])
    inbox.run(60)
    assert inbox.cut_off == ["n0"]


class NotifyingMemberCluster(MemberCluster):
    """A cluster whose nodes keep member registries and send notifications."""

    def __init__(self, names: int) -> None:
        super().__init__(names)
        self.inbox = Inbox(self.cluster)
        self.inbox.registry = self.registries.__getitem__

    def run(self, seconds: int) -> None:
        for _ in range(seconds):
            super().run(1)
            self.inbox.ask()

    def restart(self, *names: str, generation: int) -> None:
        for name in names:
            self.cluster.crash(name)
            self.start(name, generation)


def test_recovered_nodes_count_towards_the_majority_before_their_incidents_resolve() -> None:
    harness = NotifyingMemberCluster(9)
    harness.run(20)
    harness.cluster.split(["n0", "n2", "n4", "n6"], ["n1", "n3", "n5", "n7", "n8"])
    harness.run(40)
    harness.cluster.heal()
    harness.run(15)
    before = len(harness.inbox.changes)
    inside = ["n1", "n3", "n5", "n7"]
    harness.cluster.split(inside, ["n0", "n2", "n4", "n6", "n8"])
    harness.run(40)
    # The resolutions of the first partition have not been sent yet.
    assert sorted(harness.inbox.changes[before:]) == [(f"down {name}", True) for name in inside]


def test_machine_missing_after_a_power_cut_is_notified_once() -> None:
    harness = NotifyingMemberCluster(4)
    harness.run(20)
    harness.cluster.crash("n0", "n1", "n2", "n3")
    harness.cluster.run(3600)
    harness.start("n0", generation=2)
    harness.run(40)
    harness.start("n1", generation=2)
    harness.start("n2", generation=2)
    harness.run(RETURN_TIMEOUT_SECONDS - 45)
    assert harness.inbox.changes == [], "machines need different times to start"
    harness.run(45)
    assert harness.inbox.changes == [("down n3", True)]
    harness.run(300)
    harness.restart("n0", "n1", "n2", generation=3)
    harness.run(300)
    assert harness.inbox.changes == [("down n3", True)]
    harness.start("n3", generation=3)
    harness.run(100)
    assert harness.inbox.changes == [("down n3", True), ("down n3", False)]


def test_machines_get_time_to_boot_after_the_whole_cluster_was_shut_down() -> None:
    harness = NotifyingMemberCluster(3)
    harness.run(20)
    for name in ("n2", "n1", "n0"):
        harness.cluster.leave(name)
        harness.run(5)
    harness.cluster.run(3600)
    harness.start("n0", generation=2)
    harness.run(90)
    harness.start("n1", generation=2)
    harness.run(RETURN_TIMEOUT_SECONDS - 95)
    assert harness.inbox.changes == []
    harness.run(30)
    assert harness.inbox.changes == [("down n2", True)]


def test_restarted_node_learns_that_a_member_left_cleanly_while_it_was_off() -> None:
    harness = NotifyingMemberCluster(3)
    harness.run(20)
    for name in ("n0", "n1"):
        harness.cluster.leave(name)
        harness.run(5)
    harness.run(300)
    harness.start("n0", generation=2)
    members = harness.registries["n0"].members
    tags = ("role=laptop", "note=" + "x" * 200)  # more than the shared entry can hold
    members["n1"] = members["n1"]._replace(tags=tags)
    harness.run(RETURN_TIMEOUT_SECONDS + 30)
    assert (members["n1"].away, members["n1"].tags) == (True, tags)
    assert harness.inbox.changes == []


def test_open_incident_of_an_earlier_outage_does_not_shorten_the_time_to_boot() -> None:
    harness = MemberCluster(3)
    harness.run(20)
    ledger = Ledger(harness.cluster.members["n0"].node.stores.incidents)
    ledger.put_episodes({"down n2": Episode(phase=1)}, harness.cluster.now)  # nothing resolves it
    harness.run(200)
    harness.cluster.crash("n0", "n2")
    harness.run(1)
    harness.cluster.crash("n1")
    harness.start("n0", generation=2)
    harness.run(20)
    registry = harness.registries["n0"]
    assert registry.state(registry.members["n2"], harness.cluster.now) == State.SUSPECT


def test_minority_after_a_power_cut_reports_being_cut_off() -> None:
    harness = NotifyingMemberCluster(5)
    harness.run(20)
    harness.restart(*harness.cluster.members, generation=2)
    harness.cluster.crash("n2", "n3", "n4")
    harness.run(RETURN_TIMEOUT_SECONDS - 10)
    assert harness.inbox.cut_off == []
    harness.run(60)
    assert (harness.inbox.changes, harness.inbox.cut_off) == ([], ["n0", "n1"])


@pytest.mark.verify
def test_restarted_nodes_keep_their_majority_despite_long_dead_members() -> None:
    harness = NotifyingMemberCluster(7)
    harness.run(20)
    for name in ("n3", "n4", "n5", "n6"):
        harness.cluster.crash(name)
        harness.run(60)
    harness.run(300)
    before_restarts = len(harness.inbox.changes)
    for name in ("n0", "n1", "n2"):
        harness.restart(name, generation=2)
        harness.run(60)
    assert before_restarts == len(harness.inbox.changes) == 4


@pytest.mark.verify
def test_machine_that_left_is_reported_down_if_it_stays_away_too_long() -> None:
    harness = NotifyingMemberCluster(4)
    harness.run(20)
    harness.cluster.leave("n3")
    harness.run(MAX_AWAY_NS // SECOND - 5)
    assert harness.inbox.changes == []
    harness.run(30)
    assert harness.inbox.changes == [("down n3", True)]
    harness.registries["n1"].remove("n3", harness.cluster.now)
    harness.run(100)
    assert harness.inbox.changes == [("down n3", True), ("down n3", False)]


def test_machines_that_are_not_permanent_do_not_count_towards_the_majority() -> None:
    inbox = settled(5)
    laptops = {inbox.cluster.members[name].node.replica.key for name in ("n2", "n3", "n4")}
    for alerts in inbox.alerts.values():
        alerts.outages.transient = laptops
    inbox.cluster.split(["n0", "n1"], ["n2", "n3", "n4"])
    inbox.run(60)
    assert inbox.cut_off == ["n2", "n3", "n4"]


@pytest.mark.parametrize(
    ("dead", "silent", "is_confirmed"),
    [(0, 0, True), (99, 0, True), (101, 0, False), (0, 60, True), (0, 140, False), (80, 60, False)],
)
def test_roll_call_of_200_nodes_asks_a_sample_and_allows_for_the_dead(dead, silent, is_confirmed):
    peers = Prober(peers=199)
    outages = Outages(SimpleNamespace(replica=peers.replica, detection=peers.detection))
    for key in peers.keys[:dead]:
        peers.detection.condemn(key, peers.now, "test")
    assert outages.sees_all(peers.now) is (dead == 0)
    assert not outages.confirm_majority(peers.now, peers.now)
    pinged = [peer for peer, _ in peers.sent()]
    assert len(set(pinged)) in (63, 64) and len(pinged) == 2 * len(set(pinged))
    for peer in set(pinged) - set(range(dead + silent)):
        peers.receive(peer)
    assert outages.confirm_majority(peers.now, peers.now) is is_confirmed


@pytest.mark.parametrize("lasts", range(30, 34))
def test_node_that_was_cut_off_learns_of_a_goodbye_before_it_reports_a_death(lasts: int) -> None:
    cluster = CoreCluster(5)
    cluster.until(cluster.well, 60)
    outages, verdicts = Outages(cluster.members["n0"].node), set()

    def run(seconds: int) -> None:
        for _ in range(seconds):
            cluster.run(1)
            verdicts.update(key for key, fires in outages.evaluate(cluster.now).items() if fires)

    cluster.split(["n0"], ["n1", "n2", "n3", "n4"])
    run(15)
    cluster.leave("n1")
    cluster.leave("n2")
    run(lasts - 15)
    cluster.heal()
    run(25)
    assert verdicts == {CUT_OFF}

"""One node sends each notification, and another takes over if it fails."""

from __future__ import annotations

from functools import partial
from itertools import pairwise

import pytest

from priomon_core.alerting.delivery import Notification, Outbox
from priomon_core.alerting.episodes import RESOLVE_DELAY_NS, Episode
from priomon_core.alerting.outages import Outages
from priomon_core.alerting.receipts import Kind, Receipt
from priomon_core.config import SECOND
from priomon_core.errors import SettingError
from priomon_core.shared.replication import Replicator
from priomon_core.state.messages import State
from tests.support import notifying_cluster
from tests.support.core_cluster import seeds
from tests.support.notifying_cluster import settled


def test_crash_and_recovery_are_each_notified_once() -> None:
    inbox = settled(8)
    inbox.cluster.crash("n5")
    inbox.run(40)
    assert inbox.changes == [("down n5", True)]
    inbox.cluster.start("n5", 2)
    inbox.run(50)
    assert len(inbox.received) == 1
    inbox.run(60)
    assert inbox.changes == [("down n5", True), ("down n5", False)]
    inbox.run(200)
    assert len(inbox.received) == 2


def test_another_node_notifies_if_the_sender_fails_or_dies() -> None:
    inbox = settled(8)
    tried: list[str] = []

    def channel(name: str) -> bool | None:
        tried.append(name)
        if len(tried) == 2:
            inbox.cluster.crash(name)
            return None
        return len(tried) > 2

    inbox.channel = channel
    inbox.cluster.crash("n5")
    inbox.run(60)
    assert len(set(tried)) >= 3
    assert inbox.changes == [("down n5", True), (f"down {tried[1]}", True)]


def test_recovered_node_is_reported_down_again_if_it_and_the_notifier_are_partitioned() -> None:
    inbox = settled(9)
    inbox.cluster.crash("n5")
    inbox.run(40)
    inbox.cluster.start("n5", 2)
    sender = inbox.received[0][1]

    def channel(name: str) -> bool:
        if len(inbox.received) == 1:
            inbox.cluster.split(
                [sender, "n5"],
                [other for other in inbox.cluster.members if other not in (sender, "n5")],
            )
        return True

    inbox.channel = channel
    inbox.run(100)
    down, up = ("down n5", True), ("down n5", False)
    # The majority gets no receipt, so it repeats the recovery unless it suspects n5 by then.
    assert inbox.changes[:-2] in ([down, up], [down, up, up])
    assert sorted(inbox.changes[-2:]) == sorted([down, (f"down {sender}", True)])


@pytest.mark.parametrize("is_refuted", [False, True])
def test_late_all_clear_waits_for_the_verdict_on_a_suspect(monkeypatch, is_refuted) -> None:
    inbox = settled(4, loss=0)
    cluster = inbox.cluster
    cluster.crash("n3")
    inbox.run(20)
    monkeypatch.setattr(Outbox, "is_paused", lambda *_: True)
    cluster.start("n3", 2)
    inbox.run(75)
    cluster.split(["n3"], ["n0", "n1", "n2"])
    while any(cluster.state(name, "n3") != State.SUSPECT for name in ("n0", "n1", "n2")):
        cluster.run(0.1)
    monkeypatch.undo()
    inbox.ask()
    inbox.run(1)
    assert inbox.changes == [("down n3", True)]
    if is_refuted:
        cluster.heal()
    inbox.run(25)
    assert inbox.changes == [("down n3", True), ("down n3", not is_refuted)]


@pytest.mark.parametrize("was_firing", [False, True])
def test_failed_retry_keeps_the_doubt_whether_a_dead_sender_delivered(was_firing) -> None:
    """A sender dies after delivering a change, the next attempt fails, and the change reverts."""
    inbox = settled(5)
    evaluate_for(inbox, 10, was_firing)
    attempts: list[str] = []

    def channel(name: str) -> bool | None:
        attempts.append(name)
        if len(attempts) == 1:
            inbox.cluster.run(2)  # the other nodes learn of the attempt
            inbox.cluster.crash(name)
            return None
        return len(attempts) > 2

    inbox.channel = channel
    ignore_outages = {f"down {name}": None for name in inbox.cluster.members}
    inbox.rules = lambda name: ignore_outages | {"disk n1": not was_firing}
    for _ in range(200):
        if len(attempts) < 2:
            inbox.run(1)
    assert len(attempts) == 2
    inbox.received.clear()
    inbox.rules = lambda name: ignore_outages | {"disk n1": was_firing}
    inbox.run(20 if was_firing else 80)
    assert inbox.changes == [("disk n1", was_firing)]


def test_node_whose_roll_call_was_failing_waits_for_late_answers(monkeypatch) -> None:
    inbox = settled(3)
    monkeypatch.setattr(Outages, "confirm_majority", lambda *_: False)
    inbox.rules = lambda name: {"down web": True}
    inbox.run(10)
    monkeypatch.undo()
    inbox.run(2)
    assert not inbox.changes
    inbox.run(4)
    assert inbox.changes == [("down web", True)]


@pytest.mark.parametrize("seed", seeds(3))
def test_majority_lists_the_down_nodes_and_minority_reports_being_cut_off(seed: int) -> None:
    inbox = settled(9, seed)
    inside, outside = ["n0", "n2", "n4", "n6"], ["n1", "n3", "n5", "n7", "n8"]
    inbox.cluster.split(inside, outside)
    inbox.run(60)
    assert sorted(inbox.changes) == [(f"down {name}", True) for name in inside]
    assert inbox.cut_off == inside
    assert len(inbox.received) <= 2 and all(name in outside for _, name, _ in inbox.received)
    inbox.cluster.heal()
    inbox.run(150)
    assert sorted(inbox.changes[4:]) == [(f"down {name}", False) for name in inside]


def test_nodes_that_die_one_by_one_are_all_reported() -> None:
    inbox = settled(7)
    for i in range(6):
        inbox.cluster.crash(f"n{i}")
        inbox.run(40)
    assert inbox.changes == [(f"down n{i}", True) for i in range(6)]


@pytest.mark.parametrize(
    ("count", "sides"), [(2, [["n0"], ["n1"]]), (4, [["n0", "n1"], ["n2", "n3"]])]
)
def test_even_partition_has_exactly_one_majority_side_except_in_a_cluster_of_two(
    count: int, sides: list[list[str]]
) -> None:
    inbox = settled(count)
    inbox.cluster.split(*sides)
    inbox.run(60)
    if count == 2:
        assert sorted(inbox.changes) == [("down n0", True), ("down n1", True)]
    else:
        assert inbox.cut_off in sides
        assert sorted(inbox.changes) == [(f"down {name}", True) for name in inbox.cut_off]


def evaluate_for(inbox, seconds, firing):
    inbox.rules = lambda name: {"disk n1": firing}
    inbox.run(seconds)


def test_resolution_is_sent_although_the_state_is_often_briefly_unknown() -> None:
    inbox = settled(3)
    evaluate_for(inbox, 10, True)
    for _ in range(2):
        evaluate_for(inbox, 25, False)
        evaluate_for(inbox, 3, None)
    assert inbox.changes == [("disk n1", True)]
    evaluate_for(inbox, 15, False)
    assert inbox.changes == [("disk n1", True), ("disk n1", False)]


@pytest.mark.verify
def test_flapping_incident_causes_few_notifications() -> None:
    inbox = settled(5)
    fires = False

    inbox.rules = lambda name: {"disk n1": fires}
    for _ in range(40):
        fires = not fires
        inbox.run(90)
    assert len(inbox.received) <= 10


def test_rolling_restart_does_not_repeat_notifications() -> None:
    inbox = settled(5)
    inbox.rules = lambda name: {"disk n1": True}
    inbox.run(10)
    for i in range(5):
        inbox.cluster.crash(f"n{i}")
        inbox.cluster.start(f"n{i}", 2)
        inbox.run(30)
    assert inbox.changes == [("disk n1", True)]


def test_incident_with_an_overlong_key_is_refused() -> None:
    inbox = settled(1)
    inbox.rules = lambda name: {"disk " + "x" * 300: True}
    with pytest.raises(SettingError, match="too long"):
        inbox.run(3)


def test_pending_resolved_notification_does_not_delay_new_incidents() -> None:
    inbox = settled(5)
    inbox.rules = lambda name: {"disk n1": True}
    inbox.run(10)
    sender = inbox.received[0][1]
    inbox.rules = lambda name: {"disk n1": False, "disk n2": None}
    inbox.run(RESOLVE_DELAY_NS // SECOND + 3)
    inbox.rules = lambda name: {"disk n1": False, "disk n2": None, "disk n3": name != sender}
    inbox.run(10)
    assert inbox.changes == [("disk n1", True), ("disk n3", True)]
    inbox.run(20)
    assert inbox.changes[2:] == [("disk n1", False)]


def test_no_other_node_sends_while_a_slow_message_is_on_its_way() -> None:
    inbox = settled(5)
    tried: list[str] = []
    inbox.channel = tried.append
    evaluate_for(inbox, 45, True)
    assert len(tried) == 1


@pytest.mark.parametrize(("state", "clear_seconds_needed"), [(None, 10), (True, 60)])
def test_unknown_state_pauses_the_resolve_delay_and_a_relapse_restarts_it(
    state, clear_seconds_needed
) -> None:
    inbox = settled(3)
    evaluate_for(inbox, 10, True)
    evaluate_for(inbox, RESOLVE_DELAY_NS // SECOND - 10, False)
    evaluate_for(inbox, 30, state)
    evaluate_for(inbox, clear_seconds_needed - 2, False)
    assert inbox.changes == [("disk n1", True)]
    evaluate_for(inbox, 8, False)
    assert inbox.changes == [("disk n1", True), ("disk n1", False)]


def test_failing_channel_is_retried_less_and_less_often() -> None:
    inbox = settled(1)
    times: list[int] = []
    inbox.channel = lambda name: bool(times.append(inbox.cluster.now // SECOND))
    evaluate_for(inbox, 900, True)
    assert [b - a - 1 for a, b in pairwise(times)] == [
        10,
        30,
        60,
        120,
        300,
        300,
    ]


@pytest.mark.parametrize("first_dies", [False, True])
def test_two_survivors_that_record_a_cut_off_at_once_send_one(monkeypatch, first_dies) -> None:
    monkeypatch.setattr("priomon_core.alerting.recorder.turn_delay", lambda *_: 0)
    alerts = partial(notifying_cluster.OutageAlerts, reports_cut_off=True)
    monkeypatch.setattr(notifying_cluster, "OutageAlerts", alerts)
    inbox = settled(5, loss=0)
    for name in ("n2", "n3", "n4"):
        inbox.cluster.crash(name)
    inbox.run(70)
    assert all(len(each.ledger.firing) in (0, 2) for each in inbox.alerts.values())
    if first_dies:
        inbox.cluster.crash("n0")
        inbox.run(40)
    assert inbox.changes == [("cut-off n0", True), ("cut-off n1", True)][: 1 + first_dies]


def test_cut_off_from_before_the_isolation_does_not_speak_for_it(monkeypatch) -> None:
    alerts = partial(notifying_cluster.OutageAlerts, reports_cut_off=True)
    monkeypatch.setattr(notifying_cluster, "OutageAlerts", alerts)
    inbox = settled(5, loss=0)
    inbox.cluster.split(["n0"], ["n1", "n2", "n3", "n4"])
    inbox.run(60)
    own, now = inbox.alerts[id(inbox.cluster.members["n0"])], inbox.cluster.now
    item = Notification(Kind.FIRING, "cut-off n1", Episode(1), Receipt())
    assert own.outbox._is_second_cut_off(item, now)
    own.outbox._freshness.isolated_since = now
    assert not own.outbox._is_second_cut_off(item, now)


@pytest.mark.parametrize("count", [1, 70])  # more than one datagram can ask for
def test_node_that_has_missed_the_receipts_asks_for_them(monkeypatch, count) -> None:
    inbox = settled(5, loss=0)
    monkeypatch.setattr(Replicator, "_compare_if_due", lambda *_: None)
    incidents = {f"disk{number:03}_is_nearly_full n1": True for number in range(count)}
    inbox.rules = lambda name: incidents
    inbox.run(20)
    assert len(inbox.changes) == count
    inbox.cluster.members["n3"].node.stores.incidents.clear()
    inbox.run(60)
    assert len(inbox.changes) == count

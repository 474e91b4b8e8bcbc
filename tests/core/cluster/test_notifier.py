"""The notifier: exactly one node sends each notification, and another takes over if it fails."""

from __future__ import annotations

import pytest

from priomon_core.cluster.incidents import CLUSTER, AlertDetails, NotificationLog, RecordState
from priomon_core.cluster.notifier import (
    LEASE_PREFIX,
    LEASE_TIME_NS,
    MAX_UNKNOWN_NS,
    REMINDER_INTERVAL_NS,
    REMINDER_STARTUP_DELAY_NS,
    RESOLVE_DELAY_NS,
    SEND_TIMEOUT_NS,
    Notifier,
)
from priomon_core.cluster.outages import Outages
from priomon_core.config import SECOND
from priomon_core.errors import SettingError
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


def test_another_node_notifies_after_the_send_timeout() -> None:
    inbox = settled(5)
    tried: list[str] = []

    def channel(name: str) -> bool | None:
        tried.append(name)
        return True if len(tried) > 1 else None

    inbox.channel = channel
    inbox.rules = lambda name: {"disk n1": True}
    inbox.run(SEND_TIMEOUT_NS // SECOND)
    assert len(tried) == 1
    inbox.run(20)
    assert inbox.changes == [("disk n1", True)] and tried[0] != tried[1]


def test_node_that_missed_the_lease_does_not_notify_while_another_is_sending() -> None:
    inbox = settled(5)
    tried: list[str] = []
    inbox.channel = lambda name: tried.append(name)
    inbox.rules = lambda name: {"disk n1": True}
    inbox.run(5)
    inbox.cluster.run(0.5)
    assert len(tried) == 1
    rival = next(name for name in inbox.cluster.members if [name] != tried)
    inbox.cluster.members[rival].node.notes.put(
        {f"{LEASE_PREFIX}disk": "claimed"}, inbox.cluster.now, LEASE_TIME_NS
    )
    inbox.run(SEND_TIMEOUT_NS // SECOND // 2)
    assert len(tried) == 1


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
    assert inbox.changes[:2] == [("down n5", True), ("down n5", False)]
    assert sorted(inbox.changes[2:]) == sorted(
        [("cut-off", True), ("down n5", True), (f"down {sender}", True)]
    )


def test_majority_sends_the_resolved_notification_if_the_incident_owner_is_partitioned() -> None:
    inbox = settled(9)
    inbox.rules = lambda name: {"down web": True}
    inbox.run(15)
    sender = inbox.received[0][1]
    inbox.rules = lambda name: {"down web": False}
    inbox.run(RESOLVE_DELAY_NS // SECOND)
    inbox.cluster.split([sender], [other for other in inbox.cluster.members if other != sender])
    for i in range(9):
        inbox.cluster.members[sender].node.notes.put(
            {"written meanwhile": f"{i}"}, inbox.cluster.now, 60 * SECOND
        )
    inbox.run(10)
    # By now the sender has noticed that it sees no majority.
    inbox.rules = lambda name: {"down web": None if name == sender else False}
    inbox.run(40)
    inbox.cluster.heal()
    inbox.run(100)
    assert inbox.changes.count(("down web", False)) == 1


def test_recurring_incident_is_notified_even_if_its_resolution_was_never_confirmed() -> None:
    """The sender is cut off after a resolution, and the incident then fires again."""
    inbox = settled(9)
    inbox.rules = lambda name: {"down web": True}
    inbox.run(15)
    sender = inbox.received[0][1]
    others = [other for other in inbox.cluster.members if other != sender]

    def channel(name: str) -> bool:
        inbox.cluster.split([sender], others)
        return True

    inbox.channel = channel
    inbox.rules = lambda name: {"down web": False}
    inbox.run(RESOLVE_DELAY_NS // SECOND + 5)
    assert inbox.changes == [("down web", True), ("down web", False)]
    nodes = [inbox.cluster.members[name].node for name in others]
    while not any(
        NotificationLog(node.notes).announcer_of("down web", inbox.cluster.now) == node.replica.key
        for node in nodes
    ):
        inbox.run(1)
    inbox.rules = lambda name: {"down web": None if name == sender else True}
    inbox.run(15)
    assert (
        inbox.changes.count(("down web", False)) == 1
        and inbox.changes.count(("down web", True)) == 2
    )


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
    inbox.run(3)
    assert inbox.changes == [("down web", True)]


def test_incident_that_fires_again_before_its_resolution_is_sent_stays_open() -> None:
    inbox = settled(5)
    inbox.rules = lambda name: {"disk n1": True}
    inbox.run(10)
    sender = inbox.received[0][1]
    inbox.rules = lambda name: {"disk n1": False}
    notes = inbox.cluster.members[sender].node.notes
    while NotificationLog(notes).announcer_of("disk n1", inbox.cluster.now) is None:
        inbox.run(1)
    assert len(inbox.received) == 1
    inbox.rules = lambda name: {"disk n1": True}
    inbox.run(5)
    inbox.cluster.crash(sender)
    inbox.run(200)
    assert inbox.changes == [("disk n1", True), (f"down {sender}", True)]


@pytest.mark.parametrize("seed", seeds(3))
def test_majority_lists_the_down_nodes_and_minority_reports_being_cut_off(seed: int) -> None:
    inbox = settled(9, seed)
    inside, outside = ["n0", "n2", "n4", "n6"], ["n1", "n3", "n5", "n7", "n8"]
    inbox.cluster.split(inside, outside)
    inbox.run(60)
    assert sorted(inbox.changes) == [
        ("cut-off", True),
        *((f"down {name}", True) for name in inside),
    ]
    assert all(
        (name in inside) == (changes[0][0] == "cut-off") for _, name, changes in inbox.received
    )
    assert len(inbox.received) <= 3
    inbox.cluster.heal()
    inbox.run(150)
    assert sorted(inbox.changes[5:]) == [
        ("cut-off", False),
        *((f"down {name}", False) for name in inside),
    ]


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
        cut_off = next(side for side in sides if f"down {side[0]}" in dict(inbox.changes))
        assert sorted(inbox.changes) == [
            ("cut-off", True),
            *((f"down {name}", True) for name in cut_off),
        ]


@pytest.mark.verify
def test_nodes_that_disagree_on_a_rule_send_no_contradictory_notifications() -> None:
    inbox = settled(6)
    inbox.rules = lambda name: {"disk n1": name == "n3"}
    inbox.run(600)
    assert inbox.changes == [("disk n1", True)]
    inbox.rules = lambda name: {"disk n1": False}
    inbox.run(70)
    assert inbox.changes == [("disk n1", True), ("disk n1", False)]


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
    evaluate_for(inbox, 10, False)
    assert inbox.changes == [("disk n1", True), ("disk n1", False)]


@pytest.mark.parametrize(("seconds", "firing"), [(MAX_UNKNOWN_NS // SECOND + 5, None), (1, True)])
def test_long_unknown_state_or_relapse_restarts_the_resolution_delay(seconds, firing) -> None:
    inbox = settled(3)
    evaluate_for(inbox, 10, True)
    evaluate_for(inbox, 50, False)
    evaluate_for(inbox, seconds, firing)
    evaluate_for(inbox, 55, False)
    assert inbox.changes == [("disk n1", True)]
    evaluate_for(inbox, 10, False)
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


def test_daily_reminder_is_sent_even_if_the_owner_has_died() -> None:
    inbox = settled(5)
    inbox.run(REMINDER_STARTUP_DELAY_NS // SECOND)
    inbox.rules = lambda name: {"down web": True, "disk n1": True}
    inbox.run(10)
    sender = next(name for _, name, changes in inbox.received if changes == [("down web", True)])

    def almost_a_day_later(seconds: int) -> None:
        inbox.received.clear()
        now, store = inbox.cluster.now, inbox.cluster.members[sender].node.stores.incidents
        store.put(
            {entry.key: entry.text for entry in store.find("told ", now)},
            now,
            None,
            age=REMINDER_INTERVAL_NS // SECOND - seconds,
        )

    almost_a_day_later(20)
    inbox.run(15)
    assert not inbox.received
    inbox.run(25)
    assert [(name, changes) for _, name, changes in inbox.received] == [
        (sender, [("down web", True)])
    ]
    almost_a_day_later(60)
    inbox.run(3)
    inbox.cluster.crash(sender)
    inbox.run(90)
    assert sorted(inbox.changes) == sorted([(f"down {sender}", True), ("down web", True)])
    inbox.received.clear()
    inbox.rules = lambda name: {"down web": False, "disk n1": True}
    # Reminders do not count as flapping, so they do not delay the resolution.
    inbox.run(RESOLVE_DELAY_NS // SECOND + 30)
    assert inbox.changes == [("down web", False)]


def test_incident_of_a_dead_owner_is_adopted_by_exactly_one_eligible_node() -> None:
    inbox = settled(6)
    inbox.rules = lambda name: {"disk n1": True}
    inbox.run(10)
    ((_, sender, _),) = inbox.received
    notifiers = {
        name: Notifier(member.node, Outages(member.node))
        for name, member in inbox.cluster.members.items()
    }
    details = {"disk n1": AlertDetails("critical", 1_797_531_862)}
    notifiers[sender].log.record({"disk n1": RecordState.RESOLVED}, inbox.cluster.now)
    notifiers[sender].log.record({"disk n1": RecordState.FIRING}, inbox.cluster.now, details)

    def owners(seconds: int) -> list[str]:
        found = []
        for _ in range(seconds):
            inbox.cluster.run(1)
            found = [
                name
                for name in inbox.cluster.live()
                if notifiers[name].adopt_all(inbox.cluster.now)
            ]
        return found

    assert owners(10) == [sender]
    inbox.cluster.crash(sender)
    (adopter,) = owners(40)
    assert notifiers[adopter].log.get("disk n1", inbox.cluster.now).details == details["disk n1"]
    assert (
        Notifier(
            inbox.cluster.members[adopter].node,
            Outages(inbox.cluster.members[adopter].node),
            CLUSTER,
        ).adopt_all(inbox.cluster.now)
        == []
    )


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

"""In a busy tree, the schedule is the acknowledgement, so loss costs little beyond its resends."""

import pytest

from priomon_core.config import SECOND
from priomon_core.metrics import BUILT_IN, Metric, Priority
from priomon_core.state.messages import Push
from priomon_core.state.update_log import new_entries
from priomon_results.stats.quantiles import median
from tests.support import bare
from tests.support.lone_node import MS
from tests.support.lone_tree import HIGH, LOW, LoneTree

PARENT, CHILD = 0, 1
CLUSTER = {
    "start": "known",
    "gossip": {"sealed": True},
    "detection": {"detector": "swim"},
    "quiet": True,
}


def mark_lossy(node, peer):
    link = node.tree.links[peer]
    link.note_loss(node.now)
    link.lossy_until = node.now + 30 * SECOND


def busy_child(is_lossy=True, **settings):
    """Return a node that has just received one of its parent's regular pulses."""
    node = LoneTree(**settings)
    node.follow(PARENT)
    for _ in range(3):
        node.run(1)
        node.pulses_from(PARENT)()
    if is_lossy:
        mark_lossy(node, PARENT)
    node.log.clear()
    return node


def busy_root(**settings):
    """Return a root with one child on a lossy link, just after a pulse with an update."""
    node = LoneTree(**settings)
    node.add_child(CHILD)
    mark_lossy(node, CHILD)
    for _ in range(4):
        node.push(CHILD)
        node.publish(LOW)
        node.run(1)
    node.log.clear()
    return node


def pushes(node):
    return [message for _, _, message in node.log if isinstance(message, Push)]


def test_lossy_link_needs_no_acks_while_pulses_arrive():
    node = busy_child()
    for _ in range(5):
        node.publish(LOW)
        node.run(1)
        node.pulses_from(PARENT)()
    assert [(push.entries.count, push.asks) for push in pushes(node)] == [(1, False)] * 5


def test_alarm_asks_for_an_ack_only_if_no_other_follows_soon_to_reveal_its_loss():
    node = busy_child(metrics=(Metric("cpu", "%", 1.0, Priority.LOW, alarm=50),))
    node.now += 900 * MS
    for level in (600, 0, 600):
        node.replica.publish([(0, level)], node.now)
        node.tree.published(node.now)
        node.now += MS
    originals = [push for _, push in node.tree.outbox if not push.sent_as]
    assert [push.asks for push in originals] == [True, False, False]


def test_push_that_the_pulse_does_not_confirm_is_resent_at_the_next_turn():
    node = busy_child(is_lossy=False)
    link = node.tree.links[PARENT]
    got = link.sent + 1
    node.publish(LOW)
    assert node.run(1).count((PARENT, "updates")) == 1
    node.push(PARENT, got=got)
    assert node.run(1).count((PARENT, "updates")) == 1


@pytest.mark.parametrize("is_lossy", [True, False])
def test_child_that_has_seen_loss_asks_for_a_pulse_as_soon_as_it_is_late(is_lossy):
    node = busy_child(is_lossy)
    node.run(1.04)
    assert not any(push.asks for push in pushes(node))
    node.run(0.02)
    assert sum(push.asks for push in pushes(node)) == is_lossy
    node.run(0.9)
    assert sum(push.asks for push in pushes(node)) <= 5


def test_parent_answers_a_request_with_the_lost_updates():
    node = busy_root()
    got = node.tree.links[CHILD].sent  # all but the last push
    node.run(0.1)
    assert node.push(CHILD, got=got, asks=True) == [(CHILD, "updates")]
    assert node.last(CHILD, "updates").pulse is not None
    assert node.push(CHILD, asks=True) == [(CHILD, "pulse")]


def test_root_sends_one_wave_per_round_over_a_lossy_link():
    node = busy_root()
    for _ in range(30):
        node.publish(LOW)
        node.run(0.1)
        node.push(CHILD)
    assert sum(push.entries.count > 0 for push in pushes(node)) == 3


def test_root_sends_extra_waves_once_its_updates_fill_datagrams():
    metrics = [Metric(f"m{number}", "B", 1.0) for number in range(40)]
    node = busy_root(metrics=metrics, datagram_limit=256)
    for step in range(100):
        node.replica.publish([(metric, 10**12 + step) for metric in range(40)], node.now)
        node.run(0.1)
        node.push(CHILD)
    assert sum(push.entries.count > 0 for push in pushes(node)) > 20


@pytest.mark.parametrize(
    ("is_large", "subtree", "rounds_ago", "copies"),
    [(False, 1, 0, 0), (False, 2, 11, 2), (True, 3, 0, 0), (True, 4, 8, 1), (True, 4, 11, 0)],
)
def test_routine_copies_go_only_to_a_child_with_a_subtree(is_large, subtree, rounds_ago, copies):
    count = 40 if is_large else 3
    metrics = [Metric(f"m{number}", "B", 1.0, Priority.HIGH) for number in range(count)]
    node = busy_root(metrics=metrics, datagram_limit=256)
    entries = new_entries(subtree)
    for slot in range(subtree):
        entries.put(slot, slot, 1, 0, 0, 0)  # no news

    def push_round(from_child):
        node.log.clear()
        node.replica.publish([(metric, node.now) for metric in range(count)], node.now)
        node.push(CHILD, entries=from_child)
        node.run(1)

    for _ in range(12):  # the child reports each push as lost
        push_round(None)
        node.now += 10 * MS
        node.push(CHILD, got=node.tree.links[CHILD].sent, asks=True)
    push_round(entries)
    for _ in range(rounds_ago):
        push_round(None)
    sent = [push for push in pushes(node) if push.entries.count]
    assert sum(push.entries is sent[0].entries for push in sent) == 1 + copies


def test_checks_of_a_lossy_child_do_not_move_the_turn():
    def times_of_pushes(has_lossy_child):
        node = busy_child(is_lossy=False)
        node.add_child(CHILD)
        if has_lossy_child:
            mark_lossy(node, CHILD)
        start = node.now
        for _ in range(4):
            for _ in range(10):
                node.publish(HIGH)
                node.run(0.1)
            node.pulses_from(PARENT)()
            node.push(CHILD)
        sent = [(at, push) for at, to, push in node.log if to == PARENT and isinstance(push, Push)]
        return [at - start for at, push in sent if push.entries.count]

    assert len(times_of_pushes(False)) == 4
    assert times_of_pushes(True) == times_of_pushes(False)


def test_lost_alarm_is_resent_without_waiting_for_a_pulse():
    node = busy_child(metrics=[Metric("cpu", "%", 5.0, alarm=90.0), *BUILT_IN[1:]])

    def publish(level):
        node.replica.publish([(0, level)], node.now)
        node.tree.published(node.now)
        node.run(0)

    for level in (20, 250):
        publish(level)
        node.push(PARENT)
        node.run(1)
        node.pulses_from(PARENT)()
    publish(20)
    assert (PARENT, "updates") in node.run(0.55)


def measure_fleet(loss):
    """Return the traffic and the median latency of 20 busy nodes, as medians of three seeds."""
    runs = [
        bare.run(
            seed=seed,
            nodes=20,
            duration="160 s",
            network={"latency": {"kind": "uniform", "low": "1 ms", "high": "20 ms"}, "loss": loss},
            workload={"kind": "synthetic", "cpu": {"model": "random-walk", "deviation": 5}},
            measure={"after": "40 s", "every": "6.7 s"},
            **CLUSTER,
        )
        for seed in (1, 2, 3)
    ]
    traffic = median([run.bytes_per_node_per_second for run in runs])
    return traffic, median([run.delivery["p50"] for run in runs])


@pytest.mark.verify
def test_light_loss_costs_a_busy_fleet_little_traffic_and_time():
    clean_traffic, clean_latency = measure_fleet("0%")
    traffic, latency = measure_fleet("2%")
    assert traffic < 1.2 * clean_traffic
    assert latency < clean_latency + 0.04


@pytest.mark.verify
def test_heavy_loss_does_not_multiply_the_waves():
    latency = {"kind": "uniform", "low": "10 ms", "high": "100 ms"}
    clean, lossy = (
        bare.run(
            nodes=100,
            duration="70 s",
            topology={"kind": "random-regular", "degree": 16},
            network={"latency": latency, "loss": loss},
            workload={"kind": "synthetic", "cpu": {"model": "random-walk", "deviation": 4}},
            measure={"after": "30 s", "every": "2.9 s"},
            **CLUSTER,
        )
        for loss in ("0%", "20%")
    )
    assert lossy.bytes_per_node_per_second < 2.6 * clean.bytes_per_node_per_second
    assert lossy.truth["accuracy"] > clean.truth["accuracy"] - 0.02
    assert not lossy.detection["accused"]["death"]

"""A flood of urgent updates shares datagrams, and rare ones leave at once."""

import pytest

from priomon_core.config import SECOND, GossipSettings
from priomon_core.metrics import BUILT_IN, Metric, Priority
from priomon_core.pacing import Pacer
from priomon_core.tree import Tree
from tests.support import bare
from tests.support.lossy_network import LossyNetwork

MS = SECOND // 1000
WITH_ALARM = [Metric("cpu", "%", 5.0, alarm=90.0), *BUILT_IN[1:]]
WITH_CRITICAL = [WITH_ALARM[0], Metric("memory", "%", 1.0, priority=Priority.CRITICAL)]
BELOW, ABOVE = 20, 250  # quantized values


def send_times(pacer, every, until):
    """Return the times (ms) at which a pacer allows the sends that are wanted so often."""
    return [now // MS for now in range(0, until, every) if pacer.acquire(now) == now]


@pytest.mark.parametrize("period", [SECOND, 10 * SECOND])
def test_flood_gets_six_sends_per_second_at_any_longer_period(period):
    first_second = [0, 1, 92, 274, 547, 911]
    expected = first_second + [1000 + time for time in first_second]
    assert send_times(Pacer(period), MS, 2 * SECOND) == expected


def test_flood_gets_six_sends_per_round_at_a_shorter_period():
    assert len(send_times(Pacer(SECOND // 4), MS, SECOND)) == 24


def test_four_evenly_spaced_sends_per_second_never_wait():
    assert len(send_times(Pacer(SECOND), 250 * MS, 10 * SECOND)) == 40


def test_refused_send_returns_the_end_of_the_pause():
    pacer = Pacer(SECOND)
    assert [pacer.acquire(now) for now in (0, 0, 0, MS)] == [0, 0, SECOND // 11, SECOND // 11]


def quiet_cluster(metrics, period=10 * SECOND):
    """Return eight nodes just after a pulse, so that no round helps for a while."""
    network = LossyNetwork(0, Tree, GossipSettings(period=period))
    for number in range(8):
        publish(network, network.start(f"n{number}", metrics=metrics), BELOW)
    network.run(20 * period / SECOND)
    root = min(network.living(), key=lambda member: member.identity.key)
    network.run((root.node.round_due - network.now) / SECOND + 0.1)
    return network


def publish(network, member, level, metric=0):
    network.publish_levels(member, [(metric, level)])


def test_every_alarm_of_repeated_incidents_arrives_long_before_the_next_round():
    network = quiet_cluster(WITH_ALARM)
    for level in (ABOVE, BELOW, ABOVE, BELOW):
        for member in network.living():
            publish(network, member, level)
            network.run(0.02)
        network.run(1.2)
        assert network.converged()


def test_rare_critical_updates_leave_at_once():
    network = quiet_cluster(WITH_CRITICAL)
    for level, member in enumerate(network.living()):
        publish(network, member, level, metric=1)
        network.run(0.12)  # six hops
        assert network.converged()
        network.run(0.3)


def flood(network, seconds):
    """Publish 50 critical updates per second."""
    for step in range(round(50 * seconds)):
        publish(network, network.living()[step % 8], step, metric=1)
        network.run(0.02)


def test_flood_of_critical_updates_shares_datagrams_and_arrives_whole():
    network = quiet_cluster(WITH_CRITICAL)
    network.sent.clear()
    flood(network, 4)
    network.run(1)
    assert network.converged()
    assert len(network.sent) < 0.7 * 200 * 7  # of one datagram per update and link


@pytest.mark.parametrize("origin", range(8))
def test_alarm_does_not_wait_behind_a_flood_of_critical_updates(origin):
    network = quiet_cluster(WITH_CRITICAL)
    flood(network, 0.6)
    publish(network, network.living()[origin], ABOVE)
    key = network.living()[origin].identity.key
    network.run(0.12)
    assert {member.versions()[key] for member in network.living()} == {len(network.history[key])}


def test_alarm_does_not_wait_behind_follow_ups():
    network = quiet_cluster(WITH_ALARM)
    *others, origin = sorted(network.living(), key=lambda each: -len(each.node.strategy.links))
    for member in others:
        publish(network, member, ABOVE)
    network.run(2)
    for level in (ABOVE + 50, ABOVE, ABOVE + 50):
        for member in others:
            publish(network, member, level)
            network.run(0.03)
    publish(network, origin, ABOVE)
    network.run(0.12)
    key = origin.identity.key
    assert {member.versions()[key] for member in network.living()} == {len(network.history[key])}


@pytest.mark.verify
def test_busy_critical_metric_costs_a_few_times_as_much_as_high_priority():
    high, critical = (
        bare.run(
            nodes=100,
            duration="35 s",
            start="known",
            gossip={"sealed": True},
            detection={"detector": "swim"},
            network={"latency": "1 ms"},
            metrics={"cpu": {"priority": priority}},
            workload={"kind": "synthetic", "cpu": {"model": "random-walk", "deviation": 4}},
            measure={"after": "20 s", "every": "2.9 s"},
            quiet=True,
        )
        for priority in ("high", "critical")
    )
    assert critical.bytes_per_node_per_second <= 4 * high.bytes_per_node_per_second
    assert critical.delivery["p50"] < high.delivery["p50"]


@pytest.mark.verify
def test_flapping_alarms_stay_cheap():
    flapping = {"model": "ornstein-uhlenbeck", "mean": 80, "deviation": 0.3, "relaxation": "100 ms"}
    run = bare.run(
        nodes=30,
        duration="60 s",
        start="known",
        sample_every="1 s",
        gossip={"sealed": True},
        detection={"detector": "swim"},
        network={"latency": "20 ms"},
        metrics={"memory": {"alarm": 80}},
        workload={"kind": "synthetic", "every": "250 ms", "memory": flapping},
        quiet=True,
    )
    assert run.bytes_per_node_per_second <= 850  # 700 to 820 by seed, and 1,500 without pacing

"""A flood of urgent updates shares datagrams, and rare ones leave at once."""

import pytest

import priomon_sim as sim
from priomon_core.config import SECOND, GossipSettings
from priomon_core.metrics import BUILT_IN, Metric
from priomon_core.tree import Tree
from priomon_core.tree.pacing import Pacer
from tests.support.lossy_network import LossyNetwork

MS = SECOND // 1000
WITH_ALARM = [Metric("cpu", "%", 5.0, alarm=90.0), *BUILT_IN[1:]]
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


def test_refused_send_is_told_the_end_of_the_pause():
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


@pytest.mark.verify
def test_flapping_alarms_stay_cheap():
    flapping = {"model": "ornstein-uhlenbeck", "mean": 80, "deviation": 0.3, "relaxation": "100 ms"}
    run = sim.run(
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
    assert run.bytes_per_node_per_second <= 750

"""An alarm reaches all connected survivors within seconds, whatever the period and the faults."""

from random import Random

import networkx as nx
import pytest

from tests.support.long_periods import AlarmCluster

LIMIT_SECONDS = 20
GRAPHS = {
    "complete": lambda size, seed: size,
    "ring": lambda size, seed: nx.cycle_graph(size),
    "star": lambda size, seed: nx.star_graph(size - 1),
    "ladder": lambda size, seed: nx.ladder_graph(size // 2),
    "regular": lambda size, seed: nx.random_regular_graph(4, size, seed),
}


def crash(cluster, victims, seconds):
    for node in victims:
        cluster.driver.stop(node)


def shut_down(cluster, victims, seconds):
    for node in victims:
        cluster.driver.stop(node, True)


def restart(cluster, victims, seconds):
    crash(cluster, victims, seconds)
    cluster.run(seconds)
    for node in victims:
        cluster.driver.start(node, 2)


def pause(cluster, victims, seconds):
    for node in victims:
        cluster.driver.pause(node)
    cluster.run(seconds)
    for node in victims:
        cluster.driver.resume(node)


def partition(cluster, victims, seconds):
    cluster.cut_off(victims)
    cluster.raise_alarm(victims[0])
    cluster.run(seconds)
    cluster.heal()


def draw_incident(seed):
    """Return a cluster after a random fault, its description, and the generator."""
    random = Random(seed)
    period = random.choice([1, 2, 5, 10, 30, 60, 60])
    size = random.randint(6, 30)
    loss = random.choice([0, 0.02, 0.1, 0.2])
    shape = random.choice([*GRAPHS, "complete", "complete"])
    is_idle = random.random() < 0.3
    cluster = AlarmCluster(GRAPHS[shape](size, seed), period, seed, loss, is_idle=is_idle)
    cluster.run(random.uniform(0, 4 * period))
    victims = random.sample(cluster.awake(), random.randint(1, size // 4))
    if cluster.root not in victims and random.random() < 0.5:
        victims[0] = cluster.root
    fault = random.choice([crash, crash, shut_down, restart, pause, partition])
    seconds = random.choice([3, 15, 3 * period, 12 * period])
    fault(cluster, victims, seconds)
    story = f"{shape} {size=} {period=} {loss=} {is_idle=}: {fault.__name__} {victims} {seconds=}"
    return cluster, story, random


def time_alarms(seed):
    """Return the times of an alarm right after a random fault and of two later ones."""
    cluster, story, random = draw_incident(seed)
    times = []
    for longest_wait in (2, 20, 100):
        cluster.run(random.uniform(0.1, longest_wait))
        times.append(cluster.time_alarm(random.choice(cluster.awake())))
    return times, story


@pytest.mark.parametrize("seed", [0, 17, *range(20, 58)])  # heavy loss and a hub first
def test_alarm_reaches_all_connected_survivors_within_seconds(seed):
    times, story = time_alarms(seed)
    assert max(times) <= LIMIT_SECONDS, story


@pytest.mark.parametrize(("period", "origin"), [(1, 0), (1, 7), (1.9, 0), (10, 0)])
def test_alarm_is_quick_after_a_hub_has_died_and_restarted(period, origin):
    cluster = AlarmCluster(nx.star_graph(15), period)
    restart(cluster, [0], 45 * period)
    cluster.run(2)
    assert cluster.time_alarm(origin) <= 5

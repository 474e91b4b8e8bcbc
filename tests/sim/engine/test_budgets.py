"""Clusters with data budgets stay within them, and still deliver alarms promptly."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from pathlib import Path

import numpy as np
import pytest

from priomon_core.config import SECOND
from priomon_core.state.messages import Delta, Message, Push, State
from priomon_sim.engine.driver import Driver
from priomon_sim.engine.traffic import Traffic
from priomon_sim.runner.building.replicas import build_simulation
from priomon_sim.scenario.document import Scenario, load
from priomon_sim.scenario.errors import ScenarioError

pytestmark = pytest.mark.verify

CLUSTER = """
nodes: 12
duration: 24 h
data: {budget: 10 MB/month, nodes: all}
gossip: {sealed: true}
detection: {detector: swim}
metrics: {memory: {alarm: 90}}
network: {latency: 40 ms, loss: 5%}
workload: {kind: trace, path: calm.csv}
"""
HOUR = 3600
CALM, ALARM = 40.0, 95.0


@pytest.fixture
def start(tmp_path: Path) -> Callable[..., Driver]:
    """Return a function that builds the metered cluster with some settings overridden."""
    columns = "time_s,cpu_percent,memory_percent,network_bytes_per_second,storage_percent"
    (tmp_path / "calm.csv").write_text(
        "\n".join([columns, *(f"{t},{5 + 30 * (t % 7 == 0)},{CALM},0,30" for t in range(60))])
    )
    path = tmp_path / "metered.yaml"
    path.write_text(CLUSTER)

    def run(**settings: str) -> Driver:
        scenario: Scenario = load(path, [*settings.items()])
        return build_simulation(scenario).driver

    return run


def run(driver: Driver, seconds: float) -> None:
    driver.clock.run_to(driver.now + round(seconds * SECOND))


def budget_usage(driver: Driver, seconds: float) -> Sequence[float]:
    """Run on, and return the fraction of its allowance that each node used; 0 if it has none."""

    def totals() -> np.ndarray:
        traffic = driver.traffic
        nodes = range(len(driver.nodes))
        spent = [traffic.budget_spent(node) for node in nodes]
        return np.array([spent, [traffic.budget_allowance(node, driver.now) for node in nodes]])

    before = totals()
    run(driver, seconds)
    return [spent / allowed if allowed else 0.0 for spent, allowed in (totals() - before).T]


def raise_alarm(driver: Driver, node: int) -> int:
    """Make a node's memory cross its alarm threshold, and return the version that shows it."""
    driver.workload.series[node][:, 1] = (
        ALARM if driver.workload.series[node][0, 1] < ALARM else CALM
    )
    before = driver.publications.newest[node]
    run(driver, 2)
    crossings = driver.publications.levels[node, before : driver.publications.newest[node] + 1, 1]
    return int(before + np.flatnonzero(np.diff(crossings))[0] + 1)


def test_data_budget_counts_sent_and_received_bytes() -> None:
    """Each datagram includes 14 bytes of Ethernet header, as on a network interface."""
    traffic = Traffic([10_000, 10_000])
    traffic.count_datagram(0, 100)
    traffic.count_received(1, 100)
    assert [traffic.budget_spent(node) for node in (0, 1)] == [114, 114]


def test_metered_cluster_converges_within_its_budget(
    start: Callable[..., Driver],
) -> None:
    driver = start()
    run(driver, HOUR)
    assert (driver.versions > 0).all()
    assert max(budget_usage(driver, 6 * HOUR)) < 1
    ages = driver.now - driver.publications.times[np.arange(12), driver.versions]
    assert np.median(ages) < 2 * max(node.replica.pace(node.replica.key) for node in driver.nodes)


def test_alarm_reaches_all_nodes_within_a_minute_even_after_parent_crashes(
    start: Callable[..., Driver],
) -> None:
    driver = start()
    run(driver, HOUR)
    for node in (3, 7, 3):
        version = raise_alarm(driver, node)
        run(driver, 10)
        assert (driver.versions[:, node] >= version).all()
        run(driver, HOUR)
    dead = max(range(12), key=lambda node: len(driver.nodes[node].strategy.links))
    child = max(driver.nodes[dead].strategy.links)
    driver.stop(dead)
    version = raise_alarm(driver, child)
    run(driver, 58)
    survivors = [node for node in range(12) if node != dead]
    assert (driver.versions[survivors, child] >= version).all()


def drop_first_match(driver: Driver, is_wanted: Callable[[Message], bool]) -> set[int]:
    """Drop each node's first matching message. Return a set that collects those nodes."""
    senders: set[int] = set()
    all_nodes = set(range(len(driver.nodes)))

    def on_send(source: int, message: Message, now: int) -> None:
        is_lost = is_wanted(message) and source not in senders
        driver.links.cut(0, {source} if is_lost else set(), all_nodes)
        if is_lost:
            senders.add(source)

    driver.on_send = on_send
    return senders


LOSSES = {
    "prune": lambda message: isinstance(message, Push) and message.prune,
    "end of a comparison": lambda message: (
        isinstance(message, Delta) and message.news > 0 and not message.requests
    ),
}


@pytest.mark.parametrize("lost", LOSSES)
@pytest.mark.parametrize("seed", range(16))
def test_lost_message_during_tree_repair_does_not_delay_an_alarm(
    start: Callable[..., Driver], lost: str, seed: int
) -> None:
    driver = start(seed=str(seed), duration="1 h", **{"network.loss": "0%"})
    run(driver, HOUR / 2)
    senders = drop_first_match(driver, LOSSES[lost])
    child = max(driver.nodes[0].strategy.links)
    driver.stop(0)
    version = raise_alarm(driver, child)
    run(driver, 58)
    assert senders
    assert (driver.versions[1:, child] >= version).all()
    links = {(node, peer) for node in range(1, 12) for peer in driver.nodes[node].strategy.links}
    assert links == {(peer, node) for node, peer in links}


@pytest.mark.parametrize("seed", range(3))
def test_alarms_spread_quickly_in_a_newly_started_cluster(
    start: Callable[..., Driver], seed: int
) -> None:
    driver = start(nodes="20", seed=str(seed), **{"network.latency": "1 ms", "network.loss": "0%"})
    run(driver, 240)  # less than one send interval
    for node in (0, 10, 19):
        version = raise_alarm(driver, node)
        run(driver, 10)
        assert (driver.versions[:, node] >= version).all()


def test_single_metered_node_stays_in_budget_and_its_crash_is_detected(
    start: Callable[..., Driver],
) -> None:
    driver = start(**{"data.nodes": "1", "network.loss": "0%"})
    (metered,) = [node for node, budget in enumerate(driver.traffic.budgets) if budget]
    run(driver, 600)
    assert 0 < budget_usage(driver, HOUR)[metered] < 1
    assert (
        driver.traffic.bytes_sent[(metered + 1) % 12] > 50 * driver.traffic.bytes_sent[metered]
    ), "the others gossip as usual"
    key = driver.nodes[metered].replica.key
    driver.stop(metered)
    run(driver, 600)
    assert {
        driver.nodes[node].detection.membership.state(key) for node in range(12) if node != metered
    } == {State.DEAD}


def test_flapping_alarm_does_not_exhaust_the_budget(
    start: Callable[..., Driver],
) -> None:
    driver = start(**{"network.loss": "0%"})
    for node in range(12):
        driver.workload.series[node][::2, 1] = ALARM
    run(driver, 6 * HOUR)
    assert max(budget_usage(driver, 18 * HOUR)) < 1


def test_data_budget_requires_the_tree_strategy(start: Callable[..., Driver]) -> None:
    with pytest.raises(ScenarioError, match=r"needs gossip\.strategy: tree"):
        start(**{"gossip.strategy": "rumor"})

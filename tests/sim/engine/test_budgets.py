"""Clusters with data budgets in virtual time: they hold, and alarms do not wait."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from pathlib import Path

import numpy as np
import pytest

from priomon_core.config import SECOND
from priomon_core.messages import Delta, Message, Push, State
from priomon_sim.engine.driver import Driver
from priomon_sim.engine.traffic import Traffic
from priomon_sim.runner.build import build_simulation
from priomon_sim.scenario.document import Scenario, load
from priomon_sim.scenario.errors import ScenarioError

CLUSTER = """
nodes: 12
duration: 24 h
data: {budget: 10 MB/month, nodes: all}
gossip: {sealed: true}
detection: {detector: swim}
metrics: {memory: {alarm: 90}}
network: {latency: 40 ms, loss: 5 %}
workload: {kind: trace, path: calm.csv}
"""
HOUR = 3600
CALM, ALARM = 40.0, 95.0


@pytest.fixture
def start(tmp_path: Path) -> Callable[..., Driver]:
    """A function that builds the cluster, with settings changed."""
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


def spending(driver: Driver, seconds: float) -> Sequence[float]:
    """What each node spends from now on, as a share of what its budget gives meanwhile; 0 without a
    budget.
    """
    traffic, nodes = driver.traffic, range(len(driver.nodes))
    before = [
        (traffic.budget_spent(node), traffic.budget_allowance(node, driver.now)) for node in nodes
    ]
    run(driver, seconds)
    after = [
        (traffic.budget_spent(node), traffic.budget_allowance(node, driver.now)) for node in nodes
    ]
    return [
        (b[0] - a[0]) / (b[1] - a[1]) if b[1] else 0.0 for a, b in zip(before, after, strict=True)
    ]


def raise_alarm(driver: Driver, node: int) -> int:
    """Let the memory of a node cross its alarm, and return the version that says so."""
    driver.series[node][:, 1] = ALARM if driver.series[node][0, 1] < ALARM else CALM
    before = driver.publications.newest[node]
    run(driver, 2)
    crossings = driver.publications.levels[node, before : driver.publications.newest[node] + 1, 1]
    return int(before + np.flatnonzero(np.diff(crossings))[0] + 1)


def test_a_budget_is_spent_by_what_a_node_sends_and_by_what_it_receives() -> None:
    """With 14 bytes of Ethernet around each datagram, as a network interface counts."""
    traffic = Traffic([10_000, 10_000])
    traffic.count_datagram(0, 100)
    traffic.count_received(1, 100)
    assert [traffic.budget_spent(node) for node in (0, 1)] == [114, 114]


def test_nobody_exceeds_the_budget_and_everybody_knows_everybody(
    start: Callable[..., Driver],
) -> None:
    driver = start()
    run(driver, HOUR)
    assert (driver.versions > 0).all()
    assert max(spending(driver, 6 * HOUR)) < 1
    ages = driver.now - driver.publications.times[np.arange(12), driver.versions]
    assert np.median(ages) < 2 * max(node.replica.pace(node.replica.key) for node in driver.nodes)


def test_an_alarm_is_known_everywhere_within_a_minute_even_below_a_node_that_has_just_died(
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
    living = [node for node in range(12) if node != dead]
    assert (driver.versions[living, child] >= version).all()


def lose_first(driver: Driver, is_wanted: Callable[[Message], bool]) -> set[int]:
    """From now on, lose the first such message of each node.

    Returns the set that collects these nodes.
    """
    losers: set[int] = set()
    everybody = set(range(len(driver.nodes)))

    def show(source: int, message: Message, now: int) -> None:
        is_lost = is_wanted(message) and source not in losers
        driver.links.cut(0, {source} if is_lost else set(), everybody)
        losers.update([source] * is_lost)

    driver.on_send = show
    return losers


LOSSES = {
    "prune": lambda message: isinstance(message, Push) and message.prune,
    "end of a comparison": lambda message: (
        isinstance(message, Delta) and message.news > 0 and not message.requests
    ),
}


@pytest.mark.parametrize("lost", LOSSES)
@pytest.mark.parametrize("seed", range(16))
def test_a_loss_while_the_tree_heals_holds_no_alarm_up(
    start: Callable[..., Driver], lost: str, seed: int
) -> None:
    driver = start(seed=str(seed), duration="1 h", **{"network.loss": "0 %"})
    run(driver, HOUR / 2)
    losers = lose_first(driver, LOSSES[lost])
    child = max(driver.nodes[0].strategy.links)
    driver.stop(0)
    version = raise_alarm(driver, child)
    run(driver, 58)
    assert losers
    assert (driver.versions[1:, child] >= version).all()
    links = {(node, peer) for node in range(1, 12) for peer in driver.nodes[node].strategy.links}
    assert links == {(peer, node) for node, peer in links}


@pytest.mark.parametrize("seed", range(3))
def test_nodes_that_start_together_soon_hear_of_every_alarm(
    start: Callable[..., Driver], seed: int
) -> None:
    driver = start(nodes="20", seed=str(seed), **{"network.latency": "1 ms", "network.loss": "0 %"})
    run(driver, 240)  # less than a pace
    for node in (0, 10, 19):
        version = raise_alarm(driver, node)
        run(driver, 10)
        assert (driver.versions[:, node] >= version).all()


def test_the_others_spare_one_metered_node_and_notice_its_end(start: Callable[..., Driver]) -> None:
    driver = start(**{"data.nodes": "1", "network.loss": "0 %"})
    (metered,) = [node for node, budget in enumerate(driver.traffic.budgets) if budget]
    run(driver, 600)
    assert 0 < spending(driver, HOUR)[metered] < 1
    assert (
        driver.traffic.bytes_sent[(metered + 1) % 12] > 50 * driver.traffic.bytes_sent[metered]
    ), "the others gossip as usual"
    key = driver.nodes[metered].replica.key
    driver.stop(metered)
    run(driver, 600)
    assert {
        driver.nodes[node].detection.membership.state(key) for node in range(12) if node != metered
    } == {State.DEAD}


def test_a_value_that_crosses_its_alarm_all_the_time_does_not_exhaust_the_budget(
    start: Callable[..., Driver],
) -> None:
    driver = start(**{"network.loss": "0 %"})
    for node in range(12):
        driver.series[node][::2, 1] = ALARM
    run(driver, 6 * HOUR)
    assert max(spending(driver, 18 * HOUR)) < 1


def test_only_the_tree_keeps_to_a_budget(start: Callable[..., Driver]) -> None:
    with pytest.raises(ScenarioError, match="expected tree"):
        start(**{"gossip.strategy": "rumor"})

"""The summary and the tables of a run must agree with each other, and with what happened in it."""

from typing import ClassVar

import numpy as np
import pytest

import priomon_sim as sim
from priomon_core.config import SECOND
from priomon_sim.runner.building.replicas import build_simulation
from tests.support import bare

NODES, SECONDS, DATAGRAM_BYTES = 10, 8, 100
FAULTS = [
    {"kind": "crash", "at": "2 s", "nodes": "node1", "back_after": "3 s"},
    {"kind": "partition", "at": "1 s", "nodes": "node2", "lasts": "20 s"},
]
DOWNTIME = 3 + 2  # of node1, and of the node that `crash_late` stops


def crash_late(env, cluster):
    yield env.timeout(SECONDS - 2)
    cluster.crash(0)


class Lean(sim.Protocol):
    has_replica = False
    senders: ClassVar[list] = []

    def begin(self, peers):
        for _ in range(1 + self.me):
            self.senders.append(self.me)
            self.send(peers[0], None, size=DATAGRAM_BYTES - 28)


class Array(sim.ArrayProtocol):
    def begin(self, nodes, peers):
        Lean.senders.extend(nodes.repeat(1 + nodes))
        self.send(nodes.repeat(1 + nodes), peers.repeat(1 + nodes), size=DATAGRAM_BYTES - 28)

    def restarted(self, nodes):
        pass


def run(strategy, **settings):
    Lean.senders.clear()
    return bare.run(
        nodes=NODES,
        duration=f"{SECONDS} s",
        gossip={"strategy": strategy},
        network={"loss": "10%"},
        faults=FAULTS,
        processes=[crash_late],
        quiet=True,
        **settings,
    )


def column(result, table, name, where="true"):
    return np.array([row[name] for row in result.db[table].rows_where(where)])


@pytest.mark.parametrize("strategy", [Lean, Array, "tree"])
def test_planned_and_injected_faults_are_counted_listed_and_probed(strategy):
    result = run(strategy)
    assert result.faults == 3
    rows = [(row["t"], row["until"], row["kind"]) for row in result.db["fault"].rows]
    assert set(rows) == {(1, None, "partition"), (2, 5, "crash"), (6, None, "crash")}
    times = column(result, "sample", "t")
    assert times[-1] == SECONDS
    down = ((times >= 2) & (times < 5)).astype(int) + (times >= 6)
    assert column(result, "sample", "live").tolist() == (NODES - down).tolist()


@pytest.mark.parametrize("strategy", [Lean, Array])
def test_traffic_without_replicas_is_what_the_protocol_sent_while_it_ran(strategy):
    result = run(strategy)
    sent, uptime = len(Lean.senders), NODES * SECONDS - DOWNTIME
    assert column(result, "sample", "datagrams_sent")[-1] == sent
    assert column(result, "sample", "bytes_sent")[-1] == sent * DATAGRAM_BYTES
    assert result.messages_per_node_per_second == pytest.approx(sent / uptime)
    assert result.bytes_per_node_per_second == pytest.approx(sent * DATAGRAM_BYTES / uptime)
    busiest = np.bincount(Lean.senders).max() * DATAGRAM_BYTES
    assert result.busiest_node_bytes_per_second == pytest.approx(busiest / SECONDS)
    assert result.loss == pytest.approx(sum(result.lost.values()) / sent)
    assert result.lost["loss"] > 0 < result.lost["unreachable"]


def test_totals_grow_across_restarts_and_equal_the_sum_over_the_nodes():
    result = run("tree", workload={"kind": "synthetic"})
    for name in ("bytes_sent", "datagrams_sent", "messages_sent", "published", "delivered"):
        assert (np.diff(column(result, "sample", name)[:5]) > 0).all(), name
        assert (np.diff(column(result, "sample", name)) >= 0).all(), name
    at_end = f"t = {SECONDS}"
    for name in ("bytes_sent", "datagrams_sent"):
        assert (
            column(result, "node_sample", name, at_end).sum() == column(result, "sample", name)[-1]
        )
    for name in ("published", "filtered"):
        by_metric = column(result, "metric_sample", name, at_end)
        assert by_metric.sum() == column(result, "metric_count", name).sum() > 0


def test_deliveries_of_running_and_stopped_nodes_are_counted_once(scenario):
    driver = build_simulation(scenario()).driver
    driver.clock.run_to(3 * SECOND)
    delivered = sum(node.replica.delivered for node in driver.nodes)
    assert driver.updates_delivered() == delivered > 0
    driver.stop(0)
    assert driver.updates_delivered() == delivered


def test_node_that_overspends_its_data_budget_saves(scenario):
    metered = scenario("nodes=3", "duration=1 h", "data={budget: 10 MB/month, nodes: all}")
    driver = build_simulation(metered).driver
    driver.traffic.count_received(0, 5_000_000)
    driver.clock.run_to(600 * SECOND)
    assert [node.account.level > 0 for node in driver.nodes] == [True, False, False]


@pytest.mark.parametrize(("nodes", "count"), [("all", 8), ("25%", 2), ("1", 1), ("node3", 1)])
def test_data_budget_applies_to_the_chosen_nodes(scenario, nodes, count):
    metered = scenario(f"data={{budget: 10 MB/month, nodes: {nodes}}}")
    budgets = build_simulation(metered).driver.traffic.budgets
    assert sorted(budgets) == [0] * (8 - count) + [10_000_000] * count


@pytest.mark.parametrize("strategy", ["demon", "scuttlebutt"])
@pytest.mark.parametrize("bandwidth", ["none", "1 Mbit/s"])
def test_driver_sends_every_stream_and_datagram_of_an_outbox(scenario, strategy, bandwidth):
    settings = f"gossip.strategy={strategy}", f"network.bandwidth={bandwidth}"
    driver = build_simulation(scenario(*settings)).driver
    driver.clock.run_to(3 * SECOND)
    node, before = driver.nodes[0], driver.traffic.messages_sent
    node.strategy.round([1, 2, 3], driver.now)
    queued = len(node.outbox)
    driver.flush(0)
    assert driver.traffic.messages_sent - before == queued >= 3

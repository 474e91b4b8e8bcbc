"""Strategies that push, in the simulator: every message weighed, and what a run costs beside every
update once.
"""

from collections.abc import Callable
from dataclasses import replace
from pathlib import Path
from typing import Any

import numpy as np
import pytest

from priomon_core.config import NEVER, SECOND, GossipSettings
from priomon_core.metrics import BUILT_IN, Metric, Priority
from priomon_core.repair import Scuttlebutt
from priomon_core.replica import Replica
from priomon_core.strategy import Strategy
from priomon_core.tree import Tree
from priomon_results.store import Store
from priomon_sim.engine.clock import Clock
from priomon_sim.engine.driver import Driver
from priomon_sim.network.links import LinkModel, Links, Loss
from priomon_sim.runner.experiment import execute
from priomon_sim.scenario.document import load
from priomon_sim.strategies.rumor import Rumor
from tests.delays import uniform
from tests.support.encoding_strategies import weighed
from tests.support.lossy_network import METRICS

ROUGH = LinkModel(uniform(SECOND // 100, SECOND // 2), Loss(0.2), duplicate=0.1)


def driver(
    strategy: Callable[[Replica, GossipSettings], Strategy],
    count: int,
    gossip: GossipSettings,
    link: LinkModel,
    metrics: tuple[Metric, ...] = METRICS,
) -> Driver:
    random = np.random.default_rng(count)
    walk = np.cumsum(random.normal(0, [3, 1, 30_000, 0.2, 0.1], (count, 30, len(METRICS))), axis=1)
    values = np.abs(np.add(walk, [50, 40, 100_000, 60, 0])) * [1, 1, 1, 1, -1]
    samples = list(values[..., : len(metrics)])
    peers = [[peer for peer in range(count) if peer != node] for node in range(count)]
    links = Links(count, 1, link)
    return Driver(Clock(), metrics, gossip, strategy, peers, links, samples, SECOND, 1)


@pytest.mark.parametrize("strategy", [Rumor, Tree])
@pytest.mark.parametrize("limit", [256, 1200])
def test_messages_weigh_what_they_say(strategy: type[Any], limit: int) -> None:
    kind = weighed(strategy)
    cluster = driver(kind, 40, GossipSettings(datagram_limit=limit, repair=3), ROUGH)
    cluster.clock.run_to(25 * SECOND)
    assert cluster.versions.all()
    newest = cluster.versions.diagonal().astype(int)
    assert (newest - cluster.versions < 8).all(), "somebody was left behind"
    assert {"Push", "Summary", "Delta", "Digest"} <= kind.counts.keys()
    assert strategy is Tree or kind.counts["Feedback"]


@pytest.mark.parametrize("strategy", [Rumor, Tree])
@pytest.mark.parametrize("nodes", [60, pytest.param(300, marks=pytest.mark.verify)])
def test_larger_clusters_compare_by_buckets(strategy: type[Any], nodes: int) -> None:
    kind = weighed(strategy)
    cluster = driver(
        kind, nodes, GossipSettings(repair=2), LinkModel(uniform(SECOND // 100, SECOND // 10))
    )
    cluster.introduce_all()
    cluster.clock.run_to(6 * SECOND)
    assert kind.counts["Buckets"] and kind.counts["Selection"]


@pytest.mark.parametrize("strategy", [Rumor, Tree])
def test_a_run_is_a_function_of_its_seed(strategy: type[Any]) -> None:
    def trace() -> str:
        cluster = driver(strategy, 30, GossipSettings(), ROUGH)
        cluster.clock.run_to(10 * SECOND)
        return cluster.traffic.trace_hash()

    assert trace() == trace()


def test_a_tree_costs_less_than_comparing_everything() -> None:
    sent = {}
    for strategy in (Tree, Scuttlebutt):
        cluster = driver(
            strategy,
            400,
            GossipSettings(),
            LinkModel(uniform(SECOND // 100, SECOND // 10)),
            BUILT_IN,
        )
        cluster.introduce_all()
        cluster.clock.run_to(12 * SECOND)
        before = sum(cluster.traffic.bytes_sent)
        cluster.clock.run_to(24 * SECOND)
        sent[strategy] = sum(cluster.traffic.bytes_sent) - before
    assert sent[Tree] < 0.8 * sent[Scuttlebutt]


def test_in_a_quiet_tree_what_has_to_be_repeated_goes_together() -> None:
    count = 20
    peers = [[peer for peer in range(count) if peer != node] for node in range(count)]
    constant = [np.full((1, len(BUILT_IN)), 20.0)] * count
    cluster = Driver(
        Clock(),
        BUILT_IN,
        GossipSettings(),
        Tree,
        peers,
        Links(count, 1, LinkModel(uniform(1, 2))),
        constant,
        SECOND,
        1,
    )
    cluster.clock.run_to(200 * SECOND)
    told = (
        np.concatenate(
            [
                cluster.publications.times[node, 1 : cluster.publications.newest[node] + 1]
                for node in range(count)
            ]
        )
        // SECOND
    )
    assert len(told[told >= 100]) > count
    assert len({*told[told >= 100].tolist()}) < count


def test_an_alarm_does_not_wait_for_the_round_whatever_the_priority_of_its_metric() -> None:
    count, metric = 40, replace(BUILT_IN[0], priority=Priority.LOW, alarm=90.0)
    peers = [[peer for peer in range(count) if peer != node] for node in range(count)]
    values = [np.repeat([20.0, 95.0], [30 + 2 * node, 70])[:, None] for node in range(count)]
    links = Links(count, 1, LinkModel(uniform(SECOND // 100, SECOND // 50)))
    cluster = Driver(Clock(), (metric,), GossipSettings(), Tree, peers, links, values, SECOND, 1)
    for node in range(count):
        cluster.clock.run_to((29 + 2 * node) * SECOND)
        before = cluster.publications.newest[node]
        while cluster.publications.newest[node] == before:
            cluster.clock.run_to(cluster.now + SECOND // 100)
        cluster.clock.run_to(cluster.now + SECOND // 4)
        assert (cluster.versions[:, node] > before).all()


def test_in_a_tree_that_began_knowing_nothing_no_update_waits_for_a_comparison() -> None:
    # Else an update may miss a round on each hop.
    steady = LinkModel(uniform(SECOND // 30, SECOND // 30))
    cluster = driver(Tree, 20, GossipSettings(repair=1000), steady, BUILT_IN)
    cluster.clock.run_to(20 * SECOND)
    for moment in range(40, 80):
        cluster.clock.run_to(moment * SECOND // 2)
        newest = cluster.versions.diagonal()
        for observer, origin in np.argwhere(cluster.versions < newest):
            lacking = cluster.versions[observer, origin] + 1
            assert cluster.now - cluster.publications.times[origin, lacking] < 3 * SECOND, (
                "an update was told to nobody"
            )


def lacking(cluster: Driver, age: int) -> float:
    """The share of pairs that lack an update older than `age` ns, on average over 20 s."""
    found = []
    for _ in range(140):
        cluster.clock.run_to(cluster.now + SECOND // 7)
        versions = cluster.versions.astype(int)
        behind = versions < versions.diagonal()
        missed = cluster.publications.times[np.arange(len(versions)), versions + behind]
        found.append((behind & (cluster.now - missed > age)).mean())
    return float(np.mean(found))


def test_news_are_in_time_for_the_pulse_though_delays_vary() -> None:
    cluster = driver(
        Tree,
        60,
        GossipSettings(repair=1000),
        LinkModel(uniform(SECOND // 200, SECOND // 20)),
        BUILT_IN,
    )
    cluster.clock.run_to(40 * SECOND)
    assert lacking(cluster, SECOND) < 0.03


def test_a_node_that_watches_its_link_closely_tells_its_news_in_time_for_the_pulse() -> None:
    cluster = driver(
        Tree,
        60,
        GossipSettings(repair=1000),
        LinkModel(uniform(SECOND // 1000, SECOND // 1000)),
        BUILT_IN,
    )
    cluster.clock.run_to(60 * SECOND)
    leaves = [node.strategy for node in cluster.nodes if len(node.strategy.links) == 1]
    for leaf in leaves:
        next(iter(leaf.links.values())).lossy_until = NEVER
    assert len(leaves) > 20
    assert lacking(cluster, SECOND * 3 // 10) < 0.01


def test_what_takes_several_datagrams_at_the_root_takes_no_more_further_down() -> None:
    cluster = driver(
        Tree,
        150,
        GossipSettings(datagram_limit=256),
        LinkModel(uniform(SECOND // 1000, SECOND // 1000)),
        BUILT_IN,
    )
    cluster.clock.run_to(45 * SECOND)
    datagrams, size = sum(cluster.traffic.datagrams_sent), sum(cluster.traffic.bytes_sent)
    cluster.clock.run_to(60 * SECOND)
    rounds = 15 * len(cluster.nodes)
    full = (sum(cluster.traffic.bytes_sent) - size) / rounds / 256
    assert 2 < full < (sum(cluster.traffic.datagrams_sent) - datagrams) / rounds < full + 1.5


SCENARIO = """
nodes: 40
duration: 20 s
start: known
gossip: {strategy: STRATEGY}
metrics:
  cpu: {priority: critical, alarm: 50}
workload:
  kind: synthetic
  cpu: {model: ornstein-uhlenbeck, mean: 50, deviation: 20, relaxation: 3 s}
"""


@pytest.mark.parametrize("strategy", ["scuttlebutt", "rumor", "tree"])
def test_a_run_is_accounted_by_class_and_beside_its_every_update_once(
    strategy: str, tmp_path: Path
) -> None:
    path = tmp_path / "small.yaml"
    path.write_text(SCENARIO.replace("STRATEGY", strategy))
    with Store(tmp_path / "small.db") as store:
        _, summary = execute(load(path), store, lambda now: None)
    assert (
        0
        < summary["every_update_once_bytes_per_node_per_second"]
        < summary["bytes_per_node_per_second"]
    )
    assert list(summary["lag_seconds_by_class"]) == ["critical", "medium", "low"]
    assert summary["alarm_seconds"]["count"] > 20
    if strategy == "tree":  # a critical update is passed on at once
        assert summary["alarm_seconds"]["p50"] <= 0.3


def test_who_skips_versions_that_were_overtaken_sends_less_than_every_update_once(
    tmp_path: Path,
) -> None:
    path = tmp_path / "small.yaml"
    path.write_text(
        "nodes: 8\nduration: 5 s\nstart: known\nsample_every: 50 ms\nfilter: none\nworkload: "
        "{kind: synthetic}\n"
    )
    with Store(tmp_path / "small.db") as store:
        _, summary = execute(
            load(path, [("gossip.strategy", "scuttlebutt")]), store, lambda now: None
        )
    assert (
        summary["bytes_per_node_per_second"]
        < 0.5 * summary["every_update_once_bytes_per_node_per_second"]
    )


def restless(folder: Path, nodes: int, loss: str) -> dict[str, Any]:
    """The summary of a run of machines whose cpu crosses its alarm every few seconds."""
    recorded, path = (
        Path("scenarios/traces/workstation.csv.gz").absolute(),
        folder / "restless.yaml",
    )
    path.write_text(
        f"""
nodes: {nodes}
duration: 45 s
start: known
network: {{loss: {loss}, latency: {{kind: uniform, low: 10 ms, high: 100 ms}}}}
metrics: {{cpu: {{alarm: 70}}}}
workload: {{kind: trace, path: {recorded}}}
"""
    )
    with Store(folder / "restless.db") as store:
        _, summary = execute(load(path), store, lambda now: None)
    assert summary["alarm_seconds"]["count"] > 40
    return dict(summary)


def test_alarms_that_were_lost_are_repeated_at_once_though_delays_vary(tmp_path: Path) -> None:
    assert restless(tmp_path, 60, "5 %")["alarm_seconds"]["p99"] < 3


def test_many_alarms_travel_together(tmp_path: Path) -> None:
    summary = restless(tmp_path, 100, "0 %")
    assert summary["messages_per_node_per_second"] < 11
    assert summary["alarm_seconds"]["p99"] < 1.5

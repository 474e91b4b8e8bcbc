"""From a scenario to a cluster: every setting reaches what it is meant for."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path
from types import SimpleNamespace

import numpy as np
import pytest

from priomon_core.config import SEAL_OVERHEAD, SECOND
from priomon_core.errors import SettingError
from priomon_core.tree import Tree
from priomon_sim.engine.generations import node_identities
from priomon_sim.network.links import Links, Loss
from priomon_sim.network.topology import TopologyError
from priomon_sim.runner.build import (
    PAIR_BYTES,
    PROCESS_BYTES,
    Series,
    Simulation,
    build_simulation,
    plan_cluster,
)
from priomon_sim.scenario.document import Scenario
from priomon_sim.strategies.demon import Demon

MakeScenario = Callable[..., Scenario]
MILLISECOND = 1_000_000


@pytest.fixture
def world(scenario: MakeScenario) -> Callable[..., Simulation]:
    """A function that builds the small scenario with settings changed."""
    return lambda *settings: build_simulation(scenario(*settings))


def delays(
    links: Links, source: int = 0, target: int = 1, size: int = 100, datagrams: int = 400
) -> list[int]:
    """What datagrams wait that leave a link a minute apart, in ns; those that arrive."""
    starts = [60_000 * MILLISECOND * n for n in range(datagrams)]
    return [at - start for start in starts for at in links.arrivals(source, target, size, start)]


def test_defaults(world: Callable[..., Simulation]) -> None:
    it = world()
    assert [metric.name for metric in it.plan.metrics] == ["cpu", "memory", "network", "storage"]
    assert it.driver.settings == it.scenario.gossip.settings()
    assert all(isinstance(node.strategy, Tree) for node in it.driver.nodes)
    assert [list(node.peers) for node in it.driver.nodes] == [
        [p for p in range(8) if p != node] for node in range(8)
    ]
    assert set(delays(it.driver.links)) == {MILLISECOND}
    assert not it.driver.versions.any()


def test_the_strategy_is_the_scenarios(world: Callable[..., Simulation]) -> None:
    assert all(
        isinstance(node.strategy, Demon) for node in world("gossip.strategy=demon").driver.nodes
    )


def test_a_run_that_does_not_fit_in_memory_is_refused_before_it_begins(
    scenario: MakeScenario, monkeypatch: pytest.MonkeyPatch
) -> None:
    it, half = build_simulation(scenario("nodes=200")), build_simulation(scenario("nodes=100"))
    most = 0
    for tenth in range(1, 30):  # while they learn of each other, nodes take most
        it.driver.clock.run_to(tenth * SECOND // 10)
        logs = [
            log
            for node in it.driver.nodes
            for audience in node.replica.audiences
            for log in (audience.unsent, audience.unacked)
        ]
        most = max(most, it.driver.versions.nbytes + 16 * sum(log.capacity for log in logs))
    assert most < PAIR_BYTES * 200**2 < 3 * most  # or runs that fit would be refused
    monkeypatch.setattr(
        "psutil.virtual_memory",
        lambda: SimpleNamespace(available=half.plan.peak_memory - PROCESS_BYTES),
    )
    monkeypatch.setattr("psutil.swap_memory", lambda: SimpleNamespace(free=0))
    with pytest.raises(
        SettingError, match=r"^small: 200 nodes take 0.0 GB of memory.*enough for 100$"
    ):
        build_simulation(scenario("nodes=200"))
    build_simulation(scenario("nodes=100"))


def test_sealing_adds_its_bytes_to_every_datagram_and_changes_nothing_else(
    world: Callable[..., Simulation],
) -> None:
    plain, sealed = world(), world("gossip.sealed=true")
    for it in (plain, sealed):
        it.driver.clock.run_to(it.scenario.duration)
    assert (plain.driver.versions == sealed.driver.versions).all()
    less, more = plain.driver.traffic, sealed.driver.traffic
    assert less.datagrams_sent == more.datagrams_sent
    for before, after, datagrams in zip(
        less.bytes_sent, more.bytes_sent, less.datagrams_sent, strict=True
    ):
        assert after == before + SEAL_OVERHEAD * datagrams > before


def test_a_sealed_datagram_keeps_to_the_limit(world: Callable[..., Simulation]) -> None:
    assert world().driver.settings.datagram_limit == 1200
    assert world("gossip.sealed=true").driver.settings.datagram_limit == 1200 - SEAL_OVERHEAD


def test_streams_are_not_sealed(world: Callable[..., Simulation]) -> None:
    plain, sealed = (
        world("gossip.strategy=demon"),
        world("gossip.strategy=demon", "gossip.sealed=true"),
    )
    for it in (plain, sealed):
        it.driver.clock.run_to(it.scenario.duration)
    assert plain.driver.traffic.bytes_sent == sealed.driver.traffic.bytes_sent
    assert plain.driver.traffic.messages_sent > 0


def test_start_known_is_as_after_a_long_uptime(world: Callable[..., Simulation]) -> None:
    assert (world("start=known").driver.versions == 1).all()


def test_in_an_overlay_nodes_gossip_with_their_neighbours(world: Callable[..., Simulation]) -> None:
    it = world("topology={kind: ring}")
    for node in it.driver.nodes:
        assert len(node.peers) == 2
        assert all(peer in it.plan.graph.neighbours[node.replica.own] for peer in node.peers)


def test_over_an_underlay_nodes_gossip_with_all_and_cross_every_hop(
    world: Callable[..., Simulation],
) -> None:
    it = world("topology={kind: star, role: underlay, hop_latency: 7 ms}")
    assert all(len(node.peers) == 7 for node in it.driver.nodes)
    hub, leaf, other = 0, 1, 2
    assert set(delays(it.driver.links, hub, leaf)) == {7 * MILLISECOND}
    assert set(delays(it.driver.links, leaf, other)) == {14 * MILLISECOND}


@pytest.mark.parametrize(
    ("latency", "low", "high", "middle"),
    [
        ("{kind: uniform, low: 10 ms, high: 20 ms}", 10, 20, 15),
        ("{kind: normal, mean: 50 ms, deviation: 5 ms, minimum: 40 ms}", 40, 80, 50),
        ("{kind: lognormal, median: 30 ms, sigma: 0.2}", 10, 90, 30),
        ("{kind: empirical, file: measured.csv}", 2, 6, 3),
    ],
)
def test_latency_is_the_scenarios(
    world: Callable[..., Simulation],
    tmp_path: Path,
    latency: str,
    low: float,
    high: float,
    middle: float,
) -> None:
    (tmp_path / "measured.csv").write_text("latency_ms\n2\n3\n6\n")
    found = np.array(delays(world(f"network.latency={latency}").driver.links)) / MILLISECOND
    assert low <= found.min() < found.max() <= high
    assert np.median(found) == pytest.approx(middle, rel=0.1)


def test_loss_bandwidth_duplicates_and_reordering_are_the_scenarios(
    world: Callable[..., Simulation],
) -> None:
    assert len(delays(world("network.loss=25 %").driver.links)) == pytest.approx(300, abs=40)
    assert set(delays(world("network.bandwidth=8 kbit/s").driver.links)) == {101 * MILLISECOND}
    assert len(delays(world("network.duplicate=25 %").driver.links)) == pytest.approx(500, abs=40)
    reordered = delays(world("network.reorder={share: 25 %, extra: 30 ms}").driver.links)
    assert reordered.count(31 * MILLISECOND) == pytest.approx(100, abs=40)
    assert set(reordered) == {MILLISECOND, 31 * MILLISECOND}


def test_loss_in_bursts_is_the_scenarios(world: Callable[..., Simulation]) -> None:
    it = world("network.loss={kind: bursts, lasts: 1 s, apart: 4 s, heavy: 90 %, usual: 1 %}")
    assert it.plan.link.loss == Loss(0.01, 0.9, 1_000 * MILLISECOND, 4_000 * MILLISECOND)


def test_single_links_have_conditions_of_their_own(world: Callable[..., Simulation]) -> None:
    names = [identity.name for identity in node_identities(8)]
    it = world(f"network.links=[{{from: {names[2]}, to: '*', latency: 9 ms}}]")
    assert set(delays(it.driver.links, 2, 5)) == {9 * MILLISECOND}
    assert set(delays(it.driver.links, 5, 2)) == {MILLISECOND}


def test_a_node_with_too_few_neighbours_is_named(world: Callable[..., Simulation]) -> None:
    with pytest.raises(
        SettingError, match=r"gossip\.fanout: found 2, but node \d of the topology has 1 neighbour"
    ):
        world("gossip.fanout=2", "topology={kind: star}")


def test_a_graph_in_pieces_is_refused_unless_meant(
    world: Callable[..., Simulation], tmp_path: Path
) -> None:
    (tmp_path / "pieces.txt").write_text("a b\nc d\n")
    pieces = ("nodes=4", "topology={kind: file, path: pieces.txt}")
    with pytest.raises(TopologyError, match="falls into 2 parts"):
        world(*pieces)
    it = world(*pieces, "topology.allow_disconnected=true")
    it.driver.clock.run_to(it.scenario.duration)
    assert np.count_nonzero(it.driver.versions) == 8  # each knows itself and its one neighbour


def test_synthetic_values_are_the_models(world: Callable[..., Simulation]) -> None:
    it = world(
        "workload={kind: synthetic, cpu: {model: constant, value: 42}}", "sample_every=500 ms"
    )
    assert it.driver.sample_every == 500 * MILLISECOND
    assert all((series[:, 0] == 42).all() for series in it.driver.series)
    assert all(len(series) >= 12 for series in it.driver.series)


def test_a_row_of_a_trace_lasts_as_long_as_the_scenario_says(
    world: Callable[..., Simulation], tmp_path: Path
) -> None:
    rows = "".join(f"{second},{second},0,0,0\n" for second in range(100))
    header = "time_s,cpu_percent,memory_percent,network_bytes_per_second,storage_percent\n"
    (tmp_path / "trace.csv").write_text(header + rows)
    it = world("workload={kind: trace, path: trace.csv, every: 1 s}", "sample_every=500 ms")
    steps = np.diff(it.driver.series[0][:12, 0])
    assert steps.tolist() == [0, 1] * 5 + [0]
    assert it.plan.notes
    assert world("workload={kind: trace, path: trace.csv}").driver.series[0][
        :6, 0
    ].tolist() == list(range(6))


def test_series_measured_elsewhere_replace_the_workload(scenario: MakeScenario) -> None:
    series = [np.arange(node, node + 12.0).reshape(3, 4) for node in range(8)]
    for it in (
        scenario("gossip.strategy=scuttlebutt"),
        scenario("gossip.strategy=scuttlebutt", "workload=none"),
    ):
        twin = build_simulation(it, series)
        assert all(
            (replayed == measured).all()
            for replayed, measured in zip(twin.driver.series, series, strict=True)
        )
        assert twin.plan.notes == [
            "Nodes replay what live nodes measured, at least 3 samples each, instead of a workload."
        ]
        twin.driver.clock.run_to(5 * SECOND // 2)  # so far each has taken three samples
        assert (twin.driver.true_values() == [measured[-1] for measured in series]).all()


@pytest.mark.parametrize(
    ("series", "found"),
    [
        ([np.ones((3, 4))] * 7, "found 7; expected one for each of 8 nodes"),
        (
            [np.ones((3, 4))] * 7 + [np.ones((3, 5))],
            r"found 8, one of shape \(3, 5\); expected .* of 4 metrics",
        ),
        (
            [np.ones((3, 4))] * 7 + [np.ones((0, 4))],
            r"found 8, one of shape \(0, 4\); expected .* at least one sample",
        ),
        ([np.ones(4)] * 8, r"found 8, one of shape \(4,\); expected"),
    ],
)
def test_series_that_do_not_fit_are_refused(
    scenario: MakeScenario, series: Series, found: str
) -> None:
    with pytest.raises(SettingError, match=f"series: {found}"):
        build_simulation(scenario(), series)


def test_without_a_workload_nodes_follow_the_built_in_models(scenario: MakeScenario) -> None:
    plain, given = (
        build_simulation(scenario(f"workload={workload}")).plan.series
        for workload in ("none", "{kind: synthetic}")
    )
    assert plain is not None and given is not None
    assert all(map(np.array_equal, plain, given))
    with pytest.raises(
        SettingError,
        match=r"^small: there is no built-in model of heat; give workload: to simulate it",
    ):
        build_simulation(scenario("workload=none", "metrics.heat={unit: K, bound: 1}"))


def test_without_a_workload_all_else_can_be_checked(scenario: MakeScenario) -> None:
    assert plan_cluster(scenario("workload=none")).series is None
    with pytest.raises(SettingError, match=r"gossip\.fanout"):
        plan_cluster(scenario("workload=none", "gossip.fanout=2", "topology={kind: star}"))


def test_rounds_begin_at_phases_of_their_own_or_together(world: Callable[..., Simulation]) -> None:
    apart, together = (
        world("gossip.strategy=scuttlebutt", f"together={value}").driver
        for value in ("false", "true")
    )
    for driver in (apart, together):
        driver.clock.run_to(3_500_000_000)
    assert len({node.round_due for node in apart.nodes}) == len(apart.nodes)
    assert {node.round_due for node in together.nodes} == {4_000_000_000}

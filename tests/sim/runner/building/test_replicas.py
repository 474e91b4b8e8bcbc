"""Building a simulation: each scenario setting takes effect."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path
from types import SimpleNamespace

import numpy as np
import pytest

from priomon_core.config import SEAL_OVERHEAD, SECOND
from priomon_core.errors import SettingError
from priomon_core.tree import Tree
from priomon_sim.network.identities import node_identities
from priomon_sim.network.links import Links, Loss
from priomon_sim.network.topology import TopologyError
from priomon_sim.runner.building.replicas import (
    PAIR_BYTES,
    PROCESS_BYTES,
    ReplicaSimulation,
    Series,
    build_simulation,
    plan_cluster,
)
from priomon_sim.scenario.document import Scenario
from priomon_sim.strategies.demon import Demon

MakeScenario = Callable[..., Scenario]
MILLISECOND = 1_000_000


@pytest.fixture
def build(scenario: MakeScenario) -> Callable[..., ReplicaSimulation]:
    """Return a function that builds the small scenario with some settings overridden."""
    return lambda *settings: build_simulation(scenario(*settings))


def delays(
    links: Links, source: int = 0, target: int = 1, size: int = 100, datagrams: int = 400
) -> list[int]:
    """Send datagrams a minute apart on one link, and return the delays (ns) of the arrivals."""
    starts = [60_000 * MILLISECOND * n for n in range(datagrams)]
    return [at - start for start in starts for at in links.arrivals(source, target, size, start)]


def test_default_scenario_builds_a_cold_fully_connected_tree_cluster(
    build: Callable[..., ReplicaSimulation],
) -> None:
    built = build()
    assert [metric.name for metric in built.plan.metrics] == ["cpu", "memory", "network", "storage"]
    assert built.driver.settings == built.scenario.gossip.settings()
    assert all(isinstance(node.strategy, Tree) for node in built.driver.nodes)
    assert [list(node.peers) for node in built.driver.nodes] == [
        [p for p in range(8) if p != node] for node in range(8)
    ]
    assert set(delays(built.driver.links)) == {MILLISECOND}
    assert not built.driver.versions.any()


def test_nodes_use_the_configured_strategy(build: Callable[..., ReplicaSimulation]) -> None:
    assert all(
        isinstance(node.strategy, Demon) for node in build("gossip.strategy=demon").driver.nodes
    )


def test_simulation_that_exceeds_available_memory_is_refused(
    scenario: MakeScenario, monkeypatch: pytest.MonkeyPatch
) -> None:
    built, half = build_simulation(scenario("nodes=200")), build_simulation(scenario("nodes=100"))
    peak = 0
    for tenth in range(1, 30):  # memory peaks while the nodes discover each other
        built.driver.clock.run_to(tenth * SECOND // 10)
        logs = [
            log
            for node in built.driver.nodes
            for group in node.replica.peer_groups
            for log in (group.unsent, group.unacked)
        ]
        peak = max(peak, built.driver.versions.nbytes + 16 * sum(log.capacity for log in logs))
    assert peak < PAIR_BYTES * 200**2 < 3 * peak  # or runs that fit would be refused
    monkeypatch.setattr(
        "psutil.virtual_memory",
        lambda: SimpleNamespace(available=half.plan.peak_memory - PROCESS_BYTES),
    )
    monkeypatch.setattr("psutil.swap_memory", lambda: SimpleNamespace(free=0))
    with pytest.raises(
        SettingError, match=r"^small: 200 nodes take 0.0 GB of memory.*enough for 100 nodes$"
    ):
        build_simulation(scenario("nodes=200"))
    build_simulation(scenario("nodes=100"))


def test_restarts_do_not_multiply_the_memory_of_the_samples(scenario: MakeScenario) -> None:
    def estimate(duration: str, *faults: str) -> int:
        return plan_cluster(scenario(f"duration={duration}", *faults)).peak_memory

    restart = "faults=[{kind: crash, at: 1 s, nodes: all, back_after: 1 s}]"
    short, long = (estimate(each, restart) - estimate(each) for each in ("6 s", "1 h"))
    assert short == long > 0


def test_too_many_nodes_are_refused_before_they_are_planned(
    scenario: MakeScenario, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("priomon_sim.runner.building.replicas.available_memory", lambda: 10**10)
    monkeypatch.delattr("priomon_sim.runner.building.replicas.create_plan")
    with pytest.raises(SettingError, match="30,000 nodes take 31"):
        build_simulation(scenario("nodes=30000"))


def test_encryption_changes_nothing_but_the_size_of_each_datagram(
    build: Callable[..., ReplicaSimulation],
) -> None:
    plain, sealed = build(), build("gossip.sealed=true")
    for built in (plain, sealed):
        built.driver.clock.run_to(built.scenario.duration)
    assert (plain.driver.versions == sealed.driver.versions).all()
    less, more = plain.driver.traffic, sealed.driver.traffic
    assert less.datagrams_sent == more.datagrams_sent
    for before, after, datagrams in zip(
        less.bytes_sent, more.bytes_sent, less.datagrams_sent, strict=True
    ):
        assert after == before + SEAL_OVERHEAD * datagrams > before


def test_encryption_reduces_the_payload_limit(build: Callable[..., ReplicaSimulation]) -> None:
    assert build().driver.settings.datagram_limit == 1200
    assert build("gossip.sealed=true").driver.settings.datagram_limit == 1200 - SEAL_OVERHEAD


def test_stream_messages_have_no_encryption_overhead(
    build: Callable[..., ReplicaSimulation],
) -> None:
    plain, sealed = (
        build("gossip.strategy=demon"),
        build("gossip.strategy=demon", "gossip.sealed=true"),
    )
    for built in (plain, sealed):
        built.driver.clock.run_to(built.scenario.duration)
    assert plain.driver.traffic.bytes_sent == sealed.driver.traffic.bytes_sent
    assert plain.driver.traffic.messages_sent > 0


def test_start_known_setting_gives_every_node_the_first_version_of_every_other_node(
    build: Callable[..., ReplicaSimulation],
) -> None:
    assert (build("start=known").driver.versions == 1).all()


def test_overlay_peers_are_the_graph_neighbours(build: Callable[..., ReplicaSimulation]) -> None:
    built = build("topology={kind: ring}")
    for node in built.driver.nodes:
        assert len(node.peers) == 2
        assert all(peer in built.plan.graph.neighbours[node.replica.own] for peer in node.peers)


def test_underlay_connects_all_nodes_and_adds_latency_per_hop(
    build: Callable[..., ReplicaSimulation],
) -> None:
    built = build("topology={kind: star, role: underlay, hop_latency: 7 ms}")
    assert all(len(node.peers) == 7 for node in built.driver.nodes)
    hub, leaf, other = 0, 1, 2
    assert set(delays(built.driver.links, hub, leaf)) == {7 * MILLISECOND}
    assert set(delays(built.driver.links, leaf, other)) == {14 * MILLISECOND}


@pytest.mark.parametrize(
    ("latency", "low", "high", "middle"),
    [
        ("{kind: uniform, low: 10 ms, high: 20 ms}", 10, 20, 15),
        ("{kind: normal, mean: 50 ms, deviation: 5 ms, minimum: 40 ms}", 40, 80, 50),
        ("{kind: lognormal, median: 30 ms, sigma: 0.2}", 10, 90, 30),
        ("{kind: empirical, file: measured.csv}", 2, 6, 3),
    ],
)
def test_links_use_the_configured_latency(
    build: Callable[..., ReplicaSimulation],
    tmp_path: Path,
    latency: str,
    low: float,
    high: float,
    middle: float,
) -> None:
    (tmp_path / "measured.csv").write_text("latency_ms\n2\n3\n6\n")
    found = np.array(delays(build(f"network.latency={latency}").driver.links)) / MILLISECOND
    assert low <= found.min() < found.max() <= high
    assert np.median(found) == pytest.approx(middle, rel=0.1)


def test_links_use_the_configured_loss_bandwidth_duplication_and_reordering(
    build: Callable[..., ReplicaSimulation],
) -> None:
    assert len(delays(build("network.loss=25%").driver.links)) == pytest.approx(300, abs=40)
    assert set(delays(build("network.bandwidth=8 kbit/s").driver.links)) == {101 * MILLISECOND}
    assert len(delays(build("network.duplicate=25%").driver.links)) == pytest.approx(500, abs=40)
    reordered = delays(build("network.reorder={share: 25%, extra: 30 ms}").driver.links)
    assert reordered.count(31 * MILLISECOND) == pytest.approx(100, abs=40)
    assert set(reordered) == {MILLISECOND, 31 * MILLISECOND}


def test_links_use_the_configured_burst_loss(build: Callable[..., ReplicaSimulation]) -> None:
    built = build("network.loss={kind: bursts, lasts: 1 s, apart: 4 s, heavy: 90%, usual: 1%}")
    assert built.plan.network.default.loss == Loss(
        0.01, 0.9, 1_000 * MILLISECOND, 4_000 * MILLISECOND
    )


def test_link_override_applies_to_one_direction(build: Callable[..., ReplicaSimulation]) -> None:
    names = [identity.name for identity in node_identities(8)]
    built = build(f"network.links=[{{from: {names[2]}, to: '*', latency: 9 ms}}]")
    assert set(delays(built.driver.links, 2, 5)) == {9 * MILLISECOND}
    assert set(delays(built.driver.links, 5, 2)) == {MILLISECOND}


def test_fanout_above_the_degree_of_a_node_is_refused(
    build: Callable[..., ReplicaSimulation],
) -> None:
    with pytest.raises(
        SettingError, match=r"gossip\.fanout: found 2, but node \d of the topology has 1 neighbour"
    ):
        build("gossip.fanout=2", "topology={kind: star}")


def test_disconnected_graph_is_refused_unless_allowed(
    build: Callable[..., ReplicaSimulation], tmp_path: Path
) -> None:
    (tmp_path / "pieces.txt").write_text("a b\nc d\n")
    pieces = ("nodes=4", "topology={kind: file, path: pieces.txt}")
    with pytest.raises(TopologyError, match="has 2 disconnected parts"):
        build(*pieces)
    built = build(*pieces, "topology.allow_disconnected=true")
    built.driver.clock.run_to(built.scenario.duration)
    assert np.count_nonzero(built.driver.versions) == 8  # each knows itself and its one neighbour


def test_synthetic_workload_uses_the_configured_model(
    build: Callable[..., ReplicaSimulation],
) -> None:
    built = build(
        "workload={kind: synthetic, cpu: {model: constant, value: 42}}", "sample_every=500 ms"
    )
    assert built.driver.sample_every == 500 * MILLISECOND
    assert all((series[:, 0] == 42).all() for series in built.plan.series)
    assert all(len(series) >= 12 for series in built.plan.series)


def test_each_trace_row_is_replayed_for_the_configured_interval(
    build: Callable[..., ReplicaSimulation], tmp_path: Path
) -> None:
    rows = "".join(f"{second},{second},0,0,0\n" for second in range(100))
    header = "time_s,cpu_percent,memory_percent,network_bytes_per_second,storage_percent\n"
    (tmp_path / "trace.csv").write_text(header + rows)
    built = build("workload={kind: trace, path: trace.csv, every: 1 s}", "sample_every=500 ms")
    times, values = built.driver.workload.steps(0, 0, 5 * SECOND)
    assert values[:, 0].tolist() == list(range(6))
    assert set(np.diff(times[1:])) == {SECOND}
    assert built.plan.notes
    one_row_per_period = build("workload={kind: trace, path: trace.csv}").plan.series[0]
    assert one_row_per_period[:6, 0].tolist() == list(range(6))


def test_explicit_value_series_replace_the_workload(scenario: MakeScenario) -> None:
    series = [np.arange(node, node + 12.0).reshape(3, 4) for node in range(8)]
    for built in (
        scenario("gossip.strategy=scuttlebutt"),
        scenario("gossip.strategy=scuttlebutt", "workload=none"),
    ):
        twin = build_simulation(built, series)
        assert all(
            (replayed == measured).all()
            for replayed, measured in zip(twin.plan.series, series, strict=True)
        )
        assert twin.plan.notes == [
            "Instead of a workload, nodes replay the values that real agents measured "
            "(at least 3 samples each)."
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
def test_series_of_the_wrong_count_or_shape_are_refused(
    scenario: MakeScenario, series: Series, found: str
) -> None:
    with pytest.raises(SettingError, match=f"series: {found}"):
        build_simulation(scenario(), series)


def test_missing_workload_falls_back_to_the_built_in_models(scenario: MakeScenario) -> None:
    plain, given = (
        build_simulation(scenario(f"workload={workload}")).plan.series
        for workload in ("none", "{kind: synthetic}")
    )
    assert plain is not None and given is not None
    assert all(map(np.array_equal, plain, given))
    with pytest.raises(
        SettingError,
        match=r"^small: there is no built-in model of heat; add a workload section to",
    ):
        build_simulation(scenario("workload=none", "metrics.heat={unit: K, bound: 1}"))


def test_plan_without_a_workload_still_validates_other_settings(scenario: MakeScenario) -> None:
    assert plan_cluster(scenario("workload=none")).series is None
    with pytest.raises(SettingError, match=r"gossip\.fanout"):
        plan_cluster(scenario("workload=none", "gossip.fanout=2", "topology={kind: star}"))


def test_together_setting_aligns_round_phases(build: Callable[..., ReplicaSimulation]) -> None:
    apart, together = (
        build("gossip.strategy=scuttlebutt", f"together={value}").driver
        for value in ("false", "true")
    )
    for driver in (apart, together):
        driver.clock.run_to(3_500_000_000)
    assert len({node.round_due for node in apart.nodes}) == len(apart.nodes)
    assert {node.round_due for node in together.nodes} == {4_000_000_000}

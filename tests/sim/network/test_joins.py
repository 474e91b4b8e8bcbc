"""Joins, starts and healing are quick where lines have room, and kill nobody where they lack it."""

from statistics import fmean

import pytest

import priomon_sim as sim
from priomon_core.config import SECOND
from priomon_sim.runner.building.replicas import build_simulation
from tests.support.watched_fleet import WatchedFleet, group

# An alarm threshold makes each node's identity larger.
AGENTS = {"defaults": "agent", "metrics": {"memory": {"alarm": 99.5}}}
MEASURE = {"every": "2.3 s", "spread_origins": 2}
SATELLITE = {"latency": "300 ms", "loss": "1%", "bandwidth": "512 kbit/s", "upload": "128 kbit/s"}


def run(seed, **settings):
    return sim.run(seed=seed, quiet=True, measure=MEASURE, **AGENTS, **settings)


def headline(result, measure):
    query = "SELECT value FROM headlines WHERE measure = ?"
    (seconds,) = result.db.execute(query, [measure]).fetchone()
    return seconds or float("inf")


def mean_convergence(seeds, **settings):
    times = [run(seed, **settings).summary["convergence_seconds"] for seed in seeds]
    return fmean(seconds or float("inf") for seconds in times)


def two_sites(nodes, bandwidth):
    remote = {"nodes": nodes // 2, "latency": "40 ms", "bandwidth": bandwidth}
    topology = {"kind": "sites", "remote": [remote]}
    return {"nodes": nodes, "topology": topology, "network": {"latency": "1 ms"}}


@pytest.mark.essential
@pytest.mark.parametrize("seed", [1, 2])
def test_site_that_joins_at_once_opens_few_links_across_its_line(seed):
    sites = two_sites(60, "256 kbit/s")
    scenario = sim.load(seed=seed, start="seed", duration="3 s", **AGENTS, **sites)
    driver = build_simulation(scenario).driver
    driver.clock.run_to(3 * SECOND)
    assert sum(peer < 30 for node in driver.nodes[30:] for peer in node.strategy.links) <= 12
    assert fmean(node.replica.roster_size for node in driver.nodes) > 57


@pytest.mark.verify
@pytest.mark.parametrize("seed", [1, 2, 3, 4])
def test_mass_join_on_slow_lines_kills_nobody(seed):
    result = run(
        seed,
        duration="40 s",
        start="seed",
        groups={"first": {"count": 20}, "later": {"count": 30}},
        network={"latency": "20 ms", "bandwidth": "64 kbit/s"},
        faults=[{"kind": "join", "at": "15 s", "nodes": "later"}],
    )
    assert result.summary["detection"]["accused"]["death"] == 0
    assert result.summary["convergence_seconds"] <= 8.5
    assert headline(result, "join time") <= 13


@pytest.mark.verify
@pytest.mark.parametrize("seed", [1, 2])
def test_seed_admits_newcomers_right_after_an_outage(seed):
    faults = [
        {"kind": "partition", "at": "15 s", "lasts": "20 s", "nodes": "node2*"},
        {"kind": "join", "at": "40 s", "nodes": "node05, node06, node07"},
    ]
    settings = {"nodes": 30, "duration": "45 s", "start": "seed", "network": {"latency": "20 ms"}}
    assert headline(run(seed, faults=faults, **settings), "join time") <= 1.5


@pytest.mark.verify
def test_partition_heals_quickly_on_unlimited_lines_despite_loss():
    latency = {"kind": "uniform", "low": "10 ms", "high": "100 ms"}
    settings = {
        "nodes": 60,
        "duration": "55 s",
        "network": {"latency": latency, "loss": "20%"},
        "faults": [{"kind": "partition", "at": "15 s", "lasts": "25 s", "nodes": "40%"}],
    }
    assert fmean(headline(run(seed, **settings), "recovery") for seed in (1, 2)) <= 6


@pytest.mark.verify
@pytest.mark.parametrize("seed", [1, 2])
def test_partition_heals_on_a_slow_line_that_has_never_had_a_queue(seed):
    slow = {"bandwidth": "32 kbit/s"}
    faults = [
        {"kind": "degrade", "at": "25 s", "lasts": "60 s", "site": 1, "conditions": slow},
        {"kind": "partition", "at": "30 s", "lasts": "25 s", "site": 1},
    ]
    result = run(seed, duration="85 s", faults=faults, **two_sites(60, "10 Mbit/s"))
    (lag,) = result.db.execute("SELECT max(lag_p99) FROM sample WHERE t > 75").fetchone()
    assert lag < 10


@pytest.mark.verify
def test_distant_half_of_a_cluster_does_not_slow_its_start():
    groups = {"near": {"count": 50}, "far": {"count": 50, "latency": "300 ms"}}
    assert mean_convergence(range(11, 15), duration="8 s", groups=groups) <= 4.9


@pytest.mark.verify
def test_satellite_fleet_with_a_long_period_starts_in_about_one_round():
    groups = {"core": {"count": 4}, "ships": {"count": 76, **SATELLITE}}
    settings = {"duration": "25 s", "gossip": {"period": "10 s"}, "groups": groups}
    assert mean_convergence(range(11, 15), **settings) <= 13


def test_one_of_two_machines_links_again_within_two_rounds_of_its_restart():
    fleet = WatchedFleet({"a": group(1), "b": group(1, latency="30 ms")}, seconds=10)
    fleet.restart(fleet.members("b"))
    fleet.run(2)
    assert (fleet.parent(0), fleet.parent(1)) in [(1, None), (None, 0)]

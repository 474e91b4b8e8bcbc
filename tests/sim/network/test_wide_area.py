"""Tests of congestion control behind shared lines, over satellites and on asymmetric lines."""

from __future__ import annotations

from pathlib import Path

import pytest

import priomon_sim as sim
from priomon_core.config import SECOND
from priomon_core.events import Died
from priomon_results.stats.quantiles import median
from priomon_sim.invariants.fuzz import wide_area_scenario
from priomon_sim.runner.building.replicas import build_simulation
from tests.support import bare
from tests.support.bare import parse_scenario

AGENTS = {"start": "known", "gossip": {"sealed": True}, "detection": {"detector": "swim"}}


def cluster(**settings):
    return build_simulation(parse_scenario({"duration": "10 min", **AGENTS, **settings})).driver


def run_to(driver, seconds):
    """Run a cluster, check that it declares no node dead, and return the most nodes limited."""
    limited = 0
    while driver.now < seconds * SECOND:
        driver.clock.run_to(driver.now + SECOND)
        limited = max(limited, sum(node.congestion.rate > 0 for node in driver.nodes))
    assert not [event for _, _, event in driver.take_membership_events() if type(event) is Died]
    return limited


def sites(*remote):
    return {"kind": "sites", "remote": list(remote)}


@pytest.mark.verify
def test_two_sites_on_a_slow_line_stay_current_and_report_only_the_real_crash():
    run = sim.run(Path(__file__).parents[3] / "scenarios/two-sites.yaml", quiet=True)
    assert run.summary["detection"]["accused"]["death"] == 0
    assert run.summary["detection"]["seconds"]["t99"]["p50"] < 15
    assert run.lag_seconds["p99"] < 2


@pytest.mark.verify
def test_overloaded_line_between_sites_slows_only_the_links_that_cross_it():
    busy = {"unit": "x", "bound": 0.001, "priority": "low"}
    names = [f"m{number}" for number in range(28)]
    walk = {"model": "random-walk", "deviation": 100}
    driver = cluster(
        nodes=24,
        topology=sites({"nodes": 4, "latency": "20 ms", "bandwidth": "16 kbit/s"}),
        network={"queue": "16 kB"},
        metrics=dict.fromkeys(names, busy),
        workload={"kind": "synthetic", **dict.fromkeys(names, walk)},
    )
    run_to(driver, 60)
    within_site, across, is_reported = [], [], False
    for second in range(61, 141):
        assert run_to(driver, second) == 0
        # Every node publishes once per second, so missing versions are seconds of lag.
        lags = (driver.publications.newest - driver.versions)[driver.slots][:, driver.slots]
        within_site.append(lags[:20, :20].mean())
        across.append(lags[20:, :20].mean())
        is_reported |= any(node.congestion.slow_lines(driver.now) for node in driver.nodes[:20])
    assert max(within_site) < 1
    assert is_reported
    assert 1 < median(across) < 10


@pytest.mark.parametrize(
    ("nodes", "latency", "probe_timeout"),
    [(12, "600 ms", "500 ms"), (2, "750 ms", "2 s"), (2, "750 ms", "500 ms"), (5, "1 s", "500 ms")],
)
def test_long_round_trip_alone_sets_no_rate_limit(nodes, latency, probe_timeout):
    driver = cluster(
        nodes=nodes,
        start="cold",
        network={"latency": latency, "loss": "1%"},
        detection={"detector": "swim", "probe_timeout": probe_timeout},
    )
    assert run_to(driver, 90) == 0
    assert not any(node.congestion.slow_lines(driver.now) for node in driver.nodes)


@pytest.mark.verify
def test_site_behind_a_satellite_sets_no_limit_and_is_soon_no_longer_suspected():
    driver = cluster(nodes=12, topology=sites({"nodes": 3, "latency": "750 ms"}))
    assert run_to(driver, 60) == 0
    driver.clock.run_to(120 * SECOND)
    assert driver.take_membership_events() == []
    assert not any(node.congestion.controller.has_congested_paths() for node in driver.nodes)


def test_rate_limit_ends_when_a_longer_route_turns_out_to_be_the_cause():
    conditions = {"latency": "750 ms"}
    fault = {"kind": "degrade", "at": "20 s", "lasts": "9 min", "nodes": "1"}
    driver = cluster(
        nodes=5,
        network={"latency": "20 ms", "loss": "10%"},
        faults=[fault | {"conditions": conditions}],
    )
    driver.clock.run_to(150 * SECOND)
    driver.take_membership_events()
    assert run_to(driver, 210) == 0


@pytest.mark.verify
def test_faster_downlinks_do_not_delay_updates():
    def delivered_in_time(downlink):
        uplinks = {"from": "node*", "to": "*", "bandwidth": "8 kbit/s"}
        network = {"latency": "20 ms", "bandwidth": downlink, "queue": "32 kB", "links": [uplinks]}
        measure = {"after": "40 s", "every": "4.9 s", "spread_origins": 16}
        run = sim.run(
            nodes=50, duration="120 s", network=network, measure=measure, quiet=True, **AGENTS
        )
        assert run.summary["detection"]["accused"]["death"] == 0
        return run.delivery["rate"]

    assert delivered_in_time("1 Mbit/s") > delivered_in_time("8 kbit/s") - 0.05


@pytest.mark.verify
def test_leaf_keeps_its_rate_limit_while_it_uses_much_of_its_line():
    slow = {"bandwidth": "4 kbit/s", "queue": "4 kB"}
    links = [{"from": "node17", "to": "*", **slow}, {"from": "*", "to": "node17", **slow}]
    driver = cluster(nodes=40, network={"latency": "20 ms", "links": links})
    leaf = driver.nodes[driver.generations.names.index("node17")]
    for second in range(60, 240, 5):
        run_to(driver, second)
        assert leaf.congestion.rate > 0


@pytest.mark.verify
@pytest.mark.parametrize(
    "seed",
    [
        6,  # one node has seen only one slow path
        161,  # one node knows of the queues only by hearsay
    ],
)
def test_no_node_is_declared_dead_while_the_lines_of_five_sites_fill_up(seed):
    run_to(build_simulation(parse_scenario(wide_area_scenario(seed))).driver, 25)


@pytest.mark.parametrize(
    ("settings", "sentence"),
    [
        (
            {"topology": sites({"nodes": 2, "bandwidth": "1 Mbit/s", "upload": "64 kbit/s"})},
            "The narrowest line, from node3 to node0, has 64 kbit/s.",
        ),
        (
            {"network": {"links": [{"from": "node2", "to": "*", "bandwidth": "1 Mbit/s"}]}},
            "The narrowest line, the uplink of node2, has 1 Mbit/s.",
        ),
    ],
)
def test_summary_names_the_narrowest_line_and_mentions_false_deaths(settings, sentence):
    text = " ".join(str(bare.run(nodes=5, duration=5, quiet=True, **AGENTS, **settings)).split())
    assert sentence in text
    assert "No running, reachable node was declared dead." in text


def test_sites_must_leave_a_node_for_the_main_site():
    with pytest.raises(ValueError, match="found 5 remote nodes, expected at most 4 of 5"):
        cluster(nodes=5, topology=sites({"nodes": 3}, {"nodes": 2}))

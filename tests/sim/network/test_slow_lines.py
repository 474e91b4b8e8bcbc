"""Tests that clusters on slow lines declare no node dead, and send critical updates first."""

from __future__ import annotations

import pytest

import priomon_sim as sim
from priomon_core.config import SECOND
from priomon_core.congestion.timeouts import note_slow_suspect
from priomon_sim.runner.building.replicas import build_simulation
from tests.support.bare import parse_scenario

AGENTS = {"gossip": {"sealed": True}, "detection": {"detector": "swim"}}
SLOW = {"bandwidth": "4 kbit/s", "queue": "4 kB"}


def cluster(**settings):
    return build_simulation(
        parse_scenario({"duration": "10 min", "start": "known", **AGENTS, **settings})
    ).driver


def deaths(driver):
    return [
        event for _, _, event in driver.take_membership_events() if type(event).__name__ == "Died"
    ]


@pytest.mark.verify
@pytest.mark.parametrize("strategy", ["tree", "scuttlebutt"])
def test_cold_start_on_slow_links_converges_without_false_deaths(strategy):
    network = {"latency": "20 ms", "bandwidth": "8 kbit/s", "queue": "4 kB"}
    driver = cluster(
        nodes=30, start="cold", network=network, gossip={"sealed": True, "strategy": strategy}
    )
    driver.clock.run_to(90 * SECOND)
    dropped, sent = driver.links.lost["queue"], driver.links.sent
    driver.clock.run_to(120 * SECOND)
    assert not deaths(driver)
    assert {node.replica.roster_size for node in driver.nodes} == {30}
    assert driver.links.lost["queue"] - dropped < 0.05 * (driver.links.sent - sent)


@pytest.mark.parametrize(
    ("seed", "nodes", "latency", "queue"),
    [
        (750, 16, "100 ms", "4 kB"),  # gossip does not tell every node that the suspect is slow
        (754, 16, "100 ms", "4 kB"),  # its queue holds requests, and hardly any answers
        (65, 16, "100 ms", "8 kB"),
        (6, 12, "2 ms", "8 kB"),  # the refutation takes 20 s
    ],
)
def test_one_slow_node_is_not_declared_dead_in_a_cold_start(seed, nodes, latency, queue):
    conditions = {**SLOW, "latency": latency, "queue": queue}
    fault = {"kind": "degrade", "at": "1 ms", "lasts": "1 min", "nodes": "1"}
    driver = cluster(
        seed=seed,
        nodes=nodes,
        start="cold",
        workload={"kind": "synthetic"},
        network={"latency": latency},
        faults=[{**fault, "conditions": conditions}],
    )
    driver.clock.run_to(25 * SECOND)
    assert not deaths(driver)


def test_nodes_on_slow_links_become_tree_leaves_and_peers_know_they_are_slow():
    names = ["node00", "node17"]  # the first has the smallest key, so it would be the root
    links = [{"from": a, "to": b, **SLOW} for name in names for a, b in ((name, "*"), ("*", name))]
    driver = cluster(nodes=40, network={"latency": "20 ms", "links": links})
    driver.clock.run_to(100 * SECOND)
    slow = [driver.nodes[driver.generations.names.index(name)] for name in names]
    assert not deaths(driver)
    assert [len(node.strategy.links) for node in slow] == [1, 1]
    assert [node for node in driver.nodes if node.congestion.rate] == sorted(
        slow, key=driver.nodes.index
    )
    informed = [
        node
        for node in driver.nodes
        if node.congestion.slow_lines(driver.now).keys() == {each.replica.key for each in slow}
    ]
    assert len(informed) >= 38


def test_random_loss_sets_no_rate_limit():
    driver = cluster(
        nodes=30,
        network={"latency": {"kind": "uniform", "low": "10 ms", "high": "100 ms"}, "loss": "20 %"},
    )
    for second in range(1, 40):
        driver.clock.run_to(second * SECOND)
        assert not any(node.congestion.rate for node in driver.nodes)


def test_fast_node_promptly_corrects_a_false_report_that_its_link_is_slow():
    driver = cluster(nodes=12, network={"latency": "20 ms"})
    driver.clock.run_to(20 * SECOND)
    guesser, subject = driver.nodes[:2]
    note_slow_suspect(guesser.congestion.controller, subject.replica.key, driver.now)
    assert guesser.congestion.controller.reports.has_hearsay()
    driver.clock.run_to(30 * SECOND)  # an undenied guess would last 40 s
    assert not any(node.congestion.controller.reports.has_hearsay() for node in driver.nodes)


@pytest.mark.verify
def test_rate_limits_are_lifted_after_an_overload_ends():
    fault = {"kind": "degrade", "at": "10 s", "lasts": "40 s", "nodes": "all", "conditions": SLOW}
    driver = cluster(nodes=20, network={"latency": "20 ms"}, faults=[fault])
    driver.clock.run_to(45 * SECOND)
    assert any(node.congestion.rate for node in driver.nodes)
    driver.clock.run_to(400 * SECOND)
    assert not deaths(driver)
    assert not any(node.congestion.rate for node in driver.nodes)


@pytest.mark.verify
def test_critical_updates_arrive_before_low_priority_ones_on_slow_links():
    run = sim.run(
        nodes=60,
        duration="100 s",
        start="known",
        network={"latency": "20 ms", "bandwidth": "8 kbit/s", "queue": "4 kB"},
        metrics={
            "cpu": {"enabled": False},
            "network": {"enabled": False},
            "memory": {"bound": 1, "priority": "critical", "silence": "5 min"},
            "storage": {"bound": 1, "priority": "low", "filter": "bounded"},
        },
        workload={
            "kind": "synthetic",
            "memory": {"model": "random-walk", "deviation": 0.15},
            "storage": {"model": "random-walk", "deviation": 3},
        },
        measure={"after": "50 s"},
        quiet=True,
        **AGENTS,
    )
    times = run.dissemination_seconds_by_class
    assert 1.5 * times["critical"]["t50"] < times["low"]["t50"]


@pytest.mark.verify
def test_copies_of_critical_updates_do_not_keep_a_short_queue_full():
    driver = cluster(
        seed=1,
        nodes=50,
        network={"latency": "20 ms", "bandwidth": "32 kbit/s", "queue": "2 kB"},
        metrics={
            "cpu": {"enabled": False},
            "network": {"enabled": False},
            "memory": {"bound": 1, "priority": "critical"},
            "storage": {"bound": 1, "priority": "low", "filter": "bounded"},
        },
        workload={
            "kind": "synthetic",
            "memory": {"model": "random-walk", "deviation": 0.2},
            "storage": {"model": "random-walk", "deviation": 1},
        },
    )
    driver.clock.run_to(120 * SECOND)
    assert driver.links.lost["queue"] < 0.05 * driver.links.sent  # 12% if the copies never pause

"""Jitter is not taken for loss, and bursts of loss are not taken for a firewall."""

import pytest

import priomon_sim as sim


@pytest.mark.parametrize("seed", [1, pytest.param(2, marks=pytest.mark.verify)])
def test_jitter_causes_no_copies_once_the_tree_has_formed(seed):
    purposes = sim.run(
        nodes=20,
        seed=seed,
        duration="200 s",
        defaults="agent",
        network={"latency": {"kind": "uniform", "low": "10 ms", "high": "100 ms"}},
        measure={"after": "150 s", "every": "49 s"},
        quiet=True,
    ).summary["traffic_by_purpose"]
    rates = {purpose: each["bytes_per_second"] for purpose, each in purposes.items()}
    assert "copies of high updates" not in rates
    assert rates.get("resends", 0) < 0.002 * sum(rates.values())


@pytest.mark.parametrize("seed", [1, pytest.param(2, marks=pytest.mark.verify)])
def test_few_nodes_take_bursts_for_a_firewall(seed):
    bursts = {"kind": "bursts", "lasts": "3 s", "apart": "100 s", "of": "link"}
    imagined = sim.run(
        nodes=40,
        seed=seed,
        duration="80 s",
        start="known",
        defaults="agent",
        network={"latency": "20 ms", "loss": bursts},
        measure={"after": "20 s", "every": "29 s", "spread_origins": 1},
        quiet=True,
    ).summary["imagined_firewalls"]
    assert imagined is None or imagined["nodes"] <= 4

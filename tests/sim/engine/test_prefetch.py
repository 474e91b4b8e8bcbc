"""Prefetching, which must work for any kind of node and leave the run unchanged."""

import pytest

from priomon_sim.engine import driver
from priomon_sim.runner.build import build_simulation

RESTART = "faults=[{kind: crash, at: 2 s, nodes: node3, back_after: 1 s}]"


@pytest.mark.parametrize(
    "settings",
    [
        ("gossip.strategy=tree", "detection.detector=swim", RESTART),
        ("gossip.strategy=tree", "detection.detector=phi"),
        ("gossip.strategy=scuttlebutt", "detection.detector=none"),
    ],
)
def test_prefetching_does_not_change_a_run(scenario, monkeypatch, settings):
    def run():
        built = build_simulation(scenario("nodes=20", "network.loss=20%", *settings))
        built.driver.clock.run_to(built.scenario.duration)
        return built.driver.traffic.trace_hash(), built.driver.versions.tolist()

    expected = run()
    monkeypatch.setattr(driver, "MIN_PREFETCHED_NODES", 0)
    monkeypatch.setattr(driver, "IS_COMPILED", True)  # plain Python then checks every attribute
    assert run() == expected

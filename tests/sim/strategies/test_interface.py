"""What a node expects from each built-in strategy that can repair a replica."""

import pytest

from priomon_core.config import SECOND
from priomon_sim.runner.building.replicas import build_simulation


@pytest.mark.parametrize("strategy", ["tree", "rumor", "scuttlebutt"])
@pytest.mark.parametrize("method", ["greet", "request"])
def test_greeting_or_request_goes_to_the_given_peer(scenario, strategy, method):
    driver = build_simulation(scenario(f"gossip.strategy={strategy}")).driver
    driver.clock.run_to(5 * SECOND)
    node = driver.nodes[0]
    if method == "greet":
        node.strategy.greet(3, driver.now)
    else:
        node.strategy.request([driver.slots[5]], 3, driver.nodes[3].replica.key, driver.now)
    assert {peer for peer, _ in node.outbox} == {3}

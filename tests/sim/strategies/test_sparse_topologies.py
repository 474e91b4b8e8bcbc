"""The tree on topologies whose hubs have more neighbours than they accept links."""

import pytest

import priomon_sim as sim


@pytest.mark.verify
@pytest.mark.parametrize("seed", [1, 2, 3, 13, 15])
def test_updates_cross_between_trees_that_cannot_link(seed):
    topology = {"kind": "barabasi-albert", "attach": 1}
    run = sim.run(nodes=30, duration="60 s", seed=seed, topology=topology, quiet=True)
    assert run.delivery["rate"] > 0.99

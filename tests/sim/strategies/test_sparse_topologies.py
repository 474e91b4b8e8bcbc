"""The tree on topologies whose hubs have more neighbours than they accept links."""

import networkx as nx
import pytest

import priomon_sim as sim


@pytest.mark.verify
@pytest.mark.parametrize("loss", ["0%", "20%"])
@pytest.mark.parametrize("seed", [1, 2, 3, 13, 15])
def test_updates_cross_between_trees_that_cannot_link(seed, loss):
    topology = {"kind": "barabasi-albert", "attach": 1}
    run = sim.run(
        nodes=30, duration="60 s", seed=seed, topology=topology, network={"loss": loss}, quiet=True
    )
    assert run.delivery["rate"] > 0.99


@pytest.mark.parametrize("start", ["known", "cold"])
@pytest.mark.parametrize(
    "seed", [2, *(pytest.param(n, marks=pytest.mark.verify) for n in (1, 3, 4))]
)
def test_hierarchy_forms_one_tree_under_loss(seed, start):
    summary = sim.run(
        topology=nx.balanced_tree(6, 2),
        duration="40 s",
        seed=seed,
        start=start,
        defaults="agent",
        network={"loss": "20%", "latency": "50 ms"},
        measure={"after": "20 s", "every": "9.7 s"},
        quiet=True,
    ).summary
    assert summary["tree"]["roots"] == 1
    assert summary["delivery"]["rate"] >= 0.97

"""The tree on topologies whose hubs have more neighbours than they accept links."""

from statistics import fmean

import networkx as nx
import pytest

import priomon_sim as sim
from tests.support import bare


def measure_delivery(seed, loss):
    topology = {"kind": "barabasi-albert", "attach": 1}
    run = bare.run(
        nodes=30, duration="60 s", seed=seed, topology=topology, network={"loss": loss}, quiet=True
    )
    return run.delivery["rate"]


@pytest.mark.verify
@pytest.mark.parametrize("seed", [1, 2, 3, 13, 15])
def test_updates_cross_between_trees_that_cannot_link(seed):
    assert measure_delivery(seed, "0%") > 0.99


@pytest.mark.verify
def test_updates_cross_between_trees_that_cannot_link_under_loss():
    """In about 2% of the runs, lost offers keep some nodes unknown for half a minute."""
    rates = [measure_delivery(seed, "20%") for seed in range(1, 21)]
    assert fmean(rates) > 0.99, rates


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

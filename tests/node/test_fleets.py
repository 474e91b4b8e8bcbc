"""Runs a few random fleets. `python -m tests.support.fleets` runs many more."""

import pytest

from priomon_core.config import GossipSettings
from priomon_core.metrics import SWAP
from priomon_node.cluster.views import describe_nodes
from tests.support.fleets import CALM, Fleet, check_fleet
from tests.support.virtual_cluster import VirtualCluster, VirtualLoop

pytestmark = pytest.mark.verify


@pytest.mark.parametrize("seed", range(1, 13))
def test_all_machines_agree_after_random_faults(seed: int) -> None:
    assert check_fleet(seed) == ""


def test_disagreement_in_a_fleet_is_detected(virtual_loop: VirtualLoop) -> None:
    fleet = Fleet(virtual_loop, 2)
    fleet.cut = lambda source, target: True
    fleet.change("n1")
    fleet.wait(CALM)
    assert fleet.disagreement()


@pytest.mark.parametrize("generation", range(1, 5))
def test_alarms_reach_metered_agents_soon_after_all_agents_start_together(
    virtual_loop: VirtualLoop, generation: int
) -> None:
    cluster = VirtualCluster(virtual_loop, gossip=GossipSettings())
    names = [f"n{number}" for number in range(20)]
    cluster.values.default_factory = lambda: (10.0,)
    cluster.start(*names, generation=generation, metrics=[SWAP], budget=10_000_000)
    cluster.wait(30.0)
    spent = {name: agent.interface_bytes for name, agent in cluster.agents.items()}
    for name in ("n0", "n7", "n19"):
        cluster.values[name] = (95.0,)

        def swap(agent: str, name: str = name) -> float:
            value: float = describe_nodes(cluster.agents[agent], name)[0]["metrics"]["swap"][
                "value"
            ]
            return value

        cluster.until(lambda: min(map(swap, names)) > 90, 3.0)
    assert (
        max(agent.interface_bytes - spent[name] for name, agent in cluster.agents.items()) < 5_000
    )

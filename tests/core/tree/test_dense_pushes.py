"""Trees that use the dense format. `LossyNetwork` checks every version and value that is stored."""

import pytest

from priomon_core.config import SECOND, GossipSettings
from priomon_core.state.description import THIS_RELEASE, UNKNOWN_RELEASE, Release
from priomon_core.tree import Tree
from tests.support.lossy_network import LossyNetwork

EARLIER = (UNKNOWN_RELEASE, Release("0.2.0", 1, 2), Release("0.5.0", 1, 3))


def settled(releases, seed=1, **settings):
    network = LossyNetwork(0, Tree, GossipSettings(**settings), seed)
    for number, release in enumerate(releases):
        network.start(f"n{number}", release=release)
    network.run(10)
    return network


@pytest.mark.verify
@pytest.mark.parametrize("seed", range(4))
def test_nodes_store_only_what_was_published(seed):
    """Datagrams are lost, duplicated and up to 12 s late, while nodes restart and join."""
    network = settled([THIS_RELEASE] * 6 + [EARLIER[seed % 3]] * (seed % 2), seed, repair=3)
    random = network.random
    network.loss = 0.2
    network.delay = lambda *_: random.randrange(12 * SECOND if random.random() < 0.2 else 10**8)
    for second in range(2, 60):
        network.rough = second % 10 < 3
        if second % 20 == 0:
            network.start(f"n{random.randrange(9)}", generation=second)
        for member in network.living():
            for _ in range(random.choice((0, 1, 1, 2, 8))):
                network.publish(member, [random.randrange(4)])
        network.run(1)
    network.seconds_to_converge(200)
    assert network.dense["read"] and network.dense["unreadable"]


@pytest.mark.parametrize("release", EARLIER)
@pytest.mark.parametrize("old", range(4))
def test_earlier_release_gets_pushes_that_it_can_read(release, old):
    network = settled([release if each == old else THIS_RELEASE for each in range(4)], repair=1000)
    for _ in range(3):
        for member in network.living():
            network.publish(member, [0])
        network.seconds_to_converge(4)


@pytest.mark.parametrize("missed", [8, 5000])
def test_link_recovers_if_a_neighbour_is_too_far_behind(missed):
    network = settled([THIS_RELEASE] * 2, repair=1000)
    sender, _ = network.living()
    for _ in range(missed):
        network.publish(sender, [1])
    sender.node.strategy.assume_synchronized()
    for _ in range(3):
        network.publish(sender, [0])
        network.run(1)
    network.seconds_to_converge(2)
    assert network.dense["unreadable"]

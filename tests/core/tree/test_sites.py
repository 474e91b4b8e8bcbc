"""The tree joins sites by as few links as possible."""

from statistics import mode
from unittest.mock import Mock

import pytest

from priomon_core.config import SECOND, GossipSettings
from priomon_core.tree import Tree
from tests.support.core_cluster import seeds
from tests.support.lossy_network import CODEC, LossyNetwork

MILLISECOND = SECOND // 1000


def network_of_sites(sizes, seed, loss=0.0):
    """Return a network whose sites are 20 ms apart, and the site of each address."""
    network = LossyNetwork(sum(sizes), Tree, GossipSettings(), seed, loss)
    sites = [site for site, size in enumerate(sizes) for _ in range(size)]
    site_of = dict(zip(network.nodes, sites, strict=True))
    network.delay = lambda a, b: MILLISECOND if site_of[a] == site_of[b] else 20 * MILLISECOND
    return network, site_of


def links(network):
    return {
        frozenset((address, peer))
        for address, member in network.nodes.items()
        for peer in member.node.strategy.links
        if member.alive
    }


def crossings(network, site_of):
    return {frozenset((a, b)) for a, b in links(network) if site_of[a] != site_of[b]}


def run_busy(network, seconds):
    for _ in range(seconds):
        network.publish(network.living()[0], [0])
        network.run(1)


@pytest.mark.parametrize("seed", seeds(3))
@pytest.mark.parametrize(("sizes", "loss"), [((8, 8), 0.0), ((8, 8), 0.2), ((8, 4, 4), 0.0)])
def test_each_site_has_one_link_towards_the_root(sizes, loss, seed):
    network, site_of = network_of_sites(sizes, seed, loss)
    counts = []
    for _ in range(120 if loss else 90):  # under loss, a gateway may need several attempts
        run_busy(network, 1)
        counts.append(len(crossings(network, site_of)))
    assert counts[0] >= len(sizes)
    # A node that misses several pulses takes any parent at first, so the count may rise briefly.
    assert mode(counts[-60:]) == len(sizes) - 1
    network.seconds_to_converge(10)


def test_sites_are_joined_by_one_link_again_after_its_ends_crash():
    network, site_of = network_of_sites((8, 8), seed=1)
    run_busy(network, 30)
    (ends,) = crossings(network, site_of)
    for end in ends:
        network.nodes[end].alive = False
    run_busy(network, 60)
    assert len(crossings(network, site_of)) == 1
    assert len(links(network)) == len(network.living()) - 1


def test_last_gateway_keeps_its_parent_and_searches_less_and_less():
    network, site_of = network_of_sites((6, 6), seed=1)
    network.run(60)
    settled = crossings(network, site_of)
    summaries = []
    for _ in range(3):
        network.sent.clear()
        network.run(150)
        summaries.append(sum(kind == "Summary" for kind, _ in network.sent))
    assert crossings(network, site_of) == settled
    assert summaries[0] > summaries[2]


def test_last_gateway_announces_its_true_distance_between_searches(monkeypatch):
    network, _ = network_of_sites((4, 4), seed=1)
    network.run(100)
    codec = Mock(wraps=CODEC)
    monkeypatch.setattr("tests.support.lossy_network.CODEC", codec)
    is_true = []
    for _ in range(60):
        codec.reset_mock()
        run_busy(network, 1)
        pulses = [getattr(call.args[0], "pulse", None) for call in codec.encode.call_args_list]
        is_true.append(max(pulse.hops for pulse in pulses if pulse) < len(network.nodes))
    assert mode(is_true)

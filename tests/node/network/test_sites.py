from random import Random

import pytest

from priomon_node.network.round_trips import PathProbes
from priomon_node.network.sites import MeasuredNetwork


def measure(positions, sources=None, local_ms=0.3):
    """Return the network of machines on a line, whose round trips have one outlier."""

    def probe(a, b):
        round_trip = abs(positions[a] - positions[b]) or local_ms
        return PathProbes([500, *[round_trip] * 9], 100, 19)

    return MeasuredNetwork(
        {a: {b: probe(a, b) for b in positions if a != b} for a in sources or positions}
    )


@pytest.mark.parametrize("local_ms", [0.05, 10])
@pytest.mark.parametrize("sources", ["abcdef", "ab", "a"])
def test_sites_are_found_even_if_only_some_machines_probe(sources, local_ms):
    network = measure({"a": 0, "b": 0, "c": 0, "d": 40, "e": 40, "f": 100}, sources, local_ms)
    assert ["".join(site) for site in network.sites] == ["abc", "de", "f"]
    round_trips = [[network.round_trip_ms(a, b) for b in network.sites] for a in network.sites]
    assert round_trips == [[local_ms, 40, 100], [40, local_ms, 60], [100, 60, local_ms]]
    assert network.jitter() == 0


def test_loss_of_round_trips_is_split_between_the_directions():
    network = measure({"a": 0, "b": 0, "c": 40})
    assert network.mean_loss() == pytest.approx(0.1)
    assert network.has_uniform_loss()


def test_machines_a_few_milliseconds_apart_share_a_site():
    assert measure({"a": 0, "b": 0, "c": 4}).sites == [["a", "b", "c"]]


def test_site_with_slow_links_tolerates_larger_differences():
    assert measure({"a": 0, "b": 0, "c": 35}, local_ms=20).sites == [["a", "b", "c"]]


@pytest.mark.parametrize(("lost", "is_uniform"), [(26, True), (70, False)])
def test_loss_differs_between_sites_only_beyond_chance(lost, is_uniform):
    paths = {"b": PathProbes([1], 100, 20), "c": PathProbes([40], 100, lost)}
    assert MeasuredNetwork({"a": paths}).has_uniform_loss() == is_uniform


def probe_lan(count, loss, seed):
    """Return a LAN after 200 probes from each machine. `loss` takes two names, and is one-way."""
    random, names, probes = Random(seed), "abcdefghijklmnopqrst"[:count], 200 // (count - 1)

    def probe(a, b):
        lost = sum(random.random() > (1 - loss(a, b)) ** 2 for _ in range(probes))
        return PathProbes([1], probes, lost)

    return MeasuredNetwork({a: {b: probe(a, b) for b in names if a != b} for a in names})


@pytest.mark.parametrize(
    ("count", "loss", "sites"),
    [
        (5, lambda *pair: 0.25 * ("e" in pair), "abcd e"),
        (3, lambda *pair: 0.25 * ("a" in pair), "a bc"),
        (10, lambda *pair: 0.25 if "a" in pair else 0.05, "a bcdefghij"),
        (6, lambda *pair: 0.5 * ("a" in pair) + 0.1 * ("b" in pair), "a b cdef"),
        (6, lambda a, b: 0.25 * ((a < "d") != (b < "d")), "abc def"),
        (5, lambda a, b: 0.25 * ({a, b} == {"a", "b"}), "ab cde"),
        (5, lambda a, b: 0.01, "abcde"),
        (20, lambda a, b: 0.2, "abcdefghijklmnopqrst"),
    ],
    ids=["host", "three", "lossy LAN", "two hosts", "uplink", "pair", "rare loss", "equal loss"],
)
def test_machines_whose_loss_differs_beyond_chance_get_their_own_site(count, loss, sites):
    for seed in range(5):
        network = probe_lan(count, loss, seed)
        assert sorted(map("".join, network.sites)) == sites.split()
        assert network.has_uniform_loss() == (len(network.sites) == 1)


def test_trivial_difference_in_loss_divides_no_site():
    paths = {"b": PathProbes([1], 100_000, 0), "c": PathProbes([1], 100_000, 500)}
    assert len(MeasuredNetwork({"a": paths}).sites) == 1

"""Clusters start from one seed, heal soon after a partition, and let removed nodes go."""

import pytest

import priomon_sim as sim
from priomon_core.config import SECOND
from priomon_core.errors import PriomonError
from priomon_core.events import Died
from priomon_sim.runner.building.replicas import build_simulation, plan_cluster
from tests.support import bare

LATENCY = {"kind": "uniform", "low": "10 ms", "high": "100 ms"}
BASE = {"start": "seed", "duration": "100 s", "detection": {"detector": "swim"}}


def build(**settings):
    return build_simulation(bare.load(**BASE | settings)).driver


def run_to(driver, seconds):
    """Advance the time, and return how many live nodes the worst informed node knows."""
    driver.clock.run_to(round(seconds * SECOND))
    return min(node.replica.roster_size for node in driver.nodes)


def test_nodes_have_only_the_seeds_address_also_if_they_join_later():
    join = {"kind": "join", "at": "3 s", "nodes": "node0"}
    driver = build(nodes=5, network={"latency": "5 ms"}, faults=[join])
    late, seed, other = map(driver.generations.names.index, ["node0", "node1", "node2"])
    assert [list(driver.nodes[index].peers) for index in (seed, other)] == [[], [seed]]
    run_to(driver, 3.001)
    assert list(driver.nodes[late].peers) == [seed]
    assert set(driver.nodes[other].peers) == set(range(5)) - {late, other}
    assert run_to(driver, 4) == 5
    assert {len(node.peers) for node in driver.nodes} == {4}


@pytest.mark.parametrize(
    ("shops", "seed"),
    [
        ({}, "shops-0"),
        ({"reaches": "office"}, "office-0"),
        ({"nat": "each"}, "office-0"),
        ({"data": "1 GB/month"}, "office-0"),
    ],
)
def test_seed_is_a_node_that_all_can_contact(shops, seed):
    groups = {"shops": {"count": 2} | shops, "office": {"count": 3}}
    plan = plan_cluster(sim.load(**BASE, groups=groups))
    assert plan.names[plan.seed_node] == seed
    assert any(note.endswith(f"the seed {seed}") for note in plan.notes)


@pytest.mark.parametrize(
    ("settings", "advice"),
    [
        ({"nodes": 6, "topology": {"kind": "ring"}}, "kind: complete"),
        (
            {
                "groups": {"shops": {"count": 2, "reaches": "office"}, "office": {"count": 1}},
                "faults": [{"kind": "join", "at": "1 s", "nodes": "office"}],
            },
            "no node that runs from the start",
        ),
    ],
)
def test_scenario_without_a_possible_seed_is_refused(settings, advice):
    with pytest.raises(PriomonError, match=advice):
        build(**settings)


@pytest.mark.parametrize(("start", "seconds"), [("seed", 4), ("cold", 2.8)])
def test_lossy_cluster_converges_soon_and_spares_its_seed(start, seconds):
    driver = build(nodes=100, start=start, network={"latency": LATENCY, "loss": "20%"})
    assert run_to(driver, seconds) == 100
    assert max(driver.traffic.bytes_sent) < 200_000


def test_start_through_one_seed_on_slow_lines_causes_no_death():
    network = {"latency": LATENCY, "bandwidth": "32 kbit/s", "queue": "16 kB"}
    driver = build(nodes=30, network=network, gossip={"sealed": True})
    assert run_to(driver, 35) == 30
    assert not [event for *_, event in driver.take_membership_events() if isinstance(event, Died)]


@pytest.mark.verify
def test_large_cluster_heals_within_ten_seconds():
    cut = {"kind": "partition", "at": "10 s", "lasts": "30 s", "nodes": "50%"}
    driver = build(nodes=160, start="known", network={"latency": LATENCY}, faults=[cut])
    assert run_to(driver, 40) == 80
    assert run_to(driver, 50) == 160


@pytest.mark.parametrize(("removed", "low", "high"), [(True, 0.7, 1.3), (False, 2, 20)])
def test_traffic_returns_to_normal_only_if_the_nodes_were_removed(removed, low, high):
    driver = build(
        groups={"servers": {"count": 3}, "guests": {"count": 20}},
        faults=[
            {"kind": "join", "at": "40 s", "nodes": "guests"},
            {"kind": "leave", "at": "45 s", "nodes": "guests", "removed": removed},
        ],
    )
    sent = []
    for seconds in 10, 39, 70, 99:
        run_to(driver, seconds)
        sent.append(sum(driver.traffic.bytes_sent))
    assert low < (sent[3] - sent[2]) / (sent[1] - sent[0]) < high


@pytest.mark.parametrize("name", ["node1", "node0"], ids=["guest", "seed"])
def test_removed_node_can_return(name):
    leave = {"kind": "leave", "at": "5 s", "nodes": name, "removed": True, "back_after": "20 s"}
    driver = build(nodes=4, faults=[leave])
    assert run_to(driver, 24) == 3
    assert run_to(driver, 35) == 4


def test_server_hears_every_goodbye_of_many_guests_that_leave_together():
    leave = {"kind": "leave", "at": "1 s", "nodes": "guests", "removed": True}
    groups = {"server": {"count": 1}, "guests": {"count": 45}}
    driver = build(start="known", groups=groups, faults=[leave])
    assert run_to(driver, 1.5) == 1

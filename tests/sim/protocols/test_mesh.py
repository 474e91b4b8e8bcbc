"""GossipSub and HyParView keep their links to healthy peers, and drop the others."""

import pytest

from priomon_sim.protocols import GossipSub, HyParView
from tests.support.library_runs import run


class Counting:
    def begin(self, peers):
        self.count_event("expired", sum(age >= self.timeout_rounds for age in self.links.values()))
        super().begin(peers)


class CountingGossipSub(Counting, GossipSub):
    pass


class CountingHyParView(Counting, HyParView):
    pass


@pytest.mark.parametrize("protocol", [CountingGossipSub, CountingHyParView])
@pytest.mark.parametrize(("payload", "interval"), [("100 kB", 60), ("1 kB", 0.02)])
def test_link_does_not_expire_behind_a_long_transfer(protocol, payload, interval):
    parameters = {"reliable": True, "payload": payload, "interval": interval}
    result = run(protocol, parameters, nodes=3, duration=15, network={"bandwidth": "100 kbit/s"})
    assert result.custom_measures["expired"]["total"] == 0


@pytest.mark.parametrize("protocol", [GossipSub, HyParView])
@pytest.mark.parametrize("reliable", [False, True])
def test_broken_connection_ends_a_link_at_once(protocol, reliable):
    faults = [{"kind": "crash", "at": 6, "nodes": "node1"}]
    result = run(protocol, {"reliable": reliable}, nodes=8, duration=6.05, faults=faults)
    assert any(1 in node.links for node in result.state.values()) != reliable


def test_link_to_a_paused_peer_still_expires():
    faults = [{"kind": "pause", "at": 6, "lasts": 9, "nodes": "node1"}]
    parameters = {"reliable": True, "payload": "5 kB", "d_low": 0}
    network = {"bandwidth": "1 Mbit/s"}
    result = run(GossipSub, parameters, nodes=3, duration=11, faults=faults, network=network)
    assert set(result.state[0].links) == {2}


def test_hyparview_replaces_broken_links_without_waiting_for_a_round():
    faults = [{"kind": "crash", "at": 8.1, "nodes": "70%"}]
    settings = {"nodes": 30, "duration": 8.9, "together": True, "faults": faults}
    state = run(HyParView, {"reliable": True, "start": 99}, **settings).state
    assert all(len(node.links.keys() & state.keys()) >= 2 for node in state.values())


class Outsider(HyParView):
    """Nodes 0 to 2 start as a triangle. Node 3 has no link, and knows only node 0."""

    def join_through(self, contacts):
        if self.me == 3:
            self.passive.add(0)
        else:
            self.links.update(dict.fromkeys({0, 1, 2} - {self.me}, 0))


def test_hyparview_accepts_a_node_without_links_although_all_views_are_full():
    parameters = {"active_size": 2, "rejoin": False, "join_time": 0}
    nodes = run(Outsider, parameters, nodes=4, duration=1.5, together=True).state
    assert nodes[3].links
    assert all(len(node.links) <= 2 for node in nodes.values())

"""Faults do what their names say."""

import networkx as nx
import pytest

import priomon_sim as sim
from priomon_sim.faults.actions import change_links
from priomon_sim.planning.plan import create_plan

CHAIN = {"graph": nx.path_graph(["a", "gateway", "b"]), "role": "underlay"}
OUTAGES = {
    "crash": {"kind": "crash", "back_after": 4},
    "partition": {"kind": "partition", "lasts": 4},
    "total loss": {"kind": "degrade", "lasts": 4, "conditions": {"loss": "100%"}},
}


class Ping(sim.Protocol):
    has_replica = False

    def begin(self, peers):
        if self.me == 0:
            self.send(2, None, 8)

    def received(self, peer, message):
        self.count_event("arrived")


@pytest.mark.parametrize("outage", OUTAGES)
def test_router_forwards_nothing_during_its_outage(outage):
    fault = OUTAGES[outage] | {"at": 3, "nodes": "gateway"}
    run = sim.run(topology=CHAIN, duration=10, gossip={"strategy": Ping}, faults=[fault])
    assert run.custom_measures["arrived"]["total"] == 10 - 4


@pytest.mark.parametrize("outage", OUTAGES)
def test_real_agents_are_told_of_a_routers_outage(outage):
    fault = OUTAGES[outage] | {"at": 3, "nodes": "gateway"}
    plan = create_plan(sim.load(topology=CHAIN, duration=10, faults=[fault]))
    links, losses = plan.network.create_links(), {}
    links.routers = {}  # as in an agent
    for at, action in plan.list_live_actions():
        change_links(links, action)
        losses[at / 1e9] = links.mean_loss(0, 2), links.mean_loss(2, 0)
    assert losses == {3: (1, 1), 7: (0, 0)}


def test_switch_of_a_site_keeps_forwarding():
    topology = {"kind": "sites", "remote": [{"nodes": 2}]}
    fault = {"kind": "crash", "at": 1, "nodes": "node1"}
    run = sim.run(nodes=3, topology=topology, duration=5, gossip={"strategy": Ping}, faults=[fault])
    assert run.custom_measures["arrived"]["total"] == 5


@pytest.mark.parametrize("outage", OUTAGES)
@pytest.mark.parametrize("topology", ["complete", {"kind": "star", "role": "underlay"}])
def test_verdicts_across_a_cut_are_no_false_deaths(outage, topology):
    fault = OUTAGES[outage] | {"at": 5, "nodes": "node0"}
    fault |= {key: 25 for key in ("lasts", "back_after") if key in fault}
    run = sim.run(nodes=5, topology=topology, duration=45, faults=[fault], quiet=True)
    assert run.detection["false_deaths"]["healthy"] == 0
    assert run.agreement["seconds"] is not None


@pytest.mark.parametrize(("workers", "joins", "joined"), [(20, 3, 15), (6, 4, 6), (10, 4, 10)])
def test_shares_of_joins_refer_to_all_nodes(workers, joins, joined):
    groups = {"core": {"count": 1}, "workers": {"count": workers}}
    faults = [{"kind": "join", "at": 1 + n, "nodes": "25% of workers"} for n in range(joins)]
    plan = create_plan(sim.load(groups=groups, duration=10, faults=faults))
    assert len(plan.timeline.joins) == joined

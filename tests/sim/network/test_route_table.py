"""An underlay routes by latency and around failures, as networkx's shortest paths do."""

import json
from itertools import permutations
from random import Random

import networkx as nx
import pytest

import priomon_sim as sim
from priomon_lab.experiment.json_fields import from_json, to_json
from priomon_lab.experiment.underlay import Underlay
from priomon_lab.orchestrator.assignments import describe_underlay
from priomon_sim.engine.generations import Generations
from priomon_sim.faults.actions import DegradeEdges, StopNode, change_links
from priomon_sim.network.conditions import LinkModel
from priomon_sim.network.latency import CONSTANT, UNIFORM
from priomon_sim.network.route_table import RouteTable
from priomon_sim.planning.plan import create_plan
from priomon_sim.runner.building.events import EventDispatcher

MS = 1_000_000
SECONDS = 6
DELAYS = {}


class PingAll(sim.Protocol):
    """Sends to all nodes in the middle of each second, and faults happen on whole seconds."""

    has_replica = False

    @sim.hook
    def setup(self):
        self.sent = set()

    def begin(self, peers):
        second, rest = divmod(self.true_now, 1000 * MS)
        if rest >= 200 * MS and second not in self.sent:
            self.sent.add(second)
            for peer in {*range(self.cluster_size)} - {self.me}:
                self.send(peer, self.true_now, size=8)

    def received(self, peer, sent_at):
        DELAYS[sent_at // (1000 * MS), peer, self.me] = self.true_now - sent_at


def draw_network(seed):
    """Return a scenario's settings, and the edges that work in each second with their latencies."""
    random = Random(seed)
    graph = nx.connected_watts_strogatz_graph(random.randint(5, 12), 4, 0.5, seed=seed)
    for edge in random.sample([*graph.edges], len(graph)):
        if random.random() < 0.6 and {edge, edge[::-1]}.isdisjoint(nx.bridges(graph)):
            graph.remove_edge(*edge)
    choices = [[3], [0, 1, 2], range(1, 40), range(1, 40)][seed % 4]
    working = graph.to_directed()
    for a, b in graph.edges:
        graph.edges[a, b]["latency"] = f"{(ms := random.choice(choices))} ms"
        working.edges[a, b]["weight"] = working.edges[b, a]["weight"] = ms * MS
    rules = []
    for a, b in random.sample([*working.edges], 3 if seed % 4 == 3 else 0):
        rules.append({"from": f"node{a}", "to": f"node{b}", "latency": "17 ms"})
        working.edges[a, b]["weight"] = 17 * MS

    faults, states = [], [working.copy() for _ in range(SECONDS)]
    for node in random.sample([*graph], 4):
        at, lasts = random.randint(1, 3), random.randint(1, 2)
        other = random.choice([*graph[node]])
        both = [(node, other), (other, node)]
        at_node = [*working.in_edges(node), *working.out_edges(node)]
        total = {"kind": "degrade", "lasts": lasts, "conditions": {"loss": "100%"}}
        cut = {"kind": "partition", "lasts": lasts}
        fault, edges = random.choice(
            [
                (cut | {"edge": [node, other]}, both),
                (cut | {"edge": [node, other], "direction": "out"}, both[:1]),
                (total | {"edge": [node, other]}, both),
                (total | {"nodes": f"node{node}"}, at_node),
                (cut | {"nodes": f"node{node}"}, at_node),
                ({"kind": "crash", "nodes": f"node{node}", "back_after": lasts}, at_node),
            ]
        )
        faults.append(fault | {"at": at})
        for state in states[at : at + lasts]:
            state.remove_edges_from(edges)
    topology = {"graph": graph, "role": "underlay"}
    settings = {"topology": topology, "network": {"links": rules}, "faults": faults}
    return settings | {"duration": SECONDS, "seed": seed}, states


def list_shortest(state):
    lengths = dict(nx.all_pairs_dijkstra_path_length(state))
    return {(a, b): lengths[a][b] for a, b in permutations(state, 2) if b in lengths[a]}


@pytest.mark.parametrize("seed", range(24))
def test_every_datagram_takes_the_fastest_path_that_works(seed):
    settings, states = draw_network(seed)
    DELAYS.clear()
    sim.run(**settings, gossip={"strategy": PingAll, "period": "100 ms"})
    assert {
        (second, *pair): delay
        for second, state in enumerate(states)
        for pair, delay in list_shortest(state).items()
    } == DELAYS


@pytest.mark.parametrize("seed", range(8))
def test_agents_of_the_lab_take_the_same_paths(seed):
    settings, states = draw_network(seed)
    plan = create_plan(sim.load(**settings))
    sent = json.loads(json.dumps(to_json(describe_underlay(plan))))
    links = from_json("", sent, Underlay).create_links(len(plan.names), 1, plan.network.default)
    for second, state in enumerate(states):
        for at, action in plan.list_live_actions():
            if at == second * 1000 * MS:
                change_links(links, action)
        expected = list_shortest(state)
        for a, b in permutations(state, 2):
            if state.degree(a) and state.degree(b):  # a stopped agent needs no route
                delay = expected.get((a, b))
                assert links.arrivals(a, b, 8, 0) == (() if delay is None else (delay,))


def ring(**settings):
    topology = {"kind": "ring", "role": "underlay"}
    return create_plan(sim.load(nodes=6, duration=9, topology=topology, **settings))


def test_packet_in_flight_turns_back_when_the_edge_ahead_fails():
    links = ring().create_links()
    links.degrade_edges(1, {(4, 5)}, None)  # so that packets move hop by hop
    ((at, position),) = links.cross(0, 2, 0, 0, 8, 0)
    links.degrade_edges(2, {(1, 2)}, None)
    visited = [position]
    while position != 2:
        ((at, position),) = links.cross(0, 2, 0, position, 8, at)
        visited.append(position)
    assert (visited, at) == ([1, 0, 5, 4, 3, 2], 6 * MS)


def test_route_follows_the_median_and_survives_latencies_of_years():
    triangle = [[1, 2], [0, 2], [0, 1]]
    for unit in (MS, 10**17):
        usual = LinkModel((CONSTANT, 2 * unit))
        for width, hops in ((4, 1), (8, 2)):
            direct = LinkModel((UNIFORM, unit, width * unit))
            table = RouteTable(triangle, usual, {(0, 2): direct})
            assert (table.hops(0, 2), table.hops(2, 0)) == (hops, 1)


def test_only_a_failure_that_leaves_no_path_excuses_a_death():
    cut = {"kind": "partition", "at": 1, "edge": [0, 1]}
    plan = ring(faults=[cut, {"kind": "crash", "at": 2, "nodes": "node3"}])
    assert [type(action) for _, action in plan.timeline.actions] == [DegradeEdges, StopNode]
    events = EventDispatcher(plan.timeline.actions, Generations.of([1] * 6), 0, plan.network)
    for second, observer, subject, false_deaths in ((1, 0, 1, 1), (2, 0, 2, 1), (2, 0, 4, 2)):
        events.dispatch_until(second * 1000 * MS, [], lambda _: [])
        events.verdicts.on_declared_dead(second * 1000 * MS, observer, subject)
        assert events.verdicts.counts.total() == false_deaths


@pytest.mark.parametrize(
    ("settings", "has_changed"),
    [
        ({}, False),
        ({"network": {"links": [{"from": "node0", "to": "node1", "loss": "1%"}]}}, False),
        ({"network": {"links": [{"from": "node0", "to": "node1", "latency": "9 ms"}]}}, True),
        ({"faults": [{"kind": "partition", "at": 1, "edge": [0, 1]}]}, True),
        ({"faults": [{"kind": "crash", "at": 1, "nodes": 1}]}, True),
    ],
)
def test_stored_scenario_says_if_its_routes_have_changed(settings, has_changed):
    assert ("fewest hops" in str(ring(stored_format=2, **settings).notes)) == has_changed
    assert "fewest hops" not in str(ring(**settings).notes)

"""A user's networkx graphs and SimPy processes, and the limits on input."""

import gzip

import networkx as nx
import pytest
import simpy

import priomon_sim as sim
from priomon_core.errors import SettingError
from priomon_sim.scenario.errors import ScenarioError
from priomon_sim.scenario.graph_import import read_graph
from tests.support import bare

SHORT = {"duration": "4 s", "quiet": True}


class Ping(sim.Protocol):
    def begin(self, peers):
        if self.now == 0:
            for peer in self.neighbours:
                self.send(peer, None, size=72)

    def received(self, peer, message):
        self.record_value(f"from {peer} to {self.me}", self.now / 1e6)


def arrivals(topology):
    run = bare.run(topology=topology, gossip={"strategy": Ping}, **SHORT)
    return {name: measure["mean"] for name, measure in run.custom_measures.items()}


@pytest.mark.parametrize(
    ("topology", "hub"),
    [
        ({"kind": "star"}, "node0"),
        (nx.star_graph(4), "node0"),
        *((nx.star_graph(["New York", *"abcd"]), hub) for hub in ("New_York", "node0")),
    ],
)
def test_fault_targets_a_vertex_by_graph_name_or_node_number(topology, hub):
    run = bare.run(
        nodes=5,
        topology=topology,
        faults=[{"kind": "partition", "at": "0 s", "nodes": hub}],
        **SHORT,
    )
    assert run.coverage_final == 0
    assert run.db["node"].get((1, 0))["name"] in (hub, "New_York")


def test_edges_carry_latency_loss_bandwidth_and_direction():
    graph = nx.DiGraph(
        [(0, 1, {"latency": "30 ms"}), (1, 2, {"bandwidth": "8 kbit/s"}), (2, 0, {"loss": "100%"})]
    )
    assert arrivals(graph) == {"from 0 to 1": 30, "from 1 to 2": 101}


def test_underlay_adds_up_the_latency_of_its_edges():
    graph = nx.Graph([(0, 1, {"delay": 30}), (1, 2, {"delay": 5})])
    found = arrivals(
        {"graph": graph, "role": "underlay", "edge_attributes": {"latency": "delay ms"}}
    )
    assert (found["from 0 to 1"], found["from 0 to 2"], found["from 2 to 1"]) == (30, 35, 5)


@pytest.mark.parametrize(
    ("name", "write"),
    [("g.graphml", nx.write_graphml), ("g.gml", nx.write_gml), ("g.txt", nx.write_edgelist)],
)
def test_edge_attributes_in_a_graph_file_apply_only_when_mapped(tmp_path, name, write):
    write(nx.Graph([(2, 1, {"loss": 0.5}), (1, 0)]), tmp_path / name)
    assert not read_graph(tmp_path / name, 3).conditions
    assert read_graph(tmp_path / name, 3, {"loss": "loss"}).conditions == {
        (1, 2): {"loss": 0.5},
        (2, 1): {"loss": 0.5},
    }


@pytest.mark.parametrize(
    ("name", "content"),
    [
        ("weights.txt", b"0 1 1.5\n1 2 1.5\n"),
        ("header.csv", b"sep=,\r\nSource,Target\r\n0,1\r\n1,2\r\n"),
        ("bom.txt", b"\xef\xbb\xbf0 1\n1 2\n"),
        ("loop.txt.gz", gzip.compress(b"# Directed graph\n0\t1\n1\t1\n1\t2\n", mtime=0)),
        (
            "zoo.gml",
            b"graph [ node [ id 0 ] node [ id 1 ] node [ id 2 ]"
            + b" edge [ source 0 target 1 ] edge [ source 1 target 2 ]" * 2
            + b" ]",
        ),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)
def test_third_party_graph_files_load_without_modification(tmp_path, name, content):
    (tmp_path / name).write_bytes(content)
    assert read_graph(tmp_path / name, 3).neighbours == [[1], [0, 2], [1]]


def test_simpy_process_can_crash_restart_and_partition_nodes_and_set_values():
    seen = []

    def inject_faults(env, cluster):
        store = simpy.Store(env)
        yield store.put("SimPy's resources work")
        cluster.set_value("a", "cpu", 95)
        yield env.timeout(3)
        seen.append((env.now, cluster.view("c", "a")["cpu"]))
        cluster.crash("b")
        yield env.timeout(1.5)
        seen.append(cluster.is_running("b"))
        cluster.restart("b")
        heal = cluster.partition(["c"], ["a"])
        yield env.timeout(1)
        heal()
        restore = cluster.degrade("a", loss="10%")
        yield env.timeout(1)
        restore()
        with pytest.raises(SettingError, match="pass restarts=2"):
            cluster.restart("b")

    run = sim.run(
        topology=nx.complete_graph("abc"), processes=[inject_faults], duration="12 s", quiet=True
    )
    assert seen == [(3, pytest.approx(95, abs=1)), False]
    faults = [(row["kind"], row["who"], row["t"], row["until"]) for row in run.db["fault"].rows]
    assert faults == [
        ("crash", "b", 3, 4.5),
        ("partition", "c to a", 4.5, 5.5),
        ("partition", "a to c", 4.5, 5.5),
        ("degrade", "a", 5.5, 6.5),
    ]
    assert run.coverage_final == 1


def test_error_in_a_process_reaches_the_caller():
    def wrong(env, cluster):
        yield env.timeout(1)
        cluster.crash("rome")

    with pytest.raises(SettingError, match="no node is called 'rome'"):
        sim.run(nodes=3, processes=[wrong], **SHORT)


def test_oversized_input_is_refused_before_it_is_built():
    with pytest.raises(SettingError, match="GB of memory for their samples"):
        sim.run(nodes=1000, duration="1e8 s", quiet=True)
    with pytest.raises(ScenarioError, match="10,000,000 points in one range"):
        sim.load(
            nodes=5,
            duration="2 s",
            sweep={"grid": {"network.loss": {"from": "0%", "to": "50%", "points": 10**7}}},
        )

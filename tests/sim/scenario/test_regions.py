"""`network.regions`: the file as people save it, and the latencies on each level."""

import re

import numpy as np
import pytest

import priomon_sim as sim
from priomon import PriomonError
from priomon_sim.inputs.latency_matrix import LatencyMatrix
from priomon_sim.network.conditions import Loss
from priomon_sim.planning.plan import create_plan
from priomon_sim.scenario.document import load
from tests.support import bare
from tests.support.probing import Probe, ReplicaProbe, Send, measure_delays
from tests.support.sim_cli import invoke

CLEAN = "from,Oslo,São Paulo\nOslo,2,110.5\nSão Paulo,110.5,4\n"


def read_latency_matrix(path):
    matrix = LatencyMatrix(path)
    rows = matrix.between(range(len(matrix.regions)))
    return {
        region: dict(zip(matrix.regions, row, strict=True))
        for region, row in zip(matrix.regions, rows, strict=True)
    }


@pytest.mark.parametrize(
    "content",
    [
        CLEAN.encode("utf-8-sig"),
        "from,Oslo,São Paulo,Remarks\nOslo,2,110.5,2 probes\nSão Paulo,110.5,4,\n".encode(),
        CLEAN.replace(",", "\t").encode("utf-16"),
        CLEAN.replace(",", ";").replace(".", ",").replace("\n", "\r\n").encode(),
        f"Latencies, in ms, one way\n\n{CLEAN},,\n".encode(),
        CLEAN.replace("from", "").replace("110.5", "0.1105 s", 1).encode(),
        ",Oslo,São Paulo\nsão  paulo,,4 ms\nOSLO,2,110.5\n".encode(),
    ],
)
def test_saved_variants_give_the_same_matrix(tmp_path, content):
    (tmp_path / "it.csv").write_bytes(content)
    assert read_latency_matrix(tmp_path / "it.csv") == {
        "oslo": {"oslo": 2, "são paulo": 110.5},
        "são paulo": {"oslo": 110.5, "são paulo": 4},
    }


@pytest.mark.parametrize(
    ("old", "new", "message"),
    [
        ("110.5", "", ":2: found no latency between oslo and são paulo"),
        (",4", ",-4", ":3: column 'São Paulo': expected a latency"),
        (",4", ",4%", ":3: column 'São Paulo': expected a latency"),
        (",4", ",#REF!", ":3: column 'São Paulo': expected a latency"),
        (CLEAN, "0,45,110\n45,0,80\n", "found no header with the regions' names"),
        ("\nOslo", "\nOlso", ":2: expected the first cell to be one of the regions"),
        ("\nOslo", "\nNorway", ":2: expected the first cell"),
        (",4\n", ",4\nTotal,112.5,114.5\n", ":4: expected the first cell"),
        ("\nSão Paulo", "\nOslo", ":3: line 2 already has"),
    ],
)
def test_invalid_matrix_is_refused_with_its_line(tmp_path, old, new, message):
    (tmp_path / "it.csv").write_text(CLEAN.replace(old, new), "utf-8")
    with pytest.raises(PriomonError, match=message):
        read_latency_matrix(tmp_path / "it.csv")


@pytest.fixture
def network(tmp_path):
    (tmp_path / "it.csv").write_text(",a,b\na,,200\nb,300,40\n")
    regions = {"file": str(tmp_path / "it.csv"), "round_trip": True, "nodes": {"B": "node2, node3"}}
    return {"latency": "30 ms", "regions": regions}


@pytest.mark.parametrize("protocol", [Probe, ReplicaProbe])
def test_messages_take_the_latency_between_their_regions(network, protocol):
    sends = [Send(1, 0, 1), Send(1, 1, 2), Send(1, 2, 1), Send(1, 2, 3)]
    delays = measure_delays(sends, protocol, nodes=4, topology={"kind": "ring"}, network=network)
    assert delays == pytest.approx([0.03, 0.1, 0.15, 0.02])


class Once(sim.ArrayProtocol):
    def setup(self):
        self.delays = np.zeros(4)
        self.send([0, 1, 2, 2], [1, 2, 1, 3], range(4), size=1)

    def begin(self, nodes, peers):
        pass

    def received(self, nodes, peers, numbers):
        self.delays[numbers] = self.now / 1e9


def test_array_protocol_gets_the_regions_and_a_step_that_fits_them(network):
    gossip = {"strategy": Once, "period": 60}
    run = sim.run(nodes=4, duration=60, gossip=gossip, network=network, keep_state=True, quiet=True)
    assert run.state.delays == pytest.approx([0.03, 0.1, 0.15, 0.02])


def describe(tmp_path, matrix, **regions):
    (tmp_path / "it.csv").write_text(matrix)
    network = {"regions": {"file": str(tmp_path / "it.csv"), **regions}}
    return repr(bare.run(nodes=4, duration=1, network=network, quiet=True))


def test_region_needs_no_column(tmp_path):
    assert "'isle' has no column" in describe(tmp_path, ",a,b\na,,40\nisle,200,180\nb,41,\n")
    assert read_latency_matrix(tmp_path / "it.csv")["b"]["isle"] == 180


def test_region_without_nodes_needs_no_latencies(tmp_path):
    matrix = ",a,new,b\na,,,40\nnew,,,\nb,41,,\n"
    with pytest.raises(PriomonError, match=r"network\.regions\.nodes: {new: 0%}"):
        describe(tmp_path, matrix)
    assert "has no node" not in describe(tmp_path, matrix, nodes={"new": "0%"})
    with pytest.raises(PriomonError, match=r"nodes\.new: has no node"):
        describe(tmp_path, matrix, nodes={"new": "0.3%"})


class Many(Once):
    def setup(self):
        self.delays = np.zeros(1000)
        self.send([1] * 1000, [2] * 1000, range(1000), size=1)


@pytest.mark.parametrize("protocol", [Probe, ReplicaProbe, Many])
def test_jitter_is_the_deviation_and_keeps_the_mean(network, protocol):
    network["regions"]["jitter"] = "50%"
    settings = {"nodes": 4, "topology": {"kind": "ring"}, "network": network}
    if protocol is Many:
        run = bare.run(
            **settings, duration=2, gossip={"strategy": Many}, keep_state=True, quiet=True
        )
        delays = run.state.delays
    else:
        delays = measure_delays(
            [Send(1 + n / 1e4, 1, 2) for n in range(1000)], protocol, **settings
        )
    assert (np.mean(delays), np.std(delays)) == pytest.approx((0.1, 0.05), abs=0.005)


def test_estimate_of_memory_counts_regions_and_views(tmp_path):
    def megabytes(*settings):
        output = invoke("validate", tmp_path / "it.yaml", *(f"--set={s}" for s in settings)).output
        return int(re.search(r"(\d+) MB of memory", output)[1])

    gossip = "gossip: {strategy: 'priomon_sim.protocols:Cyclon'}"
    (tmp_path / "it.yaml").write_text(f"nodes: 1000\nduration: 1\n{gossip}")
    rows = [["", *(f"r{a}" for a in range(80))]]
    rows += [[f"r{a}", *(f"{a}.{b}" for b in range(80))] for a in range(80)]
    (tmp_path / "it.csv").write_text("\n".join(map(",".join, rows)))
    assert megabytes("network.regions=it.csv") > megabytes()
    assert megabytes("gossip.parameters.view_size=120") > megabytes() + 5


def test_loss_between_regions_replaces_that_of_the_network(tmp_path):
    (tmp_path / "it.csv").write_text(",a,b\na,1,2\nb,2,1\n")
    path = tmp_path / "it.yaml"
    path.write_text("{nodes: 4, duration: 1 s, network: {loss: 1%, regions: {file: it.csv}}}")

    def plan(loss):
        return create_plan(load(path, [("network.regions.loss", loss)]))

    def losses(loss):
        return [model.loss for row in plan(loss).network.regions.models for model in row]

    assert losses("{A: {b: 5%}}") == [*map(Loss, (0.01, 0.05, 0.05, 0.01))]
    assert not plan("{a: {b: 5%}}").notes
    everywhere = "{a: {a: 0%, b: 5%}, b: {a: 7%, b: 2%}}"
    assert losses(everywhere) == [*map(Loss, (0, 0.05, 0.07, 0.02))]
    assert "network.loss has no effect" in plan(everywhere).notes[0]
    with pytest.raises(PriomonError, match=r"network\.regions\.loss: .*'c'"):
        plan("{a: {c: 5%}}")

"""Graph files open with the right values, as the Topology Zoo, igraph and networkx write them."""

import re

import networkx as nx
import numpy as np
import pytest
import yaml

import priomon_sim as sim
from priomon_core.errors import PriomonError
from priomon_sim.planning.plan import create_plan

ZOO = 'LinkSpeed "{}" LinkSpeedUnits "{}" LinkSpeedRaw {}'
ZOO_LINKS = [ZOO.format(10, "G", 1e10), ZOO.format(10, "G", 1e10), ZOO.format(155, "M", 155e6), ""]


def write_gml(tmp_path, *links):
    """Write two nodes, with parallel links in alternating directions."""
    edges = (f"edge [ source {n % 2} target {1 - n % 2} {each} ]" for n, each in enumerate(links))
    (tmp_path / "it.gml").write_text(f"graph [ node [ id 0 ] node [ id 1 ] {' '.join(edges)} ]")
    return tmp_path / "it.gml"


def read_link(path, stored_format=3, **options):
    topology = {"kind": "file", "path": path, **options}
    scenario = sim.load(nodes=2, duration=1, topology=topology, stored_format=stored_format)
    network = create_plan(scenario).network
    assert network.model((0, 1)) == network.model((1, 0))
    return network.model((0, 1))


def test_parallel_links_of_the_zoo_add_up(tmp_path):
    path = write_gml(tmp_path, *ZOO_LINKS)
    nx.write_graphml(
        nx.parse_gml(path.read_text().replace("[", "[ multigraph 1", 1), None),
        tmp_path / "it.graphml",
    )
    for file in (path, tmp_path / "it.graphml"):
        for attributes in (True, {"bandwidth": "LinkSpeedRaw bit/s"}):
            assert read_link(file, edge_attributes=attributes).bandwidth == 20_155_000_000


def test_other_parallel_links_do_not_add_up(tmp_path):
    assert read_link(write_gml(tmp_path, *['bandwidth "1 kbit/s"'] * 2)).bandwidth == 1000


def test_zoos_speed_in_one_unit_is_refused_unless_stored(tmp_path):
    path, attributes = write_gml(tmp_path, *ZOO_LINKS[:2]), {"bandwidth": "LinkSpeed Gbit/s"}
    with pytest.raises(PriomonError, match="differs from edge to edge"):
        read_link(path, edge_attributes=attributes)
    assert read_link(path, 2, edge_attributes=attributes).bandwidth == 10**10


@pytest.mark.parametrize("number", ["5e-05", "5E-5", "5.0e-05", "NP.FLOAT64(5E-05)"])
def test_exponent_in_gml_belongs_to_its_number(tmp_path, number):
    path = write_gml(tmp_path, f'note "1e5 #" latency {number}')
    assert read_link(path).latency[1] == 50_000


def test_strings_in_gml_stay_as_they_are(tmp_path):
    (tmp_path / "it.gml").write_text('graph [ node [ id "1e5" ] node [ id "NP.A(b)" ] ]')
    topology = {"kind": "file", "path": tmp_path / "it.gml", "allow_disconnected": True}
    assert [*sim.load(nodes=2, duration=1, topology=topology).node_names()] == ["1e5", "NP.A_b"]


@pytest.mark.parametrize(
    ("name", "write"),
    [("it.txt", nx.write_edgelist), ("it.gml", nx.write_gml), ("it.graphml", nx.write_graphml)],
)
def test_numbers_of_numpy_are_read(tmp_path, name, write):
    write(
        nx.Graph([(0, 1, {"latency": np.float64(2e-5), "loss": np.float64(0.04)})]), tmp_path / name
    )
    link = read_link(tmp_path / name)
    assert (link.latency[1], link.loss.usual) == (20_000, 0.04)


@pytest.mark.parametrize(
    ("attributes", "advice"),
    [
        ("delay 20", {"latency": "delay UNIT"}),
        ("latency 20", {"latency": "latency UNIT"}),
        ("delay_us 20000 speed 5", {"latency": "delay_us UNIT", "bandwidth": "speed UNIT"}),
        ("delay_ms 20", {"latency": "delay_ms ms"}),
        ('delay "20 ms"', {"latency": "delay"}),
    ],
)
def test_advice_has_only_units_from_the_file(tmp_path, attributes, advice):
    path = write_gml(tmp_path, attributes)
    with pytest.raises(PriomonError) as refusal:
        read_link(path)
    assert yaml.safe_load(re.search("`(.*?)`", str(refusal.value))[1]) == {
        "edge_attributes": advice
    }
    if "UNIT" not in str(advice):
        assert read_link(path, edge_attributes=advice).latency[1] == 20_000_000

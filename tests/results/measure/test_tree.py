"""The places of nodes in their trees, against networkx."""

from random import Random

import networkx as nx
import pytest

from priomon_results.measure.tree import Place, TreeHistory, find_places


@pytest.mark.parametrize("seed", range(20))
def test_places_agree_with_networkx_for_any_parents(seed):
    random = Random(seed)
    running = random.sample(range(30), 25)  # some parents are down, and some form cycles
    parents = {node: random.choice([None, *set(range(30)) - {node}]) for node in running}
    graph = nx.Graph((node, parent) for node, parent in parents.items() if parent in parents)
    graph.add_nodes_from(running)

    places = find_places(parents)

    assert places.keys() == parents.keys()
    for part in nx.connected_components(graph):
        (root,) = {places[node].root for node in part}
        assert places[root] == Place(root, root, 0)
        links = nx.DiGraph((parents[node], node) for node in part - {root})
        links.add_node(root)
        assert {node: places[node].depth for node in part} == nx.shortest_path_length(links, root)
        assert all(places[node].parent == parents[node] for node in part - {root})


def test_history_stores_a_row_only_when_the_roots_or_the_depth_change():
    class Writer(dict):
        add = dict.__setitem__

    history, tables = TreeHistory(), Writer()
    shapes = [(None, None, None), (None, 0, 0), (1, None, 1), (1, None, 0)]
    for second, parents in enumerate(shapes, 1):
        history.add(second * 10**9, dict(enumerate(parents)))
    history.write(tables)

    assert tables["tree_sample"] == [(1, 3, 0), (2, 1, 1), (4, 1, 2)]
    assert sorted(tables["tree_node"]) == [(0, 1, 1, 1), (1, 1, 1, 0), (2, 0, 1, 2)]
    assert history.summarise("abc") == {"roots": 1, "depth": 2, "root": "b"}

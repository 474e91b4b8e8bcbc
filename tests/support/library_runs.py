"""Helpers for the tests of `priomon_sim.protocols`."""

import networkx as nx

from tests.support import bare


def run(protocol, parameters=(), **settings):
    """Run a protocol, by default with a constant latency, and keep its state."""
    gossip = {"strategy": protocol, "parameters": dict(parameters)}
    settings = {"network": {"latency": "10 ms"}} | settings
    return bare.run(gossip=gossip, keep_state=True, quiet=True, **settings)


def series(result, name):
    """Return the mean of a measure at each probe that has one."""
    query = "SELECT total / count FROM custom_sample WHERE measure = ? ORDER BY t"
    return [value for (value,) in result.db.execute(query, [name])]


def symmetric_graph(state, peers_of):
    """Return the graph of the nodes' links, after checking that both ends know each link."""
    graph = nx.DiGraph({number: list(peers_of(node)) for number, node in state.items()})
    assert set(graph.edges) == set(graph.reverse().edges)
    return graph.to_undirected()

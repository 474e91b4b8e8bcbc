"""The garbage of a user's code is collected, and other runs do not pay for that."""

import gc
import weakref
from types import SimpleNamespace

import networkx as nx
import pytest

import priomon_sim as sim
from priomon_sim.host.garbage import gc_disabled, watch_for_garbage
from tests.support import bare

GRAPHS = weakref.WeakSet()


class Tidy(sim.ArrayProtocol):
    def begin(self, nodes, peers):
        pass

    def measure(self):
        self.record_value("collecting", gc.isenabled())


class DropsGraphs(Tidy):
    def measure(self):
        graph = nx.path_graph(50)
        graph.graph["cycles"] = [[graph] for _ in range(3000)]
        GRAPHS.add(graph)
        self.record_value("graphs", len(GRAPHS))
        return graph


class KeepsLatestGraph(DropsGraphs):
    def measure(self):
        self.latest = super().measure()


def measures_of(protocol):
    gossip = {"strategy": protocol, "step": "1 s"}
    run = bare.run(nodes=2, duration="100 s", gossip=gossip, measure={"every": "1 s"}, quiet=True)
    return run.custom_measures


@pytest.mark.parametrize("protocol", [DropsGraphs, KeepsLatestGraph])
def test_reference_cycles_do_not_pile_up(protocol):
    GRAPHS.clear()
    assert measures_of(protocol)["graphs"]["max"] < 80


def test_collector_stays_off_for_a_protocol_without_garbage():
    assert measures_of(Tidy)["collecting"]["max"] == 0


@pytest.mark.parametrize(("free", "sizes"), [(999, (120, 149, 150)), (20, (105, 109, 110))])
def test_large_cluster_is_scanned_only_after_its_memory_has_grown(monkeypatch, free, sizes):
    monkeypatch.setattr("priomon_sim.host.garbage.available_memory", lambda: free)
    memory = SimpleNamespace(rss=100)
    monkeypatch.setattr("psutil.Process.memory_info", lambda self: memory)
    monkeypatch.setattr("priomon_sim.host.garbage.MANY_OBJECTS", -1)
    after_probe, enabled = watch_for_garbage(), []
    with gc_disabled():
        for memory.rss in (100, *sizes, sizes[-1]):
            (cycle := []).append(cycle)
            del cycle
            after_probe(0)
            enabled.append(gc.isenabled())
    assert enabled == [False] * 4 + [True]

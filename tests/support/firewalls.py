"""A simulated cluster in which firewalls keep some pairs of nodes apart."""

import networkx as nx

from priomon_core.config import SECOND
from priomon_core.events import Died
from priomon_sim.invariants.firewalls import build_paths
from tests.support.long_periods import AlarmCluster

FIRST_CUT = 1000  # beyond the numbers of a scenario's partitions


def close_firewalls(driver, paths):
    """Drop the datagrams between all nodes that have no edge in the graph `paths`."""
    for node in paths:
        blocked = frozenset(nx.non_neighbors(paths, node))
        driver.links.cut(FIRST_CUT + node, frozenset([node]), blocked)


class FirewalledCluster(AlarmCluster):
    """Nodes behind firewalls that close after some `rounds`. The hubs have the lowest numbers."""

    def __init__(self, shape, size, period=1, rounds=0, **settings):
        super().__init__(size, period, rounds=rounds, **settings)
        self.driver.on_send = None
        self.paths = build_paths(shape, size)
        close_firewalls(self.driver, self.paths)

    def open_firewalls(self):
        for node in self.paths:
            self.driver.links.heal(FIRST_CUT + node)

    def reach(self, node):
        return self.driver.nodes[node].detection.reach

    def take_verdicts(self, kind=Died):
        """Return the (time, observer, node) of the verdicts since the last call."""
        generations = self.driver.generations
        return [
            (at / SECOND, generations.node[slot], generations.identity_names.index(event.name))
            for at, slot, event in self.driver.take_membership_events()
            if isinstance(event, kind)
        ]

    def is_dead(self, node, observers=None):
        """Return whether all running nodes, or the given ones, consider a node dead."""
        cores = self.driver.nodes
        key = cores[node].replica.key
        return all(key in cores[i].detection.membership.departed for i in observers or self.awake())

    def time_crash(self, node, most=200):
        self.driver.stop(node)
        return self.seconds_until(lambda: self.is_dead(node), most)

    def measure_traffic(self, seconds):
        """Run, and return the mean bytes per second that a node sends."""
        before = sum(self.driver.traffic.bytes_sent)
        self.run(seconds)
        return (sum(self.driver.traffic.bytes_sent) - before) / seconds / len(self.paths)

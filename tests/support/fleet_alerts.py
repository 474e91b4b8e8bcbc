"""Simulated fleets whose nodes run alerting. Times are in seconds."""

import numpy as np

import priomon_sim as sim
from priomon_core.config import SECOND
from priomon_sim.alerts.run import AlertingRun
from priomon_sim.runner.building.replicas import build_simulation

LINE = {"latency": "20 ms", "loss": "3%"}
FIREWALL, NAT = {"reaches": "hub"}, {"nat": "each"}


def star(hubs, shops, data=None, **keys):
    """Return the groups of some hubs, and of shops with a monthly budget of `data`."""
    budget = {"data": f"{data}/month"} if data else {}
    return {"hub": {"count": hubs}, "shop": {"count": shops, **LINE, **budget, **keys}}


def tiers(sites, shops):
    """Return the groups of a cloud, and of sites whose shops reach only their gateway."""
    groups = {"cloud": {"count": 2}}
    for site in "abcdef"[:sites]:
        groups[f"gate{site}"] = {"count": 1, "reaches": ["cloud", f"shop{site}"], **LINE}
        groups[f"shop{site}"] = {"count": shops, "reaches": f"gate{site}"}
    return groups


def load_fleet(groups, *faults, seed=1, duration=1200, **keys):
    return sim.load(
        groups=groups, faults=list(faults), defaults="agent", duration=duration, seed=seed, **keys
    )


def outage(nodes, lasts=None, kind="crash", at=100):
    return {"kind": kind, "at": at, "nodes": nodes} | ({"back_after": lasts} if lasts else {})


class AlertingFleet:
    """A fleet that the test advances step by step."""

    def __init__(self, groups, *faults, seed=1, has_alerting=True, **keys):
        simulation = build_simulation(load_fleet(groups, *faults, seed=seed, **keys))
        self.driver = simulation.driver
        self.names = list(self.driver.generations.names)
        self.shops = [i for i, name in enumerate(self.names) if name.startswith("shop")]
        if has_alerting:
            self.alerting = AlertingRun(self.driver, seed)
            self.alerting.follow_timeline(simulation.plan.timeline)

    def run_to(self, seconds):
        """Advance the time, and return the bytes that each node sent and received meanwhile."""
        traffic = self.driver.traffic
        before = np.add(traffic.bytes_sent, traffic.bytes_received)
        self.driver.clock.run_to(round(seconds * SECOND))
        return np.add(traffic.bytes_sent, traffic.bytes_received) - before

    def node(self, name):
        return self.driver.nodes[self.names.index(name)]

    def list_changes(self):
        return [change for message in self.alerting.messages for change in message.changes]

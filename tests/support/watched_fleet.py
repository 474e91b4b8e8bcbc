"""A simulated fleet of groups with the agents' defaults, in which a test fails nodes by role."""

import networkx as nx

import priomon_sim as sim
from priomon_core.budget.data_budget import MONTH
from priomon_core.config import SECOND
from priomon_core.events import Died
from priomon_core.failure.dropouts import NO_ANSWER
from priomon_sim.invariants.firewalls import find_blocked_pairs
from priomon_sim.runner.building.replicas import build_simulation

FAR = {"latency": "80 ms", "loss": "3%"}


def group(count, data=None, **keys):
    return {"count": count, **keys} | ({"data": f"{data}/month"} if data else {})


def shops(data=None, servers=3, server_data=None, **keys):
    """Return servers, and five leaves on lossy lines."""
    return {"office": group(servers, server_data), "leaf": group(5, data, **FAR, **keys)}


def site(gateway_data, leaf_data=None, gateways=1):
    """Return servers, and three leaves that reach them only through gateways."""
    leaves = group(3, leaf_data, **FAR, reaches=["gateway", "leaf"])
    return {"office": group(3), "gateway": group(gateways, gateway_data), "leaf": leaves}


class WatchedFleet:
    """Nodes are given by their index, and times in seconds."""

    def __init__(self, groups, seed=1, seconds=100, **settings):
        spare = {"kind": "crash", "at": "9 h", "nodes": "all", "back_after": 1}  # for `restart`
        settings["faults"] = [*settings.get("faults", []), spare]
        scenario = sim.load(groups=groups, defaults="agent", seed=seed, duration="10 h", **settings)
        simulation = build_simulation(scenario, None, 1)
        self.driver = simulation.driver
        self.paths = nx.complete_graph(len(self.driver.generations.labels))
        self.paths.remove_edges_from(find_blocked_pairs(simulation.plan, False))
        self.run(seconds)

    def run(self, seconds):
        self.driver.clock.run_to(self.driver.now + round(seconds * SECOND))

    def seconds_until(self, condition, most):
        """Run until a condition holds, and return how long that took, or else `most`."""
        for second in range(most):
            if condition():
                return second
            self.run(1)
        return most

    def members(self, name):
        return [i for i, each in enumerate(self.driver.generations.labels) if each.startswith(name)]

    def awake(self):
        return self.driver.awake_mask().nonzero()[0].tolist()

    def key(self, node):
        return self.driver.nodes[node].replica.key

    def parent(self, node):
        return self.driver.nodes[node].strategy._core_parent()

    def restart(self, nodes):
        for node in nodes:
            self.driver.stop(node, True)
        self.run(5)
        for node in nodes:
            self.driver.start(node, 2)

    def stall(self, nodes, seconds=12):
        for node in nodes:
            self.driver.pause(node)
        self.run(seconds)
        for node in nodes:
            self.driver.resume(node)

    def is_gone(self, node, observers):
        """Return whether none of the observers considers a node alive."""
        key, cores = self.key(node), [self.driver.nodes[i] for i in observers]
        knowing = [core for core in cores if core.replica.known(key) is not None]
        return all(key in core.detection.membership.departed for core in knowing)

    def time_verdict(self, node, most=300):
        return self.seconds_until(lambda: self.is_gone(node, self.awake()), most)

    def take_deaths(self):
        """Return the nodes that were declared dead, and not just presumed, since the last call."""
        events = [event for _, _, event in self.driver.take_membership_events()]
        names = [each.name for each in events if isinstance(each, Died) and each.rule != NO_ANSWER]
        return set(map(self.driver.generations.identity_names.index, names))

    def measure_spending(self, nodes, seconds):
        """Run, and return the most that one of these nodes spends, relative to its budget."""
        spent = self.driver.traffic.budget_spent
        before = {node: spent(node) for node in nodes}
        self.run(seconds)
        replicas = {node: self.driver.nodes[node].replica for node in nodes}
        budgets = {node: each.values.budget[each.own] for node, each in replicas.items()}
        return max((spent(i) - before[i]) / budgets[i] for i in nodes) * MONTH / (seconds * SECOND)

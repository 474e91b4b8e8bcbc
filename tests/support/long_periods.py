"""A simulated tree whose nodes raise alarms on request, without the cost of a run's measures."""

import networkx as nx

from priomon_core.config import SECOND
from priomon_sim.runner.building.replicas import build_simulation
from tests.support import bare

LOW, HIGH = 50, 95


class AlarmCluster:
    """Nodes with `tree` and `swim` that have run for some `rounds`. Times are in seconds."""

    def __init__(self, graph, period, seed=1, loss=0.0, rounds=12, is_idle=False, **settings):
        self.graph = nx.complete_graph(graph) if isinstance(graph, int) else graph
        if not isinstance(graph, int):
            settings["topology"] = graph
        steady = ("cpu", "memory", "network", "storage") if is_idle else ("memory",)
        models = {name: {"model": "constant", "value": LOW} for name in steady}
        defaults = {
            "gossip": {"sealed": True, "period": period},
            "detection": {"detector": "swim"},
            "network": {"latency": "20 ms", "loss": loss},
            "metrics": {"memory": {"alarm": 80}},
            "workload": {"kind": "synthetic", **models},
            "sample_every": period,
            "duration": 100 * period + 600,
            "measure": {"every": period},
        }
        scenario = bare.load(nodes=len(self.graph), seed=seed, **defaults | settings)
        simulation = build_simulation(scenario, None, 1)
        self.driver = simulation.driver
        self.timeline = simulation.plan.timeline
        self.root = None
        self.sent = []
        self._memory = [metric.name for metric in simulation.plan.metrics].index("memory")
        self._alarming = set()
        self.driver.on_send = self._note_message
        self.run(rounds * period)

    def _note_message(self, node, message, now):
        self.sent.append((node, message, now / SECOND))
        pulse = getattr(message, "pulse", None)
        if pulse is not None and pulse.root == message.sender:
            self.root = node

    def run(self, seconds):
        """Advance the time, and return the (node, message, time) that were sent meanwhile."""
        self.sent = []
        self.driver.clock.run_to(self.driver.now + round(seconds * SECOND))
        return self.sent

    def seconds_until(self, condition, most=60):
        """Run until a condition holds, and return how long that took, or else `most`."""
        for quarters in range(4 * most):
            if condition():
                return quarters / 4
            self.run(0.25)
        return most

    def awake(self):
        """Return the nodes that run, and are not paused."""
        return self.driver.awake_mask().nonzero()[0].tolist()

    def inner_nodes(self):
        """Return the nodes that have a parent and a child."""
        nodes = self.driver.nodes
        return [i for i in self.awake() if i != self.root and len(nodes[i].strategy.links) > 1]

    def cut_off(self, nodes):
        """Separate some nodes from the rest until `heal` is called."""
        inside, outside = frozenset(nodes), frozenset(self.graph) - frozenset(nodes)
        self.driver.links.cut(0, inside, outside)
        self.driver.links.cut(1, outside, inside)

    def deafen(self, node):
        """Drop everything that is sent to a node."""
        self.driver.links.cut(0, frozenset(self.graph) - {node}, frozenset([node]))

    def heal(self):
        """End the partition."""
        self.driver.links.heal(0)
        self.driver.links.heal(1)

    def raise_alarm(self, origin):
        """Cross a node's threshold, and return a test of whether all connected nodes know that."""
        driver = self.driver
        self._alarming ^= {driver.slots[origin]}
        value = HIGH if driver.slots[origin] in self._alarming else LOW
        slot = driver.slots[origin]
        before = driver.versions[slot, slot]
        driver.workload.spikes_of(origin).set_value(self._memory, value, driver.now)
        skew = driver.members[origin].skew
        local = driver.now if skew is None else skew.to_local(driver.now)
        driver.nodes[origin].sample(driver.workload.sample(origin, driver.now), local)
        driver.flush(origin)
        assert driver.versions[slot, slot] == before + 1
        connected = nx.node_connected_component(self.graph.subgraph(self.awake()), origin)
        return lambda: all(driver.versions[driver.slots[i], slot] > before for i in connected)

    def time_alarm(self, origin):
        """Return how long a node's alarm takes to reach all connected nodes."""
        return self.seconds_until(self.raise_alarm(origin))

"""Runs one case, and measures how well the protocol keeps each of its promises.

A cluster has four servers and two or three devices. Only devices have data budgets, NAT routers
and slow lines. Every case tells the same story:

1. A fault strikes the *victim*. Healthy nodes raise alarms.
2. The fault goes on.
3. A *bystander* crashes, and the healthy nodes must declare it dead.
4. The victim raises an alarm, and the fault ends. All views must become right again.

Firewalls are there from the start, or close before the fault. No healthy node may ever declare
another one dead, as long as healthy nodes connect the two. No device may ever be more than its
reserve ahead of its budget. In half of the cases, the devices save from the start. All times are in
seconds.
"""

from math import inf
from random import Random
from typing import NamedTuple

import networkx as nx

from priomon_core.budget.data_budget import RESERVE_SHARE, send_interval
from priomon_core.config import SECOND
from priomon_core.events import Died
from priomon_core.state.messages import State
from priomon_sim.invariants.firewalls import SHAPES, build_paths
from tests.support.firewalls import close_firewalls
from tests.support.long_periods import AlarmCluster

SERVERS = range(4)
HUB = 0  # it has the smallest key, so it is usually the root too
UNIT = 3
LOSSES = (0, 3, 20)  # in percent, on all lines and at all times
ALARM_SECONDS = 20
RETURN_SECONDS = 45
SPENT_RESERVE = 0.55  # at the start of a case in which the devices save
REPAIR_INTERVALS = 8  # a saving node may need this long to earn the tokens for two repairs
SPENDING_INTERVALS = 8  # the fault goes on for this many usual send intervals
PATIENCE = 3  # a wait ends at this multiple of its limit


class Outcome(NamedTuple):
    """One measurement of a promise, and the most that the promise allows."""

    promise: str
    value: float
    limit: float

    @property
    def is_broken(self):
        return self.value > self.limit

    def __str__(self):
        return f"{self.promise} {self.value:.3g} (limit {self.limit:.3g})"


def describe_fault(kind, lasts):
    """Return the settings of a fault."""
    return {
        "crash": {"kind": "crash"},
        "leave": {"kind": "leave", "back_after": lasts},
        "restart": {"kind": "crash", "back_after": lasts},
        "pause": {"kind": "pause", "lasts": lasts},
        "starve": {"kind": "starve", "lasts": lasts, "blocked": 8, "running": 1},
        "flap": {"kind": "starve", "lasts": lasts, "blocked": 12, "running": 6},
        "partition": {"kind": "partition", "lasts": lasts},
        "deaf": {"kind": "partition", "lasts": lasts, "direction": "in"},
        "mute": {"kind": "partition", "lasts": lasts, "direction": "out"},
        "degrade": {"kind": "degrade", "lasts": lasts, "conditions": {"loss": "60%"}},
        "churn": {"kind": "churn", "lasts": lasts, "lifetime": max(120, lasts // 8), "down": 5}
        | {"steady": False},
        "skew": {"kind": "skew", "rate": 0.8},
    }[kind]


def build_graph(shape, devices):
    """Return the overlay, or the paths that firewalls leave open.

    In a ring of servers, each device has three of them as neighbours. A chain has its devices at
    the ends, because they may be unable to forward.
    """
    size = len(SERVERS) + len(devices)
    if shape in SHAPES:
        order = [*devices[:-1], *SERVERS, devices[-1]] if shape == "chain" else range(size)
        return nx.relabel_nodes(build_paths(shape, size), dict(enumerate(order)))
    if shape != "ring":
        return nx.star_graph(size - 1) if shape == "star" else nx.complete_graph(size)
    graph = nx.cycle_graph(SERVERS)
    graph.add_edges_from((i, (i + step) % len(SERVERS)) for i in devices for step in range(3))
    return graph


def name_nodes(nodes):
    return ", ".join(f"node{node}" for node in nodes)


class Story:
    """The run of one case. The seed chooses the size, the budget, the nodes and the times."""

    def __init__(self, case, seed):
        self.case = case
        self.random = random = Random(f"{seed} {case}")
        self.devices = range(len(SERVERS), random.choice([6, 7]))
        self.graph = build_graph(case.graph, self.devices)
        self.victim = random.choice(SERVERS if case.victim == "server" else self.devices)
        if case.victim == "server" and random.random() < 0.5:
            self.victim = HUB
        self.healthy = [node for node in self.graph if node != self.victim]
        self.bystander = random.choice([i for i in self.healthy if self._is_dispensable(i)])
        self.budget = random.choice([10, 30]) * 10**6
        self.interval = 0
        if case.budgets:
            self.interval = send_interval(self.budget, len(self.graph), len(self.devices)) / SECOND
        self.saves = saves = case.budgets and Random(f"saving {seed} {case}").random() < 0.5
        lasts = round(SPENDING_INTERVALS * max(case.period, self.interval) * case.budgets)
        self.interval *= 1 + saves
        self.turn = max(case.period, self.interval)  # between the routine datagrams of a device

        self.fault_at = round(max(40, 12 * case.period) + random.uniform(2, 3) * self.turn)
        self.start_ends_at = self.fault_at
        if case.graph in SHAPES:
            self.fault_at *= 3  # the nodes learn of the firewalls first
        self.settled_at = self.fault_at + round(60 + 3 * self.turn)
        self.crash_at = self.settled_at + lasts
        self.return_at = self.crash_at + round(self._limit_verdict())
        self.cluster = self._build_cluster()
        self.driver = self.cluster.driver
        self.driver.on_send = None
        self.outcomes = []
        self._reserve = self.budget * RESERVE_SHARE
        self._most_ahead = 0  # as a share of the reserve
        for node in self.devices if saves else ():
            self.driver.traffic.count_stream_bytes(node, round(SPENT_RESERVE * self._reserve))
        self.false_deaths = []  # (time, observer, event)
        self._alarm_versions = {}  # of each node's latest alarm
        self._waits = []  # (promise, start, limit, condition)

    def _is_dispensable(self, node):
        """Return whether the other healthy servers stay connected if this node crashes."""
        if self.case.graph == "star":
            return node != HUB
        if self.case.graph in SHAPES:
            graphs = self.graph, self.graph.subgraph(self.healthy)
            return not any(node in nx.articulation_points(graph) for graph in graphs)
        return nx.is_connected(self.graph.subgraph(set(SERVERS) - {node, self.victim}))

    def _build_cluster(self):
        case, devices = self.case, name_nodes(self.devices)
        fault = describe_fault(case.fault, self.return_at - self.fault_at)
        overlay = nx.complete_graph(len(self.graph)) if case.graph in SHAPES else self.graph
        settings = {
            "duration": 10 * self.return_at,
            "topology": nx.relabel_nodes(overlay, lambda node: name_nodes([node])),
            "network": {"latency": "20 ms", "loss": f"{case.loss}%"},
            "faults": [fault | {"at": self.fault_at, "nodes": name_nodes([self.victim])}],
        }
        if case.budgets:
            settings["data"] = {"budget": f"{self.budget // 10**6} MB/month", "nodes": devices}
        if case.nat:
            settings["network"]["routers"] = devices.split(", ")
        if case.unit:
            settings["detection"] = {"detector": "swim", "suspicion_unit": UNIT}
        if case.slow:
            line = {"bandwidth": "16 kbit/s", "queue": "4 kB"}
            slowdown = {"kind": "degrade", "at": 0, "nodes": devices, "conditions": line}
            settings["faults"].insert(0, slowdown)
        size = len(self.graph)
        seed, is_idle = self.random.randrange(10**6), self.random.random() < 0.5
        return AlarmCluster(size, case.period, seed, rounds=0, is_idle=is_idle, **settings)

    # The story

    def run(self):
        """Return the outcomes."""
        if self.case.graph in SHAPES:
            self._run_to(self.random.choice([0, self.start_ends_at]))
            close_firewalls(self.driver, self.graph)
            self._note_change()
        self._run_to(self.fault_at + 2)
        self._raise_alarm(self.random.choice([i for i in self.healthy if i in SERVERS]))
        self._run_to(self.fault_at + 40)
        self._raise_alarm(self.random.choice([i for i in self.healthy if i in self.devices]))
        self._run_to(self.crash_at)
        self._crash_bystander()
        self._end_fault()
        while self._waits:
            self._run_to(self.now + self.turn)
        self._run_to(self.now + 30 + 3 * self.turn)
        self._collect_false_deaths()
        if self.case.budgets:
            self.outcomes.append(Outcome("spending", self._most_ahead, 1))
        return [*self.outcomes, Outcome("deaths", len(self.false_deaths), 0)]

    def _note_change(self):
        """Follow a fault that the scenario does not have. This is for subclasses."""

    def _raise_alarm(self, origin):
        if self.case.alarms:
            self._publish_alarm(origin)
            self._await_alarm("alarm", origin, self._find_connected(origin), ALARM_SECONDS)

    def _publish_alarm(self, origin):
        self.cluster.raise_alarm(origin)
        slot = self.driver.slots[origin]
        self._alarm_versions[origin] = self.driver.versions[slot, slot]

    def _measure_spending(self):
        traffic, now = self.driver.traffic, self.driver.now
        ahead = [traffic.budget_spent(i) - traffic.budget_allowance(i, now) for i in self.devices]
        self._most_ahead = max(self._most_ahead, max(ahead) / self._reserve)

    def _crash_bystander(self):
        self._collect_false_deaths()
        observers = [node for node in self._find_connected(self.bystander) if node in SERVERS]
        self.healthy.remove(self.bystander)
        self.driver.stop(self.bystander)
        self._note_change()

        def is_known():
            return all(self._is_gone(node, self.bystander) for node in observers)

        if observers:
            self._waits.append(("verdict", self.now, self._limit_verdict(), is_known))

    def _limit_verdict(self):
        """Allow for the time until a node is missed, and for the suspicion."""
        unit = UNIT if self.case.unit else self.case.period
        is_metered = self.case.budgets and self.bystander in self.devices
        return 15 * self.case.period + 30 * unit + 4 * self.interval * is_metered

    def _end_fault(self):
        victim, driver = self.victim, self.driver
        self._run_to(self.return_at - 30)
        has_alarm = self.case.alarms and driver.is_awake(victim) and self.case.fault != "churn"
        if has_alarm:
            self._publish_alarm(victim)
        self._run_to(self.return_at + 0.5)
        if not driver.is_awake(victim):
            return
        if self.case.alarms:
            if not has_alarm:
                self._publish_alarm(victim)
            self._await_alarm("return", victim, self.healthy, RETURN_SECONDS)
        limit = RETURN_SECONDS + 10 * self.case.period + 3 * self.interval
        limit += REPAIR_INTERVALS * self.interval * self.saves
        self._waits.append(("views", self.now, limit, self._are_views_right))

    # Observations

    @property
    def now(self):
        return self.driver.now / SECOND

    def _find_connected(self, node):
        """Return the other nodes that a node can reach without the victim."""
        return nx.node_connected_component(self.graph.subgraph(self.healthy), node) - {node}

    def _await_alarm(self, promise, origin, observers, limit):
        """Wait for a node's latest alarm. With a budget, a device may only get it by polling."""
        versions, slots = self.driver.versions, self.driver.slots
        slot = slots[origin]
        version = self._alarm_versions[origin]  # a routine update after it may wait for a round

        def has_reached(nodes):
            return lambda: all(versions[slots[i], slot] >= version for i in nodes & {*self.healthy})

        polling = set(observers) & set(self.devices if self.case.budgets else ())
        for nodes, extra in ((set(observers) - polling, 0), (polling, 2 * self.turn)):
            if nodes:
                name = f"polled {promise}" if extra else promise
                self._waits.append((name, self.now, limit + extra, has_reached(nodes)))

    def _is_gone(self, observer, node):
        """Return whether an observer does not know a node, or believes it to be dead."""
        core, key = self.driver.nodes[observer], self.driver.nodes[node].replica.key
        return core.replica.known(key) is None or core.detection.membership.state(key) >= State.DEAD

    def _are_views_right(self):
        running = self.cluster.awake()
        return all(self._is_gone(i, j) != (j in running) for i in running for j in self.graph)

    def _collect_false_deaths(self):
        generations = self.driver.generations
        names = generations.identity_names
        for at, slot, event in self.driver.take_membership_events():
            observer = generations.node[slot]
            is_verdict = isinstance(event, Died) and observer in self.healthy
            if is_verdict and names.index(event.name) in self._find_connected(observer):
                self.false_deaths.append((at / SECOND, observer, event))

    def _run_to(self, end):
        """Advance the time, and time the open waits to within 0.25 s or 5%."""
        while end - self.now > 1e-6:
            steps = [max(0.25, (self.now - start) / 20) for _, start, _, _ in self._waits]
            self.cluster.run(min([end - self.now, *steps]))
            self._measure_spending()
            for wait in list(self._waits):
                promise, start, limit, condition = wait
                is_met = condition()
                if is_met or self.now - start > PATIENCE * limit:
                    self._waits.remove(wait)
                    self.outcomes.append(
                        Outcome(promise, self.now - start if is_met else inf, limit)
                    )

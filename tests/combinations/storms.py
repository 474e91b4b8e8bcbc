"""The campaign's storms: every CPU keeps crossing its alarm, and a new alarm must still come first.

A storm needs more nodes than story.py has to fill a line. A third of them are devices, which alone
have data budgets and NAT routers. All times are in seconds.
"""

from itertools import product
from math import inf
from random import Random
from typing import NamedTuple

import networkx as nx

from priomon_core.budget.data_budget import RESERVE_SHARE
from priomon_core.events import Died
from tests.combinations.story import ALARM_SECONDS, PATIENCE, Outcome, name_nodes
from tests.support.long_periods import HIGH, LOW, AlarmCluster

SERVERS, DEVICES = range(20), range(20, 30)
NODES = [*SERVERS, *DEVICES]
CPU = 0  # the metric's index
CROSSINGS_PER_SECOND = 12
MAX_DEVICE_BYTES = 10**7 * RESERVE_SHARE  # the reserve of a budget of 10 MB
POLL_SECONDS = 300  # longer than a device's send interval


class StormCase(NamedTuple):
    """One choice for each feature."""

    fault: str
    slow: str  # the nodes that have slow lines
    period: int
    budgets: bool
    nat: bool
    loss: bool

    def __str__(self):
        features = [name for name, value in self._asdict().items() if value is True]
        return "-".join(["storm", self.fault, f"slow_{self.slow}", f"{self.period}s", *features])


def list_all_storms():
    """Return every combination."""
    choices = [["healthy", "crash"], ["none", "devices", "all"], [1, 10, 60]]
    return list(map(StormCase._make, product(*choices, *[[False, True]] * 3)))


class Storm:
    """The run of one case. The seed chooses the nodes and the order of the crossings."""

    def __init__(self, case, seed):
        self.case = case
        self.random = Random(f"{seed} {case}")
        self.cluster = self._build_cluster()
        self.driver = self.cluster.driver
        self.driver.on_send = None
        self._busy = set()
        repairs_in_rounds = case.budgets and (case.loss or case.fault == "crash")
        self._limit = ALARM_SECONDS + 2 * case.period * repairs_in_rounds

    def _build_cluster(self):
        case, devices = self.case, name_nodes(DEVICES)
        network = {"latency": "20 ms", "loss": 0.05 * case.loss}
        settings = {"network": network, "metrics": {"cpu": {"alarm": 80}, "memory": {"alarm": 80}}}
        if case.slow == "all":
            network |= {"bandwidth": "16 kbit/s", "queue": "16 kB"}
        elif case.slow == "devices":
            network["groups"] = [{"nodes": devices, "bandwidth": "16 kbit/s"}]
        if case.nat:
            network["routers"] = devices.split(", ")
        if case.budgets:
            settings["data"] = {"budget": "10 MB/month", "nodes": devices}
        settings |= {"start": "known", "duration": 5000, "rounds": max(12, 60 // case.period)}
        settings["topology"] = nx.complete_graph([name_nodes([node]) for node in NODES])
        seed = self.random.randrange(10**6)
        return AlarmCluster(len(NODES), case.period, seed, is_idle=True, **settings)

    def run(self):
        """Return the outcomes."""
        case, driver = self.case, self.driver
        spent = {node: driver.traffic.budget_spent(node) for node in DEVICES}
        for _ in range(30):  # long enough to use up a device's allowance
            self._flap_for_a_second()
        if case.fault == "crash":
            driver.stop(self.random.choice(SERVERS))
        origins = self.random.sample([i for i in SERVERS if driver.is_awake(i)], 2)
        delay = max(map(self._time_alarm, [*origins, self.random.choice(DEVICES)]))
        outcomes = [Outcome("storm alarm", delay, self._limit)]
        if case.budgets:
            most = max(driver.traffic.budget_spent(node) - spent[node] for node in DEVICES)
            outcomes.append(Outcome("storm bytes", most, MAX_DEVICE_BYTES))
        self.cluster.run(30 + 10 * case.period + POLL_SECONDS * case.budgets)
        outcomes.append(Outcome("missed crossings", self._count_missed_crossings(), 0))
        return [*outcomes, Outcome("deaths", self._count_false_deaths(), 0)]

    def _flap_for_a_second(self):
        driver = self.driver
        for node in self.random.sample(NODES, CROSSINGS_PER_SECOND):
            self._busy ^= {node}
            value = HIGH if node in self._busy else LOW
            if driver.is_awake(node):
                driver.workload.spikes_of(node).set_value(CPU, value, driver.now)
                driver.nodes[node].sample(driver.workload.sample(node, driver.now), driver.now)
                driver.flush(node)
            self.cluster.run(1 / CROSSINGS_PER_SECOND)

    def _time_alarm(self, origin):
        """Return the time until a memory alarm has reached all nodes that need not poll for it."""
        versions, slots = self.driver.versions, self.driver.slots
        is_dormant = self.case.budgets and self.case.nat
        observers = [slots[i] for i in self.cluster.awake() if i in SERVERS or not is_dormant]
        self.cluster.raise_alarm(origin)
        version = versions[slots[origin], slots[origin]]
        for second in range(PATIENCE * self._limit):
            if min(versions[observers, slots[origin]]) >= version:
                return second
            self._flap_for_a_second()
        return inf

    def _count_missed_crossings(self):
        versions, last_crossing = self.driver.versions, self.driver.publications.last_crossing
        slots = [self.driver.slots[node] for node in self.cluster.awake()]
        return sum(sum(versions[slots, i] < last_crossing(i, versions[i, i])) for i in slots)

    def _count_false_deaths(self):
        running = {self.driver.nodes[node].replica.key for node in self.cluster.awake()}
        events = self.driver.take_membership_events()
        return sum(isinstance(event, Died) and event.key in running for _, _, event in events)

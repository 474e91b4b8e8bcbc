"""A chaos test of alerting: does the cluster send each notification exactly once?

Nodes crash, alone or in groups, and restart. Partitions cut off a minority. Notifications take time
to send, and some fail. Some senders crash at the worst moments: before the notification leaves,
just after it arrives, and just after they record it as sent. Meanwhile, a rolling upgrade restarts
every node. Finally the power fails, and some nodes do not come back.

alerts/recipients.py judges the notifications. Besides, no node may show the cluster as healthy
while a node is missing, or declare a healthy node dead.
"""

from collections.abc import Sequence
from functools import partial
from random import Random

import numpy as np

from priomon_core.config import SECOND, DetectionSettings, GossipSettings
from priomon_core.events import Died
from priomon_core.metrics import BUILT_IN
from priomon_core.strategy import create_strategy
from priomon_sim.alerts.agents import AlertingAgent
from priomon_sim.alerts.recipients import FALSE_DEATHS, SETTLE_NS, AlertingResult
from priomon_sim.alerts.run import AlertingRun
from priomon_sim.engine.clock import Clock
from priomon_sim.engine.driver import Driver
from priomon_sim.engine.node_facts import NodeFacts
from priomon_sim.engine.true_values import TrueValues
from priomon_sim.network.latency import UNIFORM
from priomon_sim.network.links import LinkModel, Links, Loss

NODES = 20
LOSS = 0.2
LATENCY = (UNIFORM, SECOND * 3 // 100, SECOND * 9 // 100)  # 30 to 120 ms

# Faults
FIRST_FAULT_SECONDS = 15.0
FAULT_INTERVAL_SECONDS = 15.0
FAULT_COUNT = 20
MAX_CRASHES_PER_NODE = 2  # after more crashes, a node stays down until the power returns
GENERATIONS_PER_NODE = MAX_CRASHES_PER_NODE + 3  # plus first start, upgrade and power outage
PARTITION_SHARE = 0.15  # the fraction of faults that are partitions
MULTI_CRASH_SHARE = 0.15  # the fraction of faults that crash several nodes at once
# The minimum time between partitions. Nodes must reconnect to know which side is the majority.
PARTITION_GAP_NS = 10 * SECOND
SEND_FAILURE_SHARE = 0.05  # the fraction of notification attempts that fail
NOTIFIER_CRASH_SHARE = 0.04  # the fraction of faults that also crash the next sender
CRASH_POINTS = ("claimed", "sent", "arrived", "noted")

# The rolling upgrade and the power outage
UPGRADE_INTERVAL_SECONDS = 3.0
RESTART_SECONDS = 2.0
OUTAGE_SECONDS = (10.0, 600.0)  # the shortest and the longest outage
MAX_BOOT_SECONDS = 60.0
MAX_LOST_NODES = 4  # the most nodes that stay down after the outage
AFTER_OUTAGE_SECONDS = 250.0  # how long the run continues after the power returns


class ChaosRun(AlertingRun):
    """A cluster with random faults: the usual one, or a `fleet` with room to restart."""

    def __init__(self, seed: int, fleet: Driver | None = None) -> None:
        self._fault_random = Random(f"{seed} faults")
        self._minority: frozenset[int] = frozenset()  # the nodes that are cut off
        self._healed_at = 0
        self._next_crash_point = ""  # where the next sender will crash, if anywhere
        self._power_changes = 0
        driver = fleet or _build_cluster(seed)
        super().__init__(driver, seed, reports_cut_off=fleet is not None)
        self._size = len(driver.nodes)
        self._crashes = [0] * self._size
        self._schedule_faults()

    def run(self) -> AlertingResult:
        """Run the faults and the power outage, and return the outcome."""
        self._run_for(FIRST_FAULT_SECONDS + FAULT_COUNT * FAULT_INTERVAL_SECONDS)
        self._fail_power()
        self._run_for(self._fault_random.uniform(*OUTAGE_SECONDS))
        self._restore_power()
        self._run_for(AFTER_OUTAGE_SECONDS)
        self.recipients.finish(self._driver.now)
        return self.recipients.result

    def _run_for(self, seconds: float) -> None:
        self._driver.clock.run_to(self._driver.now + round(seconds * SECOND))

    def _is_in_majority(self, node: int) -> bool:
        return self._driver.running[node] and node not in self._minority

    # Faults

    def _schedule_faults(self) -> None:
        random = self._fault_random
        for number in range(FAULT_COUNT):
            start = FIRST_FAULT_SECONDS + number * FAULT_INTERVAL_SECONDS + random.random()
            self._call_after(start, self._inject_fault)
        # The rolling upgrade takes four fault intervals, and must finish before the power fails.
        start = FIRST_FAULT_SECONDS + FAULT_INTERVAL_SECONDS * random.randrange(FAULT_COUNT - 4)
        for position, node in enumerate(random.sample(range(self._size), self._size)):
            delay = start + position * UPGRADE_INTERVAL_SECONDS
            self._call_after(delay, partial(self._upgrade, node))

    def _inject_fault(self) -> None:
        """Start a random partition or crash that leaves a majority of the nodes connected."""
        random = self._fault_random
        majority = [node for node in range(self._size) if self._is_in_majority(node)]
        spare = len(majority) - self._size // 2 - 1
        if random.random() < NOTIFIER_CRASH_SHARE:
            self._next_crash_point = random.choice(CRASH_POINTS)
        kind = random.random()
        has_healed = not self._minority and self._driver.now - self._healed_at >= PARTITION_GAP_NS
        if kind < PARTITION_SHARE and has_healed and spare > 0:
            self._partition(random.sample(majority, random.randint(1, spare)))
            return
        candidates = [node for node in majority if self._crashes[node] < MAX_CRASHES_PER_NODE]
        count = random.randint(2, 5) if kind < PARTITION_SHARE + MULTI_CRASH_SHARE else 1
        for node in random.sample(candidates, max(0, min(count, spare, len(candidates)))):
            self._crash(node)

    def _crash(self, node: int) -> None:
        self._log(f"{self._names[node]} crashes")
        self._driver.stop(node)
        self.follow()
        self._crashes[node] += 1
        if self._crashes[node] <= MAX_CRASHES_PER_NODE:
            self._restart_after(self._fault_random.uniform(20, 80), node)

    def _restart_after(self, seconds: float, node: int) -> None:
        """Restart a node later, unless the power fails in the meantime."""
        power_changes = self._power_changes

        def restart() -> None:
            if power_changes == self._power_changes:
                self._restart(node)

        self._call_after(seconds, restart)

    def _restart(self, node: int) -> None:
        driver = self._driver
        self._log(f"{self._names[node]} restarts")
        driver.start(node, driver.generations.origins[driver.slots[node]].generation + 1)
        self.booting.discard(node)
        self.follow()

    def _upgrade(self, node: int) -> None:
        if self._is_in_majority(node):
            self._log(f"{self._names[node]} is upgraded")
            self._driver.stop(node, announced=True)
            self.follow(leaving=[node])
            self._restart_after(RESTART_SECONDS, node)

    def _partition(self, nodes: Sequence[int]) -> None:
        self._log(f"{', '.join(self._names[node] for node in nodes)} are cut off")
        self._minority = frozenset(nodes)
        others = frozenset(range(self._size)) - self._minority
        self._driver.links.cut(1, self._minority, others)
        self._driver.links.cut(2, others, self._minority)
        self.follow()
        self._call_after(self._fault_random.uniform(2, 60), self._heal)

    def _heal(self) -> None:
        if not self._minority:
            return
        self._log("the partition heals")
        self._driver.links.heal(1)
        self._driver.links.heal(2)
        self._minority, self._healed_at = frozenset(), self._driver.now
        self.follow()

    def _fail_power(self) -> None:
        self._log("the power fails")
        self._heal()
        self._power_changes += 1
        for node in range(self._size):
            if self._driver.running[node]:
                self._driver.stop(node)
                self.booting.add(node)
        self.follow()

    def _restore_power(self) -> None:
        self._log("the power is back")
        random = self._fault_random
        self._power_changes += 1
        returning = random.sample(range(self._size), self._size - random.randint(1, MAX_LOST_NODES))
        for node in set(range(self._size)) - set(returning):
            self._log(f"{self._names[node]} stays down")
            self.booting.discard(node)
            self.recipients.node_lost(self._names[node], self._driver.now, in_outage=True)
        self._restart(returning[0])
        for node in returning[1:]:
            self._restart_after(random.uniform(0, MAX_BOOT_SECONDS), node)

    # Alerting

    def _inspect(self, agent: AlertingAgent) -> None:
        alerts = agent.alerts
        if True not in alerts.states.values() and alerts.outages.sees_all(self._driver.now):
            self._check_all_clear(agent.index, agent.started_at)
        self._count_false_deaths()

    def _check_all_clear(self, node: int, started: int) -> None:
        """Record how long `node` has shown the cluster as healthy while a node is missing."""
        result = self.recipients.result
        is_cut_off = node in self._minority
        for other in range(self._size):
            if self._driver.running[other] and (other in self._minority) == is_cut_off:
                continue
            since = max(started, self._lost_at[node if is_cut_off else other])
            seconds = (self._driver.now - since) / SECOND
            result.max_false_ok_seconds = max(result.max_false_ok_seconds, seconds)

    def _count_false_deaths(self) -> None:
        """Count the cases in which one healthy node has declared another one dead."""
        node_of = self._driver.generations.node
        for at, observer_slot, event in self._driver.take_membership_events():
            if not isinstance(event, Died):
                continue
            subject_slot = self._driver.publications.find(event.key)
            if subject_slot is None:
                continue
            observer = node_of[observer_slot]
            if self._is_healthy(observer, at) and self._is_healthy(node_of[subject_slot], at):
                self.recipients.result.counts[FALSE_DEATHS] += 1
                self._log(f"{self._names[observer]} declares {event.name} dead: {event.rule}")

    def _is_healthy(self, node: int, at: int) -> bool:
        is_connected = self.recipients.has_majority and node in self._connected
        return is_connected and at - self._returned_at[node] > SETTLE_NS

    def _draw_failure(self) -> bool:
        return self._channel_random.random() < SEND_FAILURE_SHARE

    def _disturb(self, agent: AlertingAgent, arrival_delay: float, response_delay: float) -> None:
        """Crash a sender during its attempt, if that is planned."""

        def crash() -> None:
            if agent.is_running:
                self._crash(agent.index)

        if self._next_crash_point:
            crash_delays = {
                "claimed": 0.0,
                "sent": arrival_delay - 0.001,
                "arrived": arrival_delay + 0.001,
                "noted": response_delay + 0.001,
            }
            self._log(f"the sender will crash at the point {self._next_crash_point!r}")
            self._call_after(crash_delays[self._next_crash_point], crash)
            self._next_crash_point = ""


def _build_cluster(seed: int) -> Driver:
    """Build a fully connected cluster with constant metrics, whose nodes know each other."""
    driver = Driver(
        Clock(),
        BUILT_IN,
        GossipSettings(),
        create_strategy,
        [[peer for peer in range(NODES) if peer != node] for node in range(NODES)],
        Links(NODES, seed, LinkModel(LATENCY, Loss(LOSS))),
        TrueValues([np.array([(20.0, 20.0, 200_000.0, 10.0)])] * NODES, SECOND),
        SECOND,
        seed,
        detection=DetectionSettings(),
        facts=NodeFacts(generations=[GENERATIONS_PER_NODE] * NODES),
    )
    driver.introduce_all()
    return driver


def run_chaos_test(seed: int) -> AlertingResult:
    """Run the chaos test with one seed, and return its outcome."""
    return ChaosRun(seed).run()

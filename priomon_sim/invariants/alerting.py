"""A chaos test of alerting: does the cluster send each notification exactly once?

Nodes crash, alone or in groups, and restart. Partitions cut off a minority. Notifications take time
to send, and some fail. Some senders crash at the worst moments: before the notification leaves,
just after it arrives, and just after they record it as sent. Meanwhile, a rolling upgrade restarts
every node. Finally the power fails, and some nodes do not come back.

An incident starts when the majority loses contact with a node, or when the power returns without
it. Recipients should get one "down" notification and one "resolved" notification. No node may show
the cluster as healthy while a node is missing, or declare a healthy node dead.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from functools import partial
from random import Random
from types import MappingProxyType
from typing import NamedTuple

import numpy as np

from priomon_core.alerting.delivery import Notification, Outbox
from priomon_core.alerting.episodes import RESOLVE_DELAY_NS
from priomon_core.alerting.incidents import DOWN, rule_of
from priomon_core.alerting.outage_alerts import OutageAlerts
from priomon_core.alerting.receipts import Kind
from priomon_core.cluster.members import Member, MemberRegistry
from priomon_core.config import SECOND, DetectionSettings, GossipSettings
from priomon_core.events import Died
from priomon_core.metrics import BUILT_IN
from priomon_core.node import GossipNode
from priomon_core.shared.entry import Entry
from priomon_core.shared.replication import STARTUP_COMPARISONS
from priomon_core.strategy import create_strategy
from priomon_sim.engine.clock import Clock
from priomon_sim.engine.driver import Driver
from priomon_sim.engine.true_values import TrueValues
from priomon_sim.network.latency import UNIFORM
from priomon_sim.network.links import LinkModel, Links, Loss

Change = tuple[str, bool]  # an incident's key, and whether it fires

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
START_UNIX_TIME = 1_800_000_000

# Expectations
DETECTION_GRACE_NS = 8 * SECOND  # a notification may be this far behind the truth
NOTIFY_DEADLINE_NS = 30 * SECOND
OUTAGE_NOTIFY_DEADLINE_NS = 240 * SECOND  # for a node that stays down after the outage
SETTLE_NS = 60 * SECOND  # a node counts as healthy this long after its last fault

# The keys of `AlertingResult.counts` are part of the JSON output.
FLAWS = {
    "lost": "never sent",
    "false": "false",
    "twice": "sent twice",
    "twice, unnoted": "sent twice because the sender crashed or was cut off",
}
FALSE_DEATHS = "buried alive"


@dataclass
class AlertingResult:
    """The outcome of one or more runs. Delays are seconds from an incident to its notification."""

    delays: list[float] = field(default_factory=list)  # excluding incidents from the power outage
    first_try_delays: list[float] = field(default_factory=list)  # sent on the first attempt
    outage_delays: list[float] = field(default_factory=list)  # for nodes lost in the outage
    # The longest time for which a node showed the cluster as healthy while a node was missing.
    max_false_ok_seconds: float = 0.0
    # Counts of "messages", of `FALSE_DEATHS`, and of each key of `FLAWS`. For "resolved"
    # notifications, that key has the prefix "end ".
    counts: Counter[str] = field(default_factory=Counter)
    findings: list[str] = field(default_factory=list)  # the seed, time and node of each flaw

    def add(self, other: AlertingResult) -> None:
        """Merge the outcome of other runs into this one."""
        self.delays += other.delays
        self.first_try_delays += other.first_try_delays
        self.outage_delays += other.outage_delays
        self.max_false_ok_seconds = max(self.max_false_ok_seconds, other.max_false_ok_seconds)
        self.counts += other.counts
        self.findings += other.findings


class Recipients:
    """Simulated recipients that compare alert notifications with the real faults.

    Times are in ns.
    """

    def __init__(self, seed: int) -> None:
        self.result = AlertingResult()
        self._seed = seed
        # By node name.
        self._unreachable_since: dict[str, int] = {}
        self._returned_at: dict[str, int] = {}
        self._reported_down: set[str] = set()
        self._reported_at: dict[str, int] = {}
        self._down_reports: Counter[str] = Counter()
        self._lost_in_outage: set[str] = set()
        self._down_before_outage: set[str] = set()  # these may be reported until they return
        self._left_gracefully: set[str] = set()
        # By incident.
        self._unrecorded: set[str] = set()  # the sender could not record whether it was sent
        self._retried: set[str] = set()  # an attempt failed, or may have failed

    def node_lost(
        self, name: str, now: int, in_outage: bool = False, graceful: bool = False
    ) -> None:
        """Record that a node has become unreachable.

        `in_outage` means that the node did not come back after the power outage. `graceful` means
        that the cluster last saw the node leave gracefully, in which case a notification is
        optional.
        """
        if in_outage and name not in self._unreachable_since:
            self._lost_in_outage.add(name)
        if graceful:
            self._left_gracefully.add(name)
        self._unreachable_since.setdefault(name, now)

    def power_failed(self) -> None:
        """Record a power outage of all nodes, and stop expecting the notifications not yet sent."""
        for name in self._unreachable_since.keys() - self._reported_down:
            del self._unreachable_since[name]
            self._down_before_outage.add(name)
        # A failed notification is retried after the outage, and is true until its node has booted.
        self._down_before_outage |= {incident.partition(" ")[2] for incident in self._retried}

    def node_returned(self, name: str, now: int) -> None:
        """Record that a node is reachable again, and check that its absence was reported."""
        since = self._unreachable_since.pop(name, now)  # an upgraded node was never lost
        self._returned_at[name] = now
        deadline = OUTAGE_NOTIFY_DEADLINE_NS if name in self._lost_in_outage else NOTIFY_DEADLINE_NS
        needs_report = name not in self._reported_down and name not in self._left_gracefully
        if needs_report and now - since > deadline:
            self._add_flaw("lost", name, since)
        self._lost_in_outage.discard(name)
        self._down_before_outage.discard(name)
        self._left_gracefully.discard(name)

    def finish(self, now: int) -> None:
        """Check for notifications that are still missing at the end of the run."""
        # A sender's resolve delay starts over when it restarts, so count from the last restart.
        quiet_for = now - max(self._returned_at.values(), default=0)
        for name in sorted(self._reported_down - self._unreachable_since.keys()):
            resolve_delay = RESOLVE_DELAY_NS << (self._down_reports[name] - 1)  # doubles each time
            if quiet_for > resolve_delay + NOTIFY_DEADLINE_NS:
                self._add_flaw("end lost", name, self._returned_at.get(name, 0))
        for name in list(self._unreachable_since):
            self.node_returned(name, now)

    def receive(self, changes: Sequence[Change], now: int, unrecorded: bool = False) -> None:
        """Check a delivered notification against the real faults.

        `unrecorded` means that the sender is cut off from the majority of the nodes, or was until
        a moment ago, and therefore cannot share or receive the record of the notification.
        """
        self.result.counts["messages"] += 1
        for incident, firing in changes:
            if rule_of(incident) == DOWN:
                self._check_change(incident, firing, now, unrecorded)
                if unrecorded:
                    self._unrecorded.add(incident)

    def receive_summary(self, changes: Sequence[Change]) -> None:
        """Record a message about outages that ended before they could be reported."""
        self.result.counts["messages"] += 1
        self._reported_down -= {incident.partition(" ")[2] for incident, _ in changes}

    def send_failed(self, changes: Sequence[Change], unrecorded: bool) -> None:
        """Record a failed attempt to send a notification about `changes`.

        `unrecorded` means that the sender crashed or was cut off, and could not share the outcome.
        """
        incidents = {incident for incident, _ in changes}
        self._retried |= incidents
        if unrecorded:
            self._unrecorded |= incidents

    def _check_change(self, incident: str, firing: bool, now: int, is_cut_off: bool) -> None:
        name = incident.partition(" ")[2]
        since = self._unreachable_since.get(name)
        if firing and self._has_failed_again(name):
            self._reported_down.discard(name)  # the new outage has overtaken the resolution
        if firing == (name in self._reported_down):
            flaw = "twice, unnoted" if is_cut_off or incident in self._unrecorded else "twice"
            self._add_flaw(flaw if firing else f"end {flaw}", name, now)
        elif since is None:
            is_up = name not in self._down_before_outage
            if firing and is_up and now - self._returned_at.get(name, 0) > DETECTION_GRACE_NS:
                self._add_flaw("false", name, now)
        elif firing:
            self._add_delay(incident, name, (now - since) / SECOND)
        elif now - since > DETECTION_GRACE_NS:
            self._add_flaw("end false", name, now)

        self._unrecorded.discard(incident)
        self._retried.discard(incident)
        if firing:
            self._reported_down.add(name)
            self._reported_at[name] = now
            self._down_reports[name] += 1
        else:
            self._reported_down.discard(name)

    def _has_failed_again(self, name: str) -> bool:
        """Return whether a node has recovered for good since its last alert, and is lost again."""
        returned_at = self._returned_at.get(name, 0)
        healthy_for = self._unreachable_since.get(name, 0) - returned_at
        return returned_at > self._reported_at.get(name, 0) and healthy_for >= SETTLE_NS

    def _add_delay(self, incident: str, name: str, seconds: float) -> None:
        if name in self._lost_in_outage:
            self.result.outage_delays.append(seconds)
            return
        self.result.delays.append(seconds)
        if incident not in self._retried:
            self.result.first_try_delays.append(seconds)

    def _add_flaw(self, flaw: str, name: str, at: int) -> None:
        self.result.counts[flaw] += 1
        self.result.findings.append(f"seed {self._seed}, {at / SECOND:.1f} s, {name}: {flaw}")


class SavedState(NamedTuple):
    """The members and shared stores that a node saved to disk at the time `now` (ns)."""

    members: Sequence[Member] = ()
    stores: Mapping[str, Sequence[Entry]] = MappingProxyType({})
    now: int = 0


class ChaosRun:
    """One simulated cluster with random faults. `log` lists what happened, for debugging."""

    def __init__(self, seed: int) -> None:
        self.recipients = Recipients(seed)
        self.log: list[str] = []
        self._fault_random = Random(f"{seed} faults")
        self._channel_random = Random(f"{seed} channels")
        self._driver = _build_cluster(seed)
        self._names = self._driver.generations.names

        self._minority: frozenset[int] = frozenset()  # the nodes that are cut off
        self._rejoined: frozenset[int] = frozenset()  # the minority of the previous partition
        self._healed_at = 0
        self._next_crash_point = ""  # where the next sender will crash, if anywhere
        self._power_changes = 0

        # By node.
        self._in_flight: dict[int, Sequence[Change]] = {}
        self._saved = [SavedState()] * NODES
        self._registries: dict[int, MemberRegistry] = {}
        self._crashes = [0] * NODES
        self._left_gracefully: set[int] = set()  # nodes whose latest stop was graceful
        self._lost_at = [0] * NODES  # when each node last stopped or was cut off
        self._healthy_since = [-SETTLE_NS] * NODES

        for node in range(NODES):
            self._start_alerting(node)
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

    def _call_after(self, seconds: float, callback: Callable[[], None]) -> None:
        self._driver.clock.call_at(self._driver.now + round(seconds * SECOND), lambda _: callback())

    def _log(self, text: str) -> None:
        self.log.append(f"{self._driver.now / SECOND:7.2f} {text}")

    def _is_in_majority(self, node: int) -> bool:
        return self._driver.running[node] and node not in self._minority

    def _is_running(self, node: int, instance: GossipNode) -> bool:
        """Return whether `node` is running and has not restarted since `instance` was created."""
        return self._driver.nodes[node] is instance and self._driver.running[node]

    # Faults

    def _schedule_faults(self) -> None:
        random = self._fault_random
        for number in range(FAULT_COUNT):
            start = FIRST_FAULT_SECONDS + number * FAULT_INTERVAL_SECONDS + random.random()
            self._call_after(start, self._inject_fault)
        # The rolling upgrade takes four fault intervals, and must finish before the power fails.
        start = FIRST_FAULT_SECONDS + FAULT_INTERVAL_SECONDS * random.randrange(FAULT_COUNT - 4)
        for position, node in enumerate(random.sample(range(NODES), NODES)):
            delay = start + position * UPGRADE_INTERVAL_SECONDS
            self._call_after(delay, partial(self._upgrade, node))

    def _inject_fault(self) -> None:
        """Start a random partition or crash that leaves a majority of the nodes connected."""
        random = self._fault_random
        majority = [node for node in range(NODES) if self._is_in_majority(node)]
        spare = len(majority) - NODES // 2 - 1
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
        self._report_lost(node)
        self._stop(node)
        self._crashes[node] += 1
        if self._crashes[node] <= MAX_CRASHES_PER_NODE:
            self._restart_after(self._fault_random.uniform(20, 80), node)

    def _report_lost(self, node: int) -> None:
        now = self._driver.now
        # Shortly after an upgrade, the others may not know yet that the node had come back.
        just_returned = now - self._healthy_since[node] < DETECTION_GRACE_NS
        graceful = node in self._left_gracefully and just_returned
        self.recipients.node_lost(self._names[node], now, graceful=graceful)

    def _stop(self, node: int, announced: bool = False) -> None:
        now = self._driver.now
        if announced:
            self._left_gracefully.add(node)
        else:
            self._left_gracefully.discard(node)
        self.recipients.send_failed(self._in_flight.pop(node, ()), unrecorded=True)
        members = self._registries[node].snapshot(START_UNIX_TIME + now // SECOND)
        self._saved[node] = SavedState(members, self._driver.nodes[node].stores.snapshot(now), now)
        self._driver.stop(node, announced)
        self._lost_at[node] = now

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
        driver.nodes[node].stores.start(STARTUP_COMPARISONS)
        self._healthy_since[node] = driver.now
        self._start_alerting(node)
        if node not in self._minority:
            self.recipients.node_returned(self._names[node], driver.now)

    def _upgrade(self, node: int) -> None:
        if self._is_in_majority(node):
            self._log(f"{self._names[node]} is upgraded")
            self._stop(node, announced=True)
            self._restart_after(RESTART_SECONDS, node)

    def _partition(self, nodes: Sequence[int]) -> None:
        self._log(f"{', '.join(self._names[node] for node in nodes)} are cut off")
        self._minority = frozenset(nodes)
        others = frozenset(range(NODES)) - self._minority
        self._driver.links.cut(1, self._minority, others)
        self._driver.links.cut(2, others, self._minority)
        for node in nodes:
            self._lost_at[node] = self._driver.now
            self._report_lost(node)
            self.recipients.send_failed(self._in_flight.get(node, ()), unrecorded=True)
        self._call_after(self._fault_random.uniform(2, 60), self._heal)

    def _heal(self) -> None:
        if not self._minority:
            return
        self._log("the partition heals")
        now = self._driver.now
        self._driver.links.heal(1)
        self._driver.links.heal(2)
        for node in self._minority:
            self._healthy_since[node] = now
            if self._driver.running[node]:
                self.recipients.node_returned(self._names[node], now)
        self._rejoined, self._minority = self._minority, frozenset()
        self._healed_at = now

    def _fail_power(self) -> None:
        self._log("the power fails")
        self._heal()
        self._power_changes += 1
        for node in range(NODES):
            if self._driver.running[node]:
                self._stop(node)
        self.recipients.power_failed()

    def _restore_power(self) -> None:
        self._log("the power is back")
        random = self._fault_random
        self._power_changes += 1
        returning = random.sample(range(NODES), NODES - random.randint(1, MAX_LOST_NODES))
        for node in set(range(NODES)) - set(returning):
            self._log(f"{self._names[node]} stays down")
            self.recipients.node_lost(self._names[node], self._driver.now, in_outage=True)
        self._restart(returning[0])
        for node in returning[1:]:
            self._restart_after(random.uniform(0, MAX_BOOT_SECONDS), node)

    # Alerting

    def _start_alerting(self, node: int) -> None:
        """Restore a node's saved state, and evaluate its alerts once a second until it stops."""
        instance = self._driver.nodes[node]
        saved = self._saved[node]
        started = self._driver.now
        registry = MemberRegistry(instance, saved.members)
        self._registries[node] = registry
        instance.stores.restore(saved.stores, started, (started - saved.now) // SECOND)
        alerts = OutageAlerts(instance, registry, started)
        outages = alerts.outages

        def evaluate() -> None:
            if not self._is_running(node, instance):
                return
            now = self._driver.now
            unix_now = START_UNIX_TIME + now // SECOND
            registry.update(now, unix_now, not outages.lacks_majority)
            if items := alerts.poll(now, unix_now):
                self._send(node, alerts.outbox, items)
            self._driver.flush(node)
            if True not in alerts.states.values() and outages.sees_all(now):
                self._check_all_clear(node, started)
            self._count_false_deaths()
            self._call_after(1.0, evaluate)

        self._call_after(self._channel_random.random(), evaluate)

    def _check_all_clear(self, node: int, started: int) -> None:
        """Record how long `node` has shown the cluster as healthy while a node is missing."""
        result = self.recipients.result
        is_cut_off = node in self._minority
        for other in range(NODES):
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
        return self._is_in_majority(node) and at - self._healthy_since[node] > SETTLE_NS

    def _send(self, node: int, outbox: Outbox, items: Sequence[Notification]) -> None:
        """Send a notification. The attempt may fail, and the sender may crash during it."""
        random = self._channel_random
        instance = self._driver.nodes[node]
        changes = [(item.incident, item.episode.is_firing) for item in items]
        self._in_flight[node] = changes
        fails = random.random() < SEND_FAILURE_SHARE
        arrival_delay = random.uniform(0.05, 1.0)
        response_delay = arrival_delay + random.uniform(0.02, 0.1)
        self._log(f"{self._names[node]} sends {changes}")
        if fails:
            self._log("the attempt will fail")
            self.recipients.send_failed(changes, unrecorded=False)

        def arrive() -> None:
            if self._is_running(node, instance) and not fails:
                self._log(f"recipients get {changes}")
                is_catching_up = self._driver.now - self._healed_at < DETECTION_GRACE_NS
                is_cut_off = node in self._minority or (node in self._rejoined and is_catching_up)
                if items[0].kind == Kind.MISSED:
                    self.recipients.receive_summary(changes)
                else:
                    self.recipients.receive(changes, self._driver.now, unrecorded=is_cut_off)

        def handle_response() -> None:
            if not self._is_running(node, instance):
                return
            self._in_flight.pop(node, None)
            if fails:
                outbox.abandon(self._driver.now)
                outbox.back_off(self._driver.now)
            else:
                outbox.delivered(items, None, self._driver.now)
            self._driver.flush(node)

        def crash() -> None:
            if self._is_running(node, instance):
                self._crash(node)

        self._call_after(arrival_delay, arrive)
        self._call_after(response_delay, handle_response)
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
        generations=[GENERATIONS_PER_NODE] * NODES,
    )
    driver.introduce_all()
    return driver


def run_chaos_test(seed: int) -> AlertingResult:
    """Run the chaos test with one seed, and return its outcome."""
    return ChaosRun(seed).run()

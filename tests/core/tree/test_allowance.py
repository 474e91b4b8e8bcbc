"""How the metrics share a metered link's urgent pushes, in an agent's store and a simulation's."""

from dataclasses import replace
from random import Random

import pytest

from priomon_core.budget.data_budget import LINK_ALARM_BURST, REFILL_INTERVALS
from priomon_core.config import SECOND
from priomon_core.metrics import CPU, MEMORY, STORAGE, Priority
from priomon_core.state.replica import AgentReplica
from priomon_core.tree.allowance import RESERVE, Allowance
from priomon_sim.engine.publications import PublicationLog
from tests.support.lone_node import identity_of
from tests.support.tree_rules import TreeRules

METRICS = [replace(CPU, alarm=80.0), replace(MEMORY, alarm=80.0)]
METRICS.append(replace(STORAGE, priority=Priority.CRITICAL))
LOAD, FULL, BUSY = range(3)
INTERVAL = 100 * SECOND
REFILL = REFILL_INTERVALS * INTERVAL


def agent_store():
    return AgentReplica(identity_of(0, METRICS), METRICS).latest


def simulated_store(nodes=1):
    identities = [identity_of(node, METRICS) for node in range(nodes)]
    return PublicationLog(sorted(identities, key=lambda identity: identity.key), METRICS)


class MeteredLink:
    def __init__(self, values):
        self.values, self.allowance, self.now = values, Allowance(INTERVAL), 0
        self.versions = [0] * len(values.keys)
        self.high = set()
        for slot in range(len(values.keys)):
            self.publish(slot, {LOAD: 10, FULL: 10, BUSY: 10})
        self.sent = list(self.versions)

    def publish(self, slot, values):
        self.versions[slot] += 1
        changes = [(index, METRICS[index].level(value)) for index, value in values.items()]
        self.values.publish(slot, self.versions[slot], changes, self.now)

    def cross(self, metric, slot=0):
        """Publish a crossing, and return whether it leaves at once."""
        self.high ^= {(slot, metric)}
        self.publish(slot, {metric: 95 if (slot, metric) in self.high else 10})
        updates = [(i, sent, self.versions[i]) for i, sent in enumerate(self.sent)]
        if self.allowance.take_for(updates, self.values, self.now):
            self.sent = list(self.versions)
        return self.sent == self.versions


@pytest.mark.parametrize("store", [agent_store, simulated_store])
@pytest.mark.parametrize("flapping", [LOAD, BUSY])
def test_flapping_metric_leaves_the_reserve_to_another(store, flapping):
    link, sent = MeteredLink(store()), []
    for step in range(200):
        link.publish(0, {FULL: 10 + step % 2 * 30})  # routine changes use nothing up
        sent.append(link.cross(flapping))
    assert sent == [True] * 100 + [False] * 100
    assert [link.cross(FULL) for _ in range(4)] == [True] * 4


def test_reserve_is_shared_anew_once_it_has_refilled():
    link = MeteredLink(simulated_store())
    for burst in (LINK_ALARM_BURST, 2, 2):
        assert sum(link.cross(LOAD) for _ in range(150)) == burst
        assert sum(link.cross(FULL) for _ in range(150)) == 5
        link.sent = list(link.versions)  # a regular push
        link.now += 7 * REFILL


@pytest.mark.parametrize("seed", range(6))
def test_first_alarm_leaves_at_once_however_many_nodes_flap_at_any_pace(seed):
    random = Random(seed)
    nodes, pause = [2, 12, 60][seed % 3], [SECOND, REFILL // 2][seed % 2]
    link, sent = MeteredLink(simulated_store(nodes)), 0
    for _ in range(400):
        link.now += random.randrange(pause)
        sent += link.cross(LOAD, random.randrange(1, nodes))
    assert LINK_ALARM_BURST <= sent < LINK_ALARM_BURST + RESERVE + link.now // REFILL
    assert nodes > 20 or link.cross(LOAD, 0)
    assert link.cross(FULL, random.randrange(nodes))


@pytest.mark.parametrize(
    ("alarms", "age", "spare"), [(0, 0, 51), (20, 0, 31), (500, 0, 0), (500, 100, 51)]
)
def test_new_link_starts_as_if_it_had_carried_the_recent_alarms(alarms, age, spare):
    node = TreeRules(peer_budgets=[10_000_000])
    for _ in range(alarms):
        node.neighbours.intervals.note_urgent(node.now, False)
    link = node.link(len(node.keys) - 1)
    now = node.now + age * REFILL_INTERVALS * link.interval
    assert sum(link.allowance.take_spare(now) for _ in range(200)) == spare


def test_charged_link_keeps_its_reserve():
    link = MeteredLink(agent_store())
    link.allowance.charge([0] * LINK_ALARM_BURST)
    assert link.cross(FULL)

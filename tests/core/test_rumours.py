"""Critical updates spread as rumours: all with `scuttlebutt`, and some crossings in the tree."""

from collections import Counter

import pytest

import priomon_sim as sim
from priomon_core.config import SECOND, GossipSettings
from priomon_core.failure.answers import is_answer, is_unasked
from priomon_core.metrics import Metric, Priority
from priomon_core.rumours import TARGETS, Gossip
from priomon_core.state.description import THIS_RELEASE
from priomon_core.state.messages import Delta, Rumour
from priomon_core.state.replica import AgentReplica
from priomon_core.state.table import row_of
from priomon_core.tree import Tree
from priomon_core.wire import Codec
from priomon_sim.runner.building.replicas import build_simulation
from tests.support.lone_node import identity_of, introduce, report_of

METRICS = (
    Metric("memory", "%", 1.0, Priority.LOW, alarm=50),
    Metric("disk", "%", 1.0, Priority.LOW),
)
CODEC = Codec("test")
NOW = 1000 * SECOND
STRATEGIES = pytest.mark.parametrize("strategy", [Gossip, Tree])


class Agent:
    """The strategy of one of some agents that know each other. It picks the first peers."""

    def __init__(self, strategy, number=0, count=10, budgets=(), old=(), **settings):
        identities = [
            identity_of(
                each,
                METRICS,
                THIS_RELEASE._replace(version="0.14.0") if each in old else THIS_RELEASE,
                10**9 if each in budgets else 0,
            )
            for each in range(count)
        ]
        self.keys = [identity.key for identity in identities]
        self.replica = AgentReplica(identities.pop(number), METRICS)
        self.replica.publish([(0, 0), (1, 0)], 0)
        for identity in identities:
            introduce(self.replica, identity)
        self.strategy = strategy(self.replica, GossipSettings(**settings))
        self.strategy._core_connect(self._choose)
        self.is_above = False

    def _choose(self, count, is_wanted):
        peers = [each for each in enumerate(self.keys) if each[1] != self.replica.key]
        return [each for each in peers if is_wanted(each[1])][:count]

    def _take(self, now):
        """Return the encoded rumours in the outbox, by recipient."""
        sent = {}
        for peer, message in self.strategy.outbox:
            if isinstance(message, Rumour):
                sent[peer] = CODEC.encode(message, self.replica, now)
                assert len(sent[peer]) == message.size <= self.strategy.settings.datagram_limit
        self.strategy.outbox.clear()
        return sent

    def publish(self, changes, now=NOW):
        self.replica.publish(changes, now)
        self.strategy.published(now)
        return self._take(now)

    def cross(self, now=NOW):
        self.is_above = not self.is_above
        return self.publish([(0, 900 * self.is_above)], now)

    def receive(self, data, now=NOW):
        message = CODEC.decode(data, self.replica)
        self.strategy.receive(message, self.keys.index(message.sender), now)
        return self._take(now)

    def forward(self):
        now = self.strategy._core_forward_due
        self.strategy._core_forward(now)
        return self._take(now)


@STRATEGIES
def test_crossing_is_forwarded_once_and_routine_update_never(strategy):
    origin, relay = Agent(strategy), Agent(strategy, 1)
    assert not origin.publish([(1, 70)])
    sent = origin.cross()
    assert len(sent) == TARGETS
    assert set(relay.receive(sent[1])) == set(range(2, 2 + TARGETS))
    assert not relay.receive(sent[1])
    slot = relay.replica.known(origin.replica.key)
    assert relay.replica.values.changes(slot, 0, 3) == ((0, 900), (1, 70))  # it leaves no gap


def test_rumour_is_no_answer_and_its_mark_changes_nothing():
    origin, relay = Agent(Gossip), Agent(Gossip, 1)
    rumour = CODEC.decode(origin.cross()[1], relay.replica)
    assert (type(rumour), rumour.news, rumour.row[relay.replica.own]) == (Rumour, 1, 0)
    assert is_unasked(rumour) and not is_answer(rumour)


def test_value_that_a_rumour_only_repeats_keeps_its_sample_time():
    origin, relay = Agent(Gossip), Agent(Gossip, 1)
    origin.publish([(1, 70)], NOW)
    relay.receive(origin.cross(NOW)[1], NOW)
    relay.receive(origin.cross(NOW + 9 * SECOND)[1], NOW + 9 * SECOND)
    sampled = relay.replica.values.sampled(relay.replica.known(origin.replica.key), 4)
    assert [round(at / SECOND) for at in sampled] == [1009, 1000]


def test_simulated_node_drops_a_rumour_about_an_unknown_origin_as_agents_do():
    simulation = build_simulation(sim.load(nodes=3, duration=1))
    replica = simulation.driver.nodes[0].replica
    slot = (replica.own + 1) % 3
    for kind, version in ((Rumour, 0), (Delta, 1)):
        replica.learn(kind(1, replica.key, slot, 1, row_of([1]), row_of([1]), 0, 1, 0, 0), 0)
        assert replica.versions[slot] == version


def test_flood_of_rumours_shares_datagrams_within_their_limit():
    relay = Agent(Gossip, 1, 60, datagram_limit=400)
    sent = [relay.receive(Agent(Gossip, number, 60).cross()[1]) for number in range(10, 60)]
    assert [len(each) for each in sent] == [TARGETS] * 2 + [0] * 48
    assert all(380 < len(data) <= 400 for data in relay.forward().values())


@STRATEGIES
def test_rumours_spare_budgets_and_slow_lines(strategy):
    assert not Agent(strategy, budgets=[0]).cross()
    node = Agent(strategy, count=20, budgets=[1, 2])
    controller = node.strategy.congestion_control.controller
    controller.is_enabled = True
    controller.add_report(report_of(node.keys[3]), NOW)
    assert set(node.cross()) == set(range(4, 4 + TARGETS))
    for round_trip in (SECOND // 100, 2 * SECOND):
        controller.note_path(node.keys[9], NOW - round_trip, NOW)
    assert not node.cross()


def test_tree_leaves_out_agents_that_would_not_push_what_a_rumour_brings():
    assert set(Agent(Tree, count=5, old=[1, 2]).cross()) == {3, 4}
    assert set(Agent(Gossip, count=5, old=[1, 2]).cross()) == {1, 2, 3, 4}


@pytest.mark.parametrize(("period", "step"), [(0.5, 1), (1, 1), (60, 60)])
def test_flapping_node_gets_half_of_the_ration_and_then_one_rumour_in_ten_periods(period, step):
    node = Agent(Tree, period=round(period * SECOND))
    started = [number for number in range(40) if node.cross(NOW + number * step * SECOND)]
    assert started == [0, 1, 2, 3, 4, 10, 20, 30]


@pytest.mark.parametrize(("heard", "has_ration"), [(9, True), (10, False)])
def test_rumours_of_other_nodes_count_once_against_the_ration(heard, has_ration):
    node = Agent(Tree, 1, 20)
    for number in range(2, 2 + heard):
        data = Agent(Tree, number, 20).cross()[1]
        node.receive(data)
        node.receive(data)
    node.forward()
    assert bool(node.cross()) == has_ration


# Whole clusters

SPIKE = {"kind": "spike", "metric": "memory", "value": 99}
CLUSTER = {
    "duration": "26 s",
    "start": "known",
    "network": {"latency": {"kind": "uniform", "low": "10 ms", "high": "50 ms"}},
    "metrics": {"memory": {"alarm": 95}},
    "workload": {"kind": "synthetic", "memory": {"model": "constant", "value": 50}},
}


def test_alarm_reaches_all_nodes_at_once_whichever_node_has_just_crashed():
    for victim in range(1, 12):
        faults = [
            {"kind": "crash", "at": 20.3, "nodes": f"node{victim:02}"},
            SPIKE | {"at": 20.4, "nodes": "node00"},
        ]
        run = sim.run(nodes=12, faults=faults, measure={"after": "15 s"}, quiet=True, **CLUSTER)
        assert run.truth["alarms"]["reaction_seconds"]["p99"] < 0.5, victim


def count_rumours(strategy, groups, origin):
    """Return the number of rumours by the groups of their sender and their recipient."""
    faults = [SPIKE | {"at": 120, "nodes": origin}]
    settings = CLUSTER | {"duration": "125 s", "gossip": {"strategy": strategy}}
    scenario = sim.load(groups=groups, faults=faults, **settings)
    simulation, counts = build_simulation(scenario), Counter()
    names = [name.partition("-")[0] for name in scenario.node_names()]

    class Tap:
        def tag(self, source, target, content, *_):
            if isinstance(getattr(content, "message", content), Rumour):
                counts[names[source], names[target]] += 1
            return content

        def begin_delivery(self, content):
            return content

        def __getattr__(self, name):
            return lambda *_: None

    simulation.run_to(119 * SECOND)
    simulation.driver.transport.tap = Tap()
    simulation.run_to(125 * SECOND)
    return counts


@pytest.mark.parametrize("strategy", ["tree", "scuttlebutt"])
def test_rumours_avoid_known_firewalls(strategy):
    groups = {"office": {"count": 4}, "shops": {"count": 8, "reaches": "office"}}
    counts = count_rumours(strategy, groups, "shops-0")
    assert counts["shops", "office"] and not counts["shops", "shops"]


def test_parent_starts_the_rumour_of_a_metered_leaf():
    groups = {"office": {"count": 8}, "vans": {"count": 8, "data": "200 MB/month"}}
    assert set(count_rumours("tree", groups, "vans-0")) == {("office", "office")}

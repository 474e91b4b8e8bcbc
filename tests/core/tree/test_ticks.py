"""Between long rounds, ticks repair the tree after trouble, and otherwise send nothing."""

import networkx as nx
import pytest

from priomon_core.config import SECOND, GossipSettings
from priomon_core.events import Suspected
from priomon_core.failure.swim import Swim
from priomon_core.state.messages import Call, Delta, Push, Summary
from priomon_core.strategy import Strategy
from priomon_core.tree import Tree
from priomon_sim.runner.building.replicas import build_simulation
from tests.support import bare
from tests.support.long_periods import AlarmCluster
from tests.support.lossy_network import LossyNetwork


def count_acks(sent):
    return sum(isinstance(message, Push) and not message.entries.count for _, message, _ in sent)


def between_rounds(graph, **settings):
    """Return a cluster with a period of 60 s, just after a round."""
    cluster = AlarmCluster(graph, 60, **settings)
    driver = cluster.driver
    cluster.run((driver.nodes[cluster.root].round_due - driver.now) / SECOND + 1)
    return cluster


@pytest.mark.parametrize(("period", "seed"), [(60, 1), (10, 2)])
def test_alarm_does_not_wait_for_a_round_after_three_crashes(period, seed):
    cluster = AlarmCluster(30, period, seed)
    for node in [cluster.root, *cluster.inner_nodes()[:2]]:
        cluster.driver.stop(node)
    assert cluster.time_alarm(cluster.awake()[0]) <= 10


@pytest.mark.parametrize("is_announced", [False, True], ids=["crash", "shutdown"])
def test_ring_mends_the_other_way_round(is_announced):
    cluster = between_rounds(nx.cycle_graph(12))
    cluster.driver.stop(cluster.inner_nodes()[0], is_announced)
    if not is_announced:
        assert cluster.time_alarm(cluster.root) <= 8
    cluster.run(15)
    assert cluster.time_alarm(cluster.root) <= 0.5


def test_lost_alarms_do_not_wait_for_a_round():
    cluster = AlarmCluster(30, 30, loss=0.02)
    for origin in range(15):
        cluster.run(11)
        assert cluster.time_alarm(origin) <= 5


@pytest.mark.parametrize("earlier_alarms", [3, 0], ids=["frequent", "rare"])
def test_lost_alarm_is_resent_within_two_seconds(earlier_alarms):
    cluster = between_rounds(2)
    for _ in range(earlier_alarms):
        cluster.time_alarm(0)
    cluster.cut_off([0])
    is_known = cluster.raise_alarm(0)
    cluster.run(0.1)
    cluster.heal()
    assert 0 < cluster.seconds_until(is_known) <= 2


def test_alarm_stays_urgent_when_it_arrives_by_a_repair(monkeypatch):
    monkeypatch.setattr("priomon_core.tree.exemptions.REFUSALS", 1000)  # like a hub before 0.11.0
    monkeypatch.setattr("priomon_core.rumours.TARGETS", 0)  # as when the ration is used up
    cluster = between_rounds(nx.star_graph(8))
    links = cluster.driver.nodes[0].strategy.links
    cluster.raise_alarm(next(leaf for leaf in range(1, 9) if leaf not in links))
    sent = cluster.run(2)
    repaired_at = min(at for node, each, at in sent if isinstance(each, Delta) and each.news)
    pushed_at = min(at for node, each, at in sent if isinstance(each, Push) and each.entries.count)
    assert pushed_at - repaired_at == pytest.approx(0.02, abs=0.005)


def test_frequent_alarms_share_their_acks_and_are_not_delayed():
    cluster = between_rounds(2)
    acks = 0
    for _ in range(40):
        is_known = cluster.raise_alarm(0)
        acks += count_acks(cluster.run(0.03))
        assert is_known()
        acks += count_acks(cluster.run(0.5))
    assert 3 <= acks <= 6


def test_flood_of_alarms_does_not_hide_a_silent_neighbour():
    cluster = between_rounds(nx.cycle_graph(8))
    cluster.time_alarm(cluster.root)
    cluster.driver.stop(cluster.inner_nodes()[0])
    is_known = cluster.raise_alarm(cluster.root)
    for _ in range(24):
        cluster.run(0.5)
        cluster.raise_alarm(cluster.root)
    assert is_known()


def test_cold_start_takes_seconds():
    cluster = AlarmCluster(30, 60, loss=0.02, rounds=0)
    driver = cluster.driver
    assert cluster.seconds_until(lambda: driver.versions[driver.slots][:, driver.slots].all()) <= 10


def test_partition_heals_in_seconds():
    cluster = AlarmCluster(12, 60)
    views = [node.detection.membership for node in cluster.driver.nodes]
    cluster.cut_off([0, 1, 2])
    cluster.run(15 * 60)
    assert len(views[-1].departed) == 3
    cluster.heal()
    assert cluster.seconds_until(lambda: not any(v.has_suspected_or_departed for v in views)) <= 15


@pytest.mark.parametrize("graph", [nx.star_graph(8), 12], ids=["star", "complete"])
def test_extra_work_ends_with_the_trouble_and_accuses_nobody(graph):
    cluster = between_rounds(graph)
    calm = len(cluster.run(300))
    cluster.cut_off([0, cluster.root])
    is_known = cluster.raise_alarm(0)
    cluster.run(8)
    cluster.heal()
    cluster.run(52)
    assert is_known()
    assert len(cluster.run(300)) < 2.5 * calm  # nodes explore in the rounds after a change
    events = cluster.driver.take_membership_events()
    assert not any(isinstance(event, Suspected) for _, _, event in events)


def test_calm_ticks_send_nothing():
    assert not between_rounds(12).run(45)


def test_node_with_a_data_budget_does_not_search_on_ticks():
    cluster = between_rounds(8, data="100 MB/month")
    cluster.driver.stop(cluster.root, True)
    assert not any(isinstance(message, Summary) for _, message, _ in cluster.run(30))


class UsersTree(Tree):
    pass


@pytest.mark.parametrize(
    ("strategy", "period", "has_ticks"),
    [(Tree, 2, True), (Tree, 1.9, False), (UsersTree, 9, False)],
)
def test_only_the_built_in_tree_ticks_and_only_at_long_periods(strategy, period, has_ticks):
    network = LossyNetwork(1, strategy, GossipSettings(period=round(period * SECOND)))
    network.run(60)
    node = network.living()[0].node
    network.run((node.round_due - network.now) / SECOND + 0.001)
    assert (node.deadline < node.round_due) == has_ticks


TICK_METHODS = ("start_ticks", "check_acks", "note_members", "doubts_limits", "mend", "calm_until")


class TreeWithOwnMethods(Tree):
    def fail(self):
        raise AssertionError("the node has called a user's own method")

    start_ticks = check_acks = note_members = doubts_limits = mend = calm_until = fail


class TreeWithOwnAttributes(Tree):
    def __init__(self, replica, settings):
        super().__init__(replica, settings)
        for name in TICK_METHODS:
            setattr(self, name, 0)


@pytest.mark.parametrize("reusing", [TreeWithOwnMethods, TreeWithOwnAttributes])
def test_subclass_that_reuses_the_names_of_ticks_keeps_its_trace(reusing):
    assert all(callable(getattr(Tree, name)) for name in TICK_METHODS)
    assert not any(hasattr(Strategy, name) for name in TICK_METHODS)

    def trace(strategy):
        return bare.run(
            quiet=True,
            nodes=6,
            duration=120,
            gossip={"strategy": strategy, "period": 4},
            network={"loss": "5%"},
            faults=[{"kind": "crash", "at": 30, "nodes": 2, "back_after": 40}],
        ).summary["trace_hash"]

    assert trace(reusing) == trace(UsersTree) != trace(Tree)


class UsersSwim(Swim):
    pass


@pytest.mark.parametrize(
    ("strategy", "detector", "period", "cause"),
    [
        (UsersTree, "swim", 2, "a subclass of Tree"),
        ("tree", "phi", 10, "the detector phi"),
        ("tree", UsersSwim, 10, "UsersSwim"),
        ("tree", "swim", 10, None),
        (Tree, "none", 10, None),
        (UsersTree, "phi", 1.9, None),
        ("rumor", "phi", 10, None),
    ],
)
def test_tree_without_ticks_at_a_long_period_gets_a_note(strategy, detector, period, cause):
    gossip = {"strategy": strategy, "period": period}
    scenario = bare.load(nodes=3, duration=60, gossip=gossip, detection={"detector": detector})
    notes = [note for note in build_simulation(scenario).plan.notes if "no ticks" in note]
    assert [cause in note for note in notes] == ([True] if cause else [])


def test_critical_updates_without_an_alarm_start_no_repairs_on_ticks():
    metrics = {"memory": {"alarm": 80}, "cpu": {"priority": "critical"}}
    sent = AlarmCluster(nx.star_graph(8), 60, metrics=metrics).run(600)
    offers = [
        each for node, each, _ in sent if node == 0 and isinstance(each, Summary) and each.asks
    ]
    assert len(offers) <= 20


def test_node_that_stays_dead_gets_few_pings():
    cluster = AlarmCluster(3, 60)
    cluster.driver.stop(0)
    cluster.run(1200)
    assert sum(isinstance(message, Call) for _, message, _ in cluster.run(600)) < 100


@pytest.mark.parametrize("seed", [2, 5, 6])
def test_alarms_start_no_repairs_with_nodes_that_have_a_budget(seed):
    cluster = AlarmCluster(8, 10, seed, data={"budget": "10 MB/month", "nodes": 2})
    budgets = cluster.driver.traffic.budgets
    cluster.raise_alarm(cluster.root)
    assert not any(budgets[node] and isinstance(each, Summary) for node, each, _ in cluster.run(5))


@pytest.mark.parametrize("seed", [2, 3])
@pytest.mark.parametrize("is_deaf", [True, False], ids=["receives nothing", "crash"])
def test_growing_around_a_parent_does_not_delay_its_death(is_deaf, seed):
    def seconds_until_death(strategy):
        gossip = {"period": 60, "strategy": strategy}
        cluster = between_rounds(12, seed=seed, gossip=gossip)
        fail = cluster.deafen if is_deaf else cluster.driver.stop
        fail(cluster.inner_nodes()[0])
        view = cluster.driver.nodes[cluster.root].detection.membership
        return cluster.seconds_until(lambda: view.departed, most=900)

    without_ticks = seconds_until_death(UsersTree)
    assert seconds_until_death("tree") < without_ticks + 30 < 900


def test_dead_node_that_still_accuses_does_not_make_all_others_search():
    cluster = between_rounds(12)
    cluster.deafen(cluster.inner_nodes()[0])
    cluster.run(600)
    offers = sum(isinstance(each, Summary) and each.asks for _, each, _ in cluster.run(1200))
    assert offers < 1.5 * 12 * 20, "the rounds send about one per node"


def test_node_that_is_cut_off_stops_asking_its_neighbours_on_ticks():
    def count_requests():
        return sum(isinstance(each, Push) and each.asks for _, each, _ in cluster.run(120))

    cluster = between_rounds(12)
    cluster.cut_off(cluster.inner_nodes()[:1])
    cluster.run(120)
    assert count_requests() >= 60
    cluster.run(660)
    assert count_requests() < 20


@pytest.mark.parametrize("seconds", [200, 250])
def test_alarm_follows_a_long_partition_at_once_although_nobody_is_suspected(seconds):
    cluster = AlarmCluster(6, 60, rounds=21, detection={"detector": "none"})
    cluster.cut_off([1])
    is_known = cluster.raise_alarm(1)
    cluster.run(seconds)
    cluster.heal()
    assert cluster.seconds_until(is_known) <= 3


@pytest.mark.parametrize("period", [2, 60])
def test_unanswered_alarm_does_not_hasten_the_probe_of_a_paused_child(period):
    metrics = {name: {"silence": 9000} for name in ("cpu", "memory", "network", "storage")}
    metrics["memory"]["alarm"] = 80
    cluster = AlarmCluster(2, period, rounds=20, is_idle=True, metrics=metrics)
    child = 1 - cluster.root
    heard_at = max(at for node, each, at in cluster.sent if node == child and type(each) is Push)
    cluster.driver.pause(child)
    cluster.raise_alarm(cluster.root)
    probed_at = min(at for _, each, at in cluster.run(6 * period) if isinstance(each, Call))
    assert probed_at - heard_at >= 4 * period

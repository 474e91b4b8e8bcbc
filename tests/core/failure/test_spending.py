"""A metered leaf pays little for its own stalls, and for those of its parent."""

import networkx as nx
import pytest

from priomon_core.config import SECOND
from priomon_core.state.messages import Push, Summary
from tests.combinations.cases import Case
from tests.combinations.story import Story, name_nodes
from tests.combinations.test_known_conflicts import start, time_verdict
from tests.support.long_periods import AlarmCluster

DEVICE = 4
SERVERS = range(4)


def start_device(period=1, seed=1):
    cluster = start(seed, size=5, period=period, metered=[DEVICE])
    sent = []
    cluster.driver.on_send = lambda node, message, now: sent.append((node, message, now / SECOND))
    return cluster, sent


def select(sent, node, kind):
    return [
        (message, at) for sender, message, at in sent if sender == node and type(message) is kind
    ]


def test_crash_of_a_leaf_is_still_confirmed_within_seconds():
    cluster, _ = start_device()
    device = cluster.driver.nodes[DEVICE]
    (link,) = device.strategy.links.values()
    probed_in = (link.flushed_at + link.interval * 3 // 2 - cluster.driver.now) / SECOND
    assert time_verdict(cluster, DEVICE, SERVERS, 300) <= probed_in + 8


def test_leaf_with_a_working_parent_asks_no_other_server():
    cluster, sent = start_device()
    cluster.run(3000)
    summaries = [summary for summary, _ in select(sent, DEVICE, Summary)]
    assert summaries and all(summary.pulse is None for summary in summaries)


def test_leaf_keeps_no_link_that_would_lead_it_back_to_a_stalled_root():
    cluster, _ = start_device(period=10, seed=2)  # its parent is the root
    tree = cluster.driver.nodes[DEVICE].strategy
    (link,) = tree.links.values()
    cluster.run((link.flushed_at + link.interval - cluster.driver.now) / SECOND - 5)
    cluster.driver.pause(link.peer)
    assert cluster.seconds_until(lambda: tree._core_parent() not in (None, link.peer), 300) < 300
    assert list(tree.links) == [tree._core_parent()]


@pytest.mark.parametrize("period", [1, 10])
def test_retries_of_a_poll_back_off(period):
    cluster, sent = start_device(period)
    cluster.cut_off([DEVICE])
    cluster.run(400)
    first, *times = [at for _, at in select(sent, DEVICE, Push)]
    assert sum(first + 60 < at <= first + 170 for at in times) <= 5


def test_lost_answer_to_a_poll_is_repaired_in_one_exchange():
    data = {"budget": "10 MB/month", "nodes": name_nodes([DEVICE])}
    topology = nx.complete_graph([name_nodes([node]) for node in range(5)])
    cluster = AlarmCluster(5, 1, rounds=300, data=data, topology=topology, duration=1000)
    (link,) = cluster.driver.nodes[DEVICE].strategy.links.values()
    polled_at = link.flushed_at
    cluster.deafen(DEVICE)
    assert cluster.seconds_until(lambda: link.flushed_at > polled_at, 200) < 200
    cluster.run(0.2)
    cluster.driver.links.heal(0)
    assert len(select(cluster.run(30), DEVICE, Push)) <= 3
    assert not link.has_gap


@pytest.mark.parametrize(
    "case",
    [
        Case("flap", "device", "ring", 10, True, False, False, True, True),
        Case("starve", "device", "chain", 10, True, False, True, False, True),
    ],
    ids=str,
)
def test_stalling_leaf_keeps_close_to_its_budget(case):
    assert [str(outcome) for outcome in Story(case, 1).run() if outcome.is_broken] == []


def test_leaf_repeats_no_poll_to_a_hub_that_it_calls_anyway():
    case = Case("leave", "server", "hub", 60, True, True, False, False, False)
    assert [str(outcome) for outcome in Story(case, 16600).run() if outcome.is_broken] == []


def test_leaf_accepts_a_repeated_verdict_on_a_deaf_root():
    case = Case("deaf", "server", "ring", 10, True, False, True, False, False, 3)
    assert [str(outcome) for outcome in Story(case, 1).run() if outcome.is_broken] == []


@pytest.mark.parametrize(
    ("case", "seed"),
    [
        (Case("deaf", "server", "star", 10, True, False, True, False, False), 51),
        (Case("deaf", "device", "ring", 10, True, False, True, False, False, 3), 51),
    ],
    ids=str,
)
def test_parent_does_not_keep_repairing_with_a_leaf_that_doubts_a_verdict(case, seed):
    assert [str(outcome) for outcome in Story(case, seed).run() if outcome.is_broken] == []

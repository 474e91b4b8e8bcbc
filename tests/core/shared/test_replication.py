"""To how many peers a node sends changes of the shared stores, and how often it compares them."""

from collections import Counter
from random import Random

import pytest

from priomon_core.budget.data_budget import MONTH, PACKET_OVERHEAD_BYTES
from priomon_core.config import SECOND, GossipSettings
from priomon_core.metrics import BUILT_IN
from priomon_core.shared.entry import FOREVER, Entry
from priomon_core.shared.ranges import Range
from priomon_core.shared.registry import Stores
from priomon_core.shared.status import StatusItem
from priomon_core.shared.sync import EntryItem, RangeItem, Step, Sync
from priomon_core.state.replica import AgentReplica
from tests.support.lone_node import identity_of, introduce, replica_with_peers

CONFIG, LEASES = 0, 1  # the numbers of stores
BUDGET = 50_000_000  # bytes per month


class Node:
    """The stores of a node that has been idle for so long that it has just compared them."""

    def __init__(self, peers=20, budget=0, period=SECOND, neighbours=()):
        self.replica, self.keys = replica_with_peers(peers, budget=budget)
        self.outbox = []
        self.stores = Stores(
            self.replica,
            self.outbox,
            self.replica.peer_of,
            GossipSettings(period=period),
            Random(1),
            lambda: [self.keys[peer] for peer in neighbours],
        )
        self.now = 0
        self.comparisons(86)

    def sent(self):
        sent = list(self.outbox)
        self.outbox.clear()
        return sent

    def round(self):
        self.now += SECOND
        self.stores.round(self.now)
        return self.sent()

    def comparisons(self, rounds):
        """Run rounds, and return the numbers of those that start a comparison."""
        return [n + 1 for n in range(rounds) if any(sync.ranges for _, sync in self.round())]

    def receive(self, **fields):
        self.stores.receive(
            Sync(self.keys[0], **fields), self.replica.peer_of(self.keys[0]), self.now
        )
        return self.sent()


def entry(store=CONFIG, key="rule a"):
    return (EntryItem(store, Entry(key, "x", 1, 1, 60 if store == LEASES else FOREVER)),)


@pytest.mark.parametrize(
    ("event", "rounds"),
    [
        (lambda node: None, []),
        (lambda node: node.receive(entries=entry(), push=True), [1, 2, 3, 4, 5, 6, 7, 8, 12, 28]),
        (lambda node: node.stores.replicator.catch_up(), [1, 2, 3, 4, 5, 6, 7, 8, 12, 28]),
        (lambda node: node.receive(entries=entry(LEASES), push=True), []),
        (lambda node: node.receive(entries=entry()), [1, 2, 6, 22]),
        (lambda node: introduce(node.replica, identity_of(30)), [1, 2, 6, 22]),
        (lambda node: node.stores.status.publish("t", {"a": StatusItem("x")}, node.now), [8]),
        (lambda node: node.stores.start(3), [1, 2, 3]),
    ],
    ids=["idle", "push", "catch up", "lease", "repair", "join", "status", "start"],
)
def test_comparisons_follow_a_change_and_then_become_rare(event, rounds):
    node = Node()
    event(node)
    assert node.comparisons(60) == rounds


@pytest.mark.parametrize(
    ("peers", "is_lossy", "copies"), [(20, False, 6), (20, True, 10), (2, False, 1), (2, True, 3)]
)
def test_new_urgent_entry_is_forwarded_once_but_not_to_its_source(peers, is_lossy, copies):
    node = Node(peers)
    node.stores.replicator.is_lossy = is_lossy
    sent = node.receive(entries=entry(), push=True, urgent=True)
    assert [(sync.entries, sync.push, sync.urgent) for _, sync in sent] == [
        (entry(), True, True)
    ] * copies
    assert node.keys[0] not in [node.replica.key_at(peer) for peer, _ in sent]
    assert node.receive(entries=entry(), push=True, urgent=True) == []


def test_writes_in_a_batch_share_their_messages():
    node = Node(peers=1)
    with node.stores.replicator.batch():
        for key in "ab":
            node.stores.config.put({key: "x"}, node.now, None)
        assert node.sent() == []
    assert [len(sync.entries) for _, sync in node.sent()] == [2]
    node.stores.config.put({"c": "x"}, node.now, None)
    assert len(node.sent()) == 1


@pytest.mark.parametrize(("budget", "copies"), [(0, 3), (BUDGET, 0)])
def test_status_goes_to_three_peers_in_the_next_round_and_only_unmetered_ones_forward_it(
    budget, copies
):
    author, other = Node(budget=BUDGET), Node(budget=budget)
    author.stores.status.publish("t", {"a": StatusItem("x")}, author.now)
    assert author.sent() == []
    pushes = [sync for _, sync in author.round()]
    assert [(sync.push, sync.urgent) for sync in pushes] == [(True, False)] * 3
    (item,) = pushes[0].entries
    foreign = item._replace(entry=item.entry._replace(key=item.entry.key.replace("n0", "n1")))
    assert other.receive(entries=(foreign,), push=True) == []
    assert len(other.round()) == copies


def test_metered_node_spends_at_most_three_days_of_its_share_on_its_own_status():
    node, spent = Node(budget=1_000_000), 0
    for number in range(30):
        node.stores.status.publish("t", {"a": StatusItem(str(number))}, node.now)
        spent += sum(sync.size + PACKET_OVERHEAD_BYTES for _, sync in node.round() if sync.push)
    assert spent == pytest.approx(0.03 * 1_000_000 / 10, rel=0.15)


def test_metered_node_spends_a_hundredth_of_its_budget_on_routine_comparisons():
    node = Node(budget=BUDGET)
    first, second = node.comparisons(2000)
    per_month = MONTH / SECOND / (second - first) * (PACKET_OVERHEAD_BYTES + 85)
    assert per_month == pytest.approx(BUDGET / 100, rel=0.01)


@pytest.mark.parametrize(
    ("entries", "step", "values"), [(0, Step.HAVE, 0), (32, Step.HAVE, 32), (33, Step.SPLIT, 16)]
)
def test_range_that_differs_is_listed_if_it_is_small_and_split_otherwise(entries, step, values):
    node = Node()
    node.stores.config.put({f"rule {n}": "x" for n in range(entries)}, node.now, None)
    node.sent()
    same = node.stores.config.index.hash(Range())
    assert node.receive(ranges=(RangeItem(CONFIG, Step.HASH, Range(), (same,)),)) == []
    ((_, answer),) = node.receive(ranges=(RangeItem(CONFIG, Step.HASH, Range(), (7,)),))
    assert [(item.step, len(item.values)) for item in answer.ranges] == [(step, values)]


def test_node_answers_at_most_four_bursts_per_round_and_skips_leases_and_unknown_stores():
    node = Node()
    for store, answers in [(LEASES, 0), (7, 0), (CONFIG, 32)]:
        question = (RangeItem(store, Step.HASH, Range(), (7,)),)
        assert sum(len(node.receive(ranges=question)) for _ in range(40)) == answers
    node.round()
    assert node.receive(ranges=question, entries=entry(store=7))


@pytest.mark.parametrize(("period", "budget", "count"), [(60, 0, 8), (60, BUDGET, 3), (1, 0, 0)])
def test_node_catches_up_between_long_rounds_within_its_budget(period, budget, count):
    node = Node(budget=budget, period=period * SECOND)
    node.stores.replicator.catch_up()
    for second in range(50):
        node.stores.replicator.tick(node.now + second * SECOND)
    assert len(node.sent()) == count


def test_metered_node_repeats_a_comparison_only_if_it_may_have_missed_a_change():
    node = Node(budget=BUDGET)
    node.receive(entries=entry(), push=True)
    assert node.comparisons(60) == [1]
    node.stores.replicator.catch_up()
    assert node.comparisons(60) == [1, 3, 7]


@pytest.mark.parametrize("servers", [1, 2, 3, 7])
def test_each_metered_node_has_two_sponsors_that_send_it_no_leases(servers):
    identities = [identity_of(number, budget=BUDGET * (number >= servers)) for number in range(20)]
    copies = Counter()
    for own in identities[:servers]:
        replica, outbox = AgentReplica(own, BUILT_IN), []
        for other in identities:
            if other is not own:
                introduce(replica, other)
        stores = Stores(replica, outbox, replica.peer_of, GossipSettings(), Random(1))
        stores.config.put({"rule": "x"}, 0, None)
        stores.leases.put({"lease": "x"}, 0, 60 * SECOND)
        copies.update(replica.key_at(peer) for peer, _ in outbox)
    assert {copies[device.key] for device in identities[servers:]} == {min(servers, 2)}


@pytest.mark.parametrize(("neighbours", "copies"), [([1], 0), ([1, 2], 2)])
def test_metered_node_forwards_a_sponsors_entry_unless_it_is_a_leaf(neighbours, copies):
    node = Node(budget=BUDGET, neighbours=neighbours)
    assert len(node.receive(entries=entry(), push=True)) == copies


def test_node_answers_comparisons_again_after_a_tick():
    node = Node(period=60 * SECOND)
    question = (RangeItem(CONFIG, Step.HASH, Range(), (1,)),)
    assert not all(node.receive(ranges=question) for _ in range(1000))
    node.stores.replicator.tick(node.now)
    assert node.receive(ranges=question)


def test_question_is_answered_by_a_peer_that_has_the_key_and_stored_by_none():
    asker, peer = Node(), Node()
    asker.stores.replicator.ask(asker.stores.config, ["rule a"], asker.now)
    question = {"entries": asker.sent()[0][1].entries, "push": True, "urgent": True}
    assert peer.receive(**question) == [] and not peer.stores.config
    peer.receive(entries=entry())
    assert [sync.entries for _, sync in peer.receive(**question)] == [entry()]

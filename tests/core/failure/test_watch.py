"""The probes with which a node of a sparse overlay watches its successors."""

import pytest

from priomon_core.config import SECOND
from priomon_core.failure.watch import Watch
from priomon_core.state.identity import Address
from priomon_core.state.messages import Ask, Call, Claim, Digest, State
from tests.support.lone_node import Prober


class Watcher(Prober):
    """A node whose `ring` has the keys of its successors in order."""

    def __init__(self, **options):
        super().__init__(30, **options)
        self.ring = sorted(self.keys, key=lambda key: (key < self.replica.key, key))
        self.watch = Watch(self.membership, self.congestion, SECOND)
        self.step()

    def step(self):
        """Let a period pass, and return the positions of the probed nodes in `ring`."""
        self.now += SECOND
        return [self.ring.index(key) for key in self.watch.choose_targets(self.now)]

    def probing_rounds(self, count):
        return [number for number in range(1, count + 1) if self.step()]

    def suspect(self, *positions):
        for position in positions:
            self.membership.suspect(self.ring[position], self.now, "no answer")


def test_idle_successor_is_probed_less_and_less_often():
    assert Watcher().probing_rounds(120) == [5, 15, 35, 75, 115]


def test_updates_replace_probes_and_shorten_the_timeout_again():
    node = Watcher()
    node.probing_rounds(40)
    for _ in range(50):
        node.replica.versions[node.replica.known(node.ring[0])] += 1
        assert not node.step()
    assert node.probing_rounds(6) == [5]


def test_any_suspicion_makes_the_watch_impatient():
    node = Watcher()
    node.probing_rounds(40)
    node.suspect(20)
    assert node.probing_rounds(7) == [1, 4, 7]


def test_watch_widens_while_successors_fail_and_narrows_at_a_live_one():
    node = Watcher()
    probed, widths = [0], []
    for _ in range(4):
        node.suspect(*probed)
        probed = node.step()
        widths.append(len(probed))
    assert widths == [2, 4, 8, 8]
    assert [node.step() for _ in range(3)] == [[], [], [15]]


def test_node_with_a_data_budget_watches_nobody():
    assert not Watcher(budget=10_000_000).probing_rounds(50)


def test_question_about_a_live_node_causes_one_probe_even_without_a_roll_call():
    node = Prober()
    node.detection.watch_beyond_neighbours()
    node.receive(0, claims=(Claim(node.keys[3], State.DEAD, 0, node.keys[3]),))
    assert [[peer for peer, _ in node.round()] for _ in range(2)] == [[3], []]


@pytest.mark.parametrize("is_neighbour", [True, False])
def test_ping_from_an_unknown_node_starts_gossip_only_along_an_edge(is_neighbour):
    node = Prober()
    node.detection.watch_beyond_neighbours()
    source = node.address(0) if is_neighbour else Address("192.0.2.1", 7946)
    node.detection.receive(Call(77, Ask.PING), source, node.now)
    assert any(isinstance(sent, Digest) for _, sent in node.detection.outbox) is is_neighbour

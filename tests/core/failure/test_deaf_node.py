"""A node that sends but receives nothing is found as fast as a crash, and delays nothing else."""

import pytest

from priomon_core.config import SECOND
from priomon_core.congestion.symptoms import START_ROUNDS
from priomon_core.congestion.timeouts import suspicion_factor
from priomon_core.events import Died
from priomon_core.failure.answers import is_answer
from priomon_core.failure.explain import explain_state, format_explanation
from priomon_core.repair import Scuttlebutt
from priomon_core.state.messages import Ask, Claim, Delta, Push, State
from priomon_core.tree import Tree
from tests.support.core_cluster import CoreCluster, seeds
from tests.support.lone_node import Prober


def was_ever_slow(congestion):
    return congestion.controller.paths.was_ever_slow or congestion.is_backing_off()


@pytest.fixture
def node():
    """Return a node that has run long enough to know its paths."""
    node = Prober()
    for _ in range(START_ROUNDS):
        node.detection.on_round_started([], node.now)
    return node


@pytest.mark.parametrize("seed", seeds(4))
def test_deaf_node_is_soon_reported_as_such_and_slows_no_other_node(seed):
    cluster = CoreCluster(4, seed, strategy=Tree)
    cluster.run(20)
    healthy = cluster.live()
    deaf = healthy.pop(seed)
    cluster.cut = lambda source, target: target == deaf
    cluster.until(lambda: cluster.all_hold(State.DEAD, deaf), 20)
    cluster.run(5)
    assert {event.name for by, event in cluster.events(Died) if by != deaf} == {deaf}
    for member in map(cluster.members.get, healthy):
        assert not was_ever_slow(member.node.congestion)
        lines = format_explanation(explain_state(member.detection, deaf, cluster.now))
        assert "it sends, but does not answer" in lines[1]


@pytest.mark.parametrize("strategy", [Tree, Scuttlebutt])
def test_node_sends_answers_only_while_it_receives(strategy, monkeypatch):
    cluster = CoreCluster(4, strategy=strategy)
    answers = set()
    flush = cluster._flush

    def record(member):
        if member is cluster.members["n0"]:
            answers.update(type(sent) for _, sent in member.node.outbox if is_answer(sent))
        flush(member)

    monkeypatch.setattr(cluster, "_flush", record)
    cluster.run(5)
    assert answers >= ({Delta, Push} if strategy is Tree else {Delta})
    cluster.cut = lambda source, target: target == "n0"
    cluster.run(0.5)
    answers.clear()
    cluster.run(30)
    assert not answers


@pytest.mark.parametrize(
    ("kind", "has_queue", "ends"),
    [(Ask.ACK, False, True), (Ask.PING, False, False), (Ask.PING, True, True)],
)
def test_only_an_answer_ends_a_probe_unless_the_path_has_a_queue(node, kind, has_queue, ends):
    if has_queue:
        node.slow_down(1)
    node.detection.probe(node.keys[1], node.now)
    node.receive(1, kind)
    assert (node.detection.next_deadline() > node.now + SECOND) is ends


@pytest.mark.parametrize(("kind", "is_slow"), [(Ask.ACK, True), (Ask.PING, False)])
def test_suspect_gets_more_time_only_for_a_late_answer(node, kind, is_slow):
    node.detection.accuse(node.keys[1], node.now, "no answer")
    node.now += 2 * SECOND
    node.receive(1, kind)
    assert (
        suspicion_factor(node.congestion.controller, node.keys[1], SECOND, node.now) > 1
    ) is is_slow
    assert node.congestion.is_backing_off() is is_slow


def test_new_node_gives_a_suspect_that_only_sends_more_time_but_assumes_no_delay():
    node = Prober()
    node.detection.accuse(node.keys[1], node.now, "no answer")
    for _ in range(3):
        node.now += 2 * SECOND
        node.receive(1, Ask.PING)
    assert suspicion_factor(node.congestion.controller, node.keys[1], SECOND, node.now) > 1
    assert not was_ever_slow(node.congestion)


@pytest.mark.parametrize(("seconds", "is_excused"), [(100, True), (140, False)])
def test_node_that_has_recently_refuted_is_not_taken_for_deaf(node, seconds, is_excused):
    key = node.keys[1]
    node.detection.accuse(key, node.now, "no answer")
    node.membership.apply_claim(Claim(key, State.ALIVE, 1), node.now)
    node.now += seconds * SECOND
    node.detection.wake(node.now)
    node.detection.probe(key, node.now)
    node.receive(1, Ask.PING)
    assert (node.detection.next_deadline() > node.now + SECOND) is is_excused

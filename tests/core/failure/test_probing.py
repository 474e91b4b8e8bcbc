"""Which nodes one node pings, and how it treats slow and metered peers."""

from collections import Counter

import pytest

from priomon_core.config import SECOND, DetectionSettings
from priomon_core.congestion.budget import Kind
from priomon_core.events import Stalled
from priomon_core.state.messages import Ask, Call, Claim, Delta, State, claims_size, encode_age
from tests.support import lone_node
from tests.support.lone_node import (
    MS,
    Prober,
    identity_of,
    introduce,
)


def test_helper_passes_a_ping_request_and_its_answer_on():
    node = Prober()
    me, asker, target = node.replica.key, *node.keys[:2]

    def react(peer, kind, requester, target):
        sent = node.receive(peer, kind, requester=requester, target=target)
        return [(to, call.kind) for to, call in sent]

    assert react(0, Ask.PING_REQUEST, asker, target) == [(0, Ask.ACK), (1, Ask.PING_REQUEST)]
    assert react(1, Ask.INDIRECT_ACK, asker, target) == [(0, Ask.INDIRECT_ACK)]
    assert react(2, Ask.PING_REQUEST, asker, me) == [(2, Ask.INDIRECT_ACK), (0, Ask.ACK)]
    for kind in (Ask.PING_REQUEST, Ask.INDIRECT_ACK):  # nothing is relayed twice
        assert react(2, kind, asker, target) == []
    assert react(2, Ask.INDIRECT_ACK, me, target) == []
    assert node.detection.indirect == {target: (node.keys[2], node.now)}


def test_slow_peer_is_rarely_a_partner_and_a_metered_or_dead_one_never():
    node = Prober(peers=3)
    node.keys.append(introduce(node.replica, identity_of(9, budget=50_000_000)))
    node.slow_down(0)
    node.detection.condemn(node.keys[1], node.now, "test")
    counts = node.partners(1000)
    assert counts.keys() == {0, 2}
    assert counts[0] / counts[2] == pytest.approx(0.15, abs=0.03)


def test_helpers_are_live_and_fast():
    node = Prober()
    node.slow_down(1)
    for suspect in node.keys[2:4]:
        node.detection.accuse(suspect, node.now, "test")
    assert set(node.detection.helpers(node.keys[0], 8)) == set(node.keys[4:])


def test_probe_waits_for_room_instead_of_accusing_a_peer_that_it_could_not_ping():
    node = Prober()
    controller = node.congestion.controller
    controller.back_off(SECOND, node.now)
    controller.budget.admit(Kind.PROBE, node.keys[0], 1000, node.now)
    node.detection.probe(node.keys[0], node.now)
    for suspects in (0, 1):
        for _ in range(100):
            node.now += SECOND // 10
            node.detection.wake(node.now)
        assert node.membership.suspect_count == suspects
        controller.expire(node.now)


@pytest.mark.parametrize(("rate", "pings", "helpers", "seconds"), [(0, 4, 9, 1), (1200, 3, 3, 2.5)])
def test_probe_of_a_slow_peer_lasts_five_answer_times_and_asks_one_helper_at_a_time(
    rate, pings, helpers, seconds
):
    node = Prober()
    node.slow_down(0, rate=rate)
    node.detection.detector.contacted(node.keys[0], node.now)
    while node.membership.state(node.keys[0]) == State.ALIVE:
        node.detection.wake(now := node.detection.next_deadline())
    kinds = Counter(call.kind for _, call in node.sent())
    assert kinds == {Ask.PING: pings + 1, Ask.PING_REQUEST: helpers}  # one brings the accusation
    assert (now - node.now) / SECOND == pytest.approx(seconds, abs=0.01)


@pytest.mark.parametrize(("milliseconds", "is_guessed"), [(500, False), (501, True)])
def test_suspect_that_sends_but_is_late_to_refute_is_guessed_to_be_slow(milliseconds, is_guessed):
    node = Prober()
    node.detection.accuse(node.keys[0], node.now, "test")
    node.now += milliseconds * MS
    node.receive(1)
    node.receive(0)
    assert list(node.congestion.controller.reports.limited) == [node.keys[0]] * is_guessed
    assert list(node.congestion.controller.paths.slow) == [node.keys[0]] * is_guessed


def test_about_five_nodes_probe_each_new_suspect():
    probes = 0
    for seed in range(40):
        node = Prober(peers=9, seed=seed)
        claims = [Claim(key, State.SUSPECT, 0, node.keys[0]) for key in node.keys[1:]]
        probes += len(node.receive(0, claims=tuple(claims)))
    assert probes / (40 * 8) == pytest.approx(5 / 10, abs=0.06)
    assert node.congestion.is_active  # it also checks for a queue


def test_accused_node_answers_with_its_refutation_and_doubts_its_own_health():
    node = Prober()
    ((peer, ack),) = node.receive(0, claims=(Claim(node.replica.key, State.SUSPECT, 0, 1),))
    assert (peer, ack.claims) == (0, (Claim(node.replica.key, State.ALIVE, 1),))
    assert node.detection.awareness.score == 1
    assert node.congestion.is_active


def test_stalled_node_says_so_and_doubts_its_own_health():
    node = Prober()
    node.detection.on_stall(node.now, 3 * SECOND)
    assert node.detection.events == [Stalled(node.now, node.replica.key, "n0", 3 * SECOND)]
    assert node.detection.awareness.score == 1


@pytest.mark.parametrize(("accusers", "state"), [(0, State.SUSPECT), (1, State.DEAD)])
def test_closed_port_means_death_only_if_another_node_agrees(accusers, state):
    node = Prober()
    node.receive(0)
    node.receive(1, claims=(Claim(node.keys[0], State.SUSPECT, 0, node.keys[1]),) * accusers)
    for _ in range(2):
        node.detection.on_port_unreachable(node.address(0), node.now)
    assert node.membership.state(node.keys[0]) == state
    assert [call.kind for _, call in node.sent()] == [Ask.PING_REQUEST] * 5 * (1 - accusers)


def test_dead_node_is_pinged_about_once_per_interval_and_its_last_updates_are_requested():
    node = Prober(peers=2)
    node.detection.condemn(node.keys[0], node.now, "test")
    sent = [message for _ in range(1200) for _, message in node.round()]
    interval = DetectionSettings().reconnect // SECOND
    pings = sum(isinstance(message, Call) for message in sent)
    assert pings == pytest.approx(1200 / interval / 2, rel=0.3)  # two live nodes share the work
    assert sum(isinstance(message, Delta) for message in sent) == 120


@pytest.mark.parametrize(("budget", "seconds"), [(50_000_000, 600), (1000, 24 * 3600)])
def test_metered_node_that_has_been_silent_for_long_is_probed_in_turn(budget, seconds):
    node = Prober(peers=1)
    node.keys.insert(0, introduce(node.replica, identity_of(9, budget=budget)))
    node.now = (seconds - 10) * SECOND
    for rounds, probes in [(10, 0), (18, 2)]:
        assert [peer for _ in range(rounds) for peer, _ in node.round()].count(0) == probes


@pytest.mark.parametrize(("rate", "count"), [(0, 20), (1000, 4)])
def test_message_to_a_slow_peer_carries_few_claims(rate, count):
    node = Prober(peers=30)
    node.slow_down(0, rate=rate)
    for key in node.keys[10:]:
        node.detection.condemn(key, node.now, "test")
    ((_, ack),) = node.receive(0, Ask.PING)
    assert len(ack.claims) == count
    assert ack.size == Call(0, Ask.ACK).size + claims_size(ack.claims)


def test_node_remembers_only_its_256_latest_contacts():
    node = Prober(peers=260)
    for peer, key in enumerate(node.keys):
        node.receive(peer, Ask.INDIRECT_ACK, requester=node.replica.key, target=key)
    assert list(node.detection.direct) == list(node.detection.indirect) == node.keys[4:]


def test_node_that_leaves_says_goodbye_to_32_live_peers_and_then_ignores_all():
    node = Prober(peers=40)
    for key in node.keys[:5]:
        node.detection.condemn(key, node.now, "test")
    node.detection.leave([node.address(peer) for peer in range(40)])
    goodbyes = dict(node.sent())
    assert len(goodbyes) == 32 and min(goodbyes) >= 5
    assert {ack.claims for ack in goodbyes.values()} == {(Claim(node.replica.key, State.LEFT, 1),)}
    assert not node.detection.note_sender(node.keys[9], node.now)


def test_at_most_eight_departed_nodes_are_pinged_per_round():
    node = Prober(peers=60)
    for key in node.keys[:-1]:
        node.detection.condemn(key, node.now, "test")
    assert sum(isinstance(message, Call) for _, message in node.round()) == 8


def test_node_with_a_data_budget_gossips_about_claims_only_while_it_has_a_suspect():
    node = Prober(budget=50_000_000)
    assert not node.detection.needs_to_gossip(node.now)
    node.detection.accuse(node.keys[0], node.now, "test")
    assert node.detection.needs_to_gossip(node.now)


def suspect(node, *peers):
    for peer in peers:
        node.detection.accuse(node.keys[peer], node.now, "test")
    node.sent()
    return node.membership.peer_state(node.keys[peers[0]]).suspicion


def test_suspect_with_a_single_accuser_is_pinged_again_every_third_round():
    node = Prober(peers=3)
    suspect(node, 0)
    assert [[to for to, _ in node.round()] for _ in range(6)] == [[], [], [0]] * 2


def test_node_does_not_probe_a_partner_that_it_has_accused_already():
    node = Prober()
    suspect(node, -1)
    node.round()
    assert node.detection.detector.deadline > node.now + 100 * SECOND


@pytest.mark.parametrize(("suspects", "helpers"), [(3, 3), (4, 1)])
def test_probes_use_one_helper_while_many_nodes_are_suspected(suspects, helpers):
    node = Prober(peers=12)
    suspect(node, *range(suspects))
    assert len(node.detection.helpers(node.keys[-1], 3)) == helpers


def test_suspicion_from_before_a_join_waits_for_the_other_nodes_to_confirm_it():
    node = Prober(peers=1)
    suspicion = suspect(node, 0)
    assert suspicion.deadline == node.now + 3 * SECOND
    introduce(node.replica, identity_of(9))
    node.detection.wake(node.now)
    assert suspicion.deadline == node.now + 18 * SECOND


@pytest.mark.parametrize(
    ("peers", "rounds", "suspects", "factor"),
    [(15, 9, 4, 6), (15, 9, 3, 1), (15, 10, 4, 1), (8, 9, 4, 1)],
)
def test_several_suspects_get_more_time_just_after_the_start(peers, rounds, suspects, factor):
    node = Prober(peers=peers)
    for _ in range(rounds):
        node.detection.on_round_started([], node.now)
    suspicion = suspect(node, *range(suspects))
    node.detection.wake(node.now)
    assert suspicion.factor == factor


@pytest.mark.parametrize(("delay", "state"), [(0, State.DEAD), (SECOND, State.ALIVE)])
def test_sudden_death_is_not_believed_during_an_outage_on_a_slow_network(delay, state):
    node = Prober()
    suspect(node, 0, 1, 2, 3)
    node.congestion.controller.back_off(delay, node.now)
    node.receive(4, claims=(Claim(node.keys[5], State.DEAD, 0, node.keys[4]),))
    assert node.membership.state(node.keys[5]) == state


@pytest.mark.parametrize(("age", "state"), [(SECOND - 1, State.SUSPECT), (SECOND, State.DEAD)])
def test_new_node_does_not_believe_a_death_right_after_its_suspicion(age, state):
    node = Prober()
    node.receive(4, claims=(Claim(node.keys[5], State.SUSPECT, 0, node.keys[4]),))
    node.now += age
    node.receive(4, claims=(Claim(node.keys[5], State.DEAD, 0, node.keys[4]),))
    assert node.membership.state(node.keys[5]) == state


@pytest.mark.parametrize(("answers", "state"), [(True, State.ALIVE), (False, State.DEAD)])
def test_sudden_death_is_checked_with_a_probe_long_after_a_slow_answer(answers, state):
    node = Prober()
    node.congestion.controller.paths.note_peak(SECOND, node.now - 600 * SECOND)
    report = (Claim(node.keys[5], State.DEAD, 0, node.keys[4]),)
    sent = node.receive(4, claims=report)
    assert node.membership.state(node.keys[5]) == State.ALIVE
    assert [(to, message.claims) for to, message in sent] == [(5, report)]
    if answers:
        node.receive(5)
    for _ in range(20):
        node.now += SECOND // 10
        node.detection.wake(node.now)
    node.receive(4, claims=report)
    assert node.membership.state(node.keys[5]) == state


def test_copies_of_a_message_count_as_one_transmission_of_its_claims():
    node = Prober()
    node.detection.accuse(node.keys[1], node.now, "no answer")
    node.sent()
    ack = Call(node.replica.key, Ask.ACK)
    node.detection.outbox.extend([(node.address(2), ack)] * 20 + [(node.address(3), ack)])
    node.detection.attach_claims()
    assert [len(message.claims) for _, message in node.sent()] == [1] * 21


def test_probe_that_a_reported_queue_excuses_is_repeated_until_the_report_is_old():
    node = Prober()
    key = node.keys[1]
    node.slow_down(1, round_trip=encode_age(10 * SECOND))
    node.detection.probe(key, node.now)
    for second in range(1, 45):
        node.detection.wake(node.now + second * SECOND)
        assert node.membership.state(key) == (State.ALIVE if second < 40 else State.SUSPECT)


def test_repeated_question_is_passed_on_to_its_subject_until_that_refutes():
    node = Prober()
    node.receive(0)
    question = Claim(node.keys[0], State.DEAD, 0, node.keys[0])

    def is_passed_on(seconds):
        node.now += seconds * SECOND
        sent = node.receive(1, claims=(question,))
        return any(peer == 0 and question in call.claims for peer, call in sent)

    assert [is_passed_on(seconds) for seconds in (0, 0, 1, 0)] == [False, False, True, False]
    node.receive(0, claims=(Claim(node.keys[0], State.ALIVE, 1),))
    assert not is_passed_on(1)


def test_stall_does_not_postpone_a_probe_that_began_after_it():
    node, late = Prober(), 600 * SECOND
    node.now += late
    node.detection.probe(node.keys[0], node.now)  # as for a message that has waited in the socket
    node.detection.on_stall(node.now, late)
    for step in range(1, 50):
        node.detection.wake(node.now + step * SECOND // 10)
    assert node.membership.state(node.keys[0]) == State.SUSPECT


@pytest.mark.parametrize("has_queue", [False, True])
def test_wrong_accusation_starts_no_search_for_a_firewall_if_a_queue_explains_it(has_queue):
    node = Prober()
    if has_queue:
        node.congestion.controller.paths.note_peak(SECOND, node.now)
    node.membership.suspect(node.keys[0], node.now, "silent")
    sent = node.receive(1, claims=(Claim(node.keys[0], State.ALIVE, 1),))
    assert any(call.kind == Ask.PING_REQUEST for _, call in sent) is not has_queue


def test_second_wrong_accusation_starts_a_search_for_a_new_firewall():
    node = Prober()
    node.receive(0)
    searches = []
    for incarnation in (1, 2):
        node.now += SECOND
        node.membership.suspect(node.keys[0], node.now, "silent")
        sent = node.receive(1, claims=(Claim(node.keys[0], State.ALIVE, incarnation),))
        searches.append(any(call.kind == Ask.PING_REQUEST for _, call in sent))
    assert searches == [False, True]


def test_parent_always_tells_its_metered_leaf_of_a_suspicion(monkeypatch):
    children = []

    class Parent(lone_node.Scuttlebutt):
        def _core_list_neighbours(self):
            return children

    monkeypatch.setattr(lone_node, "Scuttlebutt", Parent)
    node = Prober(peers=100)  # few of so many nodes confirm a suspicion
    leaf = introduce(node.replica, identity_of(200, budget=50_000_000))
    node.keys.append(leaf)
    children.append(leaf)
    claim = Claim(leaf, State.SUSPECT, 0, node.keys[0])
    sent = node.receive(1, claims=(claim,))
    assert any(to == 100 and claim in call.claims for to, call in sent)


@pytest.mark.parametrize("age", [0, 602], ids=["read after the stall", "from before it"])
def test_suspicion_keeps_its_remaining_time_and_one_period_after_a_stall(age):
    node, late = Prober(), 600 * SECOND
    node.detection.accuse(node.keys[0], node.now, "test")
    timeout = node.membership.deadline - node.now
    node.now += age * SECOND
    node.detection.on_stall(node.now, late)
    assert node.membership.deadline - node.now == timeout - max(age * SECOND - late, 0) + SECOND

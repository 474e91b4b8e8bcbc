"""A newcomer sends its digest at once, and gets a few addresses for it."""

import pytest

from priomon_core.config import SECOND
from priomon_core.state.messages import DIGEST_HEADER_BYTES, Delta, Digest
from priomon_core.state.table import Row, zero_row
from priomon_core.tree.greetings import CROWD_TIMEOUT_NS
from tests.support.lone_node import MS
from tests.support.lone_tree import LoneTree


def list_introduced(seed, sender, known=1):
    """Return the slots that a seed sends for the digest of a peer that knows so many nodes."""
    replica = seed.replica
    row = zero_row(len(replica.versions))
    for key in seed.keys[sender : sender + known]:
        row[replica.known(key)] = replica.versions[replica.known(key)]
    seed.log.clear()
    size = DIGEST_HEADER_BYTES + 1 + 5 * known
    seed.receive(sender, Digest(seed.keys[sender], 0, len(row), row, None, size))
    deltas = [message for _, _, message in seed.log]
    return {slot for each in deltas for slot, version in enumerate(each.row, each.start) if version}


@pytest.mark.parametrize(
    ("peers", "known", "introduced"), [(4, 1, 4), (20, 1, 6), (20, 2, 6), (70, 1, 8), (20, 3, 18)]
)
def test_seed_introduces_itself_and_a_few_others_to_a_newcomer_only(peers, known, introduced):
    seed = LoneTree(peers)
    slots = list_introduced(seed, 0, known)
    assert len(slots) == introduced
    assert seed.replica.own in slots


def test_newcomers_are_sent_to_different_nodes():
    seed = LoneTree(20)
    assert len(set().union(*(list_introduced(seed, sender) for sender in range(10)))) > 15


def test_new_child_gets_everything():
    seed = LoneTree(20)
    seed.add_child(0)
    assert len(list_introduced(seed, 0)) == 20


@pytest.mark.parametrize(("peers", "greets"), [(1, True), (2, False)])
def test_node_greets_while_it_knows_only_its_seed(peers, greets):
    assert any(isinstance(message, Digest) for _, _, message in LoneTree(peers).log) == greets


def reply(seed, sender):
    seed.receive(sender, Delta(seed.keys[sender], 0, 0, 0, Row(0), Row(0), 0, 0, 0, 30))


def start_crowd():
    """Return a seed whose answers to the peers 0 to 19 have not been confirmed."""
    seed = LoneTree(60)
    for sender in range(20):
        assert list_introduced(seed, sender)
    return seed


def test_lone_newcomer_gets_an_answer_to_each_repeat():
    seed = LoneTree(20)
    assert list_introduced(seed, 0) == list_introduced(seed, 0) != set()


def test_repeat_in_a_crowd_is_answered_once_a_later_answer_has_arrived():
    seed = start_crowd()
    seed.now += 300 * MS
    assert not list_introduced(seed, 2)
    reply(seed, 1)
    assert not list_introduced(seed, 2)
    reply(seed, 3)
    assert list_introduced(seed, 2)
    assert not list_introduced(seed, 4)


def test_answers_count_as_lost_when_the_replies_stop():
    seed = start_crowd()
    for sender in range(3):
        seed.now += CROWD_TIMEOUT_NS
        reply(seed, sender)
        assert not list_introduced(seed, 19)
    seed.now += CROWD_TIMEOUT_NS + 1
    assert list_introduced(seed, 19)


@pytest.mark.parametrize("has_other_site", [False, True])
def test_local_reply_confirms_earlier_answers_only_in_a_single_site(has_other_site):
    seed = start_crowd()
    seed.now += 100 * MS
    if has_other_site:
        reply(seed, 0)
    list_introduced(seed, 30)
    seed.now += MS
    reply(seed, 30)
    assert bool(list_introduced(seed, 5)) != has_other_site


def count_introduced_to_stranger(seed, peer, knows_seed=False):
    row = zero_row(len(seed.replica.versions))
    row[seed.replica.own] = knows_seed * seed.replica.versions[seed.replica.own]
    seed.log.clear()
    seed.receive(peer, Digest(12345 + peer, 0, len(row), row, None, DIGEST_HEADER_BYTES + 6))
    return sum(message.introductions for _, _, message in seed.log)


def test_stranger_first_gets_only_the_seed_while_another_one_is_joining():
    seed = LoneTree(20)
    assert [count_introduced_to_stranger(seed, peer) for peer in (1, 1, 2)] == [6, 6, 1]
    assert count_introduced_to_stranger(seed, 2, knows_seed=True) == 5  # its reply was lost


def test_newcomers_whose_replies_were_late_or_lost_are_introduced_to_each_other():
    seed = LoneTree(200)
    for sender, round_trip in enumerate((600 * MS, 1900 * MS)):
        list_introduced(seed, sender)
        seed.now += round_trip
        reply(seed, sender)
    slots = [seed.replica.known(key) for key in seed.keys[:2]]
    assert slots[0] in list_introduced(seed, 1)
    count_introduced_to_stranger(seed, 2, knows_seed=True)
    assert all(seed.log[0][2].row[slot - seed.log[0][2].start] for slot in slots)


def test_node_that_knows_only_its_seed_greets_for_some_rounds_before_it_asks_for_a_link():
    node = LoneTree(1)
    assert node.times_of(0, "offer", 4) == [3, 4]


def test_two_nodes_that_greet_each_other_ask_for_a_link_in_the_next_round():
    node = LoneTree(1)
    list_introduced(node, 0)
    assert node.times_of(0, "offer", 1)


def test_probe_in_a_crowd_gets_an_ack_but_no_second_answer():
    seed = start_crowd()
    row = zero_row(len(seed.replica.versions))
    greeting = Digest(seed.keys[2], 0, len(row), row, None, DIGEST_HEADER_BYTES + 6)
    greeting.probe = True
    seed.log.clear()
    seed.receive(2, greeting)
    assert not any(isinstance(each, Delta) and each.introductions for _, _, each in seed.log)


def test_newcomer_is_introduced_to_those_at_a_similar_distance():
    seed, near, far = LoneTree(200), range(4), range(4, 8)
    for site, round_trip in ((near, 2 * MS), (far, SECOND)):
        for sender in site:
            list_introduced(seed, sender)
            seed.now += round_trip
            reply(seed, sender)
    for first, *others in (near, far):
        slots = {seed.replica.known(seed.keys[other]) for other in others}
        assert slots < list_introduced(seed, first)

"""How a node of the tree chooses its parent, and accepts, probes and drops links."""

from itertools import cycle

import pytest

from priomon_core.config import SECOND
from priomon_core.state.messages import Pulse
from priomon_core.tree.links import NO_FREE_LINK_HOPS, NO_ROOT, RUNNING_PULSES
from tests.support.lone_node import METRICS, MS, identity_of, introduce
from tests.support.lone_tree import CRITICAL, ROOT, LoneTree, kind_of

PARENT, CHILD, OTHER, PARTNER = 0, 1, 2, 7


@pytest.fixture
def node():
    """Return a node with a parent and a child, four hops from the root."""
    node = LoneTree()
    node.follow(PARENT)
    node.add_child(CHILD)
    return node


def limit(node, rate):
    node.congestion.controller.sharing.rate = rate
    node.congestion.is_active = True


@pytest.mark.parametrize(
    ("nodes", "degree", "rate", "links"),
    [
        (9, 8, 0, 3),
        (63, 8, 0, 4),
        (64, 8, 0, 5),
        (64, 2, 0, 2),
        (64, 8, 2000, 5),
        (64, 8, 1999, 4),
    ],
)
def test_node_accepts_more_links_in_a_larger_cluster_and_says_when_it_is_full(
    nodes, degree, rate, links
):
    node = LoneTree(nodes - 1, degree=degree)
    limit(node, rate)
    for peer in range(links):
        node.offer(PARTNER, Pulse(NO_ROOT, 0, 0), asks=True)
        assert node.last(PARTNER, "answer").pulse.hops == 0
        assert node.add_child(peer)
    node.offer(PARTNER, Pulse(NO_ROOT, 0, 0), asks=True)
    assert node.last(PARTNER, "answer").pulse.hops == NO_FREE_LINK_HOPS
    assert node.push(PARTNER, got=0, begin=True) == [(PARTNER, "prune")]
    assert node.add_child(0)  # a repeated request


def test_relay_accepts_any_number_of_links_and_later_prunes_one_per_round(node):
    node.tree.guests = 1
    assert all(node.add_child(peer) for peer in (2, 3, 4))
    for root, hops in [(ROOT, NO_FREE_LINK_HOPS), (NO_ROOT, 4)]:
        node.offer(PARTNER, Pulse(root, 0, 9), asks=True)
        assert node.last(PARTNER, "answer").pulse.hops == hops
    node.run(1)
    node.tree.guests = 0
    links = []
    for _ in range(3):
        links.append(list(node.tree.links))
        node.run(1)
    assert links == [[0, 1, 2, 3, 4], [0, 1, 2, 3], [0, 1, 2]]


@pytest.mark.parametrize(
    ("offered", "reaction"),
    [
        (Pulse(ROOT, 1, 2), "graft"),
        (Pulse(ROOT, 1, 3), "answer"),
        (Pulse(ROOT, 2, 3), "answer"),
        (Pulse(ROOT, 0, 0), "answer"),
        (Pulse(ROOT - 1, 1, 9), "graft"),
        (Pulse(ROOT + 1, 1, 0), "answer"),
        (Pulse(ROOT - 1, 1, NO_FREE_LINK_HOPS), None),
    ],
)
def test_node_moves_only_to_a_better_root_or_a_shorter_path(node, offered, reaction):
    assert node.offer(OTHER, offered, asks=True) == ([(OTHER, reaction)] if reaction else [])
    assert PARENT in node.tree.links


@pytest.mark.parametrize(("root", "told"), [(ROOT, "prune"), (ROOT - 1, "pulse")])
def test_old_parent_is_pruned_or_told_of_the_new_root(node, root, told):
    sent = node.follow(OTHER, Pulse(root, 1, 1))
    assert set(sent) == {(PARENT, told), (CHILD, "pulse"), (OTHER, "comparison")}
    pulse = node.last(CHILD, "pulse").pulse
    assert (pulse.root, pulse.hops) == (root, 2)
    assert ((PARENT, "comparison") in node.run(1)) is (told == "pulse")


@pytest.mark.parametrize(
    ("peer", "pulse", "sent"),
    [
        (PARENT, Pulse(ROOT, 2, 9), [(CHILD, "pulse")]),
        (PARENT, Pulse(ROOT, 1, 3), []),
        (CHILD, Pulse(ROOT, 1, 5), [(CHILD, "prune")]),
        (CHILD, Pulse(ROOT + 1, 1, 0), []),
    ],
)
def test_new_pulse_is_forwarded_and_a_duplicate_ends_its_link(node, peer, pulse, sent):
    assert node.push(peer, pulse=pulse) == sent


def test_push_from_a_stranger_or_a_restarted_neighbour_is_answered_with_a_prune(node):
    assert node.push(OTHER, got=1) == [(OTHER, "prune")]
    node.keys[CHILD] += 1
    assert node.push(CHILD) == [(CHILD, "prune")]
    assert list(node.tree.links) == [PARENT]


@pytest.mark.parametrize(
    ("pulses", "later"),
    [(7, [1.04, 1.1, 2.1]), (1, [0.79, 1.04, 1.1, 1.29, 1.79, 2.1])],
    ids=["running tree", "forming tree"],
)
def test_node_that_is_pruned_by_its_parent_searches_at_once_and_then_backs_off(node, pulses, later):
    node.push(PARENT, pulse=Pulse(ROOT, pulses, 3, busy=True))
    node.run(0.9)
    assert node.push(PARENT, prune=True) == [(PARTNER, "offer")]
    assert node.times_of(PARTNER, "offer", 3) == [0.1, 0.16, 0.29, 0.54, *later]


def test_answer_to_an_offer_is_not_a_probe(node):
    node.offer(PARTNER, Pulse(NO_ROOT, 0, 0), asks=True)
    assert not node.last(PARTNER, "answer").probe


def test_node_without_a_parent_asks_another_peer_if_one_is_full():
    node = LoneTree()
    full = Pulse(ROOT, 1, NO_FREE_LINK_HOPS)
    assert node.offer(OTHER, full) == [(PARTNER, "offer")]
    node.now += 10 * MS
    assert node.offer(PARTNER, full) == []


def test_unanswered_graft_is_repeated_in_each_round_and_given_up_after_ten(node):
    node.offer(OTHER, Pulse(ROOT, 1, 1))
    assert len(node.times_of(OTHER, "graft", 15, node.pulses_from(PARENT))) == 10
    assert OTHER not in node.tree.links


@pytest.mark.parametrize(
    ("silent", "busy", "probed_after"),
    [(PARENT, True, 2), (CHILD, True, 3), (PARENT, False, 5), (CHILD, False, 5)],
)
def test_neighbour_is_probed_when_its_push_is_half_a_period_late(node, silent, busy, probed_after):
    pulse = node.pulses_from(PARENT, busy)
    pulse()
    for _ in range(probed_after):
        assert node.tree.silent == []
        node.push(CHILD) if silent == PARENT else pulse()
        node.run(1)
    assert node.tree.silent == [node.keys[silent]]


@pytest.mark.parametrize(("busy", "pause"), [(True, 2), (False, 4)])
def test_node_without_updates_sends_keepalives_shortly_before_a_pulse(node, busy, pause):
    times = node.times_of(PARENT, "ack", 8, node.pulses_from(PARENT, busy))
    assert times == pytest.approx([second - 1 / 32 for second in range(pause, 9, pause)], abs=0.01)


@pytest.mark.parametrize(("round_trip", "is_timed"), [(100, False), (200, True)])
def test_link_is_timed_if_its_ack_timeout_may_be_too_short(round_trip, is_timed):
    node = LoneTree()
    node.follow(PARENT, round_trip=round_trip * MS)
    assert ((PARENT, "offer") in node.run(1 - round_trip / 1000)) is is_timed
    node.run(round_trip / 1000)
    node.offer(PARENT, Pulse(ROOT, 1, 3))
    assert node.tree.links[PARENT].ack_timeout == (300 if is_timed else 250) * MS
    assert (PARENT, "offer") not in node.run(1)


@pytest.mark.parametrize(
    ("rate", "guests", "keeps_child", "accepts"),
    [(0, 0, True, True), (1200, 0, True, False), (1199, 0, False, False), (1199, 1, True, True)],
)
def test_only_slow_node_takes_no_more_children_or_becomes_a_leaf(
    node, rate, guests, keeps_child, accepts
):
    limit(node, rate)
    node.tree.guests = guests
    for key in node.keys[:3]:
        node.congestion.controller.sharing.note_peer(key)
    node.run(1)
    assert list(node.tree.links) == [PARENT, CHILD][: 1 + keeps_child]
    assert node.add_child(OTHER) is accepts


def test_slow_root_steps_down_until_its_limit_ends():
    node = LoneTree()
    for key in node.keys[:3]:
        node.congestion.controller.sharing.note_peer(key)
    for rate, root in [(500, NO_ROOT), (5000, NO_ROOT), (0, node.replica.key)]:
        limit(node, rate)
        node.run(1)
        assert node.last(PARTNER, "offer").pulse.root == root


def answer_offers(node, round_trips, hops=9):
    """Run a round, and answer its offers after each peer's round trip in ms."""
    asked = {peer for peer, kind in node.run(1 - node.now % SECOND / SECOND) if kind == "offer"}
    start, sent = node.now, []
    for peer in sorted(asked & round_trips.keys(), key=round_trips.get):
        node.now = start + round_trips[peer] * MS
        sent += node.offer(peer, Pulse(ROOT, start // SECOND, hops))
    node.pulses_from(PARENT)()
    return asked, sent


@pytest.mark.parametrize(("round_trip", "moves"), [(13, True), (14, False)])
def test_node_takes_a_shorter_path_only_through_a_peer_in_its_own_site(node, round_trip, moves):
    node.tree.choose = lambda: [3]
    answer_offers(node, {3: 2})
    node.tree.choose = lambda: [4]
    _, sent = answer_offers(node, {4: round_trip}, hops=0)
    assert sent == [(4, "graft")] * moves


def test_gateway_searches_its_site_for_twelve_rounds_with_growing_pauses():
    node = LoneTree()
    node.follow(PARENT, round_trip=50 * MS)
    node.add_child(CHILD)
    node.tree.choose = lambda: [3]
    answer_offers(node, {3: 2})
    node.tree.choose = list
    searches, looks_far = "", ""
    for _ in range(44):
        asked, _ = answer_offers(node, {PARENT: 50, 3: 2}, hops=99)
        node.push(CHILD)
        assert asked in ({PARENT, 3}, set())
        searches += "x" if asked else "."
        looks_far += "x" if node.last(CHILD, "pulse").pulse.hops > 4 else "."
    assert searches == "xxxxxxxxxxxx..xxxxxxxxxxxx....xxxxxxxxxxxx.."
    # It confirms the distance first, and then adds a random number of hops, which is rarely 0.
    assert looks_far[:2] + looks_far[12:16] == "......"
    assert looks_far[2:12].count("x") >= 9


@pytest.mark.parametrize(("milliseconds", "grafts"), [(100, 3), (200, 1)])
def test_node_on_a_slow_network_waits_for_the_answer_to_its_graft(milliseconds, grafts):
    node = LoneTree()
    node.tree.choose = lambda: [OTHER]
    node.run(1)
    node.now += milliseconds * MS
    sent = [each for peer in (OTHER, 3, 4) for each in node.offer(peer, Pulse(ROOT, 1, 3))]
    assert [kind for _, kind in sent] == ["graft"] * grafts


def test_metered_leaf_grafts_to_one_peer_at_a_time_unless_that_stays_silent():
    node = LoneTree(budget=10_000_000)
    sent = [each for peer in (OTHER, 3, 4) for each in node.offer(peer, Pulse(ROOT, 1, 3))]
    assert sent == [(OTHER, "graft")]
    node.run(10)
    assert node.offer(3, Pulse(ROOT, 11, 3)) == [(3, "graft")]


def test_new_node_looks_for_a_near_peer_before_it_joins_a_running_tree():
    node = LoneTree()
    assert node.offer(OTHER, Pulse(ROOT, 100, 3)) == []
    node.run(1)
    assert node.offer(OTHER, Pulse(ROOT, 101, 3)) == [(OTHER, "graft")]


def test_answer_after_many_seconds_reveals_a_queue():
    node = LoneTree()
    node.tree.choose = lambda: [OTHER]
    node.run(1)
    node.tree.choose = lambda: [PARTNER]
    node.run(8)
    node.offer(OTHER, Pulse(NO_ROOT, 0, 0))
    assert node.congestion.may_be_stuck(node.keys[OTHER], node.now)


@pytest.mark.parametrize(("number", "joins"), [(6, False), (7, True)])
def test_lone_node_joins_a_running_tree_although_its_own_key_is_smaller(number, joins):
    node = LoneTree()
    node.run(2)
    assert node.last(PARTNER, "offer").pulse.number == 0
    assert node.replica.key < max(node.keys)
    pulse = Pulse(max(node.keys), number, 3)
    assert node.offer(OTHER, pulse) == [(OTHER, "graft")] * joins
    node.push(OTHER, got=1, begin=True, pulse=pulse)
    node.add_child(CHILD)
    assert (node.last(CHILD, "accept").pulse.root == pulse.root) is joins


@pytest.mark.parametrize("is_root_known", [False, True])
def test_lone_node_does_not_yield_to_a_root_that_may_have_a_data_budget(is_root_known):
    node = LoneTree()
    node.run(2)
    root = max(node.keys) + 1
    if is_root_known:
        root = introduce(node.replica, identity_of(20, METRICS, budget=10**7))
    pulse = Pulse(root, RUNNING_PULSES, 3)
    assert node.offer(OTHER, pulse) == []


@pytest.mark.parametrize("budget", [0, 10**7, 2 * 10**9, 10**12])
def test_newcomer_with_any_data_budget_does_not_offer_to_be_the_root(budget):
    node = LoneTree(peers=0, budget=budget)
    seeds = cycle([0, 1])  # it knows nothing about them yet
    node.tree.choose = lambda: [next(seeds)]
    node.run(3)
    roots = {message.pulse.root for *_, message in node.log if kind_of(message) == "offer"}
    assert roots == {NO_ROOT if budget else node.replica.key}


@pytest.mark.parametrize(("number", "reaction"), [(0, "answer"), (1, "graft")])
def test_running_tree_yields_to_a_better_root_unless_that_is_lone(node, number, reaction):
    node.run(2)
    node.pulses_from(PARENT)()
    assert node.offer(OTHER, Pulse(ROOT - 1, number, 0), asks=True) == [(OTHER, reaction)]


def test_unreachable_root_and_neighbour_are_dropped_in_the_next_round(node):
    node.tree._core_avoid({ROOT, node.keys[PARENT]})
    node.run(1)
    assert list(node.tree.links) == [CHILD]
    assert node.offer(OTHER, Pulse(ROOT, 5, 0), asks=True) == [(OTHER, "answer")]
    assert node.last(OTHER, "answer").pulse.root == node.replica.key


def test_successor_of_a_running_root_does_not_yield_when_that_root_returns_alone(node):
    node.push(PARENT, pulse=Pulse(ROOT, 100, 3, busy=True))
    unreachable = {ROOT, node.keys[PARENT]}
    node.tree._core_avoid(unreachable)
    node.run(1)
    unreachable.clear()
    assert node.offer(OTHER, Pulse(ROOT, 0, 0), asks=True) == [(OTHER, "answer")]
    assert node.last(OTHER, "answer").pulse.number >= RUNNING_PULSES  # so the old root joins


@pytest.mark.parametrize(("number", "follows"), [(1, False), (RUNNING_PULSES, True)])
def test_subtree_follows_its_parent_to_a_successor_until_the_old_root_pulses(node, number, follows):
    node.push(PARENT, pulse=Pulse(ROOT, 100, 3))
    node.push(PARENT, pulse=Pulse(ROOT + 1, number, 0))
    assert node.offer(OTHER, Pulse(ROOT, 100, 3), asks=True) == [(OTHER, "answer")]
    assert node.last(OTHER, "answer").pulse.root == (ROOT + 1 if follows else ROOT)
    node.push(PARENT, pulse=Pulse(ROOT, 101, 3))
    node.offer(OTHER, Pulse(ROOT, 101, 3), asks=True)
    assert node.last(OTHER, "answer").pulse.root == ROOT


@pytest.mark.parametrize("is_deaf", [False, True])
def test_parent_that_sends_pulses_but_acknowledges_nothing_is_probed(node, is_deaf):
    got = node.tree.links[PARENT].sent + 1 if is_deaf else None
    node.publish(CRITICAL)
    for number in (2, 3):
        node.push(PARENT, got=got, pulse=Pulse(ROOT, number, 3, busy=True))
        node.run(1)
    assert node.tree.silent == [node.keys[PARENT]] * is_deaf


def test_node_on_a_full_line_still_looks_for_a_better_parent():
    node = LoneTree()
    node.follow(0)
    node.tree.choose = lambda: [5]
    node.congestion.note_trouble(node.now)
    node.congestion.controller.sharing.received.count(10_000, 1000, node.now)
    assert not node.congestion.has_room(None, node.now + SECOND)
    assert (5, "offer") in node.run(1)

"""The evidence from which one node concludes that there is a firewall."""

import pytest

from priomon_core.config import SECOND
from priomon_core.failure.reach import PROOFS
from priomon_core.failure.scout import MAX_DOUBT_TESTS, Scout
from priomon_core.state.messages import Ask, Call, Claim, State
from tests.support.lone_node import Prober, identity_of, introduce

HUB, SHOP, OTHER_SHOP = range(3)


def wait(node, seconds=1):
    node.now += round(seconds * SECOND)
    node.detection.wake(node.now)
    return node.sent()


def hear_through_hub(node, peer=SHOP):
    node.receive(HUB, Ask.INDIRECT_ACK, requester=node.replica.key, target=node.keys[peer])


def relay_to(node, peer, kind=Ask.PING):
    relay = node.detection.choose_relay(node.address(peer), Call(node.replica.key, kind))
    return None if relay is None else node.number(relay)


def find_firewall():
    node = Prober()
    for _ in range(1 + PROOFS):
        assert relay_to(node, SHOP) is None
        wait(node)
        hear_through_hub(node)
    return node


def test_peer_that_answers_only_through_a_helper_makes_all_unheard_peers_relayed():
    node = find_firewall()
    assert [relay_to(node, peer) for peer in (HUB, SHOP, OTHER_SHOP)] == [None, HUB, HUB]
    assert relay_to(node, SHOP, Ask.PING_REQUEST) is None
    node.receive(OTHER_SHOP)
    assert set(node.partners(20)) == {HUB, OTHER_SHOP}


def test_burst_of_indirect_answers_and_then_silence_proves_nothing():
    node = Prober()
    for _ in range(2 * PROOFS):
        hear_through_hub(node)
    assert node.detection.reach.is_active
    for _ in range(MAX_DOUBT_TESTS + 1):
        wait(node)
    assert not node.detection.reach.is_active


def test_only_a_direct_answer_opens_a_closed_peer():
    node = find_firewall()
    node.receive(SHOP, Ask.PING)
    assert relay_to(node, SHOP) is None  # the reply
    node.receive(HUB)
    assert relay_to(node, SHOP) == HUB
    node.receive(SHOP)
    assert not node.detection.reach.is_active


def test_peers_behind_a_failed_relay_are_probed_at_once():
    node = find_firewall()
    for _ in range(8):  # until the first probes are done
        wait(node)
        node.receive(HUB)
        for key in node.keys:
            node.detection.detector.heard(key, node.now)
    node.detection.accuse(node.keys[HUB], node.now, "test")
    node.sent()
    assert [peer for peer, call in wait(node) if call.kind == Ask.PING and peer != HUB] == [SHOP]


@pytest.mark.parametrize(
    ("accuser", "accused_incarnation", "is_told"),
    [(SHOP, 1, True), (SHOP, 0, False), (HUB, 1, False)],
)
def test_gateway_that_has_just_refuted_passes_on_a_distant_accusation(
    accuser, accused_incarnation, is_told
):
    node = find_firewall()
    key = node.keys[OTHER_SHOP]
    node.receive(OTHER_SHOP, claims=(Claim(key, State.ALIVE, 1),))
    node.receive(HUB, claims=(Claim(node.replica.key, State.SUSPECT, 0, node.keys[HUB]),))
    claim = Claim(key, State.SUSPECT, accused_incarnation, node.keys[accuser])
    sent = node.receive(HUB, claims=(claim,))
    assert node.membership.state(key) == State.ALIVE
    assert any(peer == OTHER_SHOP and claim in call.claims for peer, call in sent) == is_told


def hear_peers(node, count):
    for peer in [HUB, *range(OTHER_SHOP, 1 + count)]:
        node.receive(peer)


def answer_tests_through_hub(node):
    """Let half a second pass, and answer any test of the shop through the hub."""
    node.now += SECOND // 2
    node.detection.wake(node.now)
    if SHOP in dict(node.sent()):
        hear_through_hub(node)


@pytest.mark.parametrize(("heard", "seconds"), [(1, 1.5), (3, 3.5), (9, 12.5), (15, 12.5)])
def test_proofs_outlast_a_burst_unless_the_node_hears_few_peers(heard, seconds):
    node = Prober(peers=16)
    hear_peers(node, heard)
    hear_through_hub(node)
    for _ in range(int(2 * seconds)):
        assert not node.detection.reach.closed
        answer_tests_through_hub(node)
    assert node.detection.reach.closed


@pytest.mark.parametrize(("blocked", "seconds"), [(1, 12.5), (2, 6.5)])
def test_blocked_peers_share_the_wait_for_proofs(blocked, seconds):
    node = Prober(peers=16)
    hear_peers(node, 9)
    shops = asked = range(16 - blocked, 16)
    for _ in range(int(2 * seconds) + 1):
        assert not node.detection.reach.closed
        for shop in set(shops) & set(asked):
            hear_through_hub(node, shop)
        asked = dict(wait(node, 0.5))
    assert node.detection.reach.closed


def test_probe_first_asks_only_the_helper_that_has_supplied_a_proof():
    node = Prober(peers=16)
    hear_peers(node, 15)
    hear_through_hub(node)
    answer_tests_through_hub(node)
    node.detection.probe(node.keys[OTHER_SHOP], node.now)
    rounds = []
    while len(rounds) < 2:
        sent = wait(node, 0.125)
        if helpers := [peer for peer, call in sent if call.target == node.keys[OTHER_SHOP]]:
            rounds.append(helpers)
    assert rounds[0] == [HUB]
    assert len(rounds[1]) == 3


def test_doubt_about_a_peer_that_has_crashed_ends_quickly():
    node = Prober(peers=16)
    hear_peers(node, 15)
    hear_through_hub(node)
    for _ in range(MAX_DOUBT_TESTS + 1):
        wait(node)
    assert not node.detection.reach.doubts  # which would delay its verdicts


def test_scout_looks_for_untested_peers_only_when_there_may_be_new_ones(monkeypatch):
    searches = []
    find_untested = Scout._find_untested
    monkeypatch.setattr(Scout, "_find_untested", lambda self: searches.append(find_untested(self)))
    node = find_firewall()
    for peer in range(OTHER_SHOP, 5):
        wait(node)
        node.receive(peer)
    for _ in range(6):
        wait(node)
    assert set(map(node.number, node.detection.reach.closed)) == {SHOP, 5, 6, 7}
    assert len(searches) == 1

    introduce(node.replica, newcomer := identity_of(20))
    node.keys.append(newcomer.key)
    assert 8 in dict(wait(node))
    assert len(searches) == 2


def test_forgotten_peers_take_no_memory():
    node = find_firewall()
    for key in node.keys[SHOP:]:
        node.replica.forget(key)
    wait(node, 30)
    reach = node.detection.reach
    assert not (reach.is_active or reach.open or reach.closed or reach.routes)


def test_rejecting_firewall_is_no_closed_port():
    node = Prober()
    node.receive(SHOP)
    wait(node)
    hear_through_hub(node)
    for peer in (SHOP, OTHER_SHOP):  # one is in doubt, and the other was never heard
        node.receive(HUB, claims=(Claim(node.keys[peer], State.SUSPECT, 0, node.keys[3]),))
        node.detection.on_port_unreachable(node.address(peer), node.now)
    assert not node.membership.departed

"""When anti-entropy runs, and which messages it needs to find a difference."""

import pytest

from priomon_core.config import SECOND, GossipSettings
from priomon_core.repair import Repair, Scuttlebutt
from priomon_core.state.messages import Summary
from tests.support.lone_node import LoneNode, identity_of, introduce, replica_with_peers, report_of


def run_rounds(repair, events):
    """Return F for each round with a forced exchange, c for a comparison, and a dot otherwise."""
    result = ""
    for number, event in enumerate(events):
        if event == "u":
            repair.replica.publish([(0, number)], 0)
        elif event == "+":
            introduce(repair.replica, identity_of(250 + number))
        elif event == "-":
            repair.replica.withhold(repair.replica.latest.current(f"n{number}").key, True)
        is_due = repair.due(alone=event == "a")
        result += "F" if repair.forced else "c" if is_due else "."
    return result


def settled(peers=8):
    repair = Repair(replica_with_peers(peers)[0], GossipSettings(repair=6))
    run_rounds(repair, "..a")
    return repair


@pytest.mark.parametrize(
    ("peers", "events", "expected"),
    [
        (8, "............", "cccccFcccccF"),
        (8, "uuuuuuuuuuuu", ".....F.....F"),
        (8, ".u....u.u...", "c..ccF....cF"),
        (8, "uauuuuuu", ".F.....F"),
        (8, ".+....", "cFFccc"),
        (8, ".-....", "c..ccF"),
        (240, "++++", ".F.F"),  # its digest needs two datagrams
    ],
)
def test_node_compares_in_a_lull_and_forces_an_exchange_now_and_then(peers, events, expected):
    """An event is an update, a join (+), a death (-), or a round in which the node is alone."""
    assert run_rounds(settled(peers), events) == expected


@pytest.mark.parametrize(
    ("peers", "events", "is_equal", "forced", "answer"),
    [
        (8, "", True, False, []),
        (8, "", True, True, ["Summary"]),
        (8, "", False, False, ["Digest"]),
        (8, "u.", False, False, []),
        (8, "u.", False, True, ["Digest"]),
        (60, "", False, False, ["Buckets"]),
    ],
)
def test_hash_that_differs_is_followed_up_only_in_a_lull_or_if_forced(
    peers, events, is_equal, forced, answer
):
    repair = settled(peers)
    run_rounds(repair, events)
    checksum = repair.replica.checksum() + (not is_equal)
    repair.receive(Summary(1, checksum, forced=forced), "peer", 0)
    assert [type(message).__name__ for _, message in repair.outbox] == answer
    assert not any(getattr(message, "forced", False) for _, message in repair.outbox)


def test_node_on_a_saturated_link_skips_at_most_three_rounds_in_a_row():
    node = LoneNode()
    strategy = Scuttlebutt(node.replica, GossipSettings())
    strategy._core_congestion = node.congestion
    assert strategy.needs_peers(node.now)
    node.block()
    assert [strategy.needs_peers(node.now) for _ in range(8)] == [False, False, False, True] * 2


@pytest.mark.parametrize(("rate", "burst", "count"), [(0, 8, 3), (0, 2, 2), (1000, 8, 1)])
def test_large_digest_is_split_and_continues_in_the_next_round(rate, burst, count):
    replica, _ = replica_with_peers(240)
    settings = GossipSettings(datagram_limit=512, burst=burst, settling=9)
    strategy = Scuttlebutt(replica, settings)
    strategy.congestion_control.is_active = True
    strategy.congestion_control.controller.sharing.rate = rate
    for _ in range(3):
        strategy.round(["peer"], 0)
    parts = [digest for _, digest in strategy.outbox]
    assert len(parts) == 3 * count
    assert 500 < max(part.size for part in parts) <= 512
    assert {slot for p in parts for slot in range(p.start, p.start + p.count)} == {*range(241)}


def test_delta_for_a_slow_peer_takes_at_most_half_a_second_and_leaves_a_backlog():
    replica, keys = replica_with_peers(100)
    strategy = Scuttlebutt(replica, GossipSettings())
    congestion = strategy.congestion_control
    congestion.controller.sharing.key_at = replica.key_at
    congestion.controller.add_report(report_of(keys[0], 1000), 0)
    strategy.request(range(101), replica.peer_of(keys[0]), keys[0], 0)
    ((_, delta),) = strategy.outbox
    assert 0 < delta.requests < 100
    assert delta.size <= 500
    assert congestion.controller.backlogs.of(keys[0]) > SECOND


def test_late_request_from_an_earlier_partner_starts_a_congestion_check():
    replica, _ = replica_with_peers(2)
    for source, is_late in [("partner", False), ("other", True)]:
        strategy = Scuttlebutt(replica, GossipSettings(settling=1))
        strategy.congestion_control.controller.is_enabled = True
        strategy.request([replica.own], source, replica.key, 0)
        ((_, request),) = strategy.outbox
        strategy.round(["partner"], 0)
        strategy.receive(request, source, SECOND)
        assert strategy.congestion_control.is_active is is_late


def test_equal_buckets_or_a_much_larger_peer_lead_to_a_plain_digest():
    repair = settled(60)
    repair.receive(Summary(1, 0, forced=True), "peer", 0)
    ((_, buckets),) = repair.outbox
    assert len(buckets.sums) == 8  # about eight origins each
    answers = []
    for peers in (60, 59, 14):
        other = settled(peers)
        other.receive(buckets, "peer", 0)
        answers += [type(message).__name__ for _, message in other.outbox]
    assert answers == ["Digest", "Selection", "Digest"]

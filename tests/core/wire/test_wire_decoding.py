"""Decoding against a replica: the entries that a node accepts, and those that it drops."""

from collections.abc import Sequence
from unittest.mock import Mock

import pytest

from priomon_core import wire
from priomon_core.config import SECOND, GossipSettings
from priomon_core.metrics import BUILT_IN, Priority
from priomon_core.repair import Scuttlebutt
from priomon_core.state.identity import Address, Identity
from priomon_core.state.messages import Delta, Digest, Message, Push, Update, encode_age
from priomon_core.state.replica import AgentReplica, Replica
from priomon_core.tree.links import Flow
from priomon_core.wire import KEY_END
from tests.support.datagrams import CODEC, delta, digest

IDENTITIES = sorted(
    (Identity(f"node{i}", 1, Address("10.0.0.1", 7946)) for i in range(400)),
    key=lambda identity: identity.key,
)
KEYS = [identity.key for identity in IDENTITIES]
ALL = ((0, 10), (1, 20), (2, 30), (3, 40))


def replica(own: int, known: Sequence[int] = (), version: int = 1, now: int = 0) -> AgentReplica:
    """Return the replica of node `own`, which has published once and knows the nodes `known`."""
    made = AgentReplica(IDENTITIES[own], BUILT_IN)
    made.publish(ALL, now)
    made.learn(
        decode_delta(
            delta(KEYS[own], {IDENTITIES[i]: Update(version, 0, ALL) for i in known}), made
        ),
        now,
    )
    return made


def decode_delta(data: bytes, receiver: AgentReplica) -> Delta:
    message = CODEC.decode(data, receiver)
    assert isinstance(message, Delta)
    return message


def decode_digest(data: bytes, receiver: AgentReplica) -> Digest:
    message = CODEC.decode(data, receiver)
    assert isinstance(message, Digest)
    return message


def carry(message: Message, source: Replica, target: AgentReplica) -> Message:
    """Encode a message at `source`, and decode it at `target`."""
    data = CODEC.encode(message, source, 0)
    assert len(data) == message.size
    return CODEC.decode(data, target)


def versions(receiver: AgentReplica) -> dict[int, int]:
    """Return a replica's versions by index in IDENTITIES."""
    return {
        KEYS.index(key): v for key, v in zip(receiver.values.keys, receiver.versions, strict=True)
    }


def positional(keys: Sequence[int], low: int = 0, last: int = KEY_END - 1) -> bytes:
    return digest(dict.fromkeys(keys, 5), low, last, positional=True)


def test_keyed_digest_creates_slots_for_its_origins() -> None:
    receiver = replica(2, [4])
    message = decode_digest(digest({KEYS[0]: 7, KEYS[4]: 3}), receiver)
    assert versions(receiver) == {0: 0, 2: 1, 4: 1}
    assert message.versions is not None and list(message.versions) == [7, 0, 3]
    assert (message.start, message.count, message.roster) == (0, 3, None)


def test_partial_digest_is_mapped_to_the_slots_in_its_key_range() -> None:
    receiver = replica(2, [4, 6, 8])
    message = decode_digest(digest({KEYS[6]: 9}, KEYS[3], KEYS[7]), receiver)
    assert (message.start, message.count) == (1, 2)
    assert message.versions is not None and list(message.versions) == [0, 9]


def test_digest_without_keys_is_decoded_if_the_receiver_knows_the_same_nodes() -> None:
    receiver = replica(2, [4, 6, 8])
    receiver.slot(KEYS[5])  # has a slot but no version, so it is not in the roster
    message = decode_digest(positional([KEYS[4], KEYS[6]], KEYS[3], KEYS[7]), receiver)
    assert (message.start, message.count) == (1, 3)
    assert message.versions is not None and list(message.versions) == [5, 0, 5]


@pytest.mark.parametrize("other", [[2, 4], [2, 4, 7], [2, 4, 6, 8]])
def test_digest_without_keys_cannot_be_decoded_if_the_receiver_knows_other_nodes(
    other: list[int],
) -> None:
    message = decode_digest(positional([KEYS[i] for i in other]), replica(2, [4, 6]))
    assert message.versions is None and message.roster is not None


@pytest.mark.parametrize(
    ("low", "last"),
    [
        (0, KEYS[0]),
        (0, KEYS[3]),
        (KEYS[3], KEYS[3]),
        (KEYS[3], KEYS[5]),
        (KEYS[4], KEYS[7]),
        (KEYS[9], KEY_END - 1),
    ],
)
@pytest.mark.parametrize("known", [[], [4], [4, 6], [0, 8]])
def test_reply_to_an_undecodable_digest_covers_the_same_key_range(
    low: int, last: int, known: list[int]
) -> None:
    """This holds even if the node knows no origin in the interval, so that it learns of them."""
    receiver = replica(2, known)
    strategy = Scuttlebutt(receiver, GossipSettings())
    strategy.receive(
        decode_digest(positional([low, last] if low < last else [low], low, last), receiver),
        "peer",
        0,
    )
    ((_, answer),) = strategy.outbox
    everybody = replica(0, range(1, 400))
    heard = carry(answer, receiver, everybody)
    assert isinstance(heard, Digest)
    covered = KEYS[heard.start : heard.start + heard.count]
    assert set(covered) >= {key for key in KEYS if low <= key <= last}


def test_digests_split_across_datagrams_repair_a_missing_range_of_origins() -> None:
    """One node lacks 100 adjacent origins of 400, and datagrams have 256 B."""
    gossip = GossipSettings(datagram_limit=256, settling=0)
    full, holed = (
        replica(0, range(1, 400)),
        replica(399, [i for i in range(399) if not 100 <= i < 200]),
    )
    a, b = Scuttlebutt(full, gossip), Scuttlebutt(holed, gossip)
    for turn in range(60):
        a.round(["b"], turn * SECOND)
        while a.outbox or b.outbox:
            for source, target in ((a, b), (b, a)):
                sent, source.outbox[:] = list(source.outbox), []
                for _, message in sent:
                    assert message.size <= 256 and isinstance(target.replica, AgentReplica)
                    target.receive(carry(message, source.replica, target.replica), "other", turn)
    assert versions(full) == versions(holed) == dict.fromkeys(range(400), 1)


def test_next_round_continues_where_the_last_digest_ended() -> None:
    receiver = replica(0, range(1, 400))
    strategy = Scuttlebutt(receiver, GossipSettings(datagram_limit=256, burst=2))
    seen: list[int] = []
    while len(seen) < 400:
        strategy.round(["peer"], 0)
        for _, message in strategy.outbox:
            heard = carry(message, receiver, receiver)
            assert isinstance(heard, Digest) and heard.size <= 256
            seen += KEYS[heard.start : heard.start + heard.count]
        strategy.outbox.clear()
    assert seen[:400] == KEYS


def test_update_of_a_known_origin_is_applied() -> None:
    receiver = replica(2, [4], now=SECOND)
    news = delta(KEYS[2], news={KEYS[4]: Update(3, encode_age(SECOND // 4), ((1, 21),))})
    message = decode_delta(news, receiver)
    assert (message.introductions, message.news, message.requests) == (0, 1, 0)
    receiver.learn(message, SECOND)
    slot = receiver.latest.find(KEYS[4])
    assert slot is not None and receiver.versions[slot] == 3
    assert receiver.values.changes(slot, 0, 3) == ((0, 10), (1, 21), (2, 30), (3, 40))
    assert receiver.values.changes(slot, 1, 3) == ((1, 21),)
    assert receiver.values.age(slot, 3, SECOND) == pytest.approx(SECOND / 4, rel=0.05)
    assert (receiver.delivered, receiver.useful) == (2, 2)  # with the introduction
    receiver.learn(decode_delta(news, receiver), 2 * SECOND)
    assert (receiver.delivered, receiver.useful) == (3, 2)
    assert receiver.values.age(slot, 3, SECOND) == pytest.approx(SECOND / 4, rel=0.05)


def test_older_update_changes_nothing() -> None:
    receiver = replica(2, [4], version=5)
    receiver.learn(
        decode_delta(delta(KEYS[2], news={KEYS[4]: Update(4, 0, ((1, 99),))}), receiver), 0
    )
    slot = receiver.latest.find(KEYS[4])
    assert (
        slot is not None
        and receiver.versions[slot] == 5
        and receiver.values.changes(slot, 0, 5) == ALL
    )


def test_updates_of_unknown_origins_and_of_the_node_itself_are_dropped() -> None:
    receiver = replica(2)
    receiver.slot(KEYS[4])
    impostor = Identity(IDENTITIES[2].name, 1, Address("6.6.6.6", 6))
    message = decode_delta(
        delta(
            KEYS[2],
            {impostor: Update(9, 0, ALL)},
            dict.fromkeys((KEYS[3], KEYS[4]), Update(5, 0, ALL)),
        ),
        receiver,
    )
    assert (message.introductions, message.news) == (0, 0)
    receiver.learn(message, 0)
    assert versions(receiver) == {2: 1, 4: 0}
    assert receiver.values.identity(receiver.own) == IDENTITIES[2]


def test_push_stays_valid_if_a_node_departs_before_it_is_sent() -> None:
    receiver = replica(2, [3, 4])
    flow = Flow(receiver, GossipSettings())
    flow.start_child_log()
    receiver.learn(
        decode_delta(delta(KEYS[2], news={KEYS[4]: Update(2, 0, ((1, 21),))}), receiver), 0
    )
    (push,) = flow.build_pushes(flow.pending(flow.children, Priority.LOW, 0, False), 7, flow.number)
    receiver.withhold(KEYS[3], True)
    heard = CODEC.decode(CODEC.encode(push, receiver, 0), replica(3, [2, 4]))
    assert isinstance(heard, Push) and heard.checksum == sum(KEYS[2:5]) % KEY_END
    assert [(slot, version) for slot, _, version, _, _, _ in heard.entries] == [(2, 2)]


def test_request_for_an_unknown_origin_creates_no_slot() -> None:
    receiver = replica(2, [4])
    message = decode_delta(delta(KEYS[2], requests={KEYS[3]: 0, KEYS[4]: 0}), receiver)
    assert message.requests == 1
    assert versions(receiver) == {2: 1, 4: 1}


def test_delta_carries_all_values_of_a_new_origin_and_only_changes_of_a_known_one() -> None:
    receiver = replica(2, [4], now=SECOND)
    receiver.publish(((1, 25),), 3 * SECOND)
    strategy = Scuttlebutt(receiver, GossipSettings())
    strategy.receive(
        decode_digest(digest({KEYS[2]: 1, KEYS[7]: 6}, sender=KEYS[7]), receiver),
        "peer",
        4 * SECOND,
    )
    ((peer, message),) = strategy.outbox
    assert peer == "peer"
    assert CODEC.encode(message, receiver, 4 * SECOND) == delta(
        KEYS[7],
        # An age code of 0 stands for 1 ms.
        {IDENTITIES[4]: Update(1, encode_age(3 * SECOND + 1_000_000), ALL)},
        {KEYS[2]: Update(2, encode_age(SECOND), ((1, 25),))},
        {KEYS[7]: 0},
        sender=KEYS[2],
    )


@pytest.mark.parametrize("recipient", [0, KEYS[3]])
def test_delta_for_another_recipient_is_ignored(recipient: int) -> None:
    receiver = replica(2, [4])
    message = decode_delta(
        delta(recipient, {IDENTITIES[6]: Update(1, 0, ALL)}, {KEYS[4]: Update(9, 0, ALL)}), receiver
    )
    receiver.learn(message, 0)
    assert versions(receiver) == {2: 1, 4: 1} and message.recipient == recipient


def pushes_for_children(sender: AgentReplica, links: Sequence[int]) -> list[Push]:
    """Return a push for each link, after updates of nodes 3, 4 and 5 on the links 3, 4 and 5."""
    flow = Flow(sender, GossipSettings())
    group = flow.start_child_log()
    for node in (3, 4, 5):
        news = decode_delta(
            delta(sender.key, news={KEYS[node]: Update(2, 0, ((1, node),))}), sender
        )
        sender.learn(news, 0)
        flow.set_source(news, node, None)
    parts = flow.pending(group, Priority.LOW, 0, False)
    return [push for link in links for push in flow.build_pushes(parts, link, 1)]


def test_update_is_encoded_once_for_all_children(monkeypatch: pytest.MonkeyPatch) -> None:
    sender = replica(2, [3, 4, 5, 6])
    pushes = pushes_for_children(sender, [3, 4, 6, 7])
    put_changes = Mock(wraps=wire.push.put_changes)
    monkeypatch.setattr(wire.push, "put_changes", put_changes)
    datagrams = [CODEC.encode(push, sender, 0) for push in pushes]
    assert put_changes.call_count == 3
    heard = [CODEC.decode(data, replica(6, [2, 3, 4, 5])) for data in datagrams]
    assert [
        {slot + 2: update.levels for slot, update in push.updates.items()} for push in heard
    ] == [
        {node: ((1, node),) for node in nodes} for nodes in ([4, 5], [3, 5], [3, 4, 5], [3, 4, 5])
    ]


def test_push_that_is_encoded_again_later_has_the_new_age() -> None:
    sender = replica(2, [3, 4, 5, 6])
    (push,) = pushes_for_children(sender, [6])
    first, later = (
        CODEC.decode(CODEC.encode(push, sender, now), replica(6, [2, 3, 4, 5])).updates[1].age
        for now in (0, 9 * SECOND)
    )
    assert first < later


@pytest.mark.parametrize(
    "change",
    [
        lambda receiver: receiver.slot(KEYS[0]),
        lambda receiver: receiver.withhold(KEYS[3], True),
        lambda receiver: receiver.forget(KEYS[3]),
    ],
)
def test_ranks_follow_changes_of_the_replica(change) -> None:
    receiver = replica(2, [3, 4])
    assert receiver.slots_by_rank() == [0, 1, 2]
    change(receiver)
    present = [slot for slot, version in enumerate(receiver.present()) if version]
    assert receiver.slots_by_rank() == present != [0, 1, 2]

"""The `demon` strategy: the result of an exchange, and the sizes of its messages."""

from hypothesis import given
from hypothesis import strategies as st

from priomon_core.config import GossipSettings
from priomon_core.metrics import BUILT_IN
from priomon_core.state.identity import Address, Identity
from priomon_core.state.replica import Replica
from priomon_core.state.table import row_of
from priomon_sim.engine.publications import PublicationLog
from priomon_sim.strategies.demon import (
    COUNTER_BYTES,
    NAME_BYTES,
    RECORD_BYTES,
    REQUEST_BYTES,
    Demon,
)

IDENTITIES = sorted(
    (Identity(f"node{i}", 1, Address("10.0.0.1", 1)) for i in range(12)),
    key=lambda identity: identity.key,
)
A, B = 0, 1  # the initiator and the responder


@st.composite
def version_pairs(draw: st.DrawFn) -> tuple[list[int], list[int]]:
    """Draw the versions that A and B have. Each has the newest version of itself."""
    version = st.integers(0, 4)
    count = draw(st.integers(2, len(IDENTITIES)))
    a, b = (draw(st.lists(version, min_size=count, max_size=count)) for _ in range(2))
    a[A], b[B] = max(1, a[A], b[A]), max(1, a[B], b[B])
    return a, b


def node(own: int, versions: list[int]) -> Demon:
    log = PublicationLog(IDENTITIES[: len(versions)], BUILT_IN)
    return Demon(Replica(log, row_of(versions), own), GossipSettings())


def exchange(a: Demon, b: Demon) -> list[int]:
    """Run an exchange that A starts, and return the sizes of its messages."""
    sizes = []
    a.round([B], 0)
    for source, target in ((a, b), (b, a), (a, b), (b, a)):
        ((peer, message),) = source.outbox
        assert message.stream and peer == target.replica.own
        sizes.append(message.size)
        source.outbox.clear()
        target.receive(message, source.replica.own, 0)
    assert not a.outbox and not b.outbox
    return sizes


@given(version_pairs())
def test_exchange_makes_both_sides_equal(known: tuple[list[int], list[int]]) -> None:
    a, b = node(A, known[0]), node(B, known[1])
    exchange(a, b)
    best = [max(pair) for pair in zip(*known, strict=True)]
    assert list(a.replica.versions) == list(b.replica.versions) == best
    assert a.replica.roster == b.replica.roster == a.replica.roster_of(0, len(best))


@given(version_pairs())
def test_message_size_is_the_sum_of_its_record_counter_and_name_sizes(
    known: tuple[list[int], list[int]],
) -> None:
    a, b = known
    others = [pair for origin, pair in enumerate(zip(a, b, strict=True)) if origin != A]
    requested = sum(mine > theirs for mine, theirs in others)
    returned = sum(theirs >= mine and theirs > 0 for mine, theirs in others)
    assert exchange(node(A, a), node(B, b)) == [
        REQUEST_BYTES + RECORD_BYTES + COUNTER_BYTES * (sum(version > 0 for version in a) - 1),
        REQUEST_BYTES + RECORD_BYTES * returned + NAME_BYTES * requested,
        REQUEST_BYTES + RECORD_BYTES * requested,
        REQUEST_BYTES,
    ]


@given(version_pairs())
def test_every_record_travels_once_in_one_direction(known: tuple[list[int], list[int]]) -> None:
    a, b = node(A, known[0]), node(B, known[1])
    _, answer, records, _ = exchange(a, b)
    assert (
        answer // RECORD_BYTES + records // RECORD_BYTES
        >= sum(max(pair) > 0 for pair in zip(*known, strict=True)) - 1
    )


@given(version_pairs(), st.integers(0, 11))
def test_departed_node_is_not_announced_to_a_peer(
    known: tuple[list[int], list[int]], departed: int
) -> None:
    departed = departed % len(known[0])
    if departed in (A, B):
        return
    a, b = node(A, known[0]), node(B, known[1])
    plain = exchange(node(A, known[0]), node(B, known[1]))
    for one in (a, b):
        one.replica.withhold(IDENTITIES[departed].key, True)
    sizes = exchange(a, b)
    at_a, at_b = known[0][departed], known[1][departed]
    after = [a.replica.versions[departed], b.replica.versions[departed]]
    assert after == ([at_a, at_b] if 0 in (at_a, at_b) else [max(at_a, at_b)] * 2)
    if at_a == 0 < at_b:
        plain[1] -= RECORD_BYTES
    if at_b == 0 < at_a:
        plain[2] -= RECORD_BYTES
    assert sizes == plain


def test_records_for_an_older_generation_are_dropped() -> None:
    a, b = node(A, [1, 0, 0]), node(B, [0, 1, 1])
    a.round([B], 0)
    b.receive(a.outbox[0][1], A, 0)
    ((_, answer),) = b.outbox
    answer.recipient ^= 1
    a.outbox.clear()
    a.receive(answer, B, 0)
    assert list(a.replica.versions) == [1, 0, 0] and a.outbox == []

"""Beliefs: which claim wins, how a suspicion ends, and what is forgotten when."""

from collections.abc import Sequence

import pytest
from hypothesis import given
from hypothesis import strategies as st

from priomon_core import liveness as module
from priomon_core.config import SECOND, DetectionSettings
from priomon_core.events import (
    Died,
    Event,
    Flapping,
    Forgotten,
    Left,
    Refuted,
    Restarted,
    Suspected,
)
from priomon_core.identity import Address, Identity
from priomon_core.liveness import FLAP_DECAY_NS, SELF_DOUBT_PERIODS, Membership
from priomon_core.messages import MAX_INCARNATION, Claim, Delta, State
from priomon_core.metrics import BUILT_IN
from priomon_core.replica import AgentReplica
from priomon_core.table import Row, row_of

ALIVE, SUSPECT, DEAD, LEFT = State
TOMBSTONE = 100 * SECOND


def identity(i: int, generation: int = 1) -> Identity:
    return Identity(f"n{i}", generation, Address(f"10.0.0.{i + 1}", 7946))


KEYS = [identity(i).key for i in range(10)]
ME, A, B, C, D, E, *_ = KEYS


def membership(nodes: int = 10, **settings: int) -> Membership:
    """What n0 believes, who knows `nodes` nodes with itself.

    A suspicion lasts 3 s to 18 s, a tombstone 100 s.
    """
    replica = AgentReplica(identity(0), BUILT_IN)
    replica.publish(((0, 1),), 0)
    for i in range(1, nodes):
        slot = replica.introduce(identity(i))
        assert slot is not None
        replica.versions[slot] = 1
    replica.survey()
    replica.arrived.clear()
    return Membership(
        replica, DetectionSettings(**({"tombstone": TOMBSTONE, "suspicion": 3} | settings)), SECOND
    )


def accusation(key: int, state: State, incarnation: int, accuser: int = E) -> Claim:
    return Claim(key, state, incarnation, accuser if state in (SUSPECT, DEAD) else 0)


def kinds(events: Sequence[Event]) -> list[type[Event]]:
    return [type(event) for event in events]


PRECEDENCE = [
    # held,         heard,        then
    ((ALIVE, 0), (ALIVE, 0), (ALIVE, 0)),
    ((ALIVE, 0), (SUSPECT, 0), (SUSPECT, 0)),
    ((ALIVE, 1), (SUSPECT, 0), (ALIVE, 1)),
    ((ALIVE, 1), (SUSPECT, 1), (SUSPECT, 1)),
    ((ALIVE, 0), (DEAD, 0), (DEAD, 0)),
    ((ALIVE, 1), (DEAD, 0), (ALIVE, 1)),
    ((ALIVE, 0), (LEFT, 1), (LEFT, 1)),
    ((SUSPECT, 0), (ALIVE, 0), (SUSPECT, 0)),
    ((SUSPECT, 0), (ALIVE, 1), (ALIVE, 1)),
    ((SUSPECT, 1), (SUSPECT, 0), (SUSPECT, 1)),
    ((SUSPECT, 0), (SUSPECT, 1), (SUSPECT, 1)),
    ((SUSPECT, 0), (DEAD, 0), (DEAD, 0)),
    ((SUSPECT, 1), (DEAD, 0), (SUSPECT, 1)),
    ((DEAD, 0), (ALIVE, 0), (DEAD, 0)),
    ((DEAD, 0), (SUSPECT, 0), (DEAD, 0)),
    ((DEAD, 0), (ALIVE, 1), (ALIVE, 1)),
    ((DEAD, 0), (SUSPECT, 1), (SUSPECT, 1)),
    ((DEAD, 0), (LEFT, 1), (LEFT, 1)),
    ((LEFT, 1), (DEAD, 1), (LEFT, 1)),
    ((LEFT, 1), (SUSPECT, 1), (LEFT, 1)),
    ((LEFT, 1), (ALIVE, 1), (LEFT, 1)),
]


@pytest.mark.parametrize(("held", "heard", "then"), PRECEDENCE)
def test_precedence(
    held: tuple[State, int], heard: tuple[State, int], then: tuple[State, int]
) -> None:
    one = membership()
    one.apply_claim(accusation(A, *held), 0)
    one.apply_claim(accusation(A, *heard), 1)
    belief = one.peer_state(A)
    assert (one.state(A), belief.incarnation if belief else 0) == then


CLAIMS = st.builds(
    accusation,
    st.sampled_from((A, B, C)),
    st.sampled_from(State),
    st.integers(0, 3),
    st.sampled_from((A, B, C, D, E)),
)
TWO_ORDERS = st.lists(CLAIMS, max_size=12).flatmap(
    lambda claims: st.tuples(st.just(claims), st.permutations(claims))
)


@given(TWO_ORDERS)
def test_the_order_of_claims_matters_only_where_accusers_are_accused(
    orders: tuple[list[Claim], list[Claim]],
) -> None:
    first, second = (told(order) for order in orders)
    # Else it is a question, which nobody believes.
    others = [claim for claim in orders[0] if claim.accuser != claim.key]
    # Who has refuted was accused.
    doubted = {claim.key for claim in others if claim.state != ALIVE or claim.incarnation}
    for key in (A, B, C):
        if doubted.isdisjoint(claim.accuser for claim in others if claim.key == key):
            assert outcome(first, key) == outcome(second, key)
            assert (key in first.departed) == (key in second.departed)


@given(TWO_ORDERS, st.sampled_from((accusation(A, ALIVE, 4), accusation(A, DEAD, 3, E))))
def test_beliefs_agree_after_a_refutation_or_a_credible_verdict(
    orders: tuple[list[Claim], list[Claim]], last: Claim
) -> None:
    first, second = (told([*order, last]) for order in orders)
    assert outcome(first, A) == outcome(second, A)


def told(claims: Sequence[Claim]) -> Membership:
    """What is believed after some claims."""
    one = membership()
    for claim in claims:
        one.apply_claim(claim, 0)
    return one


def outcome(one: Membership, key: int) -> tuple[State, int, int]:
    """State, incarnation, and how many accusers a suspicion has: what claims alone decide."""
    belief = one.peer_state(key)
    if belief is None:
        return ALIVE, 0, 0
    accusers = len(belief.suspicion.accusers) if belief.state == SUSPECT and belief.suspicion else 0
    return belief.state, belief.incarnation, accusers


def test_a_node_does_not_accuse_itself() -> None:
    one = membership()
    # As when a peer was known at the address that this node has now.
    assert not one.suspect(ME, 0, "silent")
    assert one.state(ME) == ALIVE


def test_a_suspicion_becomes_a_verdict_in_time() -> None:
    one = membership()
    assert one.suspect(A, 0, "silent")
    assert one.deadline == 18 * SECOND
    one.expire(18 * SECOND - 1)
    assert one.state(A) == SUSPECT
    one.expire(18 * SECOND)
    assert one.state(A) == DEAD and one.departed == {A: 18 * SECOND + TOMBSTONE}
    assert kinds(one.events) == [Suspected, Died]
    assert one.claims.take(100, 10) == [Claim(A, DEAD, 0, ME)]


def test_three_confirmations_make_it_six_times_as_fast() -> None:
    one = membership()
    one.suspect(A, 0, "silent")
    for accuser in (B, B, C, D):
        one.apply_claim(Claim(A, SUSPECT, 0, accuser), SECOND)
    assert one.deadline == 3 * SECOND
    assert {claim.accuser for claim in one.claims.take(100, 10)} == {ME, B, C, D}


def test_accusing_again_confirms_nothing() -> None:
    one = membership()
    assert one.suspect(A, 0, "silent")
    assert not one.suspect(A, 1, "silent")
    one.apply_claim(Claim(B, SUSPECT, 0, C), 0)
    assert one.suspect(B, 1, "silent")
    one.declare_dead(A, 2, "really")
    assert not one.suspect(A, 3, "silent")
    assert one.state(A) == DEAD


def test_the_accused_refutes() -> None:
    one = membership()
    assert one.apply_claim(Claim(ME, SUSPECT, 0, B), 5) == Claim(ME, ALIVE, 1)
    assert one.incarnation == 1
    assert one.apply_claim(Claim(ME, DEAD, 7, B), 6) == Claim(ME, ALIVE, 8)
    assert one.claims.take(100, 10) == [Claim(ME, ALIVE, 8)]
    assert one.events == [Refuted(5, ME, "n0", 1, False), Refuted(6, ME, "n0", 8, True)]


def test_an_old_accusation_is_answered_without_a_new_incarnation() -> None:
    one = membership()
    one.apply_claim(Claim(ME, SUSPECT, 4, B), 0)
    for _ in range(50):
        one.claims.take(100, 10)
    assert one.apply_claim(Claim(ME, SUSPECT, 2, C), 1) == Claim(ME, ALIVE, 5)
    assert one.incarnation == 5
    assert one.claims.take(100, 10) == [Claim(ME, ALIVE, 5)]


def test_incarnations_end_without_harm() -> None:
    one = membership()
    one.apply_claim(Claim(ME, DEAD, MAX_INCARNATION - 1, B), 0)
    assert one.incarnation == MAX_INCARNATION
    one.apply_claim(Claim(A, ALIVE, MAX_INCARNATION), 0)  # or nobody could accuse it any more
    one.apply_claim(Claim(A, ALIVE, MAX_INCARNATION - 1), 0)
    assert one.suspect(A, 1, "silent")
    one.apply_claim(Claim(A, DEAD, MAX_INCARNATION - 1, B), 1)
    assert one.state(A) == DEAD
    one.apply_claim(Claim(ME, DEAD, MAX_INCARNATION - 1, B), 1)
    assert one.incarnation == MAX_INCARNATION


def test_whoever_is_behind_is_told() -> None:
    one = membership()
    one.apply_claim(Claim(A, ALIVE, 3), 0)
    for _ in range(50):
        one.claims.take(100, 10)
    assert one.apply_claim(Claim(A, DEAD, 2, B), 1) == Claim(A, ALIVE, 3)
    assert one.claims.take(100, 10) == [Claim(A, ALIVE, 3)]
    assert one.apply_claim(Claim(A, ALIVE, 3), 1) is None


@pytest.mark.parametrize("state", [SUSPECT, DEAD])
def test_an_accuser_that_is_not_held_alive_is_not_believed(state: State) -> None:
    one = membership()
    one.apply_claim(accusation(B, state, 0), 0)
    one.apply_claim(Claim(A, SUSPECT, 0, B), 1)
    one.apply_claim(Claim(A, DEAD, 0, B), 1)
    assert one.state(A) == ALIVE
    one.apply_claim(Claim(B, ALIVE, 1), 2)
    one.apply_claim(Claim(A, DEAD, 0, B), 1 + SELF_DOUBT_PERIODS * SECOND)
    assert one.state(A) == ALIVE  # who was just accused itself may not know better yet
    one.apply_claim(Claim(A, DEAD, 0, B), 2 + SELF_DOUBT_PERIODS * SECOND)
    assert one.state(A) == DEAD


@pytest.mark.parametrize("state", [SUSPECT, DEAD])
def test_who_was_cut_off_together_does_not_bury_each_other(state: State) -> None:
    """The others accuse A as well when this node comes back, and A is about to refute."""
    one = membership()
    one.apply_claim(Claim(ME, state, 0, B), 1)
    one.apply_claim(Claim(A, DEAD, 0, B), 2)
    assert one.state(A) == ALIVE
    one.apply_claim(Claim(A, DEAD, 0, B), 1 + SELF_DOUBT_PERIODS * SECOND)
    assert one.state(A) == DEAD


def test_who_was_accused_accuses_nobody_for_a_while() -> None:
    one = membership()
    one.declare_dead(A, 0, "silent")
    one.apply_claim(Claim(ME, DEAD, 0, B), SECOND)
    assert one.claims.take(100, 10) == [Claim(ME, ALIVE, 1)]
    assert one.apply_claim(Claim(A, ALIVE, 0), 2 * SECOND) is None
    one.suspect(C, 3 * SECOND, "silent")
    one.rebroadcast(A)
    assert one.claims.take(100, 10) == [Claim(ME, ALIVE, 1)]
    one.expire((1 + SELF_DOUBT_PERIODS) * SECOND)
    assert one.apply_claim(Claim(A, ALIVE, 0), (1 + SELF_DOUBT_PERIODS) * SECOND) == Claim(
        A, DEAD, 0, ME
    )
    assert Claim(A, DEAD, 0, ME) in one.claims.take(100, 10)


@pytest.mark.parametrize("held", [(ALIVE, 0), (SUSPECT, 0), (DEAD, 0), (ALIVE, 1), (LEFT, 1)])
def test_a_question_is_answered_by_who_knows_better_and_believed_by_nobody(
    held: tuple[State, int],
) -> None:
    asking, asked = membership(), membership()
    asking.apply_claim(Claim(A, DEAD, 0, B), 0)
    asked.apply_claim(accusation(A, *held), 0)
    before = outcome(asked, A)
    answer = asked.apply_claim(asking.question_death(A), 1)
    assert outcome(asked, A) == before
    assert answer == (accusation(A, *held) if held[1] else None)
    if answer is not None:
        asking.apply_claim(answer, 2)
        assert outcome(asking, A) == before


def test_who_becomes_known_is_not_believed_at_once() -> None:
    """It may come back from a partition, and take all others for dead.

    Those who started meanwhile have never heard of it.
    """
    one, newcomer = membership(3), identity(8)
    one.note_stranger(newcomer.key, 0)
    one.replica.introduce(newcomer)
    one.apply_claim(Claim(B, DEAD, 0, newcomer.key), SELF_DOUBT_PERIODS * SECOND - 1)
    assert one.state(B) == ALIVE
    one.expire(SELF_DOUBT_PERIODS * SECOND)
    one.apply_claim(Claim(B, DEAD, 0, newcomer.key), SELF_DOUBT_PERIODS * SECOND)
    assert one.state(B) == DEAD
    other = membership(3)
    other.note_stranger(A, 0)
    other.apply_claim(Claim(B, DEAD, 0, A), 0)
    assert other.state(B) == DEAD


def test_nothing_is_believed_of_unknown_nodes() -> None:
    one = membership(3)
    stranger = identity(8).key
    one.apply_claim(Claim(stranger, DEAD, 0, A), 0)
    assert not one.suspect(stranger, 0, "silent")
    one.declare_dead(stranger, 0, "silent")
    assert one.peer_state(stranger) is None and one.departed == {}


def test_who_leaves_is_gone_and_says_nothing_more() -> None:
    one, other = membership(), membership()
    goodbye = one.leave()
    assert one.has_left and goodbye == Claim(ME, LEFT, 1)
    other_me = Claim(A, LEFT, 1)
    other.suspect(A, 0, "silent")
    other.apply_claim(other_me, 1)
    assert other.state(A) == LEFT and A in other.departed and not other.final_checks(0)
    assert kinds(other.events) == [Suspected, Left]


def test_tombstones_and_refusals_end() -> None:
    one = membership()
    one.declare_dead(A, 0, "silent")
    one.expire(TOMBSTONE - 1)
    assert one.replica.known(A) is not None
    one.expire(TOMBSTONE)
    assert one.replica.known(A) is None and one.peer_state(A) is None and one.departed == {}
    assert one.replica.introduce(identity(1)) is None  # type: ignore[attr-defined]
    assert one.refused_until("n1") == 2 * TOMBSTONE
    one.expire(2 * TOMBSTONE)
    assert one.refused_until("n1") is None
    assert one.replica.introduce(identity(1)) is not None  # type: ignore[attr-defined]
    assert kinds(one.events) == [Died, Forgotten]


def test_a_forgotten_node_is_welcome_when_it_speaks_itself() -> None:
    one = membership()
    one.declare_dead(A, 0, "silent")
    one.expire(TOMBSTONE)
    one.readmit(B)
    assert one.replica.introduce(identity(1)) is None  # type: ignore[attr-defined]
    one.readmit(A)
    assert one.replica.introduce(identity(1)) is not None and not one.refused  # type: ignore[attr-defined]


def test_a_forgotten_node_is_welcome_when_it_has_refuted() -> None:
    one = membership()
    one.apply_claim(Claim(A, DEAD, 3, B), 0)
    one.expire(TOMBSTONE)
    one.apply_claim(Claim(A, ALIVE, 3), TOMBSTONE)
    assert one.refused_until("n1") == 2 * TOMBSTONE
    one.apply_claim(Claim(A, ALIVE, 4), TOMBSTONE)
    assert one.refused_until("n1") is None


def test_the_departed_are_withheld_from_others_until_they_return() -> None:
    one = membership()
    row, slot = one.replica.versions, one.replica.known(A)
    assert slot is not None

    def introduced() -> bool:
        versions = row_of(version if i == slot else 0 for i, version in enumerate(row))
        return one.replica.drop_withheld(
            Delta(one.replica.key, B, 0, len(row), versions, Row(len(row)), 1, 0, 0, 1)
        )

    for incarnation, departure in enumerate((DEAD, LEFT)):
        one.apply_claim(Claim(A, SUSPECT, incarnation, B), 0)
        assert introduced()
        one.apply_claim(Claim(A, departure, incarnation, B), 0)
        assert not introduced()
        one.apply_claim(Claim(A, ALIVE, incarnation + 1), 0)
        assert introduced()


def test_a_younger_generation_ends_all_that_was_held_against_the_older() -> None:
    one = membership()
    one.suspect(A, 0, "silent")
    one.replica.introduce(identity(1, 2))  # type: ignore[attr-defined]
    ((older, younger),) = one.replica.superseded
    one.on_superseded(older, younger, 7)
    one.expire(100 * SECOND)
    assert older == A and one.peer_state(A) is None and one.deadline == module.NEVER
    assert [type(event) for event in one.events] == [Suspected, Restarted]
    one.apply_claim(Claim(A, DEAD, 5, B), 8)
    assert one.departed == {}


def test_flapping_is_counted_and_lengthens_suspicion() -> None:
    one = membership()
    lasted = []
    for i in range(8):
        one.suspect(A, 0, "silent")
        suspicion = one.peer_state(A).suspicion  # type: ignore[union-attr]
        assert suspicion is not None
        lasted.append(suspicion.min_timeout // SECOND)
        one.apply_claim(Claim(A, DEAD, i, B), 0)
        one.apply_claim(Claim(A, ALIVE, i + 1), 0)
    assert lasted == [3, 6, 9, 12, 15, 18, 18, 18]
    assert [event.times for event in one.events if isinstance(event, Flapping)] == [
        2,
        3,
        4,
        5,
        6,
        7,
        8,
    ]
    one.suspect(A, 6 * FLAP_DECAY_NS, "silent")
    assert one.peer_state(A).suspicion.min_timeout == (1 + 2) * 3 * SECOND  # type: ignore[union-attr]


def test_postponing_holds_verdicts() -> None:
    one = membership()
    one.suspect(A, 0, "silent")
    one.postpone(4 * SECOND)
    one.expire(22 * SECOND - 1)
    assert one.state(A) == SUSPECT
    one.expire(22 * SECOND)
    assert one.state(A) == DEAD


def test_before_a_verdict_the_accusation_is_told_again() -> None:
    one = membership()
    one.suspect(A, 0, "silent")
    for _ in range(50):
        one.claims.take(100, 10)
    assert one.final_checks(14 * SECOND) == [] and one.claims.count == 0
    assert one.final_checks(15 * SECOND) == [A]
    assert one.claims.take(100, 10) == [Claim(A, SUSPECT, 0, ME)]


def test_only_a_few_of_many_suspects_are_asked_once_more() -> None:
    one = membership()
    for key in KEYS[1:]:
        one.suspect(key, 0, "silent")
    assert one.final_checks(one.deadline) == KEYS[1 : 1 + module.MAX_FINAL_CHECKS] != KEYS[1:]


def test_in_a_pair_nobody_can_confirm() -> None:
    one = membership(2)
    one.suspect(A, 0, "silent")
    assert one.deadline == 3 * SECOND


def test_memory_of_the_departed_is_bounded(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(module, "MAX_DEPARTED", 4)
    one = membership()
    for now, key in enumerate(KEYS[1:]):
        one.declare_dead(key, now, "silent")
        one.expire(now)
    assert list(one.departed) == KEYS[-4:] and list(one.refused) == KEYS[2:6]
    assert one.live_count == 1


def test_many_lives_and_deaths_leave_nothing_behind() -> None:
    one = membership(2)
    for i in range(2000):
        key = Identity(f"churn{i}", 1, Address("10.9.0.1", 1)).key
        slot = one.replica.introduce(Identity(f"churn{i}", 1, Address("10.9.0.1", 1)))  # type: ignore[attr-defined]
        one.replica.versions[slot] = 1
        one.replica.survey()
        one.suspect(key, i * SECOND, "silent")
        one.expire(i * SECOND)
        one.events.clear()
    names = list(one.replica.latest._by_name)[::2]  # type: ignore[attr-defined]  # each origin has a name and a full name
    held = [
        one.departed,
        one.refused,
        one.replica.values.keys,
        one.replica._refused,
        names,
        one.peer_states,
    ]  # type: ignore[attr-defined]
    assert max(map(len, held)) <= 2 * (TOMBSTONE // SECOND) + 30
    assert one.claims.count <= 2 * (TOMBSTONE // SECOND) + 30

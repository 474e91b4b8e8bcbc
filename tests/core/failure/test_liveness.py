"""`Membership`: the precedence of claims, suspicion timeouts, tombstones and refusals."""

from collections.abc import Sequence

import pytest
from hypothesis import given
from hypothesis import strategies as st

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
from priomon_core.failure import liveness as module
from priomon_core.failure.liveness import FLAP_DECAY_NS, SELF_DOUBT_PERIODS, Membership
from priomon_core.metrics import BUILT_IN
from priomon_core.state.description import THIS_RELEASE, UNKNOWN_RELEASE, format_description
from priomon_core.state.identity import Address, Identity
from priomon_core.state.messages import MAX_INCARNATION, Claim, Delta, State
from priomon_core.state.replica import AgentReplica
from priomon_core.state.table import Row, row_of

ALIVE, SUSPECT, DEAD, LEFT = State
TOMBSTONE = 100 * SECOND


def identity(i: int, generation: int = 1) -> Identity:
    return Identity(f"n{i}", generation, Address(f"10.0.0.{i + 1}", 7946))


KEYS = [identity(i).key for i in range(10)]
ME, A, B, C, D, E, *_ = KEYS


def new_membership(nodes: int = 10, **settings: int) -> Membership:
    """Return the membership of n0 in a cluster of `nodes`. Suspicions last 3 s to 18 s."""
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
    # current, received, resulting state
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
def test_membership_claim_with_higher_precedence_wins(
    held: tuple[State, int], heard: tuple[State, int], then: tuple[State, int]
) -> None:
    node = new_membership()
    node.apply_claim(accusation(A, *held), 0)
    node.apply_claim(accusation(A, *heard), 1)
    peer = node.peer_state(A)
    assert (node.state(A), peer.incarnation if peer else 0) == then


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
def test_order_of_claims_affects_the_result_only_if_an_accuser_is_itself_accused(
    orders: tuple[list[Claim], list[Claim]],
) -> None:
    first, second = (after_claims(order) for order in orders)
    # A claim whose accuser is its subject is a question, and is never adopted.
    others = [claim for claim in orders[0] if claim.accuser != claim.key]
    # A node with an incarnation above 0 has been accused.
    doubted = {claim.key for claim in others if claim.state != ALIVE or claim.incarnation}
    for key in (A, B, C):
        if doubted.isdisjoint(claim.accuser for claim in others if claim.key == key):
            assert outcome(first, key) == outcome(second, key)
            assert (key in first.departed) == (key in second.departed)


@given(TWO_ORDERS, st.sampled_from((accusation(A, ALIVE, 4), accusation(A, DEAD, 3, E))))
def test_node_states_converge_after_a_refutation_or_a_credible_death_claim(
    orders: tuple[list[Claim], list[Claim]], last: Claim
) -> None:
    first, second = (after_claims([*order, last]) for order in orders)
    assert outcome(first, A) == outcome(second, A)


def after_claims(claims: Sequence[Claim]) -> Membership:
    """Return a membership that has applied these claims."""
    node = new_membership()
    for claim in claims:
        node.apply_claim(claim, 0)
    return node


def outcome(node: Membership, key: int) -> tuple[State, int, int]:
    """Return a node's state, incarnation and number of accusers."""
    peer = node.peer_state(key)
    if peer is None:
        return ALIVE, 0, 0
    accusers = len(peer.suspicion.accusers) if peer.state == SUSPECT and peer.suspicion else 0
    return peer.state, peer.incarnation, accusers


def test_node_does_not_suspect_itself() -> None:
    node = new_membership()
    # This can happen if a peer used to have this node's address.
    assert not node.suspect(ME, 0, "silent")
    assert node.state(ME) == ALIVE


def test_suspect_is_declared_dead_when_the_suspicion_times_out() -> None:
    node = new_membership()
    assert node.suspect(A, 0, "silent")
    assert node.deadline == 18 * SECOND
    node.expire(18 * SECOND - 1)
    assert node.state(A) == SUSPECT
    node.expire(18 * SECOND)
    assert node.state(A) == DEAD and node.departed == {A: 18 * SECOND + TOMBSTONE}
    assert kinds(node.events) == [Suspected, Died]
    assert node.claims.take(100, 10) == [Claim(A, DEAD, 0, ME)]


def test_three_confirmations_cut_the_suspicion_timeout_to_a_sixth() -> None:
    node = new_membership()
    node.suspect(A, 0, "silent")
    for accuser in (B, B, C, D):
        node.apply_claim(Claim(A, SUSPECT, 0, accuser), SECOND)
    assert node.deadline == 3 * SECOND
    assert {claim.accuser for claim in node.claims.take(100, 10)} == {ME, B, C, D}


def test_repeated_accusation_from_the_same_node_does_not_count_as_a_confirmation() -> None:
    node = new_membership()
    assert node.suspect(A, 0, "silent")
    assert not node.suspect(A, 1, "silent")
    node.apply_claim(Claim(B, SUSPECT, 0, C), 0)
    assert node.suspect(B, 1, "silent")
    node.declare_dead(A, 2, "really")
    assert not node.suspect(A, 3, "silent")
    assert node.state(A) == DEAD


def test_accused_node_refutes_the_accusation() -> None:
    node = new_membership()
    assert node.apply_claim(Claim(ME, SUSPECT, 0, B), 5) == Claim(ME, ALIVE, 1)
    assert node.incarnation == 1
    assert node.apply_claim(Claim(ME, DEAD, 7, B), 6) == Claim(ME, ALIVE, 8)
    assert node.claims.take(100, 10) == [Claim(ME, ALIVE, 8)]
    assert node.events == [Refuted(5, ME, "n0", 1, False), Refuted(6, ME, "n0", 8, True)]


def test_old_accusation_is_answered_without_a_new_incarnation() -> None:
    node = new_membership()
    node.apply_claim(Claim(ME, SUSPECT, 4, B), 0)
    for _ in range(50):
        node.claims.take(100, 10)
    assert node.apply_claim(Claim(ME, SUSPECT, 2, C), 1) == Claim(ME, ALIVE, 5)
    assert node.incarnation == 5
    assert node.claims.take(100, 10) == [Claim(ME, ALIVE, 5)]


def test_incarnation_stops_at_its_maximum() -> None:
    node = new_membership()
    node.apply_claim(Claim(ME, DEAD, MAX_INCARNATION - 1, B), 0)
    assert node.incarnation == MAX_INCARNATION
    node.apply_claim(
        Claim(A, ALIVE, MAX_INCARNATION), 0
    )  # ignored, because it could never be accused again
    node.apply_claim(Claim(A, ALIVE, MAX_INCARNATION - 1), 0)
    assert node.suspect(A, 1, "silent")
    node.apply_claim(Claim(A, DEAD, MAX_INCARNATION - 1, B), 1)
    assert node.state(A) == DEAD
    node.apply_claim(Claim(ME, DEAD, MAX_INCARNATION - 1, B), 1)
    assert node.incarnation == MAX_INCARNATION


def test_outdated_claim_is_answered_with_the_claim_that_overrides_it() -> None:
    node = new_membership()
    node.apply_claim(Claim(A, ALIVE, 3), 0)
    for _ in range(50):
        node.claims.take(100, 10)
    assert node.apply_claim(Claim(A, DEAD, 2, B), 1) == Claim(A, ALIVE, 3)
    assert node.claims.take(100, 10) == [Claim(A, ALIVE, 3)]
    assert node.apply_claim(Claim(A, ALIVE, 3), 1) is None


@pytest.mark.parametrize("state", [SUSPECT, DEAD])
def test_accusation_from_a_node_that_is_not_alive_is_ignored(state: State) -> None:
    node = new_membership()
    node.apply_claim(accusation(B, state, 0), 0)
    node.apply_claim(Claim(A, SUSPECT, 0, B), 1)
    node.apply_claim(Claim(A, DEAD, 0, B), 1)
    assert node.state(A) == ALIVE
    node.apply_claim(Claim(B, ALIVE, 1), 2)
    node.apply_claim(Claim(A, DEAD, 0, B), 1 + SELF_DOUBT_PERIODS * SECOND)
    assert node.state(A) == ALIVE  # B has only just refuted, so it is not trusted yet
    node.apply_claim(Claim(A, DEAD, 0, B), 2 + SELF_DOUBT_PERIODS * SECOND)
    assert node.state(A) == DEAD


@pytest.mark.parametrize("state", [SUSPECT, DEAD])
def test_node_that_just_refuted_an_accusation_ignores_accusations_against_live_peers(
    state: State,
) -> None:
    """A was cut off together with this node, and is about to refute too."""
    node = new_membership()
    node.apply_claim(Claim(ME, state, 0, B), 1)
    node.apply_claim(Claim(A, DEAD, 0, B), 2)
    assert node.state(A) == ALIVE
    node.apply_claim(Claim(A, DEAD, 0, B), 1 + SELF_DOUBT_PERIODS * SECOND)
    assert node.state(A) == DEAD


def test_node_that_refuted_its_own_death_delays_gossiping_its_accusations() -> None:
    node = new_membership()
    node.declare_dead(A, 0, "silent")
    node.apply_claim(Claim(ME, DEAD, 0, B), SECOND)
    assert node.claims.take(100, 10) == [Claim(ME, ALIVE, 1)]
    node.suspect(C, 3 * SECOND, "silent")
    node.rebroadcast(C)
    assert node.claims.take(100, 10) == [Claim(ME, ALIVE, 1)]
    node.expire((1 + SELF_DOUBT_PERIODS) * SECOND)
    question = Claim(A, DEAD, 0, A)  # the verdict is from the time when the node was cut off
    assert node.apply_claim(Claim(A, ALIVE, 0), (1 + SELF_DOUBT_PERIODS) * SECOND) == question
    node.rebroadcast(C)
    assert {question, Claim(C, SUSPECT, 0, ME)} <= set(node.claims.take(100, 10))


@pytest.mark.parametrize("held", [(ALIVE, 0), (SUSPECT, 0), (DEAD, 0), (ALIVE, 1), (LEFT, 1)])
def test_query_about_a_death_is_answered_but_does_not_change_the_receivers_state(
    held: tuple[State, int],
) -> None:
    asking, asked = new_membership(), new_membership()
    asking.apply_claim(Claim(A, DEAD, 0, B), 0)
    asked.apply_claim(accusation(A, *held), 0)
    before = outcome(asked, A)
    answer = asked.apply_claim(asking.question_death(A), 1)
    assert outcome(asked, A) == before
    assert answer == (accusation(A, *held) if held[1] else None)
    if answer is not None:
        asking.apply_claim(answer, 2)
        assert outcome(asking, A) == before


def test_accusations_made_by_a_newly_seen_node_are_ignored_at_first() -> None:
    """It may be returning from a partition, and consider all other nodes dead."""
    node, newcomer = new_membership(3), identity(8)
    node.note_stranger(newcomer.key, 0)
    node.replica.introduce(newcomer)
    node.apply_claim(Claim(B, DEAD, 0, newcomer.key), SELF_DOUBT_PERIODS * SECOND - 1)
    assert node.state(B) == ALIVE
    node.expire(SELF_DOUBT_PERIODS * SECOND)
    node.apply_claim(Claim(B, DEAD, 0, newcomer.key), SELF_DOUBT_PERIODS * SECOND)
    assert node.state(B) == DEAD
    other = new_membership(3)
    other.note_stranger(A, 0)
    other.apply_claim(Claim(B, DEAD, 0, A), 0)
    assert other.state(B) == DEAD


def test_claims_about_unknown_nodes_are_ignored() -> None:
    node = new_membership(3)
    stranger = identity(8).key
    node.apply_claim(Claim(stranger, DEAD, 0, A), 0)
    assert not node.suspect(stranger, 0, "silent")
    node.declare_dead(stranger, 0, "silent")
    assert node.peer_state(stranger) is None and node.departed == {}


def test_leaving_overrides_a_suspicion() -> None:
    node, other = new_membership(), new_membership()
    goodbye = node.leave()
    assert node.has_left and goodbye == Claim(ME, LEFT, 1)
    other_me = Claim(A, LEFT, 1)
    other.suspect(A, 0, "silent")
    other.apply_claim(other_me, 1)
    assert other.state(A) == LEFT and A in other.departed and not other.final_checks(0)
    assert kinds(other.events) == [Suspected, Left]


def test_tombstone_expires_and_the_forgotten_node_may_rejoin_later() -> None:
    node = new_membership()
    node.declare_dead(A, 0, "silent")
    node.expire(TOMBSTONE - 1)
    assert node.replica.known(A) is not None
    node.expire(TOMBSTONE)
    assert node.replica.known(A) is None and node.peer_state(A) is None and node.departed == {}
    assert node.replica.introduce(identity(1)) is None
    assert node.refused_until("n1") == 2 * TOMBSTONE
    node.expire(2 * TOMBSTONE)
    assert node.refused_until("n1") is None
    assert node.replica.introduce(identity(1)) is not None
    assert kinds(node.events) == [Died, Forgotten]


def test_readmit_accepts_a_forgotten_node_again() -> None:
    node = new_membership()
    node.declare_dead(A, 0, "silent")
    node.expire(TOMBSTONE)
    node.readmit(B)
    assert node.replica.introduce(identity(1)) is None
    node.readmit(A)
    assert node.replica.introduce(identity(1)) is not None and not node.refused


def test_refutation_readmits_a_forgotten_node() -> None:
    node = new_membership()
    node.apply_claim(Claim(A, DEAD, 3, B), 0)
    node.expire(TOMBSTONE)
    node.apply_claim(Claim(A, ALIVE, 3), TOMBSTONE)
    assert node.refused_until("n1") == 2 * TOMBSTONE
    node.apply_claim(Claim(A, ALIVE, 4), TOMBSTONE)
    assert node.refused_until("n1") is None


def test_departed_nodes_are_not_announced_to_peers_until_they_return() -> None:
    node = new_membership()
    row, slot = node.replica.versions, node.replica.known(A)
    assert slot is not None

    def introduced() -> bool:
        versions = row_of(version if i == slot else 0 for i, version in enumerate(row))
        return node.replica.drop_withheld(
            Delta(node.replica.key, B, 0, len(row), versions, Row(len(row)), 1, 0, 0, 1)
        )

    for incarnation, departure in enumerate((DEAD, LEFT)):
        node.apply_claim(Claim(A, SUSPECT, incarnation, B), 0)
        assert introduced()
        node.apply_claim(Claim(A, departure, incarnation, B), 0)
        assert not introduced()
        node.apply_claim(Claim(A, ALIVE, incarnation + 1), 0)
        assert introduced()


def test_new_generation_clears_the_state_of_the_old_one() -> None:
    node = new_membership()
    node.suspect(A, 0, "silent")
    node.replica.introduce(identity(1, 2))
    ((older, younger),) = node.replica.superseded
    node.on_superseded(older, younger, 7)
    node.expire(100 * SECOND)
    assert older == A and node.peer_state(A) is None and node.deadline == module.NEVER
    assert [type(event) for event in node.events] == [Suspected, Restarted]
    assert node.claims.count == 0
    node.apply_claim(Claim(A, DEAD, 5, B), 8)
    assert node.departed == {}


def test_flapping_is_counted_and_the_count_decays() -> None:
    node = new_membership()
    for i, now in enumerate([0, 0, 0, 0, 2 * FLAP_DECAY_NS]):
        node.apply_claim(Claim(A, DEAD, i, B), now)
        node.apply_claim(Claim(A, ALIVE, i + 1), now)
    assert [event.times for event in node.events if isinstance(event, Flapping)] == [2, 3, 4, 3]


def refute_after(node: Membership, at: float, seconds: float) -> float:
    """Suspect A at a time, let it refute later, and return the suspicion's extra seconds."""
    node.suspect(A, round(at * SECOND), "silent")
    peer = node.peer_state(A)
    extra = (peer.suspicion.deadline - peer.suspicion.began) / SECOND - 18
    node.expire(round((at + seconds) * SECOND))
    node.apply_claim(Claim(A, ALIVE, peer.incarnation + 1), round((at + seconds) * SECOND))
    return extra


@pytest.mark.parametrize(
    ("refutations", "extra"),
    [
        ([1] * 20, 0),  # as on a healthy line
        ([1.5], 2),
        ([1.5, 0.1, 1.25], 2),  # the slowest counts
        ([3], 3),  # each adds at most one timeout
        ([3] * 20, 8),
        ([15] * 20, 30),  # ten timeouts
    ],
)
def test_suspect_gets_extra_time_for_its_slowest_refutation(refutations, extra) -> None:
    node = new_membership()
    for i, seconds in enumerate(refutations):
        refute_after(node, 30 * i, seconds)
    assert refute_after(node, 30 * len(refutations), 0) == pytest.approx(extra, rel=0.005)
    node.suspect(B, 1000 * SECOND, "silent")
    assert node.peer_state(B).suspicion.deadline == 1018 * SECOND


def test_extra_time_halves_in_six_hours_whatever_quick_refutations_follow() -> None:
    node = new_membership()
    refute_after(node, 0, 5)
    extra = [refute_after(node, 5 + hours * 3600, 0) for hours in (6, 12)]
    assert extra == pytest.approx([1.5, 0.75])


def test_one_long_outage_adds_one_timeout_even_if_it_takes_several_refutations() -> None:
    node = new_membership()
    refute_after(node, 0, 90)
    assert [event.was_dead for event in node.events if isinstance(event, Refuted)] == [True]
    refute_after(node, 91, 4)
    assert refute_after(node, 100, 0) == pytest.approx(3, rel=0.005)


def test_postpone_delays_the_suspicion_timeout() -> None:
    node = new_membership()
    node.suspect(A, 0, "silent")
    node.postpone(4 * SECOND)
    node.expire(22 * SECOND - 1)
    assert node.state(A) == SUSPECT
    node.expire(22 * SECOND)
    assert node.state(A) == DEAD


def test_accusation_is_rebroadcast_shortly_before_the_suspicion_times_out() -> None:
    node = new_membership()
    node.suspect(A, 0, "silent")
    for _ in range(50):
        node.claims.take(100, 10)
    assert node.final_checks(14 * SECOND) == [] and node.claims.count == 0
    assert node.final_checks(15 * SECOND) == [A]
    assert node.claims.take(100, 10) == [Claim(A, SUSPECT, 0, ME)]


def test_extended_suspicion_is_rebroadcast_early_enough_for_a_slow_reply() -> None:
    node = new_membership()
    node.suspect(A, 0, "silent")
    node.extend_suspicions(lambda keys, now: dict.fromkeys(keys, 10), 0)
    assert node.final_checks(node.deadline - 11 * SECOND) == []
    assert node.final_checks(node.deadline - 10 * SECOND) == [A]


def test_last_chance_probes_of_suspects_are_limited_per_round() -> None:
    node = new_membership()
    for key in KEYS[1:]:
        node.suspect(key, 0, "silent")
    assert node.final_checks(node.deadline) == KEYS[1 : 1 + module.MAX_FINAL_CHECKS] != KEYS[1:]


def test_suspicion_in_a_cluster_of_two_has_the_minimum_timeout() -> None:
    node = new_membership(2)
    node.suspect(A, 0, "silent")
    assert node.deadline == 3 * SECOND


def test_lists_of_departed_and_refused_nodes_have_a_maximum_size(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(module, "MAX_DEPARTED", 4)
    node = new_membership()
    for now, key in enumerate(KEYS[1:]):
        node.declare_dead(key, now, "silent")
        node.expire(now)
    assert list(node.departed) == KEYS[-4:] and list(node.refused) == KEYS[2:6]
    assert node.live_count == 1


def test_memory_stays_bounded_under_churn() -> None:
    node = new_membership(2)
    for i in range(2000):
        key = Identity(f"churn{i}", 1, Address("10.9.0.1", 1)).key
        slot = node.replica.introduce(Identity(f"churn{i}", 1, Address("10.9.0.1", 1)))
        node.replica.versions[slot] = 1
        node.replica.survey()
        node.suspect(key, i * SECOND, "silent")
        node.expire(i * SECOND)
        node.events.clear()
    names = list(node.replica.latest._by_name)[::2]  # each origin has a name and a full name
    held = [
        node.departed,
        node.refused,
        node.replica.values.keys,
        node.replica._refused,
        names,
        node.peer_states,
    ]
    assert max(map(len, held)) <= 2 * (TOMBSTONE // SECOND) + 30
    assert node.claims.count <= 2 * (TOMBSTONE // SECOND) + 30


def test_unconfirmed_suspicion_is_announced_again_when_local_health_recovers() -> None:
    membership = new_membership()
    membership.doubt_itself(0)
    membership.suspect(A, 0, "no answer")
    announced = {}
    for second in range(1, 14):
        membership.expire(second * SECOND)
        membership.repeat_unconfirmed(second * SECOND)
        for claim in membership.claims.take(1000, 10):
            announced.setdefault(claim, second)
    assert announced == {Claim(A, SUSPECT, 0, ME): 12}


@pytest.mark.parametrize(
    ("change", "ends_at"),
    [
        (None, 5),
        ("hearsay", 18),
        ("old question", 18),
        ("suspected sender", 18),
        ("unknown sender", 18),
        ("minority", 18),
    ],
)
def test_question_of_a_healthy_peer_gives_an_own_suspicion_its_shortest_timeout(
    change: str | None, ends_at: int
) -> None:
    membership = new_membership()
    membership.apply_claim(Claim(A, ALIVE, 1), 0)
    if change == "hearsay":
        membership.apply_claim(accusation(A, SUSPECT, 1), 0)
    else:
        membership.suspect(A, 0, "silent")
    for key in {"suspected sender": [B], "minority": KEYS[3:]}.get(change or "", []):
        membership.suspect(key, 0, "silent")
    question = Claim(A, DEAD, 0 if change == "old question" else 1, A)
    for now in (2 * SECOND, 4 * SECOND):
        membership.second_suspicion(question, None if change == "unknown sender" else B, now)
    assert membership.deadline == ends_at * SECOND


def test_node_that_doubts_itself_shares_its_questions_once_most_nodes_are_back() -> None:
    membership = new_membership(5)
    for key in (A, B, C, D):
        membership.declare_dead(key, 0, "silent")
    membership.apply_claim(accusation(ME, DEAD, 0, A), SECOND)
    replies = []
    for key in (A, B):
        membership.apply_claim(Claim(key, ALIVE, 1), SECOND)
        replies.append(membership.apply_claim(Claim(D, ALIVE, 0), SECOND))
    assert membership.doubts_itself and replies == [None, membership.question_death(D)]


@pytest.mark.parametrize(("release", "state"), [("", ALIVE), ("0.14.0", SUSPECT)])
def test_peer_refutes_a_minimal_client_for_a_saving_node_behind_nat(release, state) -> None:
    membership = new_membership(2)
    replica, about = membership.replica, THIS_RELEASE if release else UNKNOWN_RELEASE
    accuser = Identity("new", 1, identity(5).address, format_description(BUILT_IN, release=about))
    slot = replica.introduce(accuser)
    replica.versions[slot] = 1
    replica.survey()
    membership.apply_claim(Claim(A, ALIVE, 2048), 0)
    replica.levels, membership.time_to_reach = {A: 2}, lambda key: 600 * SECOND
    reply = membership.apply_claim(Claim(A, SUSPECT, 2048, accuser.key), 100 * SECOND)
    assert membership.state(A) == state
    assert reply == (Claim(A, ALIVE, 2049) if state == ALIVE else None)

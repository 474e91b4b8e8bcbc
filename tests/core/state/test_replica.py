"""A `Replica` with fixed slots, as in a simulation: generations, and departed origins."""

from hypothesis import given
from hypothesis import strategies as st

from priomon_core.state.identity import Address, Identity
from priomon_core.state.messages import Delta, Push
from priomon_core.state.replica import LatestValues, Replica
from priomon_core.state.table import Row, row_of
from priomon_core.state.update_log import INTRODUCED
from tests.support.datagrams import entries_of

ME = Identity("me", 1, Address("10.0.0.1", 7946))
GENERATIONS = [
    Identity("other", generation, Address(f"10.0.0.{generation}", 7946)) for generation in (1, 2, 3)
]
ORIGINS = sorted([ME, *GENERATIONS], key=lambda origin: origin.key)
SLOT = {origin: slot for slot, origin in enumerate(ORIGINS)}
FIRST, SECOND, THIRD = (SLOT[life] for life in GENERATIONS)


def replica() -> Replica:
    """Return a replica that knows only itself, with slots for three generations of a peer."""
    values = LatestValues()
    for origin in ORIGINS:
        values.set_identity(values.insert(origin.key), origin)
    values.younger = row_of([-1] * len(ORIGINS))
    values.younger[FIRST], values.younger[SECOND] = SECOND, THIRD
    made = Replica(values, Row(len(ORIGINS)), SLOT[ME])
    made.publish(((0, 1),), 0)
    return made


def learn(node: Replica, updates: dict[int, int]) -> None:
    row = row_of(updates.get(slot, 0) for slot in range(len(ORIGINS)))
    node.learn(Delta(1, node.key, 0, len(row), row, row, 0, len(updates), 0, 0), 0)


def held(node: Replica) -> list[int]:
    return [node.versions[slot] for slot in (FIRST, SECOND, THIRD)]


@given(
    st.lists(
        st.dictionaries(st.sampled_from((FIRST, SECOND, THIRD)), st.integers(1, 9)), max_size=8
    )
)
def test_replica_keeps_only_the_newest_generation_of_a_node(deltas: list[dict[int, int]]) -> None:
    node, youngest = replica(), -1
    for updates in deltas:
        learn(node, updates)
        youngest = max([youngest, *((FIRST, SECOND, THIRD).index(slot) for slot in updates)])
        known = [i for i, version in enumerate(held(node)) if version]
        assert known == ([youngest] if youngest >= 0 else [])
        assert node.roster[0] == 1 + len(known)


def test_newer_generation_permanently_replaces_the_older_one() -> None:
    node = replica()
    learn(node, {FIRST: 5})
    learn(node, {THIRD: 1})
    assert held(node) == [0, 0, 1]
    learn(node, {FIRST: 9, SECOND: 4})
    assert held(node) == [0, 0, 1]
    learn(node, {FIRST: 10, SECOND: 4})
    assert held(node) == [0, 0, 1]
    assert list(node.superseded) == [
        (GENERATIONS[0].key, GENERATIONS[2].key),
        (GENERATIONS[1].key, GENERATIONS[2].key),
    ]


def test_push_replaces_an_older_generation_too() -> None:
    node = replica()
    learn(node, {FIRST: 5})
    node.take(Push(1, 1, 0, 0, 0, False, entries_of([(SECOND, 0, 1, INTRODUCED)]), 30), 0, 0)
    assert held(node) == [0, 1, 0]


def test_forgotten_origin_is_refused_until_it_is_readmitted() -> None:
    node = replica()
    learn(node, {FIRST: 5})
    roster = node.roster
    node.forget(GENERATIONS[0].key)
    assert node.known(GENERATIONS[0].key) is None and node.roster[0] == 1
    learn(node, {FIRST: 6})
    assert held(node) == [0, 0, 0]
    node.admit(GENERATIONS[0].key)
    learn(node, {FIRST: 6})
    assert node.known(GENERATIONS[0].key) == FIRST and node.roster == roster


def test_per_origin_strategy_state_is_cleared_when_the_origin_is_removed() -> None:
    """Otherwise a strategy could send an origin that the node no longer knows."""
    node = replica()
    learn(node, {FIRST: 5})
    beside = node.companion()
    beside[FIRST], beside[SLOT[ME]] = 7, 8
    learn(node, {SECOND: 1})
    assert (beside[FIRST], beside[SLOT[ME]]) == (0, 8)
    beside[SECOND] = 9
    node.forget(GENERATIONS[1].key)
    assert (beside[SECOND], beside[SLOT[ME]]) == (0, 8)


def test_departed_origin_is_not_announced_to_peers_until_it_returns() -> None:
    node = replica()
    learn(node, {SECOND: 300})

    def draft(known: int) -> tuple[bool, Delta]:
        row, since = row_of(node.versions), row_of(node.versions)
        since[SECOND] = known
        made = Delta(node.key, 1, 0, len(row), row, since, int(known == 0), int(known > 0), 0, 2)
        return node.drop_withheld(made), made

    node.withhold(GENERATIONS[1].key, True)
    is_left, made = draft(known=0)
    assert (is_left, made.row[SECOND], made.introductions, made.size) == (False, 0, 0, 0)
    is_left, made = draft(known=7)
    assert (is_left, made.row[SECOND], made.news, made.size) == (True, 300, 1, 2)
    node.withhold(GENERATIONS[1].key, False)
    is_left, made = draft(known=0)
    assert (is_left, made.row[SECOND], made.introductions, made.size) == (True, 300, 1, 2)


def test_departed_origin_keeps_its_data_but_is_not_counted_as_present() -> None:
    node = replica()
    alone = node.roster
    learn(node, {SECOND: 300})
    together = node.roster
    node.withhold(GENERATIONS[1].key, True)
    assert node.roster == alone and sum(node.present()) == node.versions[SLOT[ME]]
    learn(node, {SECOND: 301})
    assert node.versions[SECOND] == 301 and node.roster == alone, (
        "it has departed, whatever comes late"
    )
    assert [list(node.present_in(slot, 1)) for slot in (SECOND, SLOT[ME])] == [[0], [1]]
    node.withhold(GENERATIONS[1].key, False)
    assert node.roster == together and list(node.present()) == list(node.versions)


def test_unknown_keys_are_ignored() -> None:
    node = replica()
    node.forget(12345)
    node.admit(12345)
    node.withhold(12345, True)
    assert node.known(12345) is None
    assert node.known(node.key) == SLOT[ME]

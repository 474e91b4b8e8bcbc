"""The slots of node generations, and the address directory of a simulated node."""

from __future__ import annotations

from collections.abc import Sequence

from hypothesis import given
from hypothesis import strategies as st

from priomon_core.metrics import CPU
from priomon_core.state.replica import Replica
from priomon_core.state.table import row_of
from priomon_sim.engine.generations import Addresses, Generations
from priomon_sim.engine.publications import PublicationLog
from priomon_sim.network.identities import node_identities

GENERATIONS = st.lists(st.integers(1, 4), min_size=2, max_size=30)


@given(GENERATIONS)
def test_every_node_generation_has_a_storage_index_in_key_order(
    generations: Sequence[int],
) -> None:
    table = Generations.of(generations)
    keys = [origin.key for origin in table.origins]
    assert keys == sorted(set(keys))
    assert table.names == [identity.name for identity in node_identities(len(generations))]
    for node, slots in enumerate(table.slots):
        assert [table.origins[slot].generation for slot in slots] == [
            *range(1, generations[node] + 1)
        ]
        assert {table.origins[slot].name for slot in slots} == {table.names[node]}
        assert {table.origins[slot].address for slot in slots} == {
            node_identities(len(generations))[node].address
        }
        assert [table.node[slot] for slot in slots] == [node] * len(slots)
        assert [table.younger[slot] for slot in slots] == [*slots[1:], -1]
    assert sorted(slot for slots in table.slots for slot in slots) == [*range(sum(generations))]
    assert table.has_restarts == (max(generations) > 1)


def test_storage_index_of_a_node_equals_its_number_if_no_node_restarts() -> None:
    table = Generations.of([1] * 7)
    assert table.slots == [[node] for node in range(7)]
    assert table.origins == node_identities(7)


@given(GENERATIONS, st.data())
def test_address_maps_to_the_newest_known_generation(
    generations: Sequence[int], data: st.DataObject
) -> None:
    table = Generations.of(generations)
    known = data.draw(
        st.lists(st.booleans(), min_size=len(table.origins), max_size=len(table.origins))
    )
    log = PublicationLog(table.origins, (CPU,), table.younger)
    addresses = Addresses(table, Replica(log, row_of(known), 0))
    for node, slots in enumerate(table.slots):
        known_slots = [slot for slot in slots if known[slot]]
        assert addresses.key_at(node) == (
            table.origins[known_slots[-1]].key if known_slots else None
        )
        for slot in slots:
            assert addresses.peer_of(table.origins[slot].key) == (node if known[slot] else None)

"""The notes of releases before 0.3.0: all nodes converge on the newest one despite loss."""

from __future__ import annotations

from itertools import permutations

import pytest

from priomon_core.compat.notes import (
    EAGER_ROUNDS,
    FANOUT,
    IDLE_COMPARE_ROUNDS,
    MAX_NOTES,
    STARTUP_ROUNDS,
    Note,
    NoteTable,
)
from priomon_core.config import SECOND, GossipSettings
from priomon_core.errors import SettingError
from priomon_core.metrics import BUILT_IN
from priomon_core.state.identity import Address, Identity
from priomon_core.state.messages import Notes
from priomon_core.state.replica import AgentReplica
from priomon_core.strategy import Outbox
from tests.support.core_cluster import CoreCluster, seeds

HOUR = 3600 * SECOND
ME = Identity("me", 1, Address("10.0.0.1", 7946))


def new_table() -> tuple[NoteTable, Outbox]:
    outbox: Outbox = []
    return NoteTable(
        AgentReplica(ME, BUILT_IN), outbox, lambda count: range(count), GossipSettings()
    ), outbox


def texts(cluster: CoreCluster, key: str, but: str = "") -> set[str | None]:
    """Return the texts of a key on all running nodes except `but`."""
    found = (
        cluster.members[name].node.notes.get(key, cluster.now)
        for name in cluster.live()
        if name != but
    )
    return {None if note is None else note.text for note in found}


def test_legacy_entry_reaches_all_nodes_despite_packet_loss_and_the_death_of_its_writer() -> None:
    cluster = CoreCluster(20, loss=0.2)
    cluster.until(cluster.well, 60)
    writer = cluster.members["n3"].node.notes
    writer.put({"k": "old"}, cluster.now, HOUR)
    cluster.until(lambda: texts(cluster, "k") == {"old"}, 6)
    writer.put({"k": "new"}, cluster.now, HOUR)
    cluster.until(lambda: "new" in texts(cluster, "k", but="n3"), 1)
    cluster.crash("n3")
    cluster.until(lambda: texts(cluster, "k") == {"new"}, 6)
    cluster.start("n20")
    cluster.until(lambda: texts(cluster, "k") == {"new"}, 15)
    cluster.members["n5"].node.notes.remove(["k"], cluster.now)
    cluster.until(lambda: texts(cluster, "k") == {None}, 6)


def test_legacy_tables_converge_after_a_partition() -> None:
    cluster = CoreCluster(8, loss=0.1)
    cluster.until(cluster.well, 60)
    cluster.split(["n0", "n1", "n2"], ["n3", "n4", "n5", "n6", "n7"])
    for name in ("n0", "n7"):
        cluster.members[name].node.notes.put({"both": name, name: "alone"}, cluster.now, HOUR)
    cluster.run(30)
    assert texts(cluster, "n0") == texts(cluster, "n7") == {"alone", None}
    cluster.heal()
    cluster.until(lambda: texts(cluster, "n0") == texts(cluster, "n7") == {"alone"}, 30)
    assert len(texts(cluster, "both")) == 1


def test_legacy_table_is_not_called_while_it_is_empty(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    cluster = CoreCluster(5)
    cluster.run(STARTUP_ROUNDS + 2)
    monkeypatch.setattr(NoteTable, "round", None)
    monkeypatch.setattr(NoteTable, "receive", None)
    cluster.run(60)


@pytest.mark.parametrize("seed", seeds(8))
def test_new_node_fetches_existing_legacy_entries(seed: int) -> None:
    cluster = CoreCluster(20, seed=seed, loss=0.2)
    cluster.until(cluster.well, 60)
    cluster.members["n3"].node.notes.put({"k": "text"}, cluster.now, HOUR)
    cluster.until(lambda: texts(cluster, "k") == {"text"}, 20)
    cluster.run(EAGER_ROUNDS + 1)
    cluster.start("n20")
    cluster.until(lambda: texts(cluster, "k") == {"text"}, 10)


def test_unchanged_legacy_table_sends_only_an_occasional_hash() -> None:
    table, outbox = new_table()
    table.young = 0
    table.put({"k": "text"}, 0, HOUR)
    assert len(outbox) == FANOUT
    rounds = 10 * IDLE_COMPARE_ROUNDS
    for second in range(rounds):
        table.round(["partner"], second * SECOND)
    hashes = outbox[FANOUT:]
    assert len(hashes) == 10 + EAGER_ROUNDS
    assert {message.size for _, message in hashes} == {13}


def test_newest_legacy_entry_wins_in_any_order_of_arrival() -> None:
    notes = [Note("k", "a", 1, 9, 60), Note("k", "b", 2, 1, 60), Note("k", "c", 2, 5, 60)]
    for order in permutations(notes):
        table, _ = new_table()
        for note in order:
            table.receive(Notes(1, (note,)), "peer", 0)
        assert [note.text for note in table.find("", 0)] == ["c"]
        table.put({"k": "mine"}, 0, HOUR)
        table.receive(Notes(1, (order[0],)), "peer", 0)
        assert [note.text for note in table.find("", 0)] == ["mine"]


def test_outdated_legacy_entry_is_answered_with_the_newer_one() -> None:
    table, outbox = new_table()
    table.put({"k": "old"}, 0, HOUR)
    table.put({"k": "new"}, 0, HOUR)
    outbox.clear()
    table.receive(Notes(1, (Note("k", "older", 1, 1, 60),)), "peer", 10 * SECOND)
    assert [
        (peer, [note.text for note in message.notes])
        for peer, message in outbox
        if isinstance(message, Notes)
    ] == [("peer", ["new"])]


def test_legacy_entry_expires_on_time_despite_being_forwarded() -> None:
    cluster = CoreCluster(10, loss=0.1)
    cluster.until(cluster.well, 60)
    cluster.members["n0"].node.notes.put({"k": "text"}, cluster.now, 30 * SECOND)
    cluster.run(20)
    assert texts(cluster, "k") == {"text"}
    cluster.run(11)
    assert texts(cluster, "k") == {None}
    cluster.run(5)
    assert not any(member.node.notes for member in cluster.everybody)


def test_full_legacy_table_evicts_entries_and_sends_the_rest_in_limited_bursts() -> None:
    table, outbox = new_table()
    for i in range(2 * MAX_NOTES):
        table.receive(Notes(1, (Note(f"k{i:04}", "t" * 180, i + 1, 1, 1000 + i % 7),)), "peer", 0)
    assert len(table) == MAX_NOTES
    assert {note.life for note in table.find("", 0)} >= {1003, 1004, 1005, 1006} and table.get(
        "k0000", 0
    ) is None
    received: set[str] = set()
    for _ in range(40):  # a new node receives all notes, one burst at a time
        outbox.clear()
        table.receive(Notes(1, (), 7), "newcomer", 0)
        messages = [message for _, message in outbox if isinstance(message, Notes)]
        assert len(messages) <= GossipSettings().burst and all(
            message.size <= GossipSettings().datagram_limit for message in messages
        )
        received |= {note.key for message in messages for note in message.notes}
    assert len(received) == MAX_NOTES


def test_text_split_across_several_entries_is_read_atomically() -> None:
    cluster, old, new = CoreCluster(8, loss=0.3), "o" * 700, "n" * 400
    cluster.until(cluster.well, 60)
    seen: set[str | None] = set()

    def read() -> set[str | None]:
        found = set()
        for name in cluster.live():
            notes = cluster.members[name].node.notes.find_long("set ", cluster.now).values()
            found |= {None if note is None else note.text for note in notes} or {""}
        seen.update(found)
        return found

    cluster.members["n1"].node.notes.put_long("set a", old, cluster.now, HOUR)
    cluster.until(lambda: read() == {old}, 10)
    cluster.members["n2"].node.notes.put_long("set a", new, cluster.now, HOUR)
    cluster.until(lambda: read() == {new}, 10)
    cluster.members["n3"].node.notes.remove_long("set a", cluster.now)
    cluster.until(lambda: read() == {""}, 10)
    assert seen <= {old, new, None, ""}
    with pytest.raises(SettingError, match="expected at most 2896 characters, found 9000"):
        cluster.members["n1"].node.notes.put_long("set a", "x" * 9000, cluster.now, HOUR)


@pytest.mark.parametrize(("key", "text"), [("", "text"), ("k" * 100, "t" * 100), ("k", "\n")])
def test_invalid_legacy_entry_is_refused_and_changes_nothing(key: str, text: str) -> None:
    table, outbox = new_table()
    with pytest.raises(SettingError, match="expected"):
        table.put({"a": "fine", key: text}, 0, HOUR)
    assert not table and not outbox

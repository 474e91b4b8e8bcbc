"""Tests for the checkers of traffic counters, datagram sizes and memory."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace

import pytest

from priomon_sim.invariants.history import ClusterInfo, SentMessage, Snapshot, TableSizes
from priomon_sim.invariants.rules import BytesCounted, DatagramsFit, MemoryBounded

SnapshotFactory = Callable[..., Snapshot]


def test_bytes_sent_counter_must_equal_the_encoded_size_plus_headers(
    cluster: ClusterInfo, snapshot: SnapshotFactory
) -> None:
    checker = BytesCounted(cluster)
    assert (
        list(checker.check_message(SentMessage(0, 0, 40, 40)))
        == list(checker.check_message(SentMessage(0, 0, 50, 50)))
        == []
    )
    assert list(checker.check_snapshot(snapshot(1, bytes_sent=[146, 0, 0]))) == []
    (found,) = checker.check_snapshot(snapshot(1, bytes_sent=[118, 0, 0]))
    assert "has sent 146 B and counted 118 B" in found
    (found,) = checker.check_snapshot(snapshot(1, bytes_sent=[146, 10, 0]))
    assert cluster.generations.names[1] in found and "has sent 0 B and counted 10 B" in found


def test_tcp_messages_are_not_checked(cluster: ClusterInfo, snapshot: SnapshotFactory) -> None:
    checker = BytesCounted(cluster)
    assert list(checker.check_message(SentMessage(0, 0, 3000, None))) == []
    assert list(checker.check_snapshot(snapshot(1, bytes_sent=[3000, 0, 0]))) == []
    assert list(DatagramsFit(cluster).check_message(SentMessage(0, 0, 3000, None))) == []


@pytest.mark.parametrize(
    ("size", "encoded", "expected"),
    [(1200, 1200, 0), (40, 41, 1), (1201, 1201, 1), (1200, 1201, 2)],
)
def test_wrong_or_excessive_size_is_reported(
    cluster: ClusterInfo, size: int, encoded: int, expected: int
) -> None:
    found = DatagramsFit(cluster).check_message(SentMessage(0, 1, size, encoded))
    assert [text.partition(" sent ")[0] for text in found] == ["node2"] * expected


@pytest.mark.parametrize(
    ("sizes", "found"),
    [
        (TableSizes(0, 16, 3, 3), []),
        (TableSizes(1, 0, 0, 0), ["1 states of unknown nodes"]),
        (TableSizes(0, 17, 0, 0), ["17 claims"]),
        (TableSizes(0, 0, 4, 0), ["4 tombstones"]),
        (TableSizes(0, 0, 0, 4), ["4 refusals"]),
        (
            TableSizes(9, 99, 10, 4),
            ["9 states of unknown nodes", "99 claims", "10 tombstones", "4 refusals"],
        ),
    ],
)
def test_table_sizes_must_be_bounded_by_the_number_of_known_nodes(
    cluster: ClusterInfo, snapshot: SnapshotFactory, sizes: TableSizes, found: list[str]
) -> None:
    slot = cluster.generations.slots[0][0]
    healthy = snapshot()
    all_sizes = [sizes if i == slot else each for i, each in enumerate(healthy.table_sizes)]
    violations = list(
        MemoryBounded(cluster).check_snapshot(replace(healthy, table_sizes=all_sizes))
    )
    assert len(violations) == len(found)
    assert all(what in violation for what, violation in zip(found, violations, strict=True))


def test_unknown_table_sizes_are_not_checked(
    cluster: ClusterInfo, snapshot: SnapshotFactory
) -> None:
    assert (
        list(
            MemoryBounded(cluster).check_snapshot(
                snapshot(table_sizes=[None] * len(cluster.generations.origins))
            )
        )
        == []
    )

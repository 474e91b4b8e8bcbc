"""Checkers of costs notice bytes that are not counted, datagrams that do not fit, and memory that
grows.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace

import pytest

from priomon_sim.invariants.history import ClusterInfo, SentMessage, Snapshot, TableSizes
from priomon_sim.invariants.rules import BytesCounted, DatagramsFit, MemoryBounded

Make = Callable[..., Snapshot]


def test_bytes_are_those_of_the_encoding_and_the_headers(
    cluster: ClusterInfo, moment: Make
) -> None:
    checker = BytesCounted(cluster)
    assert (
        list(checker.check_message(SentMessage(0, 0, 40, 40)))
        == list(checker.check_message(SentMessage(0, 0, 50, 50)))
        == []
    )
    assert list(checker.check_snapshot(moment(1, bytes_sent=[146, 0, 0]))) == []
    (found,) = checker.check_snapshot(moment(1, bytes_sent=[118, 0, 0]))
    assert "has sent 146 B and counted 118 B" in found
    (found,) = checker.check_snapshot(moment(1, bytes_sent=[146, 10, 0]))
    assert cluster.generations.names[1] in found and "has sent 0 B and counted 10 B" in found


def test_streams_are_not_weighed(cluster: ClusterInfo, moment: Make) -> None:
    checker = BytesCounted(cluster)
    assert list(checker.check_message(SentMessage(0, 0, 3000, None))) == []
    assert list(checker.check_snapshot(moment(1, bytes_sent=[3000, 0, 0]))) == []
    assert list(DatagramsFit(cluster).check_message(SentMessage(0, 0, 3000, None))) == []


@pytest.mark.parametrize(
    ("size", "encoded", "expected"),
    [(1200, 1200, 0), (40, 41, 1), (1201, 1201, 1), (1200, 1201, 2)],
)
def test_datagrams_are_as_long_as_they_claim_and_fit(
    cluster: ClusterInfo, size: int, encoded: int, expected: int
) -> None:
    assert (
        len(list(DatagramsFit(cluster).check_message(SentMessage(0, 2, size, encoded)))) == expected
    )


@pytest.mark.parametrize(
    ("kept", "found"),
    [
        (TableSizes(0, 16, 3, 3), []),
        (TableSizes(1, 0, 0, 0), ["1 beliefs about strangers"]),
        (TableSizes(0, 17, 0, 0), ["17 claims"]),
        (TableSizes(0, 0, 4, 0), ["4 tombstones"]),
        (TableSizes(0, 0, 0, 4), ["4 refusals"]),
        (
            TableSizes(9, 99, 10, 4),
            ["9 beliefs about strangers", "99 claims", "10 tombstones", "4 refusals"],
        ),
    ],
)
def test_memory_goes_with_the_lives_that_are_known(
    cluster: ClusterInfo, moment: Make, kept: TableSizes, found: list[str]
) -> None:
    slot = cluster.generations.slots[0][0]
    quiet = moment()
    told = [kept if i == slot else each for i, each in enumerate(quiet.table_sizes)]
    objections = list(MemoryBounded(cluster).check_snapshot(replace(quiet, table_sizes=told)))
    assert len(objections) == len(found)
    assert all(what in objection for what, objection in zip(found, objections, strict=True))


def test_memory_that_nobody_tells_of_is_not_judged(cluster: ClusterInfo, moment: Make) -> None:
    assert (
        list(
            MemoryBounded(cluster).check_snapshot(
                moment(kept=[None] * len(cluster.generations.origins))
            )
        )
        == []
    )

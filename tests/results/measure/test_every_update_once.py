"""Tests the traffic of sending every update once, against hand-computed values."""

import numpy as np
import pytest

from priomon_core.metrics import Metric
from priomon_results.measure.every_update_once import WIRE_OVERHEAD_FACTOR, every_update_once
from priomon_results.measure.staleness import Publications

LINEAR = Metric("a", "u", 1.0)
SIGNED = Metric("b", "u", 1.0, signed=True)


def publications(
    times: list[list[int]], changes: list[list[list[int]]], levels: list[list[list[int]]]
) -> Publications:
    """Build publications from lists indexed by origin and version, starting at version 1."""
    newest = np.array([len(row) for row in times], np.int64)
    metrics = len(levels[0][0])
    depth = int(newest.max()) + 1
    shape = (len(times), depth)
    table = Publications(
        newest,
        np.zeros(shape, np.int64),
        np.zeros((*shape, metrics), np.int64),
        np.zeros((*shape, metrics), np.int64),
    )
    for origin, row in enumerate(times):
        for version in range(1, len(row) + 1):
            table.times[origin, version] = row[version - 1]
            table.last_change[origin, version] = changes[origin][version - 1]
            table.levels[origin, version] = levels[origin][version - 1]
    return table


def test_single_update_costs_five_bytes_plus_headers() -> None:
    table = publications([[5], []], [[[1]], []], [[[100]], []])
    assert every_update_once(table, [LINEAR], 2, 10.0) == pytest.approx(
        (1 + 1 + 1 + 1 + 1) * WIRE_OVERHEAD_FACTOR / 2 / 10
    )


def test_sizes_of_quantized_values_match_the_wire_format() -> None:
    table = publications([[5, 6]], [[[1, 1], [1, 2]]], [[[200, -64], [200, 65]]])
    first = 1 + 1 + 1 + 1 + 2 + 8  # name, age, mask, version, 200 in two bytes, -64 in eight
    second = 1 + 1 + 1 + 1 + 1
    assert every_update_once(table, [LINEAR, SIGNED], 4, 1.0) == pytest.approx(
        (first + second) * WIRE_OVERHEAD_FACTOR * 3 / 4
    )


def test_large_version_numbers_take_more_bytes() -> None:
    versions = list(range(1, 131))
    table = publications([versions], [[[v] for v in versions]], [[[0]] * 130])
    assert every_update_once(table, [LINEAR], 2, 1.0) == pytest.approx(
        (127 * 5 + 3 * 6) * WIRE_OVERHEAD_FACTOR / 2
    )


def test_initial_values_are_not_counted() -> None:
    table = publications([[0, 7]], [[[1], [2]]], [[[1], [2]]])
    assert every_update_once(table, [LINEAR], 2, 1.0) == pytest.approx(5 * WIRE_OVERHEAD_FACTOR / 2)


def test_traffic_is_zero_without_updates() -> None:
    nothing = np.zeros((2, 1), np.int64)
    table = Publications(nothing[:, 0], nothing, nothing[:, :, None], nothing[:, :, None])
    assert every_update_once(table, [LINEAR], 2, 1.0) == 0


def test_overhead_assumes_full_datagrams() -> None:
    assert pytest.approx(1228 / 1183) == WIRE_OVERHEAD_FACTOR

"""Tests how the bandwidth saving is split into steps."""

from __future__ import annotations

from collections.abc import Mapping
from math import prod
from typing import Any

import numpy as np
import pytest

from priomon_core.metrics import Metric
from priomon_results.measure.saving import (
    CODEC_IDEA,
    FILTER_IDEA,
    NO_DIGEST_IDEA,
    NO_RESEND_IDEA,
    prototype_binary_traffic,
    prototype_json_traffic,
    saving_findings,
)
from priomon_results.measure.staleness import Publications


def summary(sent: float) -> dict[str, Any]:
    errors = {
        "cpu": {"p50": 0.25, "p99": 1.5, "max": 2.0},
        "memory": {"p50": 0.5, "p99": None, "max": None},
    }
    return {
        "bytes_per_node_per_second": sent,
        "prototype_bytes_per_node_per_second": 90_000.0,
        "prototype_in_our_codec_bytes_per_node_per_second": 3_000.0,
        "lag_seconds": {"p50": 0.5, "p99": 2.0, "max": 3.0},
        "error_in_bounds": errors,
        "within_bound": {"share": 0.75},
    }


def saving_document(strategy: str, protocols: Mapping[tuple[str, bool], float]) -> dict[str, Any]:
    found = saving_findings(
        strategy, {protocol: summary(sent) for protocol, sent in protocols.items()}
    )
    assert found is not None
    return found.document


def test_bandwidth_saving_factors_of_all_steps_multiply_to_the_total() -> None:
    protocols = {
        ("tree", True): 50,
        ("tree", False): 400,
        ("scuttlebutt", False): 500,
        ("scuttlebutt", True): 100,
        ("demon", False): 1e5,
    }
    found = saving_document("tree", protocols)
    assert [rung["ideas"] for rung in found["rungs"]] == [
        (),
        (CODEC_IDEA,),
        (NO_RESEND_IDEA,),
        (FILTER_IDEA,),
        (NO_DIGEST_IDEA,),
    ]
    assert [rung["bytes_per_node_per_second"] for rung in found["rungs"]] == [
        100_000,
        3_000,
        500,
        100,
        50,
    ]
    assert (
        prod(rung["factor"] for rung in found["rungs"][1:])
        == pytest.approx(found["total"])
        == 2_000
    )
    assert found["by_filter"] == 8
    assert found["rungs"][0]["lag_seconds"] == {"p50": 0.5, "p99": 2.0, "max": 3.0}
    assert found["rungs"][0]["error_in_bounds"] == {"p50": 0.5, "p99": 1.5, "max": 2.0}


def test_bandwidth_saving_of_a_single_run_uses_computed_baselines() -> None:
    found = saving_document("tree", {("tree", True): 50})
    assert [(rung["ideas"], rung["bytes_per_node_per_second"]) for rung in found["rungs"]] == [
        ((), 90_000),
        ((CODEC_IDEA,), 3_000),
        ((NO_RESEND_IDEA, FILTER_IDEA, NO_DIGEST_IDEA), 50),
    ]
    assert [rung["computed"] for rung in found["rungs"]] == [True, True, False]
    assert found["unfiltered"] is None


@pytest.mark.parametrize(
    ("strategy", "filters", "ideas"),
    [
        ("scuttlebutt", True, [(NO_RESEND_IDEA,), (FILTER_IDEA,)]),
        ("scuttlebutt", False, [(NO_RESEND_IDEA,)]),
        ("tree", False, [(NO_RESEND_IDEA,), (NO_DIGEST_IDEA,)]),
    ],
)
def test_bandwidth_saving_has_fewer_steps_for_digest_based_or_unfiltered_runs(
    strategy: str, filters: bool, ideas: list[tuple[str, ...]]
) -> None:
    found = saving_document(strategy, {("scuttlebutt", False): 20, (strategy, filters): 9})
    assert [rung["ideas"] for rung in found["rungs"][2:]] == ideas


def test_bandwidth_saving_is_omitted_for_the_baseline_and_for_runs_without_traffic() -> None:
    assert saving_findings("demon", {("demon", False): summary(50)}) is None
    assert saving_findings("tree", {("tree", True): summary(0)}) is None
    assert saving_findings("tree", {}) is None


def test_bandwidth_saving_is_reported_as_a_sentence_and_a_table() -> None:
    found = saving_findings("tree", {("tree", True): summary(50), ("tree", False): summary(400)})
    assert found is not None
    cut, total, accuracy = found.sentences
    assert cut == "With the filter, a node sends 8 times less than without it."
    assert total.startswith(
        "The saving vs. JSON is 1,800x: 225x from the encoding and the protocol, 8x from the filter"
    )
    assert (
        accuracy == "75% of the nodes' values are within their error bound (against the samples)."
    )
    (section,) = found.sections
    assert [row[:3] for row in section.rows] == [
        ["baseline: all state as JSON (computed)", "90 kB/s", "-"],
        ["+ binary encoding (computed)", "3 kB/s", "30x"],
        ["+ tree protocol", "400 B/s", "7.5x"],
        ["+ priority filter", "50 B/s", "8x"],
        ["total vs. JSON", "50 B/s", "1,800x"],
    ]
    assert section.rows[3][3:] == ["75%", "2", "1.5"]
    assert "python -m priomon_sim saving SCENARIO" not in section.note


def test_protocol_that_sends_more_has_a_saving_factor_below_one() -> None:
    found = saving_findings("tree", {("tree", True): summary(4_050)})
    assert found is not None
    assert found.sections[0].rows[2][:3] == [
        "+ tree protocol and priority filter",
        "4.05 kB/s",
        "0.741x",
    ]
    assert "protocol's factor is below 1" in found.sections[0].note
    assert found.document["by_filter"] is None


def test_prototype_json_traffic_matches_the_measured_sizes() -> None:
    assert prototype_json_traffic(20, 1_000_000_000) == 3 * (2780 + 20 * 648)
    assert prototype_json_traffic(2, 2_000_000_000) == (2780 + 2 * 648) / 2


def test_prototype_binary_traffic_matches_the_wire_format() -> None:
    newest = np.array([1, 2], np.int64)
    levels = np.zeros((2, 3, 2), np.int64)
    levels[0, 1] = 10, -64  # 1 B and 8 B
    levels[1, 2] = 200, 64  # 2 B and 1 B
    table = Publications(newest, np.zeros((2, 3), np.int64), np.zeros((2, 3, 2), np.int64), levels)
    metrics = [Metric("a", "u", 1.0), Metric("b", "u", 1.0, signed=True)]
    versions, records = 2 * 1, (4 + 1 + 1 + 1 + 9) + (4 + 1 + 1 + 1 + 3)
    for overhead in (28, 61):
        headers = 3 * (overhead + 7 + 1 + 4 + 2)
        traffic = prototype_binary_traffic(table, metrics, 2, 1_000_000_000, overhead)
        assert traffic == versions + records + headers
    # The records of 300 nodes need two datagrams in each direction.
    traffic = prototype_binary_traffic(table, metrics, 300, 1_000_000_000)
    assert traffic == 3 * (150 * (versions + records) + 5 * (28 + 14))

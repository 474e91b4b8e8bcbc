"""Tests the verdict on live runs: what it rejects, when it cannot decide, and what it names."""

from dataclasses import replace
from pathlib import Path

import pytest

from priomon_results.comparison.agreement import compare_groups
from priomon_results.comparison.runs import Comparison
from priomon_results.comparison.verdict import judge_live_runs
from priomon_results.measure.built_in import BYTES_KEY


@pytest.fixture
def compare(make_run):
    run = make_run().run

    def compare(key, simulated, live, **more):
        groups = tuple(
            [
                replace(run, mode=mode, summary={**run.summary, key: each, **extra})
                for each in values
            ]
            for mode, values, extra in (("sim", simulated, {}), ("live", live, more))
        )
        rows = compare_groups(*groups, strict=True)
        return Comparison(("a", "b"), (Path(), Path()), groups, rows, (), strict=True)

    return compare


@pytest.mark.parametrize(
    ("live", "more", "outcome"),
    [
        ((90, 100, 130), {}, "agrees"),
        ((90, 110, 130), {}, "inconclusive"),
        ((290, 310, 330), {}, "differs"),
        ((90, 110, 130), {"convergence_rounds": None}, "differs"),
    ],
)
def test_undecided_comparison_is_no_agreement(compare, live, more, outcome):
    found = compare(BYTES_KEY, (80, 100, 120), live, **more)
    verdict, document = judge_live_runs(found.groups[1], found), found.findings().document
    assert verdict.outcome == outcome
    assert document["inside"] == (outcome == "agrees")
    is_undecided = outcome == "inconclusive"
    assert bool(document["inconclusive"]) == str(verdict).startswith("inconclusive") == is_undecided


@pytest.mark.parametrize(
    ("simulated", "live", "more", "inside"),
    [
        ((0.656, 0.69), (0.65,), {}, True),
        ((0.70, 0.734), (0.685,), {}, False),  # a model with 25% loss, and a run with 30%
        ((0.71, 0.715, 0.72), (0.67, 0.675, 0.68), {}, False),
        ((0.70, 0.734), (0.685,), {"network": "real"}, True),  # its loss is only an estimate
    ],
)
def test_strict_verdict_rejects_a_wrong_packet_loss(compare, simulated, live, more, inside):
    assert compare("received_share", simulated, live, **more).inside is inside


@pytest.mark.parametrize(
    ("more", "name"),
    [
        ({}, "emulated with the simulator's model"),
        ({"network": "kernel"}, "shaped by the kernel"),
        ({"network": "real"}, "real"),
    ],
)
def test_network_is_named_after_the_verdict(compare, more, name):
    found = compare(BYTES_KEY, [100], [100], **more)
    sentences = found.findings().sentences
    assert sentences[sentences.index(found.verdict) + 1] == f"The network was {name}."

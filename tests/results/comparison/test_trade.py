"""Tests what a comparison calls better, worse or chance."""

from copy import deepcopy
from dataclasses import replace

import pytest

import priomon_sim as sim
from priomon_results.comparison.agreement import compare_groups
from priomon_results.comparison.runs import Comparison
from priomon_results.comparison.trade import weigh_change
from priomon_results.measure.headlines import read_figures

TRAFFIC = "bytes_per_node_per_second"
ACCURACY = "truth.metrics.cpu.accuracy"
REACTION = "truth.metrics.cpu.reaction_seconds.p50"
DETECTION = "detection.seconds.t99.p50"


@pytest.fixture(scope="module")
def result():
    return sim.run("scenarios/live-alarms.yaml", quiet=True)


@pytest.fixture
def vary(result):
    """Return a function that copies a run with other values at some paths of its summary."""

    def copy(values, **fields):
        run = deepcopy(result._rows.run)
        for path, value in values.items():
            *parents, key = path.split(".")
            place = run.summary
            for parent in parents:
                place = place[parent]
            place[key] = value
        return replace(run, **fields)

    return copy


def effects(trade):
    return {row.headline.label: row.effect for row in trade.rows}


def test_sql_view_has_the_same_headlines(result):
    table = result.table("headlines")
    figures = read_figures([result.summary])
    expected = {headline.label: figure.median for headline, figure in figures.items()}
    assert dict(zip(table["measure"], table["value"], strict=True)) == pytest.approx(expected)
    missed = dict(zip(table["measure"], table["missed_percent"], strict=True))
    assert missed["storage: reaction time"] > 50
    for headline, figure in figures.items():
        if headline.kind == "reaction time":
            assert missed[headline.label] == pytest.approx(100 * figure.missed)


@pytest.mark.parametrize(
    ("path", "before", "after", "label", "effect"),
    [
        (TRAFFIC, [100], [60], "traffic", "better"),
        (TRAFFIC, [100], [60], "bandwidth saving", "better"),
        (TRAFFIC, [100], [60], "cpu: accuracy", "same"),
        (TRAFFIC, [100], [110], "traffic", "may be chance"),
        (TRAFFIC, [99, 100, 101], [109, 110, 111], "traffic", "worse"),
        (TRAFFIC, [20, 100, 300], [30, 200, 310], "traffic", "may be chance"),
        (ACCURACY, [0.9], [0.4], "cpu: accuracy", "worse"),
        (ACCURACY, [0.9], [0.85], "cpu: accuracy", "may be chance"),
        (REACTION, [0.3], [5], "cpu: reaction time", "worse"),
        (REACTION, [0.3], [None], "cpu: reaction time", "worse"),
        ("truth.metrics.cpu.missed", [0], [40], "cpu: reaction time", "worse"),
        (DETECTION, [None], [5], "detection time", "better"),
    ],
)
def test_effect_of_a_difference(vary, path, before, after, label, effect):
    groups = ([vary({path: value}) for value in values] for values in (before, after))
    assert effects(weigh_change(*groups))[label] == effect


@pytest.mark.parametrize(("seed", "effect"), [(1, "worse"), (2, "may be chance")])
def test_traffic_varies_more_with_another_workload(vary, seed, effect):
    trade = weigh_change([vary({TRAFFIC: 100})], [vary({TRAFFIC: 120}, seed=seed)])
    assert effects(trade)["traffic"] == effect


def test_wider_bound_is_not_called_more_accurate(vary):
    before = vary({ACCURACY: 0.6, "truth.metrics.cpu.error.mean": 2})
    after = vary({ACCURACY: 1.0, "truth.metrics.cpu.error.mean": 7})
    after.parameters["metrics"]["cpu"]["bound"] = 20
    trade = weigh_change([before], [after])
    assert effects(trade)["cpu: accuracy"] == "not comparable"
    assert effects(trade)["memory: accuracy"] == "same"
    assert "mean error went from 2 to 7 points" in trade.notes[0]


def test_run_of_an_earlier_release_is_compared_against_the_samples(vary):
    trade = weigh_change([vary({"truth": {}})], [vary({})])
    assert set(effects(trade).values()) == {"same"}
    assert "against the samples" in trade.notes[0]


def judge(vary, simulated, live, strict):
    groups = [vary(simulated)] * 2, [vary(live, mode="live")]
    return Comparison(("a", "b"), ("", ""), groups, compare_groups(*groups, strict), (), strict)


@pytest.mark.parametrize(
    ("path", "label"),
    [(ACCURACY, "cpu: accuracy"), (REACTION, "cpu: reaction time"), (DETECTION, "detection time")],
)
def test_broken_promise_is_always_named_but_fails_only_a_strict_verdict(vary, path, label):
    for strict in (False, True):
        comparison = judge(vary, {path: 0.4}, {path: 0.8}, strict)
        assert comparison.verdict.endswith(label)
        assert comparison.inside is not strict


def test_detection_of_a_killed_agent_is_not_judged(vary):
    assert judge(vary, {DETECTION: 5.7}, {DETECTION: 1.9, "killed": ["node1"]}, True).inside


@pytest.mark.parametrize(
    ("latency", "delay", "passes"), [(0.045, 0.025, True), (0.03, 0.002, False)]
)
def test_strict_verdict_allows_the_measured_processing_delay(vary, latency, delay, passes):
    path = "delivery.by_priority.critical.p50"
    runs = {path: 0.018}, {path: latency, "processing_seconds": delay}
    assert judge(vary, *runs, strict=True).inside is passes
    assert judge(vary, *runs, strict=False).inside is not passes

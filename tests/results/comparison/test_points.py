"""Tests that a gain at one point of a sweep never hides a loss at another."""

import json
import math
from random import Random

import pytest
from click.testing import CliRunner

from priomon_results.comparison import corrections
from priomon_results.comparison.point_names import NOTHING_SET, name_points
from priomon_results.comparison.points import Criterion, PointRow, judge_points
from priomon_results.comparison.sweeps import Difference
from priomon_results.measure.catalog import find_built_in
from priomon_results.store import Store
from priomon_sim.cli.compare import compare
from priomon_sim.sweeps.plan import load_plan
from priomon_sim.sweeps.run import run_plan
from tests.results.comparison.test_sweeps import AXES, compared

TRAFFIC = Criterion(find_built_in("bytes per node"))


def scaled(factors, stream):
    """Return a traffic function with 2% noise, and with a factor for some fanouts."""
    random = Random(stream)
    return lambda fanout, seed: 100 * factors.get(fanout, 1) * random.gauss(1, 0.02)


@pytest.fixture
def findings(make_sweep):
    def find(factors, seeds=4, axes=AXES, **fields):
        first = make_sweep(axes, scaled({}, 1), name="a", seeds=seeds)
        second = make_sweep(axes, scaled(factors, 2), name="b", seeds=seeds, **fields)
        return compared(first, second).findings()

    return find


def verdict(findings, word):
    return next(each for each in findings.sentences if each.startswith(word))


def rows_of(findings, label):
    return [row for section in findings.sections for row in section.rows if row[0] == label]


@pytest.mark.essential
@pytest.mark.parametrize("seeds", [1, 4])
def test_loss_at_one_point_is_named_first_beside_larger_gains(findings, seeds):
    found = findings({1: 0.2, 2: 1.5, 3: 0.2, 4: 0.2}, seeds)
    assert "traffic (at gossip.fanout=2)" in verdict(found, "Worse")
    assert "traffic (at 3 points)" in verdict(found, "Better")
    assert {row[1] for row in found.sections[0].rows} == {"gossip.fanout=2"}
    assert rows_of(found, "traffic")[1][-1] == "worse at 1 of 4 points"
    points = [row for row in found.document["trade"]["points"] if row["effect"] == "worse"]
    assert {row["point"] for row in points} == {'{"gossip.fanout": 2}'}


def test_noise_is_not_worse_at_any_point(findings):
    found = findings({}, axes={"gossip.fanout": range(1, 31)})
    assert found.document["trade"]["points"] == []


def test_every_worse_headline_has_a_row_among_many_larger_losses(findings):
    def lose_updates(summary, fanout, seed):
        summary["delivery"]["rate"] = 0.85 if fanout == 7 else 0.9

    fanouts = range(1, 26)
    found = findings(dict.fromkeys(fanouts, 3), 2, {"gossip.fanout": fanouts}, change=lose_updates)
    assert "delivery rate (at gossip.fanout=7)" in verdict(found, "Worse")
    assert ["delivery rate", "gossip.fanout=7", "90%", "85%", "-5.0 points"] in [
        row[:5] for row in found.sections[0].rows
    ]
    assert "(20 of " in found.sections[0].title


def test_corrected_measure_is_not_worse_at_a_point(findings, monkeypatch):
    correction = corrections.Correction("0.2.0", "it was wrong", bool, ["bytes per node"])
    monkeypatch.setattr(corrections, "CORRECTIONS", [correction])
    found = findings({2: 3}, code_version="0.2.0")
    assert "traffic" not in verdict(found, "Worse")
    rows = [row for row in found.document["differences"] if row["measure"] == "bytes per node"]
    assert {row["comparable"] for row in rows} == {False}


@pytest.mark.parametrize(
    ("before", "after", "cells"),
    [
        ([50, 100, 1000], [50, 80, 3000], ["100 B/s", "80 B/s", "-20%", "worse at 1 of 3 points"]),
        ([10, 100, 1000], [12, 99, 2000], ["100 B/s", "99 B/s", "-1%", "worse in the mean"]),
    ],
)
def test_change_is_that_of_the_figures_beside_it(make_sweep, before, after, cells):
    first, second = (
        make_sweep({"x": [0, 1, 2]}, lambda x, seed, at=at: at[x], name=name, seeds=4)
        for name, at in (("a", before), ("b", after))
    )
    rows = compared(first, second).findings().sections[1].rows
    assert ["traffic", *cells] in rows


def test_difference_of_other_measures_is_that_of_their_means():
    difference = Difference("messages per node", "", 2.0, 6.0, 4, 1.0, 0.01, 0)
    assert difference.cells("here")[2:5] == ["2", "6", "3x"]


@pytest.mark.parametrize(
    ("measure", "a", "b", "change"),
    [
        ("messages per node", 1000.0, 1000.02, "+0.02"),
        ("messages per node", 0.0, 0.25, "+0.25"),
        ("messages per node", math.nan, 2.0, ""),
        ("own balance", -4.0, -6.0, "-2"),
        ("query success", 1.0, 0.9998, "-0.02 points"),
        ("query success", 1.0, 0.9, "-10.0 points"),
    ],
)
def test_difference_shows_its_size_where_a_ratio_would_not(measure, a, b, change):
    assert Difference(measure, "", a, b, 1, 0.1, None, 0).cells("here")[4] == change


def judged(criterion, *points):
    rows = [PointRow(criterion, str(number), pairs) for number, pairs in enumerate(points)]
    return {int(row.point): row for row in judge_points(rows)}


def test_p_value_is_that_of_the_t_distribution():
    # The differences have the mean 0.1 and the variance 0.02 / 3, so t is the root of 6, with 3 + 3
    # degrees of freedom. The closed form for 6 is 1 - sin(a) (1 + cos²(a) / 2 + 3 cos⁴(a) / 8).
    pairs = [(2 - each, 2 + each) for each in (0.0, 0.1, 0.1, 0.2)]
    expected = 1 - math.sqrt(0.5) * (1 + 1 / 4 + 3 / 32)
    assert judged(TRAFFIC, pairs)[0].p_value == pytest.approx(expected)
    assert judged(TRAFFIC, pairs, pairs)[0].p_value == pytest.approx(2 * expected)
    assert judged(TRAFFIC, pairs, [(1, 1)] * 4)[0].p_value == pytest.approx(expected)


@pytest.mark.parametrize(
    ("ratio", "floor", "pair", "effect"),
    [
        (1.05, 0, (100, 106), "worse"),
        (1.05, 0, (100, 104), "same"),
        (1.05, 0, (106, 100), "better"),
        (1.15, 0, (0.01, 0.02), "worse"),
        (1.15, 0.1, (0.01, 0.02), "same"),
        (1.15, 0.1, (5, math.inf), "worse"),
    ],
)
def test_only_a_ratio_that_matters_counts(ratio, floor, pair, effect):
    assert judged(Criterion(TRAFFIC.measure, ratio, floor), [pair] * 3)[0].effect == effect


LATENCY = {"kind": "constant", "value": "20 ms"}
SCENARIO = {"nodes": 20, "network": {"loss": "0 %", "latency": LATENCY}, "data": "none"}
USUAL = {"nodes": 20, "network.loss": "0 %", "network.latency": LATENCY}


@pytest.mark.parametrize(
    ("points", "names"),
    [
        (
            [USUAL | {"nodes": 3}, USUAL | {"network.loss": "5 %"}, USUAL, {"data.nodes": 1}],
            ["nodes=3", "network.loss=5%", NOTHING_SET, "data.nodes=1"],
        ),
        ([{"nodes": 20}, {"nodes": 40}], ["nodes=20", "nodes=40"]),
        ([{"description": "few", "nodes": 3}, {"description": "all", "nodes": 9}], ["few", "all"]),
        ([{"faults": [{"kind": "crash", "at": "5 s"}]}], ["faults=crash, at 5 s"]),
    ],
)
def test_label_has_only_what_its_point_sets(points, names):
    assert [*name_points(dict(enumerate(points)), SCENARIO).values()] == names


@pytest.mark.essential
def test_compare_names_the_loss_at_which_the_tree_triples_the_traffic(tmp_path):
    scenario = {
        **{"nodes": 8, "duration": "15 s", "start": "known", "network": {"latency": "20 ms"}},
        "defaults": "simulator",
        "measure": {"after": "5 s", "every": "2.3 s"},
        "sweep": {"seeds": 3, "grid": {"network.loss": ["0%", "40%"]}},
    }
    (file := tmp_path / "loss.yaml").write_text(json.dumps(scenario))
    with Store(tmp_path / "both.db") as store:
        for strategy in ("scuttlebutt", "tree"):
            plan = load_plan(file, [("gossip.strategy", strategy)])
            run_plan(plan, store, "serial", 1, quiet=True)
    result = CliRunner().invoke(compare, [str(store.path)])
    [worse] = [line for line in result.output.splitlines() if line.startswith("Worse")]
    assert "traffic (at network.loss=40%)" in worse
    assert result.exit_code == 1

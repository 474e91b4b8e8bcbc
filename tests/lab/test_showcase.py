"""Tests what the scenario of docker-compose.yml shows, and that its verdict can fail.

A simulation stands in for the live run, so the host's load plays no part.
"""

from dataclasses import replace
from itertools import pairwise
from statistics import mean

import pytest

import priomon_sim as sim
from priomon_results.comparison.agreement import compare_groups
from priomon_results.measure.built_in import PRIORITIES
from priomon_results.measure.saving import find_saving, variants_of
from priomon_results.stats.quantiles import median

pytestmark = pytest.mark.verify


def simulate(**settings):
    return sim.run("scenarios/live-alarms.yaml", quiet=True, **settings)._rows.run


def measure_saving(filtered):
    unfiltered = simulate(seed=filtered.seed, filter="none")
    return find_saving(filtered.strategy, variants_of(filtered) | variants_of(unfiltered))


def with_latency(factor):
    latency = {"kind": "uniform", "low": f"{20 * factor} ms", "high": f"{60 * factor} ms"}
    return {"network": {"latency": latency, "loss": "30%"}}


def read_reactions(run):
    priorities = run.summary["truth"]["priorities"]
    return [priorities[name]["reaction_seconds"]["p50"] for name in PRIORITIES]


@pytest.fixture(scope="module")
def runs():
    return [simulate(seed=seed) for seed in range(1, 7)]


def test_four_priorities_arrive_in_order_and_in_three_tiers(runs):
    times = [median(each) for each in zip(*map(read_reactions, runs), strict=True)]
    assert all(slower > 1.15 * quicker for quicker, slower in pairwise(times))
    critical, high, medium, low = times
    assert critical < 0.3 and 0.5 < high < medium < 1.5 and 2 < low < 60


def test_installed_agents_have_the_same_priorities(runs):
    assert read_reactions(simulate(defaults="agent")) == read_reactions(runs[0])


def test_low_priority_has_enough_changes_to_compare_and_costs_accuracy(runs):
    for run in runs:
        temperature = run.summary["truth"]["metrics"]["temperature"]
        assert temperature["changes"] - temperature["missed"] >= 10  # or the page's dot is pale
        assert temperature["beyond_bound"]["filter"] > 0.25
    medium = [
        simulate(seed=run.seed, metrics={"temperature": {"priority": "medium"}}) for run in runs
    ]
    low, higher = (
        mean(run.summary["bytes_per_node_per_second"] for run in each) for each in (runs, medium)
    )
    assert low < 0.95 * higher


def test_filter_cuts_the_traffic_and_the_crash_is_detected(runs):
    assert mean(measure_saving(run).by_filter for run in runs) > 1.1
    for run in runs:
        detection = run.summary["detection"]
        assert (detection["crashes"], detection["unnoticed"]) == (1, 0)


def test_verdict_rejects_a_world_that_differs_from_the_model(runs):
    for world, measure in [
        (with_latency(2), "critical latency p50"),
        (with_latency(0.5), "critical latency p50"),
        ({"filter": "none"}, "bytes per node"),
        ({"detection": {"detector": "swim", "suspicion": 12}}, "99 % hold it dead"),
    ]:
        rows = compare_groups(runs[:4], [replace(simulate(**world), mode="live")], strict=True)
        assert measure in [row.measure.name for row in rows if row.inside is False], world


def test_lower_priority_shows_in_the_reaction_time():
    metrics = {"cpu": {"priority": "low"}, "temperature": {"unit": "°C", "bound": 5}}
    summary = simulate(metrics=metrics).summary
    reaction = summary["priorities"]["low"]["reaction_seconds"]["longest"]  # only turns wait
    assert reaction > 2 * summary["delivery"]["by_priority"]["low"]["longest"]


def test_computed_step_of_the_saving_pays_for_encryption():
    plain, sealed = (
        sim.run(nodes=4, duration="3 s", gossip={"sealed": sealed}, quiet=True)
        for sealed in (False, True)
    )
    key = "prototype_in_our_codec_bytes_per_node_per_second"
    assert sealed.summary[key] - plain.summary[key] == pytest.approx(3 * 3 * 33, abs=10)

"""Tests what the scenario of docker-compose.yml shows, and that its verdict can fail.

A simulation stands in for the live run, so the host's load plays no part.
"""

from dataclasses import replace
from statistics import mean

import pytest

import priomon_sim as sim
from priomon_results.comparison.agreement import compare_groups
from priomon_results.measure.saving import find_saving, variants_of

pytestmark = pytest.mark.verify


def simulate(**settings):
    return sim.run("scenarios/live-alarms.yaml", quiet=True, **settings)._rows.run


def measure_saving(seed):
    filtered, unfiltered = simulate(seed=seed), simulate(seed=seed, filter="none")
    return find_saving(filtered.strategy, variants_of(filtered) | variants_of(unfiltered))


def with_latency(factor):
    latency = {"kind": "uniform", "low": f"{5 * factor} ms", "high": f"{50 * factor} ms"}
    return {"network": {"latency": latency, "loss": "20%"}}


def test_alarms_arrive_first_the_filter_saves_and_the_crash_is_detected():
    run = simulate()
    times = {
        name: each["reaction_seconds"]["p50"] for name, each in run.summary["priorities"].items()
    }
    assert 2 * times["critical"] < times["high"] < times["low"] / 2
    savings = [measure_saving(seed) for seed in range(1, 9)]  # single seeds differ by 20%
    assert all(saving.total > saving.by_encoding for saving in savings)
    assert mean(saving.by_filter for saving in savings) > 1.5
    detection = run.summary["detection"]
    assert (detection["crashes"], detection["unnoticed"]) == (1, 0)


def test_verdict_rejects_a_world_that_differs_from_the_model():
    model = [simulate(seed=seed) for seed in range(1, 5)]
    for world, measure in [
        (with_latency(2), "critical latency p50"),
        (with_latency(0.5), "critical latency p50"),
        ({"filter": "none"}, "bytes per node"),
        ({"detection": {"detector": "swim", "suspicion": 12}}, "99 % hold it dead"),
    ]:
        rows = compare_groups(model, [replace(simulate(**world), mode="live")], strict=True)
        assert measure in [row.measure.name for row in rows if row.inside is False], world


def test_lower_priority_shows_in_the_reaction_time():
    metrics = {"cpu": {"priority": "low", "alarm": "none"}, "storage": {"enabled": False}}
    summary = simulate(metrics=metrics).summary
    reaction = summary["priorities"]["low"]["reaction_seconds"]["p50"]
    assert reaction > 3 * summary["delivery"]["by_priority"]["low"]["p50"]


def test_computed_step_of_the_saving_pays_for_encryption():
    plain, sealed = (
        sim.run(nodes=4, duration="3 s", gossip={"sealed": sealed}, quiet=True)
        for sealed in (False, True)
    )
    key = "prototype_in_our_codec_bytes_per_node_per_second"
    assert sealed.summary[key] - plain.summary[key] == pytest.approx(3 * 3 * 33, abs=10)

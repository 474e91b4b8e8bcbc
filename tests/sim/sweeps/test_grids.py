"""How a grid combines with its scenario, and the defaults that differ between points."""

from pathlib import Path

import pytest

import priomon_sim as sim
from priomon_results.sweep.table import format_level
from priomon_sim.scenario.errors import ScenarioError

SMALL = {"nodes": 3, "duration": "6 s", "seeds": 1, "quiet": True}
QUERIES = Path("scenarios/queries.yaml")


def test_former_label_applies_and_any_text_describes_a_point(tmp_path):
    descriptions = ["[12] push", "[13]", "{ours}"]
    sweep = sim.sweep(grid={"network.loss": ["0%", "10%"], "description": descriptions}, **SMALL)
    former = "high reaction time p50"
    figure = sweep.plot("network.loss", former, by="description", labels={former: "Delay of CPU"})
    figure.save(tmp_path / "plot.svg")
    picture = (tmp_path / "plot.svg").read_text("utf-8")
    assert [text for text in ["Delay of CPU", *descriptions] if text not in picture] == []
    assert [format_level(text) for text in ("[12] push", "")] == ["[12] push", ""]


def test_grid_never_drops_a_list_that_varies_the_same_setting():
    grid = {"queries.level": ["from(3)", "majority"]}
    with pytest.raises(ScenarioError, match="in two parts"):
        sim.load(QUERIES, sweep={"grid": grid})
    assert sim.load(QUERIES, sweep={"grid": grid, "list": []}).sweep.size() == 20
    assert sim.load(QUERIES, sweep={"grid": {"nodes": [10, 20]}}).sweep.size() == 60


def test_sample_every_leaves_the_checks_of_alarms_on():
    usual = sim.load(nodes=2, duration=2)
    assert sim.load(usual, sample_every="1 s").alarm_interval == usual.alarm_interval > 0


def test_periods_of_the_shipped_sweep_can_be_replaced():
    scenario = sim.load("scenarios/period.yaml", sweep={"grid": {"gossip.period": ["60 s"]}})
    assert {point["gossip.period"] for point in scenario.sweep.points()} == {"60 s"}

"""Tests sweeps, overrides and goals over groups, as people type them."""

import json

import pytest

import priomon_sim as sim
from priomon_core.errors import SettingError
from priomon_sim.runner.baselines import check_baseline
from priomon_sim.sweeps.plan import load_plan

SHOPS = {"count": 2, "data": "2 GB/month"}
FLEET = {"duration": 10, "groups": {"office": {"count": 2}, "shops": SHOPS}}


@pytest.fixture
def file(tmp_path):
    (tmp_path / "fleet.yaml").write_text(json.dumps(FLEET))
    return tmp_path / "fleet.yaml"


def plan_sweep(file, **sweep):
    return load_plan(file, [("sweep", json.dumps(sweep))])


@pytest.mark.parametrize(
    ("path", "values", "count"),
    [
        ("groups.shops.metrics.cpu.priority", ["critical", "low"], 1),
        ("groups.shops.data", ["none", "1 GB/month"], 1),
        ("groups.shops", [{"count": 3}, {"count": 3, "metrics": {"cpu": "low"}}], 1),
        ("groups", [{"shops": {"count": 3, "data": each}} for each in ("none", "1 GB/month")], 1),
        ("groups.shops.count", [2, 3], 2),
        ("groups.shops", [SHOPS, SHOPS | {"loss": "1%"}], 2),
    ],
)
def test_points_share_a_baseline_unless_their_machines_differ(file, path, values, count):
    plan = plan_sweep(file, grid={path: values}, baseline={"filter": "none"})
    scenarios = {point.number: plan.base.variant(point.values, 1) for point in plan.points}
    assert len(scenarios) == 2 + count
    for point in plan.points[:2]:
        baseline = scenarios[point.baseline]
        check_baseline(scenarios[point.number], baseline)
        assert (baseline.groups["shops"].data, baseline.groups["shops"].metrics) == (2 * 10**9, {})


def test_baseline_needs_the_same_lines(file):
    with pytest.raises(SettingError, match="groups differs"):
        check_baseline(sim.load(file), sim.load(file, groups={"shops": {"loss": "1%"}}))

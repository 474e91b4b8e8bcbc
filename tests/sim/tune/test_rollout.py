"""Tests which tuned settings go to the cluster, and which are left for each machine."""

import pytest

from priomon_sim.tune.rollout import cluster_settings, find_machine_changes

HEAT = ("metrics.heat={unit: degC, bound: 2}", "workload.heat={model: constant, value: 4}")
EXPORTED = "measured=measured.json"
LOW = "metrics.cpu.priority=low"


@pytest.mark.parametrize(
    ("before", "changes", "expected"),
    [
        ([], ["gossip.period=2 s"], {}),
        ([], ["metrics.cpu.bound=1", "metrics.network.scale=linear"], {"cpu": {"bound": 1}}),
        ([LOW], [], {"cpu": {"priority": "low"}}),
        ([EXPORTED, LOW], [], {}),
        ([EXPORTED, LOW], ["metrics.cpu.priority=high"], {"cpu": {"priority": "high"}}),
        ([EXPORTED, LOW], ["metrics.cpu.bound=1"], {"cpu": {"bound": 1, "priority": "low"}}),
        (
            HEAT,
            ["metrics.heat.bound=1", "metrics.heat.priority=low"],
            {"heat": {"priority": "low"}},
        ),
    ],
)
def test_cluster_gets_the_metrics_that_change(scenario, tmp_path, before, changes, expected):
    (tmp_path / "measured.json").touch()
    before = [each.replace("measured.json", str(tmp_path / "measured.json")) for each in before]
    assert cluster_settings(scenario(*before), scenario(*before, *changes))["metrics"] == expected


@pytest.mark.parametrize(
    ("before", "after", "expected"),
    [
        ([], ["metrics.cpu={bound: 1, priority: low}", "metrics.memory.silence=60 s"], {}),
        ([], ["detection.detector=swim"], {}),
        (["gossip.degree=3"], ["gossip.degree=3"], {}),
        (["gossip.strategy=rumor"], ["gossip.strategy=tree"], {"strategy": "tree"}),
        (
            [],
            ["gossip.period=2 s", "sample_every=1 s", "alarm_every=250 ms"],
            {"period": 2, "sample_every": 1},
        ),
        ([], ["sample_every=2 s"], {"sample_every": 2}),
        ([], ["metrics.cpu.silence=5 s"], {"metrics.cpu.silence": 5}),
        ([], ["metrics.cpu.enabled=false"], {"disable": "cpu"}),
        (HEAT, [*HEAT, "metrics.heat.bound=1"], {"metrics.heat.bound": 1}),
    ],
)
def test_other_changes_are_left_for_each_machine(scenario, before, after, expected):
    assert find_machine_changes(scenario(*before), scenario(*after)) == expected

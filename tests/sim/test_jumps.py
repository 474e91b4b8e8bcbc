"""The setting `jump` in scenarios, groups, budgets, `why` and `tune`."""

import pytest

import priomon_sim as sim
from priomon_sim.tune.report import agent_settings
from priomon_sim.tune.rollout import find_machine_changes

OTHERS = {name: {"enabled": False} for name in ("memory", "network", "storage")}


def cpu(**keys):
    return {"cpu": keys, **OTHERS}


@pytest.fixture
def quiet(tmp_path):
    (tmp_path / "flat.csv").write_text("cpu_percent\n" + "10\n" * 300)
    return {
        "defaults": "agent",
        "duration": "150 s",
        "start": "known",
        "sample_every": "1 s",
        "gossip": {"period": "20 s"},
        "workload": {"kind": "trace", "path": str(tmp_path / "flat.csv"), "every": "1 s"},
    }


def spike(node, value=70):
    keys = {"at": "101.5 s", "lasts": "45 s", "metric": "cpu", "exact": True}
    return [{"kind": "spike", "nodes": node, "value": value, **keys}]


def is_quick(run):
    return (
        next(run.db.query("SELECT value FROM headlines WHERE measure = 'spike time'"))["value"] < 3
    )


@pytest.mark.parametrize(
    ("jump", "value", "expected"), [(30, 70, True), (30, 25, False), ("none", 70, False)]
)
def test_only_a_jump_leaves_before_the_round(quiet, jump, value, expected):
    run = sim.run(**quiet, nodes=15, metrics=cpu(jump=jump), faults=spike("node7", value))
    assert is_quick(run) == expected


@pytest.mark.parametrize(("shared", "own"), [("none", 30), (30, "none")])
def test_group_has_its_own_jump(quiet, shared, own):
    groups = {"db": {"count": 5, "metrics": {"cpu": {"jump": own}}}, "web": {"count": 10}}
    quick = [
        is_quick(sim.run(**quiet, groups=groups, metrics=cpu(jump=shared), faults=spike(node)))
        for node in ("db-3", "web-3")
    ]
    assert quick == [own == 30, shared == 30]


@pytest.mark.verify
def test_frequent_jumps_keep_a_data_budget(tmp_path):
    (tmp_path / "wild.csv").write_text("cpu_percent\n" + "10\n90\n" * 300)
    run = sim.run(
        defaults="agent",
        duration="60 min",
        groups={"office": {"count": 3}, "shops": {"count": 3, "data": "100 MB/month"}},
        metrics=cpu(jump=30),
        workload={"kind": "trace", "path": str(tmp_path / "wild.csv"), "every": "1 s"},
    )
    assert 0 < run.budget_used["max"] < 100


def test_tuned_settings_keep_the_jump():
    before, after = (sim.load(nodes=3, duration="9 s", metrics=cpu(jump=n)) for n in ("none", 30))
    assert agent_settings(after)["metrics"]["cpu"]["jump"] == 30
    assert find_machine_changes(after, before) == {"metrics.cpu.jump": "off"}

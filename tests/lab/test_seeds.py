"""The seeds whose simulations a live run is compared with."""

import pytest

import priomon_sim as sim
from priomon_core.errors import SettingError
from priomon_lab import seeds
from priomon_sim.runner.building.replicas import plan_cluster


@pytest.mark.parametrize(("runnable", "chosen"), [({1, 3, 9, 10}, [3, 9]), ({1, 3, 999}, [3])])
def test_seeds_that_cannot_run_are_skipped_up_to_a_limit(monkeypatch, runnable, chosen):
    def create_plan(scenario):
        if scenario.seed not in runnable:
            raise SettingError("the topology is not connected")

    monkeypatch.setattr(seeds, "create_plan", create_plan)
    copies = seeds.with_following_seeds(sim.load(nodes=2, duration=1, seed=1), 2)
    assert [each.seed for each in copies] == chosen


def read_workload(scenario):
    plan = plan_cluster(scenario)
    return [rows.tolist() for rows in plan.series], plan.phases


@pytest.mark.parametrize("kind", ["synthetic", "trace"])
@pytest.mark.parametrize("given", ["auto", 0])
def test_all_simulations_have_the_workload_of_the_live_run(tmp_path, kind, given):
    workload = {"kind": kind}
    if kind == "trace":
        rows = "".join(f"{second},{second},20,30,40\n" for second in range(100))
        (tmp_path / "load.csv").write_text(f"time_s,cpu,memory,network,storage\n{rows}")
        workload |= {"path": str(tmp_path / "load.csv"), "random_window": True}
    settings = {"nodes": 3, "duration": 5, "workload": workload}
    live = sim.load(**settings, seed=7, workload_seed=given)
    [other] = seeds.with_following_seeds(seeds.with_fixed_inputs(live), 1)
    assert read_workload(other) == read_workload(live)
    assert read_workload(live) == read_workload(sim.load(**settings, seed=given and 7))
    assert read_workload(live) != read_workload(sim.load(**settings, seed=other.seed))


def test_fixing_the_inputs_keeps_the_notes_on_what_the_user_wrote():
    scenario = sim.load(nodes=2, duration=1, defaults="agent", metrics={"memory": "low"})
    fixed = seeds.with_fixed_inputs(scenario)
    assert fixed.source().data["workload_seed"] == 1
    assert "does not delay memory" in " ".join(plan_cluster(fixed).notes)

"""The seeds whose simulations a live run is compared with."""

import pytest

import priomon_sim as sim
from priomon_core.errors import SettingError
from priomon_lab import seeds


@pytest.mark.parametrize(("runnable", "chosen"), [({1, 3, 9, 10}, [3, 9]), ({1, 3, 999}, [3])])
def test_seeds_that_cannot_run_are_skipped_up_to_a_limit(monkeypatch, runnable, chosen):
    def create_plan(scenario):
        if scenario.seed not in runnable:
            raise SettingError("the topology is not connected")

    monkeypatch.setattr(seeds, "create_plan", create_plan)
    copies = seeds.with_following_seeds(sim.load(nodes=2, duration=1, seed=1), 2)
    assert [each.seed for each in copies] == chosen

"""Finding the simulations that belong to a stored live run."""

import pytest

from priomon_results.comparison.live_runs import compared_runs, default_runs
from priomon_results.store import Store


@pytest.mark.parametrize("changed", ["scenario", "scenario_hash", "code_version"])
def test_live_run_is_compared_only_with_its_own_scenario_and_code(make_run, tmp_path, changed):
    make_run(seed=1, **{changed: "earlier"})
    twin, other_seed = (make_run(seed=seed).run.id for seed in (1, 2))
    live = make_run(seed=1, mode="live").run.id
    with Store(tmp_path / "fake.sqlite", readonly=True) as store:
        assert default_runs(store) == [twin, live]
        assert compared_runs(store, live) == [twin, other_seed, live]

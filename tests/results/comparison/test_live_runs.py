"""Finding the simulations that belong to a stored live run."""

from dataclasses import replace

import pytest

from priomon_results.comparison.changes import find_changes
from priomon_results.comparison.groups import are_twins, find_trade, label_groups, select_groups
from priomon_results.comparison.live_runs import FOR_LIVE_RUN, compared_runs, default_runs
from priomon_results.store import Store


@pytest.mark.parametrize("changed", ["scenario", "scenario_hash", "code_version"])
def test_live_run_is_compared_only_with_its_own_scenario_and_code(make_run, tmp_path, changed):
    make_run(seed=1, **{changed: "earlier"})
    twin, other_seed = (make_run(seed=seed).run.id for seed in (1, 2))
    live = make_run(seed=1, mode="live").run.id
    with Store(tmp_path / "fake.sqlite", readonly=True) as store:
        assert default_runs(store) == [twin, live]
        assert compared_runs(store, live) == [twin, other_seed, live]


@pytest.mark.parametrize("key", ["workload_seed", "fault_seed"])
def test_a_seed_that_a_live_run_has_fixed_is_not_a_change(make_run, key):
    plain = replace(make_run(seed=7).run, id=3, parameters={"fault_seed": "auto"})
    fixed = replace(plain, scenario_hash="fixed", parameters=plain.parameters | {key: 7})
    live = replace(fixed, id=1, mode="live")
    twin = replace(fixed, id=2, summary=plain.summary | {FOR_LIVE_RUN: True})

    assert are_twins([plain], [live])
    assert label_groups([plain], [live], ("a", "b")) == ("simulated", "live")
    assert find_trade([plain], [live]) is None
    assert find_trade([plain], [twin]) is None
    assert not find_changes(fixed, live).settings
    assert select_groups([live, twin, plain], "store") == ([twin], [live])

    for set_by_user in (fixed, replace(live, seed=8)):
        assert [change.path for change in find_changes(plain, set_by_user).settings] == [key]
    assert not are_twins([plain], [replace(live, inputs={"load.csv": "edited"})])

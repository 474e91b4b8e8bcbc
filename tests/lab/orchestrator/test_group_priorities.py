"""Tests agents that have two sets of priorities, beside their simulation."""

import pytest

from priomon_results.comparison.agreement import compare_groups
from priomon_results.store import Store
from tests.lab.orchestrator.virtual_run import play_with_twin
from tests.support import bare

GROUPS = {
    "db": {"count": 2, "metrics": {"cpu": {"priority": "critical", "silence": 2}}},
    "kiosks": {"count": 3, "metrics": {"cpu": "low"}},
}


def test_each_group_sends_and_skips_what_its_simulation_does(tmp_path):
    # A node's traffic depends on its place in the tree, and a star allows only one tree.
    scenario = bare.load(
        topology="star",
        duration=400,  # so that the random comparisons of versions average out
        workload="synthetic",
        groups=GROUPS,
        measure={"after": 9},
    )
    with Store(tmp_path / "runs.db") as store:
        play_with_twin(scenario, store)
        live, twin = store.runs()
    rows = {row.measure.name: row for row in compare_groups([twin], [live], strict=True)}
    for group in GROUPS:
        assert rows[f"{group}: traffic"].inside and rows[f"{group} cpu: accuracy"].inside
        for name in (f"{group}: monthly data", f"{group} cpu: samples skipped"):
            assert rows[name].b.median == pytest.approx(rows[name].a.median, rel=0.03)
    assert (
        rows["db cpu: samples skipped"].b.median
        <= 50
        < rows["kiosks cpu: samples skipped"].b.median
    )

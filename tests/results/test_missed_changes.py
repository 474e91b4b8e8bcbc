"""No view shows a time or a share of reactions without the changes that were missed."""

import re

import pytest

import priomon_sim as sim
from priomon_results.comparison.agreement import compare_groups
from priomon_results.comparison.runs import Comparison
from priomon_results.measure.headlines import read_figures
from priomon_results.overview.groups import group_section
from priomon_results.overview.tables import metric_section
from priomon_results.plots.colours import PRIORITY_COLOURS
from priomon_results.plots.delivery import REACTION, plot_priorities
from priomon_results.priority_report import priority_section
from priomon_results.report import seeds_section
from priomon_results.store import Store
from priomon_results.sweep.plots import plot_heat_map, plot_measure
from priomon_results.sweep.table import headline_measures, read_table

CALM = {"model": "constant", "value": 10}
TIME, MISSED = "cpu: reaction time p50", "cpu: missed changes"


def settings(lasting):
    """Return a run whose CPU has twelve spikes between samples, and `lasting` ones that last."""
    spike = {"kind": "spike", "nodes": "all", "metric": "cpu", "value": 90, "exact": True}
    faults = [spike | {"at": f"{at} s", "lasts": "1 ms"} for at in (3, 4, 5)]
    faults += [spike | {"at": f"{7 + 6 * n} s", "lasts": "3 s"} for n in range(lasting)]
    return {
        "groups": {"db": {"count": 4}},
        "duration": "14 s",
        "start": "known",
        "measure": {"after": "0 s"},
        "workload": {"kind": "synthetic"} | dict.fromkeys(["cpu", "memory", "network"], CALM),
        "faults": faults,
        "quiet": True,
    }


@pytest.fixture(scope="module")
def result():
    result = sim.run(**settings(lasting=1))
    cpu = result.truth["metrics"]["cpu"]
    assert (cpu["missed"], cpu["changes"]) == (12, 28)
    return result


def test_reaction_curve_ends_at_the_share_that_was_not_missed(result):
    [panel] = plot_priorities([result._rows], REACTION).panels
    shapes = [each for each in panel.shapes if each.colour == PRIORITY_COLOURS["high"]]
    assert max(each.y.max() for each in shapes) == pytest.approx(16 / 28)


def test_tables_of_a_run_count_the_missed_changes(result):
    run = result._rows.run
    assert "12 of 28" in metric_section(run).rows[0]
    assert "12 of 28" in priority_section(run).rows[0]
    groups = group_section(run)
    assert groups.rows[0][groups.headings.index("\nMissed")] == "43%"
    labels = [row[0] for row in seeds_section([run.summary] * 2, details=False).rows]
    assert labels[labels.index("cpu: reaction time (s)") + 1] == f"{MISSED} (%)"


def test_comparison_has_the_missed_changes_below_the_reaction_time(result):
    group = [result._rows.run]
    compared = compare_groups(group, group)
    rows = Comparison(("a", "b"), (None, None), (group, group), compared, ()).section().rows
    assert [row[0] for row in rows if "missed" in row[0]] == [f"{MISSED} (%)"]


def test_changes_that_were_all_missed_never_became_known():
    result = sim.run(**settings(lasting=0))
    figures = {each.name: str(figure) for each, figure in read_figures([result.summary]).items()}
    assert figures[TIME] == "never"
    assert metric_section(result._rows.run).rows[0][2:5] == ["never", "never", "12 of 12"]


def test_sweep_names_the_missed_changes_in_tables_and_plots(tmp_path):
    grid = {"network.latency": ["1 ms", "9 ms"], "network.loss": [0, 0.01]}
    sim.sweep(**settings(lasting=1), grid=grid, seeds=1, folder=tmp_path)
    with Store(next(tmp_path.rglob("*.db")), readonly=True) as store:
        table = read_table(store)
    assert MISSED in headline_measures(table)
    for chart in (plot_measure(table, "network.loss", TIME), plot_heat_map(table, *grid, [TIME])):
        assert re.search(rf"not timed: {MISSED} \(up to 43%\)", chart.caption)

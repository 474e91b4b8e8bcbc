"""A run that had no change to time is not a run in which changes never arrived."""

from types import SimpleNamespace

import pytest

import priomon_sim as sim
from priomon_results.comparison.agreement import compare_groups
from priomon_results.measure.catalog import reported_entries
from priomon_results.report import seeds_section
from priomon_results.schema import MIGRATIONS
from priomon_results.stats.quantiles import median
from priomon_results.store import Store
from priomon_results.sweep.plots import plot_heat_map
from priomon_results.sweep.table import read_table
from tests.support import bare
from tests.support.comparisons import compare_summaries

SETTINGS = {
    "nodes": 4,
    "duration": "8 s",
    "start": "known",
    "workload": {"kind": "synthetic", "every": "1 s"},
    "quiet": True,
}
BOUND, LOSS, REACTION = "metrics.cpu.bound", "network.loss", "cpu: reaction time p50"
RARELY_LEFT, NEVER_LEFT = 16, 90  # bounds
SEEDS = range(1, 6)


@pytest.fixture(scope="module")
def summaries():
    metrics = {"cpu": {"bound": RARELY_LEFT}}
    return [bare.run(**SETTINGS, metrics=metrics, seed=seed).summary for seed in SEEDS]


def reaction_times(summaries):
    """Return CPU's median reaction time in each run in which CPU changed."""
    results = [summary["truth"]["metrics"]["cpu"]["reaction_seconds"] for summary in summaries]
    times = [each["p50"] for each in results if each["count"]]
    assert 0 < len(times) < len(summaries)
    return times


def test_details_say_no_changes(summaries):
    texts = {entry.name: entry.format(summaries[0]) for entry in reported_entries(summaries)}
    assert texts["storage: reaction time"] == texts["low latency"] == "no changes"
    assert texts["network: reaction time"].endswith("s (p99)")


def test_changes_that_did_not_arrive_still_say_never():
    cut_off = [{"at": "1 s", "kind": "degrade", "nodes": "all", "conditions": {"loss": "100%"}}]
    summary = sim.run(**SETTINGS, faults=cut_off, measure={"after": "2 s"}).summary
    texts = {entry.name: entry.format(summary) for entry in reported_entries([summary])}
    assert texts["cpu: reaction time"] == "never (p50), never (p99)"


def test_table_of_seeds_has_the_median_of_the_runs_with_changes(summaries):
    times = reaction_times(summaries)
    rows = {label: cells for label, *cells in seeds_section(summaries).rows}
    estimate, *by_seed = rows["cpu: reaction time (s)"]
    assert float(estimate.split()[0]) == pytest.approx(median(times), rel=0.01)
    assert estimate.endswith(f"({len(times)} of {len(SEEDS)} runs)")
    assert by_seed.count("no changes") == len(SEEDS) - len(times)


def test_comparison_has_the_median_of_the_runs_with_changes(summaries):
    rows = {row.measure.name: row for row in compare_summaries(summaries, summaries)}
    assert rows[REACTION].a.median == median(reaction_times(summaries))
    assert rows["low delivery rate"].cells()[1:3] == ["no changes", "no changes"]


@pytest.mark.parametrize("mode", ["sim", "live"])
@pytest.mark.parametrize(("calm_seeds", "inside"), [(0, False), (1, True)])
def test_run_without_updates_agrees_only_with_such_seeds(summaries, mode, calm_seeds, inside):
    nothing = {"count": 0, "rate": None, "p50": None, "p99": None, "longest": None}
    calm = summaries[0] | {"delivery": summaries[0]["delivery"] | nothing}
    seeds = [SimpleNamespace(mode="sim", summary=each) for each in summaries + [calm] * calm_seeds]
    rows = compare_groups(seeds, [SimpleNamespace(mode=mode, summary=calm)])
    assert {row.measure.name: row.inside for row in rows}["latency p50"] is inside


@pytest.mark.verify
def test_sweep_has_the_median_of_the_runs_with_changes(summaries, tmp_path):
    grid = {BOUND: [RARELY_LEFT, NEVER_LEFT], LOSS: [0, 0.1]}
    sim.sweep(**SETTINGS, grid=grid, seeds=len(SEEDS), folder=tmp_path)
    with Store(next(tmp_path.rglob("*.db")), readonly=True) as store:
        table = read_table(store)
    rows = {row.axes[BOUND]: row for row in table.rows_of(REACTION) if not row.axes[LOSS]}
    times = reaction_times(summaries)
    assert rows[RARELY_LEFT].median == median(times)
    assert rows[RARELY_LEFT].interval == (min(times), max(times))
    assert str(rows[NEVER_LEFT]) == "no changes"
    (panel,) = plot_heat_map(table, BOUND, LOSS, [REACTION]).panels
    assert [text[0].isdigit() for _, _, text in panel.notes] == [True, True]


def test_view_point_table_has_the_median_of_the_runs_with_changes(summaries):
    sweep = bare.sweep(**SETTINGS, grid={BOUND: [RARELY_LEFT]}, seeds=len(SEEDS))
    query = "SELECT seeds, median, lacks_changes FROM point_table WHERE measure = ?"
    times = reaction_times(summaries)
    assert sweep.db.execute(query, [REACTION]).fetchall() == [(len(times), median(times), 0)]
    assert sweep.db.execute(query, ["low latency p50"]).fetchall() == [(len(SEEDS), None, 1)]


def test_migration_finds_the_stored_runs_without_changes():
    flat = {name: {"model": "constant", "value": 1} for name in ("cpu", "memory", "network")}
    settings = SETTINGS | {"workload": {"kind": "synthetic", "storage": flat["cpu"], **flat}}
    db = sim.sweep(**settings, grid={"metrics.cpu.priority": ["critical"]}, seeds=1).db
    marked = db.execute("DELETE FROM point_unchanged RETURNING *").fetchall()
    db.execute(next(sql for sql in MIGRATIONS[10] if "INTO point_unchanged" in sql))
    assert set(db.execute("SELECT * FROM point_unchanged")) == set(marked) != set()

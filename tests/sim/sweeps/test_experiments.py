"""Tests the statistics, curves, plots and saved inputs of sweeps over a user's protocol."""

import json
import math
import sqlite3
import sys
from contextlib import closing
from functools import cache

import numpy as np
import pytest
from click.testing import CliRunner

import priomon_sim as sim
from priomon_core.errors import PriomonError
from priomon_results.report import seeds_section
from priomon_results.schema import APPLICATION_ID, MIGRATIONS
from priomon_results.store import Store
from priomon_results.sweep.table import read_table
from priomon_sim.cli.main import main
from tests.support import bare

SEEDS = 5


class Dice(sim.ArrayProtocol):
    """Throws a die on each node at each probe, and finishes if the first throw has a six."""

    def begin(self, nodes, peers):
        pass

    def measure(self):
        throws = self.random.integers(1, 7, self.size)
        THROWS.setdefault(self.size, {}).setdefault(self, []).append(throws)
        self.record_value("sum", throws.sum())
        self.record_distribution("throw", throws)
        if self.now == 1e9 and 6 in throws:
            self.record_value("finish", throws.sum(), "rounds")
            self.record_value("size", throws.sum(), "B")
            self.count_event("sixes")


THROWS = {}
SETTINGS = {"nodes": 2, "duration": "3 s", "measure": {"every": "1 s"}, "quiet": True}


@pytest.fixture(scope="module")
def folder(tmp_path_factory):
    return tmp_path_factory.mktemp("dice")


@pytest.fixture(scope="module")
def sweep(folder):
    gossip = {"strategy": Dice, "step": "1 s"}
    for sizes in ([40], [2, 3, 4, 6, 40]):  # points that are added later count in the same way
        found = bare.sweep(
            **SETTINGS,
            gossip=gossip,
            grid={"nodes": sizes},
            seeds=SEEDS,
            folder=folder,
            resume=True,
        )
    return found


@cache
def throws(nodes):
    """Return what the protocol sees in single runs, by seed, probe and node."""
    for seed in range(1, SEEDS + 1):
        bare.run(**SETTINGS | {"nodes": nodes}, gossip={"strategy": Dice, "step": "1 s"}, seed=seed)
    return np.array([*THROWS[nodes].values()])


def rows_of(database, measure):
    with Store(database, readonly=True) as store:
        return {row.axes["nodes"]: row for row in read_table(store).rows_of(measure)}


def check_unfinished_runs(database):
    cases = set()
    for nodes, row in rows_of(database, "finish mean").items():
        values = sorted(first.sum() if 6 in first else math.inf for first in throws(nodes)[:, 0])
        finished = np.isfinite(values).sum()
        assert (row.median or math.inf, row.seeds, row.finished) == (values[2], SEEDS, finished)
        assert (f"{finished} of 5 runs" in str(row)) == (finished < SEEDS)
        assert rows_of(database, "sixes")[nodes].median == (finished > 2)
        cases.add(finished)
    assert cases & {1, 2} and cases & {3, 4}


def test_run_without_a_value_ranks_as_never(sweep, folder):
    check_unfinished_runs(folder / "notebook-sweep.db")
    (counts,) = sweep.plot("nodes", "finish")._chart.panels[0].headers.values()
    assert counts == [
        (nodes, f"{row.finished}/5")
        for nodes, row in rows_of(folder / "notebook-sweep.db", "finish last").items()
        if row.finished < SEEDS
    ]


def test_run_without_a_size_is_left_out(sweep, folder):
    with Store(folder / "notebook-sweep.db", readonly=True) as store:
        table = read_table(store)
        rows, latest = table.rows_of("size last"), f"WHERE sweep = {table.sweep.id}"
        query = f"SELECT number, seeds, median FROM point_table {latest} AND measure = 'size last'"
        view = {number: rest for number, *rest in store.query(query)}
        summaries = store.query(f"SELECT number, summary FROM point {latest}")
    for row in rows:
        sizes = [first.sum() for first in throws(row.axes["nodes"])[:, 0] if 6 in first]
        assert (row.median, row.finished) == (np.median(sizes), len(sizes))
        assert row.with_mean().median == pytest.approx(np.mean(sizes))
        assert view[row.point] == [len(sizes), row.median]
        assert (f"{len(sizes)} of 5 runs" in str(row)) == (len(sizes) < SEEDS)
        runs = [json.loads(text) for number, text in summaries if number == row.point]
        [cell] = [each[1] for each in seeds_section(runs).rows if each[0] == "size last (B)"]
        assert cell == str(row)
    assert min(row.finished for row in rows) < SEEDS / 2


def test_migration_corrects_the_medians_of_a_stored_sweep(sweep, folder, tmp_path):
    with closing(sqlite3.connect(tmp_path / "old.db", isolation_level=None)) as old:
        old.executescript(";".join(sum(MIGRATIONS[:8], ())))
        old.executescript(f"PRAGMA user_version = 8; PRAGMA application_id = {APPLICATION_ID}")
        old.execute("ATTACH ? AS new", [str(folder / "notebook-sweep.db")])
        for table in ("sweep", "point", "measure", "point_value"):
            columns = ", ".join(row[1] for row in old.execute(f"PRAGMA main.table_info({table})"))
            old.execute(f"INSERT INTO main.{table} SELECT {columns} FROM new.{table}")
    check_unfinished_runs(tmp_path / "old.db")
    with pytest.raises(PriomonError, match="no time series was stored"):
        sim.reopen(tmp_path / "old.db").plot("time", "sum")


def test_table_and_plot_show_the_mean_beside_the_last_value(sweep, folder):
    for nodes, row in rows_of(folder / "notebook-sweep.db", "sum last").items():
        assert row.median == np.median(throws(nodes)[:, -1].sum(axis=1))
    assert "sum last" in sweep._repr_html_() and "sum mean" in sweep._repr_html_()
    last, mean = sweep.plot("nodes", "sum")._chart.panels
    assert (last.y.label, mean.y.label, last.y.high) == ("sum last", "sum mean", mean.y.high)
    assert mean.shapes[-1].y[-1] == pytest.approx(np.median(throws(40).sum(axis=2).mean(axis=1)))
    assert len(sweep.plot("nodes", "sum last")._chart.panels) == 1


def test_views_have_every_runs_series_and_distribution(sweep):
    where = "WHERE json_extract(axes, '$.nodes') = 40 AND measure = ? ORDER BY seed"
    series = sweep.db.execute(f"SELECT value FROM point_series {where}, t", ["sum"])
    assert [value for (value,) in series] == throws(40).sum(axis=2).ravel().tolist()
    counts = sweep.db.execute(f"SELECT count FROM point_distribution {where}, value", ["throw"])
    expected = [(run == face).sum() for run in throws(40) for face in range(1, 7)]
    assert [count for (count,) in counts] == expected


@pytest.mark.parametrize(
    ("x", "y", "at", "statistic"),
    [
        ("time", "sum", 2, lambda run: run[1].sum()),
        ("distribution", "throw", 4, lambda run: (run == 4).mean()),
        ("cdf", "throw", 4.5, lambda run: (run <= 4).mean()),
    ],
)
def test_curves_show_the_median_and_range_of_the_seeds(sweep, x, y, at, statistic):
    *_, band, line = sweep.plot(x, y)._chart.panels[0].shapes
    low, high = np.split(band.y, 2)
    drawn = [np.interp(at, line.x, values) for values in (low, line.y, high[::-1])]
    assert line.label == "40 nodes"
    assert drawn == pytest.approx(sorted(map(statistic, throws(40)))[::2])


def test_curve_says_how_many_runs_have_a_value(sweep, tmp_path):
    figure = sweep.plot("time", "finish")
    figure.save(tmp_path / "finish.pdf")
    finished = sum(6 in first for first in throws(2)[:, 0])
    assert f"2 nodes ({finished} of 5 runs)" in figure._repr_svg_()


def test_options_set_labels_and_scales(sweep):
    options = {"x_scale": "linear", "y_scale": "log", "labels": {"nodes": "dice", "4": "four"}}
    (panel,) = sweep.plot("nodes", "throw p50", y_label="Eyes", **options)._chart.panels
    assert (panel.x.label, panel.x.log, panel.y.label, panel.y.log) == ("dice", False, "Eyes", True)
    assert [*panel.x.names.values()] == ["2", "3", "four", "6", "40"]
    assert 0 < panel.y.low < panel.finite_values("y").min()


STUDY = """
nodes: 3
duration: 2 s
topology: {kind: file, path: graph.txt}
sweep: {seeds: 2, grid: {gossip.strategy: ["study_child:Child"], gossip.fanout: [1, 2]}}
plots:
  level: {y: level, title: My title, labels: {gossip.fanout: peers}, width: 85 mm}
defaults: simulator
"""
BASE = """
import priomon_sim as sim

class Base(sim.Protocol):
    has_replica = False

    def begin(self, peers):
        self.record_value("level", len(peers))
"""


@pytest.fixture
def study(tmp_path, monkeypatch):
    """Return a function that runs the command line in a folder with a user's study."""
    (tmp_path / "study.yaml").write_text(STUDY)
    (tmp_path / "graph.txt").write_text("0 1\n1 2\n0 2\n")
    (tmp_path / "study_base.py").write_text(BASE)
    (tmp_path / "study_child.py").write_text("from study_base import Base\nclass Child(Base): pass")
    monkeypatch.chdir(tmp_path)
    monkeypatch.syspath_prepend(tmp_path)

    def run(*words):
        result = CliRunner().invoke(main, words)
        for module in ("study_base", "study_child"):
            sys.modules.pop(module, None)
        return result.output

    return run


@pytest.mark.verify
def test_sweep_draws_the_plots_of_its_file_and_can_be_repeated_from_its_folder(study, tmp_path):
    command = "sweep", "study.yaml", "--on", "serial"
    plots = tmp_path / "results/study/plots"
    assert "4 completed" in study(*command)
    assert (plots / "sweep-level.pdf").read_bytes().startswith(b"%PDF")
    assert "4 reused" in study(*command, "--resume", "--set", "plots.level.title=Other")
    assert all(text in (plots / "sweep-level.svg").read_text() for text in (">Other<", ">peers 2<"))

    (tmp_path / "study_base.py").write_text(BASE.replace("len(peers)", "777"))
    assert "4 completed" in study(*command, "--resume")
    for name in ("study_base.py", "study_child.py", "graph.txt"):
        (tmp_path / name).unlink()
    assert "777" in study("sweep", "results/study/study-sweep.yaml", "--on", "serial", "-o", "new")


@pytest.mark.filterwarnings("always:plot ")
def test_plot_of_an_unknown_measure_warns_and_spares_the_others(study, tmp_path):
    output = study("study.yaml", "--set", "plots.ages={y: age, x: cdf, title: Ages}")
    assert "warning: plot level" in output and "coverage" in output
    assert ">Ages<" in (tmp_path / "results/study/report.html").read_text()


@pytest.mark.parametrize(
    "plots",
    [{"a": {"y": "b", "x": "tiem"}}, {"../a": {"y": "b"}}, {"a": {"y": "b", "width": "wide"}}],
)
def test_mistakes_in_plots_are_reported_before_the_run(plots):
    with pytest.raises(PriomonError, match="plots"):
        sim.load(nodes=2, duration=1, plots=plots)

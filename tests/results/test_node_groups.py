"""Tests that every view of the results answers by group, or names the worst machine."""

import re
from dataclasses import replace

import numpy as np
import pytest

import priomon_sim as sim
from priomon_core.metrics import CPU
from priomon_results.measure.fleet import Fleet, Group, weigh_groups
from priomon_results.measure.latency import Latencies
from priomon_results.overview.groups import group_lag_section, group_section
from priomon_results.overview.run import describe_scope, introduce, list_details
from priomon_results.plots.by_node import plot_lag_by_node, plot_traffic_by_node
from priomon_results.plots.distribution import plot_dissemination
from priomon_results.plots.run import plot_topology
from priomon_results.plots.values import plot_values
from priomon_sim.cli.tables import print_overview
from priomon_sim.scenario.gossip import BUILT_IN_METRICS
from priomon_sim.sweeps.goals import available_measures, parse_goals
from tests.support import bare
from tests.support.comparisons import compare_summaries

FLEET = {
    "duration": 30,
    "defaults": "agent",
    "groups": {
        "office": {"count": 6},
        "shops": {"count": 2, "latency": "80 ms", "data": "2 GB/month"},
        "spare": {"count": 0},
        "storage": {"count": 1},  # also the name of a metric
        "cloud": {"count": 2},
    },
    "metrics": {"memory": {"alarm": 150}},
    "measure": {"spread_origins": 4},
    "faults": [
        {"kind": "join", "at": 15, "nodes": "cloud"},
        {"kind": "spike", "at": 20, "lasts": 4, "nodes": "shops", "metric": "memory", "value": 200},
    ],
}
INHABITED = ["office", "shops", "storage", "cloud"]
MEASURES = {  # by the column of the view
    "nodes": "nodes",
    "bytes_sent_per_second": "traffic",
    "monthly_bytes": "monthly data",
    "monthly_bytes_max": "monthly data max",
    "budget_used_percent": "data budget used max",
    "lag_as_observer_seconds": "lag as observer",
    "lag_as_origin_seconds": "lag as origin",
    "alarms": "alarms",
    "alarm_accuracy_percent": "alarm accuracy",
    "called_dead": "called dead",
    "reaction_seconds": "reaction time p50",
    "accuracy_percent": "accuracy",
}


@pytest.fixture(scope="module")
def run():
    return sim.run(**FLEET, quiet=True)


def print_run(run, monkeypatch):
    monkeypatch.setattr("priomon_sim.cli.tables._read_last_run", lambda _: run)
    monkeypatch.setattr("priomon_sim.cli.tables._suggest_why", lambda _: [])
    print_overview([{**run.summary, "notes": []}])


@pytest.mark.parametrize(("longest_name", "worst"), [(6, "shops-[01]"), (7, "#[01]")])
def test_table_fits_80_columns_with_a_line_for_each_group(
    run, capsys, monkeypatch, longest_name, worst
):
    groups = {name: each for name, each in run.node_groups.items() if len(name) <= longest_name}
    shown = replace(run._rows.run, summary=run.summary | {"node_groups": groups})
    print_run(shown, monkeypatch)
    lines = capsys.readouterr().out.splitlines()
    assert max(map(len, lines)) <= 80
    rows = group_section(shown, is_narrow="storage" in groups).rows
    assert [(row[0], len(row)) for row in rows] == [(name, 10) for name in groups]
    assert all(" ".join(row).split() in map(str.split, lines) for row in rows)
    assert re.fullmatch(rf"[\d.]+ {worst}", rows[1][4])
    assert rows[1][-2:] == ["100% of 4", "0"]


def read_column(run, heading):
    section = group_section(run._rows.run)
    return {row[0]: row[section.headings.index(heading)] for row in section.rows}


def test_table_shows_a_delay_that_idle_machines_do_not_flatter():
    """Values change every 10 s, and samples are frequent, so the delay is that of the line."""
    idle = {"kind": "synthetic", "every": 10}
    calm = idle | {name: {"model": "constant", "value": 20} for name in BUILT_IN_METRICS}
    groups = {"office": {"count": 3, "workload": calm}, "shops": {"count": 1, "latency": "300 ms"}}
    settings = {"sample_every": "50 ms", "metrics": dict.fromkeys(BUILT_IN_METRICS, "critical")}
    run = sim.run(groups=groups, workload=idle, duration=60, start="known", **settings, quiet=True)
    times = read_column(run, "Reaction\ntime")
    assert times["office"] == "-" and 0.3 <= float(times["shops"].removesuffix(" s")) < 0.45
    assert read_column(run, "\nAccuracy")["office"] == "100%"
    _, (_, sees, seen) = group_lag_section(run._rows.run).rows
    lags = run.node_groups["shops"]["lag_seconds"]
    assert [float(sees), float(seen)] == pytest.approx([lags["observer"], lags["origin"]], abs=1e-3)
    note = group_section(run._rows.run).note
    assert "gossip only" in note and "faults" not in note and "later" not in note
    assert "packet loss by group" not in " ".join(introduce(run._rows.run))


@pytest.mark.parametrize(
    ("lags", "words"),
    [
        ({"shops": 0.9}, None),
        ({"office": 10, "shops": 12, "storage": 10, "cloud": 10}, None),
        ({"office": 6, "shops": 15, "storage": 6, "cloud": 6}, "of shops see .* 15 s, against 6 s"),
        ({"office": 4, "shops": 8}, "of office and shops see .* 5 s, against 0.1 s"),
    ],
)
def test_sentence_names_the_groups_that_see_the_others_late(run, lags, words):
    groups = {
        name: each | {"lag_seconds": {"observer": lags.get(name, 0.1) if each["nodes"] else None}}
        for name, each in run.node_groups.items()
    }
    note = group_section(replace(run._rows.run, summary=run.summary | {"node_groups": groups})).note
    assert re.search(words, note) if words else "later" not in note


def test_monthly_figures_say_once_that_they_repeat_the_faults(run):
    def count(summary):
        shown = replace(run._rows.run, summary=summary)
        text = " ".join([group_section(shown).note, *describe_scope(shown)])
        return len(re.findall(r"faults all month.*?--set 'faults=\[\]'", text))

    ungrouped = {key: value for key, value in run.summary.items() if key != "node_groups"}
    assert count(run.summary) == count(ungrouped) == 1
    assert count(ungrouped | {"budget_used": None}) == 0


def test_table_with_long_names_comes_in_two_parts(run, capsys, monkeypatch):
    summary = run.summary | {"node_groups": {"shops_in_northern_europe": run.node_groups["shops"]}}
    renamed = replace(run._rows.run, summary=summary)
    print_run(renamed, monkeypatch)
    first, second = re.findall(r"(?m)^shops_in_northern_europe (.{,55})$", capsys.readouterr().out)
    assert f"{first} {second}".split() == " ".join(group_section(renamed).rows[0][1:]).split()


def test_each_cell_has_one_value_in_the_view_and_in_sweeps_comparisons_and_goals(run):
    sweep = sim.sweep(grid={"groups.shops.count": [2]}, seeds=1, quiet=True, **FLEET)
    swept = {row["measure"]: row["median"] for row in sweep.db["point_table"].rows}
    compared = {row.measure.name: row for row in compare_summaries([run.summary], [run.summary])}
    known = available_measures(sim.load(**FLEET))
    [row] = run.db["node_groups"].rows_where("group_name = 'shops'")
    for column, name in MEASURES.items():
        goal = known[f"shops {name}".replace(" ", "_")]
        values = [swept[goal.name], compared[goal.name].a.median, goal.read(run.summary)]
        assert values == pytest.approx([row[column] / (1e9 if goal.unit == "GB" else 1)] * 3)
    assert parse_goals(["shops_monthly_data_max <= 500 MB"], known)[0].limit == 0.5
    assert "office_data_budget_used_max" not in known
    assert swept["storage: accuracy"] == 100 * run.truth["metrics"]["storage"]["accuracy"]


def test_plots_give_each_group_one_colour(run):
    rows = run._rows
    charts = plot_traffic_by_node({"": [rows]}), plot_lag_by_node(rows), plot_topology(rows)
    traffic, lag, topology = (
        {shape.label: shape for shape in chart.panels[-1].shapes} for chart in charts
    )
    assert len({traffic[name].colour for name in INHABITED}) == 4
    for name in INHABITED:
        results = run.node_groups[name]
        assert traffic[name].colour == lag[name].colour == topology[name].colour
        assert len(topology[name].x) == np.ptp(lag[name].y) == results["nodes"]
        assert traffic[name].y.mean() == pytest.approx(results["sent_per_second"])


def test_plot_of_dissemination_weighs_the_groups_as_the_summary_does(run):
    label = plot_dissemination({"": [run._rows]}).panels[0].shapes[0].label
    assert label.endswith(f"median {run.dissemination_seconds['t50']:.3g} s")


def test_chart_of_values_can_show_a_member_of_each_group(run):
    for name in INHABITED:
        assert plot_values({"": [run._rows]}, name, "cpu").title.startswith(f"What {name}-")


def test_small_group_is_tracked_and_counts_by_its_size():
    fleet = Fleet([Group("db", range(995, 1000), [CPU]), Group("web", range(994, -1, -1), [CPU])])
    origins = fleet.choose_origins(32)
    tracked = fleet.count_by_group(origins)
    assert (origins[0], tracked.tolist(), len(fleet.choose_origins(1))) == (0, [2, 30], 2)
    total = Latencies()
    for seconds, count, weight in zip(
        (9, 1), tracked, weigh_groups(fleet.sizes, tracked), strict=True
    ):
        part = Latencies()
        part.complete.add(np.array([float(seconds)]), np.array([100 * count]))
        part.weigh(weight)
        total.merge(part)
    assert (total.count, total.summary(5)["rate"]) == (3200, pytest.approx(0.995))


def test_fleet_figures_from_few_origins_estimate_those_from_all():
    groups = {"near": {"count": 11}, "far": {"count": 1, "latency": "400 ms"}}
    settings = {"groups": groups, "duration": 20, "start": "known", "filter": "none"}
    settings |= {
        "metrics": {"cpu": "critical"},
        "faults": [{"kind": "partition", "at": 5, "nodes": "far"}],
    }
    few, every = (
        bare.run(**settings, measure={"spread_origins": count, "after": 10}, quiet=True)
        for count in (2, 12)
    )
    assert few.delivery["rate"] == pytest.approx(every.delivery["rate"], abs=0.02)
    assert few.lag_seconds["p50"] == every.lag_seconds["p50"] == 0


def test_summary_without_groups_names_a_machine_that_is_far_behind():
    data = {"budget": "30 MB/month", "nodes": "node5"}
    run = sim.run(nodes=6, duration=60, defaults="agent", start="known", data=data, quiet=True)
    query = "SELECT avg(lag_seconds) FROM node_timeline WHERE name = 'node5' AND t > ?"
    [(lag,)] = run.db.execute(query, [(run.start_up or {"seconds": 0})["seconds"]])
    # The summary measures at a random moment of each interval, and the timeline at its end.
    mean = run.summary["worst_lag"]["observer"]["seconds"]
    assert mean == pytest.approx(lag, abs=0.5)
    sentence = f"node5 is furthest behind (mean lag {mean:.3g} s;"
    assert sentence in " ".join(introduce(run._rows.run))


def test_late_restart_makes_no_machine_the_worst_except_in_the_details():
    restart = {"kind": "crash", "at": 98.99, "back_after": 1, "nodes": "node2"}
    settings = {"network": {"latency": "50 ms"}, "measure": {"every": 5}, "faults": [restart]}
    run = bare.run(nodes=4, duration=120, **settings, quiet=True)
    assert max(row["mean_lag_seconds"] for row in run.db["node_totals"].rows) > 3
    assert "furthest behind" not in " ".join(introduce(run._rows.run))
    assert "furthest behind" in " ".join(list_details(run._rows.run))

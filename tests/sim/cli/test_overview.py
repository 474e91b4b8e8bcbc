"""Tests of the short summary that a run prints, and of the measures in it."""

import json
import re
from pathlib import Path

import pytest
from click.testing import CliRunner

import priomon_sim as sim
from priomon_results.overview.run import sentences
from priomon_results.store import Store
from priomon_sim.cli.main import main
from priomon_sim.sweeps import goals
from tests.support import bare

SMALL = (
    "nodes: 20\nduration: 20 s\ndetection: {detector: swim}\nworkload: {kind: synthetic}\n"
    "network: {loss: 20%, latency: 30 ms}\n"
)
BUDGET = """
nodes: 8
duration: 40 min
start: known
data: 10 MB/month
metrics:
  cpu: {enabled: false}
  network: {enabled: false}
  memory: {bound: 1, priority: critical, silence: 1 h}
  storage: {bound: 1, priority: low, silence: 1 h}
workload:
  kind: synthetic
  memory: {model: random-walk, deviation: 0.03}
  storage: {model: random-walk, deviation: 0.03}
measure: {every: 61 s, after: 5 min}
defaults: simulator
"""


def run(folder, text, *options, command="run"):
    (folder / "it.yaml").write_text(text)
    done = CliRunner().invoke(main, [command, str(folder / "it.yaml"), "-o", str(folder), *options])
    assert done.exit_code == 0, done.output
    return done.stdout


def test_summary_shows_conditions_traffic_cut_and_accuracy(tmp_path):
    screen = run(tmp_path, SMALL)
    text = " ".join(screen.split())
    assert text.startswith(
        "20 nodes gossiped for 20 s with the tree strategy, 20% packet loss and 30 ms of latency"
    )
    for part in (
        "Convergence time",
        "Delivery rate",
        "Reaction time",
        "Traffic cut",
        "Accuracy",
    ):
        assert part in text
    assert "Detection time" not in text and "Messages lost" not in text
    html = (tmp_path / "report.html").read_text()
    order = [
        html.index(part)
        for part in (
            "Delivery rate",
            'id="convergence"',
            'id="delivery"',
            'id="saving"',
            "All measures",
        )
    ]
    assert order == sorted(order)


def test_no_note_is_cut_from_the_summary(tmp_path):
    text = SMALL + "\nfilter_parameters: {n: 1}\nalarm_every: 100 ms\nsample_every: 2 min\n"
    text += "stored_format: 2\n"
    screen = " ".join(run(tmp_path, text).split())
    stored = sim.reopen(tmp_path / "it.db")._rows.run.notes
    assert len(stored) > 1 and all(note in screen for note in stored)


def test_changes_that_the_filter_holds_at_the_end_are_counted(tmp_path):
    calm = {
        key: {"model": "constant", "value": 10} for key in ("cpu", "memory", "network", "storage")
    }
    rise = {"kind": "spike", "nodes": "node0", "metric": "cpu", "value": 20, "exact": True}
    faults = [rise | {"at": "4 s", "lasts": "3 s"}, rise | {"at": "10 s", "lasts": "1 h"}]
    settings = {"nodes": 2, "duration": 15, "faults": faults, "measure": {"after": "0 s"}}
    low, high = (
        sim.run(
            **settings, workload={"kind": "synthetic", **calm}, metrics={"cpu": {"priority": each}}
        )
        for each in ("low", "high")
    )
    assert (low.truth["held_by_filter"], high.truth["held_by_filter"]) == (1, 0)
    assert "0 of 2 (+1 held)" in low._repr_html_()


def test_details_option_prints_all_summary_rows(tmp_path):
    screen = run(tmp_path, SMALL, "--details")
    for row in (
        "warm-up traffic",
        "redundancy",
        "cpu: published",
        "wall time",
        "low latency",
        "Messages lost",
        "RMS",
    ):
        assert row in screen
    assert "crash detected" not in screen  # no node has crashed


@pytest.mark.verify
def test_critical_updates_arrive_before_low_priority_ones_under_a_data_budget(tmp_path):
    assert re.search(r"critical +[\d.]+ s", run(tmp_path, BUDGET))
    assert "critical" in (tmp_path / "plots/priorities.svg").read_text()
    known = goals.available_measures(sim.load(tmp_path / "it.yaml"))
    with Store(tmp_path / "it.db", readonly=True) as store:
        summary = store.run().summary
    assert 10 * known["critical_latency_p50"].read(summary) < known["low_latency_p50"].read(summary)


@pytest.mark.verify
@pytest.mark.parametrize(("rate", "fits"), [(1.0, True), (0.4, False)])
def test_saturated_network_link_is_reported_with_its_backlog(tmp_path, rate, fits):
    run(
        tmp_path,
        SMALL,
        "--set",
        "metrics.memory.priority=critical",
        "--set",
        "network.bandwidth=1 Mbit/s",
        "--quiet",
    )
    with Store(tmp_path / "it.db", readonly=True) as store:
        stored = store.run()
    assert "bottleneck" not in " ".join(sentences(stored))
    stored.summary["bottleneck"] |= {"saturated": True, "utilization": 0.9}
    stored.summary["delivery"]["by_priority"]["critical"] |= {"count": 5, "rate": rate, "p50": 0.5}
    stored.summary["delivery"]["by_priority"]["low"] |= {"count": 5, "p50": None, "longest": 40.0}
    text = " ".join(sentences(stored))
    assert "Bandwidth was the bottleneck: the 1 Mbit/s" in text
    assert "Low-priority values were over 40 s behind" in text
    assert ("Even critical updates did not fit: only 40%" in text) is not fits


@pytest.mark.verify
def test_priorities_scenario_delivers_critical_updates_first_on_a_saturated_link():
    result = sim.run(Path(__file__).parents[3] / "scenarios/priorities.yaml", quiet=True)
    latencies = result.delivery["by_priority"]
    assert 1.5 * latencies["critical"]["p50"] < latencies["low"]["p50"]
    assert "Bandwidth was the bottleneck" in repr(result)
    assert "times less" not in repr(result)


def test_maximum_lag_includes_origins_whose_updates_are_not_tracked():
    result = bare.run(
        nodes=40,
        duration="20 s",
        network={"loss": "30%"},
        measure={"after": "0 s", "spread_origins": 1},
        quiet=True,
    )
    assert result.lag_seconds["max"] >= max(result.table("sample")["lag_max"])


@pytest.mark.parametrize("seed", range(3))
def test_no_probe_exceeds_the_summarys_maxima(seed):
    settings = {"nodes": 6, "duration": "12 s", "network": {"loss": "30%"}, "seed": seed}
    result = bare.run(**settings, measure={"after": "3 s"}, quiet=True)
    sql = "SELECT metric, max(error_max) FROM metric_sample WHERE t > 3 GROUP BY 1"
    for metric, error in result.db.execute(sql):
        assert result.summary["error_in_bounds"][metric]["max"] >= error
        if result.summary["error_in_bounds"][metric]["max"] <= 1:
            assert result.summary["within_bound"]["by_metric"][metric] == 1
    [(lag,)] = result.db.execute("SELECT max(lag_max) FROM sample WHERE t > 3")
    assert max(each["max"] for each in result.summary["lag_seconds_by_class"].values()) >= lag


@pytest.mark.verify
def test_delivery_rate_depends_on_the_deadline(tmp_path):
    # With loss, the run can end during its slowest delivery, which then never counts as in time.
    lossless = SMALL.replace("loss: 20%", "loss: 0%")
    summaries = [
        json.loads(run(tmp_path, lossless, "--json", "--set", f"measure.deadline={limit}"))
        for limit in ("10 ms", "15 s")
    ]
    # Every link takes 30 ms.
    assert [summary["delivery"]["rate"] for summary in summaries] == [0, 1]


@pytest.mark.usefixtures("empty_pictures")
def test_sweep_does_not_say_never_for_a_metric_without_changes(tmp_path):
    models = "[{model: constant, value: 5}, {model: random-walk, deviation: 9}]"
    scenario = f"{SMALL}sweep: {{seeds: 1, grid: {{workload.cpu: {models}}}}}"
    screen = run(tmp_path, scenario, "--on", "serial", command="sweep")
    assert re.search(r"cpu: reaction time \(s\)\W+no changes\W+\d", screen)


@pytest.mark.verify
@pytest.mark.usefixtures("empty_pictures")
def test_every_view_shows_that_a_crash_was_not_detected_yet(tmp_path):
    scenario = SMALL + "faults: [{at: 19.5 s, kind: crash, nodes: 1}]\n"
    assert re.search("Detection time +not yet", run(tmp_path, scenario))
    with Store(next(tmp_path.glob("*.db")), readonly=True) as store:
        assert ("detection time", None) in store.each("SELECT measure, value FROM headlines")
    scenario += "sweep: {seeds: 1, grid: {network.loss: [0%, 20%]}}"
    screen = run(tmp_path, scenario, "--on", "serial", command="sweep")
    assert re.search("The same at every point: .*detection time not yet", screen)
    scenario = scenario.replace("network.loss: [0%, 20%]", "detection.detector: [none, swim]")
    screen = run(tmp_path, scenario, "--on", "serial", command="sweep")
    assert "detection time (s)" in screen and "detection time not yet" not in screen


def test_sweep_output_shows_percentages_and_reaction_times(tmp_path):
    # The plot omits a measure that does not vary, and loss alone does not delay critical updates.
    grid = "network.loss: [20%], network.latency: [30 ms, 60 ms], metrics.cpu.priority: [critical]"
    sweep = "sweep: {seeds: 1, grid: {" + grid + "}}\n"
    screen = run(tmp_path, SMALL + sweep, "--on", "serial", command="sweep")
    assert " 20% " in screen
    assert "cpu: reaction time" in (tmp_path / "plots/sweep.svg").read_text()


@pytest.mark.verify
@pytest.mark.usefixtures("empty_pictures")
@pytest.mark.parametrize("arguments", ["live-alarms.yaml", "loss20.yaml --set nodes=40"])
def test_demo_shows_alarms_the_cut_and_a_crash_on_one_screen(tmp_path, monkeypatch, arguments):
    monkeypatch.chdir(tmp_path)
    screen = CliRunner().invoke(main, f"scenarios/{arguments}").stdout
    for row in ("Detection time", "False deaths", "Traffic cut", "alarms +critical", "cpu +high"):
        assert re.search(rf"^{row} +\d", screen, re.MULTILINE), row
    assert "leave out the warm-up" in " ".join(screen.split())  # a note does not displace this
    lines = screen.partition("\nnote: ")[0].splitlines()
    assert len(lines) <= 30 and max(map(len, screen.splitlines())) <= 80


@pytest.mark.usefixtures("empty_pictures")
def test_faults_take_nothing_off_the_summary_and_are_told_in_order(tmp_path):
    calm = "nodes: 6\nduration: 30 s\nmetrics: {memory: {alarm: 95}}\n"
    spike = "{kind: spike, at: %d s, lasts: 2 s, nodes: node1, metric: memory, value: 99}"
    faults = f"faults: [{spike % 20}, {{kind: crash, at: 15 s, nodes: node2}}, {spike % 10}]"
    before, screen = run(tmp_path, calm), run(tmp_path, calm + faults)
    assert {*re.findall(r"(?m)^(\w.*?)  ", before)} < {*re.findall(r"(?m)^(\w.*?)  ", screen)}
    assert re.search(r"Reaction time +p99 .*\nalarms +critical +[\d.]+ s +[\d.]+ s +0 of 4", screen)
    assert re.search(r"Detection time .*\nFalse deaths +0 ", screen) and "False" not in before
    for view in (screen, (tmp_path / "report.html").read_text()):
        assert re.findall(r"At (\d+) s, ", view) == ["10", "15", "20"]
        assert view.count("share rounds") == 1


@pytest.mark.verify
@pytest.mark.usefixtures("empty_pictures")
def test_compare_and_sweep_show_the_cost_of_a_low_priority(tmp_path):
    scenario = "defaults: simulator\nnodes: 10\nduration: 60 s\n"
    scenario += "network: {loss: 10%, latency: 30 ms}\n"
    run(tmp_path, scenario)
    run(tmp_path, scenario, "--set", "metrics.cpu.priority=low")
    trade = CliRunner().invoke(main, ["compare", str(tmp_path / "it.db")])
    assert trade.exit_code == 1
    assert "Changed metrics.cpu.priority from high to low" in trade.stdout
    assert "Better: traffic" in trade.stdout
    assert "Worse: cpu: reaction time, cpu: accuracy" in trade.stdout

    scenario += "sweep: {seeds: 1, grid: {metrics.cpu.priority: [high, low]}}"
    screen = run(tmp_path, scenario, "--on", "serial", command="sweep")
    assert "cpu: reaction time" in screen and "cpu: accuracy" in screen
    assert "cpu: missed changes" in screen


@pytest.mark.usefixtures("empty_pictures")
def test_summary_names_a_spike_and_the_traffic_cut(tmp_path):
    spike = "{kind: spike, at: 3 s, nodes: node3, metric: memory, value: 98}"
    screen = run(tmp_path, f"nodes: 5\nduration: 8 s\nfaults: [{spike}]")
    assert "At 3 s, node3's memory rose to 98%; all knew within" in screen
    assert re.search(r"Traffic cut +\S+x +by the filter; accuracy", screen)

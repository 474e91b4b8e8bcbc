"""Tests that runs, sweeps and their reports give the same headlines, warnings and values."""

import re
from html import unescape

import pytest
from click.testing import CliRunner

import priomon_sim as sim
from priomon_results.formatting import format_percent, format_seconds
from priomon_results.measure.caveats import CAVEATS
from priomon_results.measure.headlines import read_figures
from priomon_sim.cli.main import main
from tests.support import bare

SMALL = "nodes: 6\nduration: 20 s\nstart: known\nworkload: {kind: synthetic, every: 1 s}\n"
READS = """
nodes: 10
duration: 8 s
start: known
detection: {detector: swim}
faults: [{kind: crash, at: 1 s, nodes: 1}]
queries: {rate: 10, level: majority, after: 2 s}
data: 1 GB/month
sweep: {grid: {faults.0.nodes: [0%, 10%, 80%]}, seeds: 1}
defaults: simulator
"""


@pytest.fixture
def call(tmp_path, monkeypatch):
    """Return a function that gives a scenario to a command, and returns the printed words."""
    monkeypatch.setattr("priomon_results.plots.render._save_with_matplotlib", lambda *_, **__: None)

    def invoke(command, scenario, *options):
        (tmp_path / "it.yaml").write_text(scenario)
        serial = ["--on", "serial"] if command != "run" else []
        words = [command, str(tmp_path / "it.yaml"), "-o", str(tmp_path), *serial, *options]
        result = CliRunner().invoke(main, words, catch_exceptions=False)
        assert result.exit_code == 0, result.output
        return " ".join(result.stdout.split())

    return invoke


def words_of(path):
    return " ".join(unescape(re.sub(r"<[^>]+>", " ", path.read_text("utf-8"))).split())


@pytest.mark.parametrize("start", ["cold", "known"])
def test_run_whose_updates_never_arrive_has_no_saving(call, tmp_path, start):
    printed = call("run", SMALL, "--set", "network.loss=100%", "--set", f"start={start}")
    assert "Most updates never arrived, so there is no saving." in printed
    for text in (printed, words_of(tmp_path / "report.html")):
        assert not re.search(r"\dx\b|times less", text)
    assert "bandwidth saving" not in list(
        sim.reopen(tmp_path / "it.db").table("headlines")["measure"]
    )


def test_late_updates_keep_their_saving():
    result = sim.run(nodes=6, duration=20, network={"latency": "2 s"}, measure={"deadline": "1 s"})
    figures = {each.label: figure.median for each, figure in read_figures([result.summary]).items()}
    assert figures["delivery rate"] == 0 and figures["saving vs. JSON"] > 1


def test_sweep_gives_no_saving_to_a_point_whose_updates_never_arrive(call, tmp_path):
    sweep = "sweep: {grid: {network.loss: [0%, 100%]}, baseline: {filter: none}, seeds: 1}"
    assert 'At 2 points ("undelivered"), most updates never' in call("sweep", SMALL + sweep)
    database = sim.reopen(tmp_path / "it-sweep.db").db
    query = "SELECT number, measure FROM point_measure WHERE measure LIKE 'saving%' AND number < 3"
    assert sorted(database.execute(query)) == [(1, "saving"), (1, "saving over the prototype")]


@pytest.mark.verify
def test_summary_has_the_skipped_samples_and_the_factor_of_the_saving_command(call, tmp_path):
    printed = call("run", SMALL)
    summary = sim.reopen(tmp_path / "it.db").summary
    sent, skipped = (sum(summary[key].values()) for key in ("published", "filtered"))
    assert f"Samples skipped {format_percent(skipped / (sent + skipped))}" in printed
    factor = re.search(r"([\d.]+)x from the filter", call("saving", SMALL))[1]
    for text in (printed, call("run", SMALL, "--no-measure-filter")):
        assert f"Traffic cut {factor}x by the filter" in text


def test_every_view_in_a_report_has_the_summarys_value(call, tmp_path):
    scenario = f"""{SMALL}
sample_every: 5 s
network: {{latency: 20 ms, loss: 20%}}
metrics: {{cpu: {{alarm: 30}}}}
measure: {{after: 2 s, deadline: 30 ms}}
detection: {{detector: swim}}
faults: [{{kind: crash, at: 5 s, nodes: 1}}]
queries: {{rate: 5, level: from(5)}}
"""
    printed = call("run", scenario)
    report, summary = words_of(tmp_path / "report.html"), sim.reopen(tmp_path / "it.db").summary
    assert summary["truth"]["accuracy"] < summary["within_bound"]["share"] - 0.02

    def find(pattern):
        return set(re.findall(pattern, f"{printed} {report}"))

    accuracy = {format_percent(summary["truth"]["accuracy"])}
    assert find(r"within their bound (\S+%)") == accuracy
    assert find(r"Accuracy (\S+%) mean") == accuracy
    assert find(r"Delivery rate (\S+%)") == find(r"\(tree\): (\S+%) in time")
    assert find(r"Query success (\S+%)") == find(r"(\S+%) of \d+ reads succeeded")
    assert not find("Saving vs. JSON")
    assert find(r"Traffic cut (\S+)x") == find(r"Traffic cut: (\S+)x") != set()
    assert find(r"Detection time (\S+ s)") == find(r"(?<!to )all nodes: median (\S+ s)")
    spread = format_seconds(summary["dissemination_seconds"]["t50"])
    assert find(r"to half of the nodes: median (\S+ s)") == {spread}
    assert find(r"(?i)critical reaction time") == set()  # the alarms' row has that figure


def test_plot_of_alarms_uses_one_measure_for_all_of_its_runs():
    settings = {"nodes": 4, "duration": 40, "sample_every": 5, "metrics": {"cpu": {"alarm": 30}}}
    settings["measure"] = {"after": 5}  # a detected warm-up can cover all alarms
    new, old = (bare.run(name=name, quiet=True, **settings) for name in ("new", "old"))
    del old._rows.run.summary["truth"]
    [panel] = old.plot("alarms", new)._chart.panels
    first, second = (shape for shape in panel.shapes if shape.label)
    assert first.x.tolist() == second.x.tolist() and "published" in panel.x.label


def test_sweep_shows_query_success_and_the_budget_in_percent(call, tmp_path):
    printed = call("sweep", READS)
    assert re.search(r"query success \(%\) │ 100 │ 100 │ 0 │", printed)
    assert "detection time (s) │ no changes │" in printed  # no node crashed
    assert "data budget used max (%)" in printed and "80%" in printed
    first = re.search(
        r"<figure.*?>(.*?)</figure>", (tmp_path / "sweep.html").read_text("utf-8"), re.S
    )
    assert first[1] == (tmp_path / "plots/headlines.svg").read_text("utf-8")
    axes = re.findall(r'rotate\(-90\)"[^>]*>([^<]*)', first[1])
    assert axes == ["query success", "data budget used max (%)", "traffic (B/s)", "accuracy (%)"]
    assert ">80%<" in first[1] and ">0.8<" not in first[1]


def test_sweep_marks_the_points_whose_runs_were_too_short(call, tmp_path):
    sweep = "sweep: {grid: {gossip.period: [500 ms, 10 s]}, seeds: 1}"
    printed = call("sweep", SMALL + sweep, "--set", "filter=none")
    assert "warning │ │ too short │" in printed
    for text in (printed, words_of(tmp_path / "sweep.html")):
        assert 'At 1 point ("too short"), there was too little time to reach' in text
    assert "JSON" not in printed
    assert "!: too short" in words_of(tmp_path / "plots/headlines.svg")


def test_warning_of_one_seed_reaches_the_summary_of_all(call):
    printed = call("run", SMALL, "--seeds", "1..2", "--jobs", "1", "--set", "duration=3 s")
    assert "In 2 of 2 runs, there was too little time to reach a steady state" in printed
    assert "without faults" not in printed  # these runs have none


def test_healthy_run_has_no_caveat():
    summary = sim.run(nodes=6, duration=40, filter="none", quiet=True).summary
    assert [caveat.mark for caveat in CAVEATS if caveat.applies(summary)] == []


def test_plot_shows_further_measures_beside_its_own():
    plots = {"price": {"x": "nodes", "y": "traffic", "beside": ["accuracy"], "y_label": "cost"}}
    sweep = sim.sweep(nodes=3, duration=3, grid={"nodes": [3, 4]}, seeds=1, plots=plots)
    assert [panel.y.label for panel in sweep.plot("price")._chart.panels] == [
        "cost",
        "accuracy (%)",
    ]

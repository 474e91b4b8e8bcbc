"""Tests the traffic cut against separate runs without the filter, and what its twin may cost."""

import json
import os
import re
import signal
import subprocess
import sys
from pathlib import Path

import psutil
import pytest
import yaml
from click.testing import CliRunner

import priomon_sim as sim
from priomon_results.overview.tables import overview_rows
from priomon_results.store import Store
from priomon_sim.cli.main import main
from priomon_sim.experiments import twin as unfiltered
from priomon_sim.runner.simulate import into, simulate

TRAFFIC = "bytes_per_node_per_second"
SMALL = {"defaults": "agent", "nodes": 6, "duration": "40 s"}
CRASH = {"kind": "crash", "at": "25 s", "nodes": 1}
EARLY_RESTART = {"kind": "crash", "at": "2 s", "nodes": 3, "back_after": "2 s"}
PARTITION = {"kind": "partition", "at": "20 s", "lasts": "6 s", "nodes": 2}
SHOPS = {"count": 3, "loss": "10%", "data": "1 GB/month", "reaches": "office"}
FLEET = {"groups": {"office": {"count": 3}, "shops": SHOPS}}
COUNTING_STRATEGY = """
from priomon_core.tree import Tree

class Counting(Tree):
    count = 0

    def __init__(self, *arguments, **options):
        super().__init__(*arguments, **options)
        Counting.count += 1
        print("created", Counting.count)
        with open("counts.txt", "a") as counts:
            counts.write(f"{Counting.count} ")
"""


@pytest.fixture
def call(tmp_path, monkeypatch):
    """Return a function that runs `SMALL` with other settings, and returns the printed words."""
    monkeypatch.chdir(tmp_path)

    def invoke(*options, exit_code=0, **settings):
        Path("it.yaml").write_text(yaml.safe_dump(SMALL | settings))
        result = CliRunner().invoke(main, ["it.yaml", "-o", ".", *options], catch_exceptions=False)
        assert result.exit_code == exit_code, result.output
        return " ".join(result.stdout.split())

    return invoke


@pytest.fixture
def without_plots(monkeypatch):
    monkeypatch.setattr("priomon_sim.experiments.outputs.draw_all", lambda *_, **__: [])


@pytest.fixture
def large(monkeypatch):
    """Make every run count as large, on a machine with room for its twin."""
    monkeypatch.setattr(unfiltered, "MAX_SMALL_NODES", 0)
    monkeypatch.setattr(unfiltered, "usable_cores", lambda: 2)
    monkeypatch.setattr(unfiltered, "available_memory", lambda: 10**10)


pytestmark = pytest.mark.usefixtures("without_plots")


def read_run():
    with Store("it.db", readonly=True) as store:
        (run,) = store.runs()
    return run


def run_separately(**settings):
    return sim.run("it.yaml", quiet=True, **settings).summary


@pytest.mark.essential
def test_summary_has_one_factor_which_is_the_cut_in_traffic(call):
    printed, run = call(), read_run()
    own, without = run_separately(), run_separately(filter="none")
    (factor,) = re.findall(r"([\d.]+)x\b", printed)
    assert float(factor) == pytest.approx(without[TRAFFIC] / own[TRAFFIC], rel=0.005)
    shares = re.search(r"Traffic cut \S+ by the filter; accuracy (\S+)% \((\S+)% without", printed)
    expected = [100 * each["truth"]["accuracy"] for each in (own, without)]
    assert [*map(float, shares.groups())] == pytest.approx(expected, abs=0.05)
    assert re.search(r"Samples skipped [\d.]+% ", printed) and "JSON" not in printed
    assert run.trace_hash == own["trace_hash"]

    titles = re.findall(r">([^<]*\dx[^<]*)</text>", Path("plots/saving.svg").read_text("utf-8"))
    assert titles[0].startswith(f"Traffic cut: {factor}x by the filter; accuracy")
    assert len(titles) == 1
    assert titles[0] in Path("report.html").read_text("utf-8")


@pytest.mark.parametrize(
    "settings",
    [
        FLEET | {"faults": [CRASH, PARTITION]},
        {"defaults": "simulator", "gossip": {"strategy": "scuttlebutt"}},
        {"network": {"loss": "20%", "bandwidth": "64 kbit/s"}, "faults": [CRASH]},
        {"data": "300 MB/month", "start": "seed"},
        FLEET,
    ],
)
def test_cut_is_that_of_a_separate_run_without_the_filter(call, settings):
    summary = json.loads(call("--json", **settings))
    without, cut = run_separately(filter="none"), summary["traffic_cut"]
    assert cut["factor"] == without[TRAFFIC] / summary[TRAFFIC]
    assert cut["without_filter"]["accuracy"] == without["truth"]["accuracy"]
    assert cut == read_run().summary["traffic_cut"]


def test_twin_also_removes_the_filter_of_a_single_metric(call):
    summary = json.loads(call("--json", filter="none", metrics={"cpu": {"filter": "bounded"}}))
    without = run_separately(metrics={"cpu": {"filter": "none"}})
    assert summary["traffic_cut"]["factor"] == without[TRAFFIC] / summary[TRAFFIC]


@pytest.mark.parametrize(
    "settings",
    [{}, {"start": "known"}, FLEET | {"measure": {"after": "50 s"}}, {"faults": [EARLY_RESTART]}],
)
def test_shortened_twin_is_compared_over_the_seconds_that_it_names(
    call, large, monkeypatch, settings
):
    if (
        "groups" in settings or "faults" in settings
    ):  # after shared rounds, other datagrams would be lost
        monkeypatch.setattr(unfiltered, "SHARED_ROUNDS", 0)
    printed = call(duration="100 s", **settings)
    shown = re.search(r"Traffic cut (\S+)x by the filter; .*?, from (\S+) s to (\S+) s", printed)
    factor, start, end = map(float, shown.groups())
    assert read_run().summary["start_up"]["seconds"] <= start < end < 80
    assert "first fault" not in printed

    same = {"duration": end, "measure": {"after": start, "every": "900 ms"}}
    own, without = run_separately(**same), run_separately(filter="none", **same)
    assert factor == pytest.approx(without[TRAFFIC] / own[TRAFFIC], rel=0.005)
    cut = read_run().summary["traffic_cut"]
    for side, summary in (("with_filter", own), ("without_filter", without)):
        assert cut[side]["accuracy"] == pytest.approx(summary["truth"]["accuracy"])


@pytest.mark.parametrize(
    "fault",
    [
        CRASH | {"at": "20 s"},
        {"kind": "spike", "at": "20.2 s", "nodes": 1, "metric": "cpu", "value": 99},
    ],
)
def test_large_run_measures_its_cut_before_the_first_fault(call, large, fault):
    printed = call(faults=[CRASH | {"at": "35 s"}, fault], duration="60 s")
    shown = re.search(r"Traffic cut (\S+)x .* to 19.8 s, before the first fault", printed)
    start, end = read_run().summary["traffic_cut"]["seconds"]
    calm = {"faults": [], "duration": end, "measure": {"after": start, "every": "900 ms"}}
    own, without = run_separately(**calm), run_separately(filter="none", **calm)
    assert float(shown[1]) == pytest.approx(without[TRAFFIC] / own[TRAFFIC], rel=0.005)


def test_fault_before_the_first_probe_does_not_end_the_twin_at_the_start(call, large):
    printed = call(faults=[CRASH], duration="120 s", measure={"every": "30 s"})
    assert "Traffic cut" in printed and read_run().status == "complete"


def test_forked_twin_leaves_its_run_alone_and_is_not_judged_by_shared_rounds(call, large):
    call(duration="12 s", measure={"after": 0})
    run = read_run()
    assert run.summary["traffic_cut"]["seconds"] == [6.3, 12]
    assert run.trace_hash == run_separately()["trace_hash"]
    with Store("it.db", readonly=True) as store:
        assert store.query("SELECT count(*) - count(DISTINCT t) FROM sample") == [(0,)]


@pytest.mark.parametrize(
    ("options", "settings", "host"),
    [
        (["--quiet"], {}, {}),
        (["--json"], {}, {}),
        (["--seeds", "1..2", "--jobs", "1"], {}, {}),
        ([], {}, {"usable_cores": lambda: 1}),
        ([], {}, {"available_memory": lambda: 200_000_000}),
    ],
)
def test_large_run_gets_a_costly_twin_only_on_request(
    call, large, monkeypatch, options, settings, host
):
    for name, value in host.items():
        monkeypatch.setattr(unfiltered, name, value)
    call(*options, duration="10 s", **settings)
    rows = overview_rows(sim.reopen("it.db")._rows.run)
    assert ("Traffic cut", "-", "not measured; see the option --measure-filter") in rows
    call(*options, "--measure-filter", duration="10 s", **settings)
    cut = sim.reopen("it.db").summary["traffic_cut"]
    assert cut["factor"] > 1 and cut["seconds"] is None


@pytest.mark.parametrize(
    ("options", "settings", "row"),
    [
        (["--no-measure-filter"], {}, "not measured; see"),
        ([], {"filter": "none"}, None),
        ([], {"network": {"loss": "100%"}}, "not measured: most updates never arrive"),
    ],
)
def test_no_twin_runs_without_a_use(call, monkeypatch, options, settings, row):
    monkeypatch.setattr(unfiltered, "_measure", lambda *_: pytest.fail("a twin ran"))
    printed = call(*options, **settings)
    assert f"Traffic cut - {row}" in printed if row else "Traffic cut" not in printed


def test_twin_on_a_saturated_line_gives_no_factor(call):
    printed = call(
        metrics={name: {"bound": 50} for name in ("cpu", "memory", "storage")}
        | {"network": {"enabled": False}},
        nodes=12,
        duration="12 s",
        gossip={"strategy": "rumor"},
        network={"bandwidth": "10 kbit/s"},
        start="known",
    )
    assert "Traffic cut - not measured: without the filter, a line is saturated" in printed


@pytest.mark.linux
def test_users_class_runs_twice_only_on_request_and_the_run_does_not_notice(call):
    Path("counting_strategy.py").write_text(COUNTING_STRATEGY)
    settings = {
        "nodes": 2,
        "duration": "10 s",
        "gossip": {"strategy": "counting_strategy:Counting"},
    }
    printed = call("--measure-filter", **settings)
    assert Path("counts.txt").read_text() == "1 2 1 2 " and printed.count("created") == 2
    assert re.search(r"Traffic cut [\d.]+x", printed)
    assert "Traffic cut - not measured" in call(**settings)
    assert len(Path("counts.txt").read_text().split()) == 6


def fail(*_):
    raise MemoryError


def interrupt(*_):
    raise KeyboardInterrupt


def die(*_):
    os.kill(os.getpid(), signal.SIGKILL)


@pytest.mark.parametrize(
    ("fault", "reason", "exit_code"),
    [
        (fail, "the run without the filter failed: MemoryError", 0),
        (interrupt, "interrupted", 130),
        pytest.param(die, "exited with code -9", 0, marks=pytest.mark.linux),
    ],
)
def test_twin_that_fails_costs_only_its_row(call, monkeypatch, request, fault, reason, exit_code):
    if fault is die:
        request.getfixturevalue("large")
    monkeypatch.setattr(unfiltered, "_measure", fault)
    printed = call(duration="10 s", exit_code=exit_code)
    assert re.search(f"Traffic cut - not measured: .*{reason}.* Samples skipped", printed)
    assert read_run().status == "complete" and reason in Path("report.html").read_text("utf-8")


ENDLESS_TWIN = """
import os, sys
from priomon_sim.cli.main import main
from priomon_sim.experiments import twin as unfiltered

def spin(*_):
    os.write(1, b"%d\\n" % os.getpid())
    while True:
        pass

unfiltered._is_small = lambda _: False
unfiltered._has_room = lambda _: True
unfiltered._measure = spin
main(["it.yaml"])
"""


@pytest.mark.verify
@pytest.mark.linux
@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGKILL])
def test_no_twin_outlives_its_command(tmp_path, number):
    (tmp_path / "it.yaml").write_text(yaml.safe_dump(SMALL | {"duration": "20 min"}))
    command = [sys.executable, "-c", ENDLESS_TWIN]
    with subprocess.Popen(command, cwd=tmp_path, stdout=subprocess.PIPE) as process:
        twin = psutil.Process(int(process.stdout.readline()))
        try:
            process.send_signal(number)
            process.communicate(timeout=60)  # the output stays open while the twin lives
        except subprocess.TimeoutExpired:
            twin.kill()
            process.kill()
            raise
    assert process.returncode == (130 if number == signal.SIGINT else -number)


def test_live_run_shows_the_cut_of_its_simulation(tmp_path):
    scenario = sim.load(**SMALL)
    with Store(tmp_path / "it.db") as store:
        live, simulated = (
            simulate(each, into(store))[0] for each in (sim.load(**SMALL, seed=2), scenario)
        )
        unfiltered.add_simulated_cut(store, live, simulated, scenario, None, lambda _: None)
        rows = [
            next(row for row in overview_rows(store.run(each)) if "cut" in row.name)
            for each in (live, simulated)
        ]
    assert [row.name for row in rows] == ["Traffic cut (simulated)", "Traffic cut"]
    assert rows[0][1:] == rows[1][1:] and rows[0].value.endswith("x")

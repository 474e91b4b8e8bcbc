"""Outputs never replace inputs or databases, and Ctrl-C keeps a run's partial results."""

import signal
from pathlib import Path
from xml.etree import ElementTree

import pytest
from click.testing import CliRunner

import priomon_sim as sim
from priomon_results.measure.warmup import Windows
from priomon_results.store import Store, StoreError
from priomon_sim.cli.main import main

SCENARIO = "# mine\nnodes: 3\nduration: 4 s\n"


@pytest.fixture(autouse=True)
def in_empty_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("scenario.yaml").write_text(SCENARIO)


def invoke(*arguments):
    return CliRunner().invoke(main, arguments)


def test_outputs_replace_neither_inputs_nor_databases():
    assert invoke("scenario.yaml", "-o", ".", "--set", "nodes=4", "--quiet").exit_code == 0
    assert "reads the file" in invoke("play", "scenario.yaml", "-o", "scenario.yaml").stderr
    assert Path("scenario.yaml").read_text() == SCENARIO
    for target in ("scenario.db", "scenario.db-wal"):
        assert "is a database" in invoke("export", "scenario.db", "sample", "-o", target).stderr
    assert invoke("show", "scenario.db").exit_code == 0

    # The protection ends with the command.
    assert invoke("export", "scenario.db", "sample", "-o", "scenario.yaml").exit_code == 0


@pytest.mark.parametrize(("signals", "seconds"), [(1, 0.9), (2, None)])
def test_ctrl_c_within_an_event_gives_an_interrupted_run(monkeypatch, signals, seconds):
    add = Windows.add

    def add_and_interrupt(*arguments):
        add(*arguments)
        for _ in range(signals):
            signal.raise_signal(signal.SIGINT)

    monkeypatch.setattr(Windows, "add", add_and_interrupt)
    previous = signal.signal(signal.SIGINT, signal.default_int_handler)
    try:
        assert invoke("scenario.yaml", "-o", "out", "--quiet").exit_code == 130
        assert signal.getsignal(signal.SIGINT) is signal.default_int_handler
    finally:
        signal.signal(signal.SIGINT, previous)
    with Store("out/scenario.db", readonly=True) as store:
        [run] = store.runs()
    assert (run.status, run.summary.get("virtual_seconds")) == ("interrupted", seconds)


def test_output_does_not_replace_the_users_module(tmp_path, monkeypatch):
    code = "from priomon_core.tree import Tree\nclass Mine(Tree): pass\n"
    Path("kept.py").write_text(code)
    monkeypatch.syspath_prepend(tmp_path)
    result = invoke("play", "scenario.yaml", "--set=gossip.strategy=kept:Mine", "-o", "kept.py")
    assert "reads the file" in result.stderr
    assert Path("kept.py").read_text() == code


def list_plots():
    return {file.name for file in Path("plots").iterdir()}


def test_rerun_leaves_no_earlier_plot_and_keeps_other_files():
    options = ["scenario.yaml", "-o", ".", "--quiet", "--no-measure-filter"]
    invoke(*options)
    usual = list_plots()
    crash = "--set=faults=[{kind: crash, at: 1 s, nodes: 1}]"
    invoke(*options, crash, "--set=plots={mine: {x: time, y: coverage}}")
    invoke("plot", "scenario.db", "--metric", "cpu")
    sim.reopen("scenario.db").plot("timeline").save("plots/timeline.pdf")
    own = {"notes.svg", "values-final.png", "sweep.svg", "traffic.pdf", "mine.pdf"}
    for name in own:
        Path("plots", name).write_text("My own figure about PrioMon")
    invoke("report", "scenario.db")
    assert {"timeline.svg", "mine.svg", "values-cpu.png", "timeline.pdf"} < list_plots()
    invoke(*options)
    assert list_plots() == usual | own


def test_changed_sweep_leaves_no_earlier_plot():
    options = ["sweep", "scenario.yaml", "-o", ".", "--on=serial"]
    options += ["--set=sweep={seeds: 1, grid: {nodes: [2]}}"]
    invoke(*options, "--set=plots={mine: {x: time, y: coverage}}")
    before = list_plots()
    invoke(*options, "--set=duration=2")
    assert before - list_plots() == {"sweep-mine.svg", "sweep-mine.png"}


def test_name_with_a_control_character_breaks_no_svg_file():
    Path("net.edges").write_text("a\x1bb c\nc d\n")
    topology = "--set=topology={kind: file, path: net.edges}"
    assert invoke("scenario.yaml", "-o", ".", topology, "--no-measure-filter").exit_code == 0
    texts = [
        "".join(ElementTree.parse(file).getroot().itertext()) for file in Path().rglob("*.svg")
    ]
    assert any("a\N{REPLACEMENT CHARACTER}b" in text for text in texts)


def test_linked_database_has_one_writer():
    Path("link.db").symlink_to("real.db")
    with Store(Path("link.db")), pytest.raises(StoreError, match="another"):
        Store(Path("real.db"))

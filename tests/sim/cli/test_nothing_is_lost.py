"""Outputs never replace inputs or databases, and Ctrl-C keeps a run's partial results."""

import signal
from pathlib import Path

import pytest
from click.testing import CliRunner

from priomon_results.measure.warmup import Windows
from priomon_results.store import Store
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

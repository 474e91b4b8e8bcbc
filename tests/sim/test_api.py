"""Tests of the simulator's Python API, as used from scripts and notebooks."""

from __future__ import annotations

import gc
import re
import subprocess
import sys
from collections.abc import Sequence
from pathlib import Path
from textwrap import dedent
from typing import Any

import numpy as np
import pytest
import sqlite_utils

import priomon_sim as sim
from priomon_core.errors import PriomonError, SettingError
from priomon_core.state.messages import Digest
from priomon_core.strategy import Peer
from priomon_results import files
from priomon_results.store import Store, StoreError
from priomon_sim import api, protocol
from priomon_sim.scenario.errors import ScenarioError
from tests.support import bare
from tests.support.sim_cli import fail_runs
from tests.support.waiting import WAIT_SECONDS

SMALL = {"nodes": 8, "duration": "6 s"}
EXAMPLE = dedent("".join(re.findall(r"^(?: {4}.*)?\n", protocol.__doc__ or "", re.MULTILINE)))
PROTOCOL = f"""
import priomon_sim as sim
{EXAMPLE}
print(run.strategy, run.coverage_final, run.convergence_rounds)
print(run)
"""


def test_file_gets_the_same_name_as_on_the_command_line(tmp_path: Path) -> None:
    (tmp_path / "my file (2).yaml").write_text("{nodes: 4, duration: 5 s}")
    assert sim.load(tmp_path / "my file (2).yaml").name == "my-file-2-"


def test_run_works_without_a_scenario_file() -> None:
    run = sim.run(**SMALL, gossip={"fanout": 2}, quiet=True)
    assert (run.nodes, run.coverage_final, run.summary["virtual_seconds"]) == (8, 1.0, 6.0)
    assert "coverage_final" in dir(run)
    assert "8 nodes gossiped for 6 s" in repr(run)
    assert ">Accuracy</th>" in run._repr_html_()
    with pytest.raises(AttributeError, match="no measure 'lags'"):
        run.lags  # noqa: B018


def test_keyword_settings_override_the_file(small: Path) -> None:
    assert sim.load(small).nodes == 8
    assert sim.load(small, gossip={"fanout": 3}).gossip.fanout == 3
    assert sim.load(small, topology={"kind": "ring"}, nodes=np.int64(9)).nodes == 9
    with pytest.raises(ScenarioError, match=r"gossip\.fanot.*did you mean 'fanout'"):
        sim.load(small, gossip={"fanot": 3})


def test_errors_name_the_setting() -> None:
    with pytest.raises(ScenarioError, match=r"^settings: network\.latncy: unknown key"):
        sim.load(**SMALL, network={"latncy": 1})


def test_table_uses_the_installed_data_frame_library(monkeypatch: pytest.MonkeyPatch) -> None:
    run = sim.run(**SMALL, quiet=True)
    assert run.table("sample")["t"][-1] == 6
    with pytest.raises(StoreError, match=r"there is no table 'samples'; expected one of .*sample,"):
        run.table("samples")

    class Frames:
        @staticmethod
        def DataFrame(columns: dict[str, object]) -> list[str]:  # noqa: N802
            return [*columns]

    def installed(library: str) -> type[Frames]:
        if library != "polars":
            raise ImportError
        return Frames

    monkeypatch.setattr(files, "import_module", installed)
    assert files.to_data_frame({"a": [1]}) == ["a"]


def test_figure_renders_as_svg_and_saves_to_files(tmp_path: Path) -> None:
    run = bare.run(**SMALL, quiet=True)
    figure = run.plot("lag")
    assert figure._repr_svg_().startswith("<svg")
    figure.save(tmp_path / "lag.svg")
    figure.save(tmp_path / "lag.png")
    assert (tmp_path / "lag.png").read_bytes().startswith(b"\x89PNG")
    with pytest.raises(SettingError, match=r"there is no plot 'lags'; expected one of .*lag"):
        run.plot("lags")


def test_replay_renders_in_a_notebook_and_saves_as_html(tmp_path: Path) -> None:
    replay = sim.run(**SMALL, quiet=True).play()
    replay.save(tmp_path / "run.html")
    assert (tmp_path / "run.html").read_text("utf-8").startswith("<!DOCTYPE html>")
    assert replay._repr_html_().startswith('<iframe srcdoc="&lt;!DOCTYPE html&gt;')


def test_sweep_table_has_a_row_per_point_and_measure() -> None:
    results = bare.sweep(grid={"gossip.fanout": [1, 2]}, seeds=2, quiet=True, **SMALL)
    sent = [
        each
        for measure, each in zip(results.table["measure"], results.table["median"], strict=True)
        if measure == "bytes per node"
    ]
    assert len(sent) == 2
    assert results.plot("gossip.fanout", "bytes per node")._repr_svg_().startswith("<svg")


def test_sweep_raises_if_all_runs_fail(monkeypatch: pytest.MonkeyPatch) -> None:
    fail_runs(monkeypatch, ZeroDivisionError("no"))
    with pytest.raises(
        PriomonError,
        match=r"(?s)2 of 2 runs failed.*gossip.fanout=1, seed 1: crashed in .*ZeroDivisionError",
    ):
        sim.sweep(grid={"gossip.fanout": [1, 2]}, seeds=1, quiet=True, **SMALL)


def test_sweep_reports_failed_runs_on_stderr(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    fail_runs(monkeypatch, ZeroDivisionError("no"), fanouts=[2])
    results = sim.sweep(grid={"gossip.fanout": [1, 2]}, seeds=1, quiet=True, **SMALL)
    assert {*results.table["gossip.fanout"]} == {1}
    assert "1 of 2 runs failed:\n  gossip.fanout=2, seed 1: crashed in" in capsys.readouterr().err


@pytest.mark.verify
def test_parallel_sweep_without_a_main_guard_gets_advice(tmp_path: Path) -> None:
    script = tmp_path / "script.py"
    script.write_text("""import priomon_sim as sim
sim.sweep(grid={"gossip.fanout": [1]}, seeds=1, jobs=2, quiet=True, nodes=8, duration="6 s")
""")
    process = subprocess.run(
        [sys.executable, script], capture_output=True, text=True, timeout=WAIT_SECONDS
    )
    assert process.returncode == 1
    assert """it must do so under `if __name__ == "__main__":`""" in process.stderr.splitlines()[-1]


@pytest.mark.verify
def test_custom_protocol_works_without_a_source_file() -> None:
    """A class in a program from standard input has no file, like one in a notebook."""
    process = subprocess.run(
        [sys.executable], input=PROTOCOL, capture_output=True, text=True, timeout=WAIT_SECONDS
    )
    assert process.returncode == 0, process.stderr
    figures, sentences = process.stdout.splitlines()
    strategy, coverage, rounds = figures.split()
    assert (strategy, coverage) == ("__main__:PushPull", "1.0")
    assert 2 <= float(rounds) <= 9
    assert "with the PushPull strategy" in sentences


def test_class_defined_inside_a_function_is_rejected() -> None:
    class Mine:
        pass

    with pytest.raises(SettingError, match="expected a class at the top"):
        sim.load(**SMALL, gossip={"strategy": Mine})


class PushPull(sim.Protocol):
    """The protocol from the example notebook."""

    def begin(self, peers: Sequence[Peer]) -> None:
        for peer in peers:
            self.ask(peer)

    def asked(self, peer: Peer, known: Digest) -> None:
        self.tell(peer, known)
        self.fetch(peer, known)


@pytest.mark.verify
@pytest.mark.parametrize("limit", ["1200 B", "300 B"])
def test_custom_protocol_converges_with_small_datagrams_and_packet_loss(limit: str) -> None:
    run = sim.run(
        nodes=80,
        duration="40 s",
        network={"loss": "20%"},
        gossip={"strategy": PushPull, "datagram_limit": limit},
        detection={"detector": "swim"},
        quiet=True,
    )
    assert run.coverage_final == 1
    assert run.lag_seconds["p99"] < 15
    assert run.detection["false_deaths"]["healthy"] == 0


def test_runs_and_sweeps_can_be_saved_resumed_and_reopened(tmp_path: Path) -> None:
    run = bare.run(folder=tmp_path / "kept", quiet=True, **SMALL)
    again = sim.reopen(tmp_path / "kept/notebook.db")
    assert isinstance(again, api.Run)
    assert again.summary == run.summary
    arguments: dict[str, Any] = {
        "grid": {"gossip.fanout": [1, 2]},
        "seeds": 2,
        "folder": tmp_path,
        "quiet": True,
        **SMALL,
    }
    first = bare.sweep(**arguments)
    database = tmp_path / "notebook-sweep.db"
    with Store(database, readonly=True) as store:
        seconds = store.query("SELECT wall_seconds FROM point")
    bare.sweep(**arguments)
    with Store(database, readonly=True) as store:
        assert store.query("SELECT wall_seconds FROM point") == seconds  # nothing was run again
    opened = sim.reopen(database)
    assert isinstance(opened, api.Sweep)
    assert len(opened.runs["seed"]) == len(first.runs["seed"]) == 4


def test_overrides_apply_to_a_loaded_scenario_just_as_to_a_scenario_file():
    written = {
        "nodes": 6,
        "duration": "3 s",
        "network": {"links": [{"from": "node0", "to": "*", "loss": "50%"}]},
    }
    changes = {"seed": 5, "nodes": 12, "filter": "none", "network": {"latency": "30 ms"}}
    loaded = bare.load(**written)
    assert sim.load(loaded, **changes) == bare.load(
        **written | changes | {"network": written["network"] | changes["network"]}
    )
    run = sim.run(loaded, **changes, quiet=True)
    assert (run.seed, run.nodes, loaded.seed, loaded.nodes) == (5, 12, 1, 6)
    assert sim.load(loaded.model_copy(update={"seed": 9}), nodes=7).seed == 9
    assert (
        len(sim.sweep(loaded, grid={"gossip.fanout": [1, 2]}, seeds=1, quiet=True).runs["seed"])
        == 2
    )


def test_run_database_holds_only_that_run_and_its_views_include_node_names(tmp_path):
    settings = {
        "nodes": 5,
        "duration": "15 s",
        "topology": {"kind": "ring"},
        "detection": {"detector": "swim"},
        "quiet": True,
    }
    bare.run(**settings, folder=tmp_path)
    run = bare.run(
        **settings, folder=tmp_path, faults=[{"kind": "crash", "at": "3 s", "nodes": "node2"}]
    )
    assert isinstance(run.db, sqlite_utils.Database)
    (row,) = run.db["runs"].rows
    assert (row["run"], row["lag_p99_seconds"]) == (2, pytest.approx(run.lag_seconds["p99"]))
    assert [(row["name"], row["kind"]) for row in run.db["failures"].rows] == [("node2", "crash")]
    totals = list(run.db["node_totals"].rows)
    assert [row["edges"] for row in totals] == [2] * 5
    assert sum(row["bytes_sent"] for row in totals) == list(run.table("sample")["bytes_sent"])[-1]
    assert run.db["updates"].count == run.db["update_spread"].count > 0
    assert len(run.table("node_timeline")["name"]) == run.db["node_sample"].count
    run.db["sample"].delete_where()
    assert sim.reopen(tmp_path / "notebook.db").db["sample"].count > 0


def test_figure_saved_without_an_extension_is_written_as_svg_and_png(tmp_path):
    sim.run(nodes=3, duration="2 s", quiet=True).plot("lag").save(tmp_path / "lag")
    assert sorted(path.name for path in tmp_path.iterdir()) == ["lag.png", "lag.svg"]


def test_query_outlives_its_run():
    rows = sim.run(nodes=3, duration="2 s", quiet=True).db.query("SELECT name FROM node")
    gc.collect(0)
    assert len(list(rows)) == 3


@pytest.mark.parametrize("value", ["tree", 3])
def test_grid_asks_for_a_list_instead_of_a_single_value(value):
    with pytest.raises(PriomonError, match=rf"expected a list such as \[{value!r}\]"):
        sim.sweep(grid={"gossip.strategy": value}, **SMALL)


@pytest.mark.parametrize("has_folder", [False, True])
def test_interrupt_names_partial_results_only_if_they_are_kept(tmp_path, has_folder):
    def press_ctrl_c(env, cluster):
        yield env.timeout(1)
        raise KeyboardInterrupt

    folder = tmp_path if has_folder else None
    with pytest.raises(PriomonError, match="interrupted at 1 s of 3 s") as caught:
        sim.run(nodes=2, duration="3 s", processes=[press_ctrl_c], folder=folder, quiet=True)
    assert ("partial results" in str(caught.value)) == has_folder


def test_reopen_finds_an_earlier_run(tmp_path):
    for seed in (4, 5):
        sim.run(nodes=3, duration=3, seed=seed, folder=tmp_path, quiet=True)
    assert [sim.reopen(tmp_path / "notebook.db", run=run).seed for run in (1, None)] == [4, 5]

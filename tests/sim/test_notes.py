"""Every way of running a scenario shows its notes."""

import re
from pathlib import Path

import pytest
import yaml
from click.testing import CliRunner

import priomon_sim as sim
from priomon_sim.cli.main import main

FAULT = {"kind": "degrade", "at": 0, "nodes": "all", "conditions": {"loss": "10%"}}
SETTINGS = {"nodes": 3, "duration": "3 s", "network": {"latency": "200 ms"}, "faults": [FAULT]}
NOTE = "faults[0] keeps the latency"


class Flood(sim.Protocol):
    has_replica = False

    def begin(self, peers):
        for _ in range(10):
            self.send(peers[0], None, 1000)

    def received(self, peer, message):
        pass


@pytest.mark.parametrize(
    "command",
    [
        "check old.yaml",
        "play old.yaml",
        "why old.yaml node1 --by node2",
        pytest.param("sweep old.yaml --on serial", marks=pytest.mark.verify),
        pytest.param(
            "tune old.yaml --goal lag_p99<=9s --trials 1 --on serial", marks=pytest.mark.verify
        ),
    ],
)
def test_commands_print_the_notes(command, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    more = {
        "workload": {"kind": "synthetic"},
        "detection": {"detector": "swim"},
        "sweep": {"seeds": 1, "grid": {"nodes": [3, 4]}},
    }
    Path("old.yaml").write_text(yaml.safe_dump(SETTINGS | more))
    assert CliRunner().invoke(main, command).output.count(NOTE) == 1
    if command.startswith("sweep"):
        assert NOTE in Path("results/old/sweep.html").read_text("utf-8")


def test_python_prints_the_keys_that_restore_the_older_meaning(capsys):
    sim.run(**SETTINGS)
    keys = yaml.safe_load(re.search(r"add (\{.*\})", capsys.readouterr().err)[1])
    assert keys == {"latency": "1 ms"}
    sim.run(**SETTINGS | {"faults": [FAULT | {"conditions": FAULT["conditions"] | keys}]})
    assert NOTE not in capsys.readouterr().err


def test_sweep_keeps_the_notes_of_its_points(capsys, tmp_path):
    sim.sweep(**SETTINGS, grid={"network.latency": ["1 ms", "9 ms"]}, seeds=1, folder=tmp_path)
    assert f"in 1 of 2 runs, {NOTE}" in capsys.readouterr().err
    assert NOTE in repr(sim.reopen(tmp_path / "notebook-sweep.db"))


def test_sweep_counts_the_notes_beyond_its_limit(monkeypatch):
    monkeypatch.setattr("priomon_results.sweep.notes.MAX_NOTES", 0)
    text = repr(sim.sweep(**SETTINGS, grid={"nodes": [2]}, seeds=1))
    assert NOTE not in text
    assert re.search(r"the table `point` has \d more", text)


def test_sweep_keeps_a_note_that_arises_during_a_run():
    sweep = sim.sweep(
        nodes=2,
        duration="3 s",
        gossip={"strategy": Flood},
        network={"bandwidth": "1 kB/s"},
        grid={"network.queue": ["2 kB"]},
        seeds=1,
    )
    assert "full queues dropped" in repr(sweep)

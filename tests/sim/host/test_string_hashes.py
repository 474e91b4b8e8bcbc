"""A seed repeats even if a user's code iterates over a set of strings."""

from __future__ import annotations

import json
import os
import subprocess
import sys
from pathlib import Path

import pytest

from priomon_results.store import Store
from priomon_sim.host.string_hashes import DEFAULT_SEED, RANDOM, VARIABLE, explain_difference
from priomon_sim.scenario.classes import names_user_code

PROTOCOL = """
import os

import priomon_sim as sim

with open("imports.txt", "a") as log:
    print(os.environ.get("PYTHONHASHSEED"), file=log)


class Ids(sim.Protocol):
    def begin(self, peers):
        first = next(iter({f"m{number}" for number in range(500)}))
        self.send(peers[0], "hello", size=1 + int(first[1:]))

    def received(self, peer, message):
        pass
"""
SCENARIO = """
nodes: 3
duration: 3 s
detection: {detector: swim}
gossip: {strategy: "ids:Ids"}
sweep: {grid: {gossip.fanout: [1]}, seeds: 2}
"""
COMMAND = ("-m", "priomon_sim")
WHY = (*COMMAND, "why", "results/ids", "node1", "--by", "node0")


@pytest.fixture
def python(tmp_path: Path):
    """Return a function that runs Python beside the scenario, with a given hash seed or none."""
    (tmp_path / "ids.py").write_text(PROTOCOL)
    (tmp_path / "ids.yaml").write_text(SCENARIO)

    def run(*arguments: str, seed: str = "") -> subprocess.CompletedProcess[str]:
        environment = {name: value for name, value in os.environ.items() if name != VARIABLE}
        environment |= {VARIABLE: seed} if seed else {}
        command = [sys.executable, *arguments]
        return subprocess.run(
            command, cwd=tmp_path, env=environment, capture_output=True, text=True, check=False
        )

    return run


@pytest.mark.verify
def test_command_restarts_before_the_import_and_respects_a_seed(python, tmp_path: Path) -> None:
    runs = [python(*COMMAND, "ids.yaml", "--json", seed=seed) for seed in ("", "", "1")]

    first, second, other = (json.loads(each.stdout)["trace_hash"] for each in runs)
    assert first == second != other
    assert (tmp_path / "imports.txt").read_text().split() == [DEFAULT_SEED, DEFAULT_SEED, "1"]
    assert python(*WHY).returncode == 0  # with the stored run's seed
    assert "because your code may iterate over a set of strings" in python(*WHY, seed="2").stderr


@pytest.mark.verify
def test_seed_repeats_if_python_ignores_the_environment(python):  # as under pipx
    runs = [python(*flags, *COMMAND, "ids.yaml", "--json") for flags in ([], ["-E"])]
    assert len({json.loads(each.stdout)["bytes_per_node_per_second"] for each in runs}) == 1


@pytest.mark.verify
def test_script_resumes_and_repeats_the_sweep_of_a_command(python, tmp_path: Path) -> None:
    def read_traces() -> list[tuple[str]]:
        with Store(tmp_path / "results/ids/ids-sweep.db", readonly=True) as store:
            query = "SELECT json_extract(summary, '$.trace_hash') FROM point ORDER BY sweep, seed"
            return store.query(query)

    script = "import priomon_sim as sim; sim.sweep('ids.yaml', folder='results/ids', jobs=2, {})"
    python(*COMMAND, "sweep", "ids.yaml", "--on", "serial")
    first = read_traces()
    assert len(set(first)) == 2

    resumed = python("-c", script.format("resume=True"))
    assert (resumed.returncode, "note:" in resumed.stderr, read_traces()) == (0, False, first)
    assert "not reusing 2 runs" in python("-c", script.format(""), seed=DEFAULT_SEED).stderr
    assert read_traces() == first * 2


@pytest.mark.parametrize(
    ("settings", "is_named"),
    [
        ({"gossip": {"strategy": "tree"}, "filter": "none"}, False),
        ({"gossip": {"strategy": "priomon_sim.protocols:Push"}}, False),
        ({"gossip": {"strategy": "unknown"}}, False),
        ({"gossip": {"strategy": "missing:Class"}}, True),
        ({"metrics": {"cpu": {"filter": "missing:Class"}}}, True),
        ({"sweep": {"grid": {"detection.detector": ["swim", "missing:Class"]}}}, True),
    ],
)
def test_only_a_users_class_needs_a_restart(settings, is_named: bool) -> None:
    assert names_user_code(settings) is is_named


@pytest.mark.parametrize(
    ("before", "now", "can_differ"),
    [("1", "1", False), ("1", "2", True), (RANDOM, RANDOM, True), (None, "1", True)],
)
def test_hashes_are_blamed_unless_both_runs_had_one_seed(before, now, can_differ: bool) -> None:
    assert bool(explain_difference(before, now)) is can_differ

"""Tests of the subcommand `why`."""

from __future__ import annotations

import json
import shlex
import sqlite3
from contextlib import closing
from pathlib import Path

import pytest
from click.testing import CliRunner, Result

import priomon_sim as sim
from priomon_sim.cli.main import main

CRASH = "[{kind: crash, at: 5 s, nodes: node3}, {kind: leave, at: 5 s, nodes: node5}]"


def ask(small: Path, *arguments: str) -> Result:
    settings = ("duration=30 s", "start=known", "detection.detector=swim", f"faults={CRASH}")
    options = [part for setting in settings for part in ("--set", setting)]
    return CliRunner().invoke(main, ["why", str(small), *options, *arguments])


def test_why_command_explains_a_crashed_node(small: Path) -> None:
    result = ask(small, "node3", "--by", "node0")
    assert result.exit_code == 0, result.output
    state, evidence, protocol, _, *truth = result.stdout.splitlines()
    assert truth == [
        "That is node0's view. In fact, node3 is stopped.",
        "fault: crash of node3, since 5 s",
    ]
    assert state.startswith("node3 has been down for ")
    assert "could not reach it" in evidence
    assert protocol.startswith(
        ("protocol: dead, suspicion timed out after ", "protocol: dead, reported by ")
    )


def test_at_option_selects_the_simulation_time_to_explain(small: Path) -> None:
    states = {}
    for when in ("4 s", "29 s"):
        result = ask(small, "node3", "--by", "node0", "--at", when, "--json")
        states[when] = json.loads(result.stdout)["state"]
    assert states == {"4 s": "alive", "29 s": "dead"}
    assert json.loads(ask(small, "node5", "--by", "node0", "--json").stdout)["state"] == "left"


def test_reporter_of_a_death_has_its_name_from_the_graph(small: Path) -> None:
    names = [f"host-{letter}" for letter in "abcdefgh"]
    edges = [[names[0], name] for name in names[1:]]
    graph = f"topology={{kind: graph, role: underlay, edges: {edges}}}"
    crash = "faults=[{kind: crash, at: 5 s, nodes: host-h}]"
    options = ("--set", graph, "--set", crash, "--json")
    rules = [
        json.loads(ask(small, "host-h", "--by", by, *options).stdout)["rule"] for by in names[:-1]
    ]
    reporters = {rule.removeprefix("reported by ") for rule in rules if "reported by" in rule}
    assert reporters
    assert reporters <= set(names[:-1])


def test_seed_changes_the_explanation(small: Path) -> None:
    answers = {
        ask(small, "node3", "--by", "node0", "--seed", str(seed), "--json").stdout
        for seed in (1, 1, 2, 3)
    }
    assert len(answers) == 3


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        (
            ("node3", "--by", "node9"),
            "error: small: there is no node 'node9'; expected a name from node0 to node7",
        ),
        (
            ("nodeX", "--by", "node0"),
            "error: small: there is no node 'nodeX'; expected a name from node0 to node7",
        ),
        (
            ("node0", "--by", "node3", "--at", "10 s"),
            "error: node3 is down at 10 s; choose another node or time",
        ),
        (
            ("node3", "--by", "node0", "--at", "31 s"),
            "error: --at: found 31 s, expected at most 30 s, the duration of small",
        ),
        (
            ("node3", "--by", "node0", "--at", "soon"),
            "error: --at: found 'soon', expected a duration such as",
        ),
        (
            ("node3", "--by", "node0", "--set", "detection.detector=none"),
            ("error: small: failure detection is off; set detection.detector, for example to swim"),
        ),
        (("node3",), "Missing option '--by'"),
    ],
)
def test_why_command_exits_with_2_on_invalid_arguments(
    small: Path, arguments: tuple[str, ...], message: str
) -> None:
    result = ask(small, *arguments)
    assert result.exit_code == 2
    assert message in result.stderr


def test_false_death_is_explained_with_the_truth_and_the_faults(small: Path) -> None:
    lossy = "{kind: degrade, at: 5 s, nodes: node5, conditions: {loss: 100%}}"
    pause = "{kind: pause, at: 6 s, lasts: 20 s, nodes: node2}"
    elsewhere = "{kind: skew, at: 1 s, nodes: node7, rate: 1.01}"
    options = "--set", f"faults=[{lossy}, {pause}, {elsewhere}]", "--at", "27 s"

    lines = ask(small, "node2", "--by", "node5", *options).stdout.splitlines()

    assert lines[-4:] == [
        "That is node5's view. In fact, node2 is running.",
        "fault: degrade of node5 (loss 100%), since 5 s",
        "fault: pause of node2, from 6 s to 26 s",
        "between the two: packet loss of 100%",
    ]


@pytest.mark.parametrize(
    ("setting", "truth"),
    [
        ("network={loss: 30%, bandwidth: 64 kbit/s}", "packet loss of 30%; a line of 8 kB/s"),
        ("faults=[{kind: partition, at: 5 s, nodes: node2}]", "fault: partition of node2, since"),
        ("faults=[]", "faults: none at node2 or node0"),
    ],
)
def test_network_between_two_nodes_is_described(small: Path, setting: str, truth: str) -> None:
    assert truth in ask(small, "node2", "--by", "node0", "--set", setting).stdout


def test_sweep_gets_the_command_for_its_slowest_alarm(tmp_path: Path) -> None:
    spike = {"kind": "spike", "at": "7 s", "nodes": 1, "metric": "memory", "value": 99, "lasts": 9}
    sim.sweep(
        name="s",
        nodes=4,
        duration="12 s",
        metrics={"memory": {"alarm": 98}},
        measure={"after": "5 s"},
        faults=[spike],
        grid={"network.latency": ["10 ms", "900 ms"], "description": ["a: b"]},
        seeds=2,
        folder=tmp_path,
        jobs=1,
    )
    with closing(sqlite3.connect(tmp_path / "s-sweep.db")) as database:
        longest = "json_extract(summary, '$.truth.alarms.reaction_seconds.longest')"
        [(slowest,)] = database.execute(f"SELECT max({longest}) FROM point")

    command = CliRunner().invoke(main, ["why", str(tmp_path)]).stderr.splitlines()[-1]
    chart = ["-o", str(tmp_path / "why.svg")]
    answer = CliRunner().invoke(main, [*shlex.split(command)[3:], "--json", *chart])

    assert "network.latency=900 ms" in command
    assert json.loads(answer.stdout)["seconds"] == slowest

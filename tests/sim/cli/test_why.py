"""Tests of the subcommand `why`."""

from __future__ import annotations

import json
from pathlib import Path

import pytest
from click.testing import CliRunner, Result

from priomon_sim.cli.main import main

CRASH = "[{kind: crash, at: 5 s, nodes: node3}, {kind: leave, at: 5 s, nodes: node5}]"


def ask(small: Path, *arguments: str) -> Result:
    settings = ("duration=30 s", "start=known", "detection.detector=swim", f"faults={CRASH}")
    options = [part for setting in settings for part in ("--set", setting)]
    return CliRunner().invoke(main, ["why", str(small), *options, *arguments])


def test_why_command_explains_a_crashed_node(small: Path) -> None:
    result = ask(small, "node3", "--by", "node0")
    assert result.exit_code == 0, result.output
    state, evidence, protocol = result.stdout.splitlines()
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

"""Tests of the subcommands `check` and `fuzz`."""

from __future__ import annotations

import json
from collections.abc import Callable
from pathlib import Path

import pytest

from priomon_core.state.replica import Replica
from priomon_sim.invariants import fuzz
from tests.support.sim_cli import invoke

InPlainPython = Callable[..., tuple[int, str]]


def invoke_broken(*words: str) -> tuple[int, str]:
    """Return the exit code and output with a planted bug: nodes accept old generations."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(Replica, "_drop_obsolete", lambda self: None)
        result = invoke(*words)
        return result.exit_code, result.output


CRASH = (
    "--set",
    "duration=20 s",
    "--set",
    "faults=[{kind: crash, at: 2 s, nodes: 4, back_after: 1 s}]",
)


def test_check_passes_a_correct_run(small: Path) -> None:
    result = invoke("check", str(small), *CRASH)
    assert result.exit_code == 0
    assert f"{small}: ok: " in result.output and "s after the last fault" in result.output
    short = invoke("check", str(small), "--set", "faults=[{kind: partition, at: 1 s, nodes: 50%}]")
    assert short.exit_code == 0 and "the run ended before it converged" in short.output
    document = json.loads(invoke("check", str(small), "--json").output)
    assert document["finding"] is None and document["messages"] > 0


def test_check_reports_a_violation(small: Path, in_plain_python: InPlainPython) -> None:
    code, output = in_plain_python(invoke_broken, "check", str(small), *CRASH)
    assert code == 1
    assert f"{small}: NoResurrection at " in output
    document = json.loads(in_plain_python(invoke_broken, "check", str(small), *CRASH, "--json")[1])
    assert document["finding"]["checker"] == "NoResurrection"
    assert document["verdict"].startswith("NoResurrection at ")


def test_check_rejects_an_invalid_scenario(small: Path) -> None:
    result = invoke("check", str(small), "--set", "nodes=1")
    assert result.exit_code == 2 and "nodes" in result.output
    assert (
        invoke(
            "check", str(small), "--set", "faults=[{kind: crash, at: 1 s, nodes: nobody}]"
        ).exit_code
        == 2
    )


def test_fuzz_without_failures_writes_nothing(tmp_path: Path) -> None:
    result = invoke("fuzz", "--seeds", "6..7", "--jobs", "1", "-o", str(tmp_path / "out"))
    assert result.exit_code == 0, result.output
    assert (
        "2 seeds in " in result.output
        and "none failed" in result.output
        and "converged after the last fault: median" in result.output
    )
    assert not (tmp_path / "out").exists()
    document = json.loads(invoke("fuzz", "--seeds", "6..7", "--jobs", "1", "--json").output)
    assert (document["seeds"], document["failures"]) == (2, [])


@pytest.mark.verify
def test_fuzz_writes_scenarios_that_reproduce_failures(
    tmp_path: Path, in_plain_python: InPlainPython
) -> None:
    code, output = in_plain_python(
        invoke_broken, "fuzz", "--seeds", "6..7", "--jobs", "1", "-o", str(tmp_path)
    )
    assert code == 1
    written = sorted(tmp_path.iterdir())
    assert written and f"{len(written)} failed" in output
    for path in written:
        assert (
            f"seed {path.stem.removeprefix('seed-')}: NoResurrection at " in output
            and str(path) in output
        )
        code, output_again = in_plain_python(invoke_broken, "check", str(path))
        assert code == 1 and "NoResurrection" in output_again
    document = json.loads(
        in_plain_python(
            invoke_broken, "fuzz", "--seeds", "6..7", "--jobs", "1", "--json", "-o", str(tmp_path)
        )[1]
    )
    assert [failure["scenario"] for failure in document["failures"]] == [
        str(path) for path in written
    ]
    assert all(invoke("check", str(path)).exit_code == 0 for path in written)


def test_fuzz_exits_with_130_on_ctrl_c(monkeypatch: pytest.MonkeyPatch) -> None:
    def interrupted(data: object) -> None:
        raise KeyboardInterrupt

    monkeypatch.setattr(fuzz, "check_scenario", interrupted)
    result = invoke("fuzz", "--seeds", "1..3", "--jobs", "1")
    assert result.exit_code == 130 and "interrupted" in result.output


@pytest.mark.parametrize("seeds", ["1", "5..1", "a..b", "1..", "-1..3"])
def test_fuzz_rejects_an_invalid_seed_range(seeds: str) -> None:
    result = invoke("fuzz", "--seeds", seeds)
    assert result.exit_code == 2 and "FIRST..LAST" in result.output

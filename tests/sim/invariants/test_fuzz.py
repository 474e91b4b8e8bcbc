"""The fuzz: its scenarios are sound and repeatable, runs of them are clean, and what fails is found
again and shrunk.
"""

from __future__ import annotations

import os
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest
import yaml

from priomon_core.config import SECOND
from priomon_core.replica import Replica
from priomon_sim.invariants.check import CheckResult, Violation, check_scenario
from priomon_sim.invariants.fuzz import (
    MAX_SHRINK_RUNS,
    WARMUP_SECONDS,
    SeedResult,
    check_seed,
    fuzz,
    parse_scenario,
    random_scenario,
    recovery_seconds,
    runnable_scenario,
    shrink,
)
from priomon_sim.runner.build import build_simulation
from priomon_sim.runner.pools import WorkerDiedError
from priomon_sim.scenario.document import load
from priomon_sim.scenario.faults import Fault

SEEDS = range(1, 61)
SMALL = 12  # nodes: seconds for dozens


@pytest.fixture(scope="module")
def drawn() -> dict[int, dict[str, Any]]:
    """Scenarios by their seed, as plain values."""
    return {seed: random_scenario(seed) for seed in SEEDS}


def test_a_seed_always_gives_the_same_scenario(drawn: dict[int, dict[str, Any]]) -> None:
    assert random_scenario(7) == drawn[7]
    assert len({str(data) for data in drawn.values()}) == len(drawn)


def test_scenarios_can_be_written_and_read_again(
    drawn: dict[int, dict[str, Any]], tmp_path: Path
) -> None:
    for seed, data in drawn.items():
        path = tmp_path / f"{seed}.yaml"
        path.write_text(yaml.safe_dump(data), "utf-8")
        assert load(path).dump() == parse_scenario(data).dump()


def test_faults_of_all_kinds_are_drawn(drawn: dict[int, dict[str, Any]]) -> None:
    kinds = {
        kind.model_fields["kind"].annotation.__args__[0]
        for kind in every(Fault)
        if "kind" in kind.model_fields
    }  # type: ignore[union-attr]
    assert len(kinds) == 9
    assert {fault["kind"] for data in drawn.values() for fault in data["faults"]} == kinds
    assert {data["detection"]["detector"] for data in drawn.values()} == {
        "swim",
        "phi",
        "count",
        "none",
    }
    assert {data["gossip"]["strategy"] for data in drawn.values()} == {
        "scuttlebutt",
        "rumor",
        "tree",
        "demon",
    }


def every(kind: type[Fault]) -> list[type[Fault]]:
    return [one for child in kind.__subclasses__() for one in (child, *every(child))]


def test_calm_lasts_until_all_must_agree(drawn: dict[int, dict[str, Any]]) -> None:
    for data in drawn.values():
        scenario = parse_scenario(data)
        last = max(
            (fault.at + (getattr(fault, "lasts", None) or 0) for fault in scenario.faults),
            default=0,
        )
        assert scenario.duration / 1e9 >= last / 1e9 + recovery_seconds(scenario) - 0.01


def test_lines_carry_what_the_prototype_sends() -> None:
    """Else their queues grow for ever, and every probe fails."""
    data = random_scenario(335)
    assert data["gossip"]["strategy"] == "demon" and "bandwidth" in data["network"]
    driver = build_simulation(parse_scenario(data)).driver
    driver.clock.run_to(round(WARMUP_SECONDS * SECOND))
    assert driver.links.lost["queue"] == 0


@pytest.mark.parametrize("most", [6, pytest.param(len(SEEDS), marks=pytest.mark.verify)])
def test_seeds_are_clean(drawn: dict[int, dict[str, Any]], most: int) -> None:
    small = [seed for seed, data in drawn.items() if data["nodes"] <= SMALL]
    assert len(small) >= 24
    for outcome in fuzz(small[:most], 1):
        assert outcome.smallest is None, f"seed {outcome.seed}: {outcome.result}"
        assert outcome.result.converged_after is not None


def first_failure(seeds: list[int]) -> tuple[SeedResult, Violation | None]:
    """The first seed that fails where nodes believe whatever they hear of former lives, and what
    its shrunk scenario comes to.
    """
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(Replica, "_sift", lambda self: None)
        outcome = next(one for one in map(check_seed, seeds) if one.smallest is not None)
        return outcome, check_scenario(parse_scenario(outcome.smallest[0])).finding


def test_what_fails_is_shrunk_and_fails_still(
    drawn: dict[int, dict[str, Any]], in_plain_python: Callable[..., Any]
) -> None:
    outcome, again = in_plain_python(
        first_failure, [seed for seed, data in drawn.items() if data["nodes"] <= SMALL]
    )
    data, (smallest, found) = drawn[outcome.seed], outcome.smallest
    assert outcome.result.finding.checker == found.checker == "NoResurrection"
    assert (len(smallest["faults"]), smallest["topology"], smallest["gossip"]) == (
        1,
        {"kind": "complete"},
        {},
    )
    assert smallest["nodes"] < data["nodes"]
    assert parse_scenario(smallest).duration < parse_scenario(data).duration
    assert again == found


@pytest.mark.parametrize(
    "found",
    [
        None,
        Violation("VersionsGrow", 3.0, "something else"),
        Violation("Converges", 20.0, "somebody is missing"),
    ],
)
def test_shrinking_ends(
    drawn: dict[int, dict[str, Any]], monkeypatch: pytest.MonkeyPatch, found: Violation | None
) -> None:
    """Nothing is smaller where all smaller scenarios are clean or fail otherwise; and where all
    fail alike there is a smallest one.
    """
    runs: list[Any] = []

    def examined(scenario: Any) -> CheckResult:
        runs.append(scenario)
        return CheckResult(found, None, 0)

    monkeypatch.setattr("priomon_sim.invariants.fuzz.check_scenario", examined)
    looked_for = Violation("Converges", 30.0, "somebody is missing")
    smallest, last = shrink(drawn[7], looked_for)
    assert 0 < len(runs) <= MAX_SHRINK_RUNS
    if found is None or found.checker != looked_for.checker:
        assert (smallest, last) == (drawn[7], looked_for)
        assert len(runs) > 10
    else:
        assert last == found
        assert (smallest["faults"], smallest["nodes"], smallest["gossip"], smallest["network"]) == (
            [],
            2,
            {},
            {},
        )
        assert smallest["topology"] == {"kind": "complete"}


@pytest.mark.parametrize(
    "change",
    [
        {"nodes": 1},
        {"faults": [{"kind": "crash", "at": "1 s", "nodes": "999"}]},
        {"duration": "1 parsec"},
    ],
)
def test_a_scenario_that_cannot_be_run_is_not_sound(
    drawn: dict[int, dict[str, Any]], change: dict[str, Any]
) -> None:
    assert runnable_scenario(drawn[7]) is not None
    assert runnable_scenario({**drawn[7], **change}) is None


def test_processes_say_the_same_as_one() -> None:
    assert sorted(fuzz([3, 6], 2), key=lambda one: one.seed) == [check_seed(3), check_seed(6)]


def test_a_process_that_dies_is_told() -> None:
    with pytest.raises(WorkerDiedError, match="fewer --jobs"):
        list(fuzz([1, 2], 2, os._exit))

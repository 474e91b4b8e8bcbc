"""Tests that the fuzzer's scenarios are valid and repeatable, and that failures are shrunk."""

from __future__ import annotations

import os
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest
import yaml

from priomon_core.config import SECOND
from priomon_core.state.replica import Replica
from priomon_sim.invariants.check import CheckResult, Violation, check_scenario, cluster_info
from priomon_sim.invariants.fuzz import (
    MAX_SHRINK_RUNS,
    WARMUP_SECONDS,
    SeedResult,
    check_seed,
    parse_scenario,
    random_scenario,
    recovery_seconds,
    runnable_scenario,
    shrink,
    wide_area_scenario,
)
from priomon_sim.runner.building.replicas import build_simulation, plan_cluster
from priomon_sim.scenario.document import load
from priomon_sim.scenario.faults import Fault
from priomon_sim.workers.pools import WorkerDiedError, compute_all

SEEDS = range(1, 61)
SMALL = 12  # nodes; such scenarios run quickly


@pytest.fixture(scope="module")
def scenarios() -> dict[int, dict[str, Any]]:
    """Return the scenario of each seed, as plain values."""
    return {seed: random_scenario(seed) for seed in SEEDS}


@pytest.mark.verify
def test_seed_always_gives_the_same_scenario(scenarios: dict[int, dict[str, Any]]) -> None:
    assert random_scenario(7) == scenarios[7]
    assert len({str(data) for data in scenarios.values()}) == len(scenarios)


@pytest.mark.verify
def test_scenarios_can_be_written_and_read_again(
    scenarios: dict[int, dict[str, Any]], tmp_path: Path
) -> None:
    for seed, data in scenarios.items():
        path = tmp_path / f"{seed}.yaml"
        path.write_text(yaml.safe_dump(data), "utf-8")
        assert load(path).dump() == parse_scenario(data).dump()


def test_all_faults_detectors_and_strategies_are_generated(
    scenarios: dict[int, dict[str, Any]],
) -> None:
    kinds = {
        kind.model_fields["kind"].annotation.__args__[0]
        for kind in subclasses(Fault)
        if "kind" in kind.model_fields
    }  # type: ignore[union-attr]
    kinds.remove("spike")  # to the protocol, it is only another workload
    assert len(kinds) == 10
    assert {fault["kind"] for data in scenarios.values() for fault in data["faults"]} == kinds
    assert {data["detection"]["detector"] for data in scenarios.values()} == {
        "swim",
        "phi",
        "count",
        "none",
    }
    assert {data["gossip"]["strategy"] for data in scenarios.values()} == {
        "scuttlebutt",
        "rumor",
        "tree",
        "demon",
    }


def subclasses(kind: type[Fault]) -> list[type[Fault]]:
    return [one for child in kind.__subclasses__() for one in (child, *subclasses(child))]


@pytest.mark.verify
def test_scenario_lasts_until_the_convergence_deadline(
    scenarios: dict[int, dict[str, Any]],
) -> None:
    for data in scenarios.values():
        scenario = parse_scenario(data)
        last = max(
            (fault.at + (getattr(fault, "lasts", None) or 0) for fault in scenario.faults),
            default=0,
        )
        assert scenario.duration / 1e9 >= last / 1e9 + recovery_seconds(scenario) - 0.01


def test_invariants_are_checked_at_least_once_per_second(
    scenarios: dict[int, dict[str, Any]],
) -> None:
    assert max(parse_scenario(data).measure.every for data in scenarios.values()) == SECOND


def test_generated_scenarios_give_the_demon_strategy_enough_bandwidth() -> None:
    """It has no congestion control, so on slower lines every probe would fail."""
    data = random_scenario(335)
    assert data["gossip"]["strategy"] == "demon" and "bandwidth" in data["network"]
    driver = build_simulation(parse_scenario(data)).driver
    driver.clock.run_to(round(WARMUP_SECONDS * SECOND))
    assert driver.links.lost["queue"] == 0


@pytest.mark.parametrize("count", [3, pytest.param(len(SEEDS), marks=pytest.mark.verify)])
@pytest.mark.essential
def test_small_generated_scenarios_violate_no_invariants(
    scenarios: dict[int, dict[str, Any]], count: int
) -> None:
    small = [seed for seed, data in scenarios.items() if data["nodes"] <= SMALL]
    assert len(small) >= 24
    for outcome in compute_all(check_seed, small[:count], 1):
        assert outcome.smallest is None, f"seed {outcome.seed}: {outcome.result}"
        assert outcome.result.converged_after is not None


def first_failure(seeds: list[int]) -> tuple[SeedResult, Violation | None]:
    """Plant a bug that accepts old generations, and fuzz until a seed fails.

    Return that seed's result, and the violation of its shrunk scenario.
    """
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(Replica, "_drop_obsolete", lambda self: None)
        outcome = next(one for one in map(check_seed, seeds) if one.smallest is not None)
        return outcome, check_scenario(parse_scenario(outcome.smallest[0])).finding


@pytest.mark.verify
def test_failing_scenario_is_shrunk_and_still_fails(
    scenarios: dict[int, dict[str, Any]], in_plain_python: Callable[..., Any]
) -> None:
    outcome, again = in_plain_python(
        first_failure, [seed for seed, data in scenarios.items() if data["nodes"] <= SMALL]
    )
    data, (smallest, found) = scenarios[outcome.seed], outcome.smallest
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
def test_shrinking_terminates_and_keeps_the_original_if_nothing_smaller_fails(
    scenarios: dict[int, dict[str, Any]], monkeypatch: pytest.MonkeyPatch, found: Violation | None
) -> None:
    """Shrinking keeps the original if no smaller scenario fails the same checker."""
    runs: list[Any] = []

    def fake_check(scenario: Any) -> CheckResult:
        runs.append(scenario)
        return CheckResult(found, None, 0)

    monkeypatch.setattr("priomon_sim.invariants.fuzz.check_scenario", fake_check)
    original = Violation("Converges", 30.0, "somebody is missing")
    smallest, last = shrink(scenarios[7], original)
    assert 0 < len(runs) <= MAX_SHRINK_RUNS
    if found is None or found.checker != original.checker:
        assert (smallest, last) == (scenarios[7], original)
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
def test_invalid_scenario_is_not_runnable(
    scenarios: dict[int, dict[str, Any]], change: dict[str, Any]
) -> None:
    assert runnable_scenario(scenarios[7]) is not None
    assert runnable_scenario({**scenarios[7], **change}) is None


@pytest.mark.verify
def test_parallel_results_equal_serial_ones() -> None:
    assert sorted(compute_all(check_seed, [3, 6], 2), key=lambda one: one.seed) == [
        check_seed(3),
        check_seed(6),
    ]


def test_dead_worker_is_reported() -> None:
    with pytest.raises(WorkerDiedError, match="fewer --jobs"):
        list(compute_all(os._exit, [1, 2], 2))


def test_slow_network_scenarios_are_checked_for_false_deaths(scenarios):
    checked = []
    for data in scenarios.values():
        if "period" not in data["gossip"]:  # only slow lines and firewalls keep the default
            simulation = build_simulation(parse_scenario(data))
            driver = simulation.driver
            checked.append(cluster_info(simulation.plan, driver.generations, driver.detection))
    assert sum(cluster.is_only_slow for cluster in checked) >= 3
    assert all(cluster.is_only_slow or cluster.is_only_firewalled for cluster in checked)


def test_wide_area_scenarios_cover_their_ranges_and_are_checked_for_false_deaths() -> None:
    site_counts, losses = set(), set()
    for seed in range(1, 31):
        data = wide_area_scenario(seed)
        scenario = parse_scenario(data)
        plan = plan_cluster(scenario)
        cluster = cluster_info(plan, None, scenario.detection.settings())
        assert cluster.is_only_slow
        site_counts.add(1 + len(data["topology"].get("remote", ())))
        losses.add(round(cluster.loss, 2))
    assert site_counts == {1, 2, 3, 4, 5}
    assert min(losses) == 0 and max(losses) == 0.2


def test_scenarios_stay_within_what_their_detector_is_meant_to_survive(scenarios) -> None:
    for scenario in map(parse_scenario, scenarios.values()):
        detection, network = scenario.detection, scenario.network
        if network.loss.kind == "bernoulli":
            hops = 8 if scenario.topology.role == "underlay" else 1
            limit = 0.2 if detection.detector in ("swim", "none") else 0.01
            assert network.loss.share * hops <= limit + 1e-9
        if network.routers:
            assert (detection.detector, scenario.topology.kind) == ("swim", "complete")
            assert scenario.gossip.strategy != "demon"
        if (
            scenario.topology.kind not in ("complete", "sites")
            and scenario.topology.role == "overlay"
        ):
            assert (scenario.gossip.fanout, scenario.faults[-1].kind) == (1, "restart")
        assert detection.probe_timeout <= scenario.gossip.period


def test_random_faults_follow_the_warmup_in_order_and_end_before_the_recovery(scenarios) -> None:
    for data in scenarios.values():
        if "period" in data["gossip"]:  # not a scenario of slow lines
            faults = parse_scenario(data).faults
            starts = [fault.at / SECOND for fault in faults]
            assert starts == sorted(starts) and min(starts, default=5) >= WARMUP_SECONDS
            for fault in faults:
                lasts = getattr(fault, "lasts", None) or getattr(fault, "back_after", None) or 0
                assert (fault.at + lasts) / SECOND <= WARMUP_SECONDS + 90


@pytest.mark.parametrize(
    ("text", "least", "most"),
    [
        ("'period'", 0.7, 0.9),  # the others test congestion control
        ("'sites'", 0.02, 0.2),
        ("'underlay'", 0.03, 0.25),
        ("'older'", 0.1, 0.4),
        ("'routers'", 0.03, 0.3),
        ("'reorder'", 0.1, 0.4),
        ("'bursts'", 0.03, 0.25),
        ("'512 kbit/s'", 0.01, 0.2),
        ("'sealed': False", 0.4, 0.7),
        ("'back_after'", 0.1, 0.5),
        ("'direction'", 0.1, 0.4),
        ("'90000 ms'", 0.01, 0.15),  # a long partition without other faults
    ],
)
def test_each_feature_occurs_in_some_scenarios_but_not_in_most(scenarios, text, least, most):
    assert least <= sum(text in str(data) for data in scenarios.values()) / len(SEEDS) <= most


def test_shrinking_halves_the_times_of_the_fault_that_matters_and_ends_the_run_early(
    scenarios, monkeypatch
) -> None:
    violation = Violation("Converges", 30.0, "somebody is missing")

    def fail_if_paused(scenario) -> CheckResult:
        pauses = [fault for fault in scenario.faults if fault.kind == "pause"]
        fails = any(fault.at >= 2 * SECOND and fault.lasts >= SECOND for fault in pauses)
        return CheckResult(violation if fails and scenario.nodes >= 3 else None, None, 0)

    monkeypatch.setattr("priomon_sim.invariants.fuzz.check_scenario", fail_if_paused)
    pause = {"kind": "pause", "at": "8 s", "lasts": "4 s", "nodes": "1"}
    others = [{"kind": "skew", "at": "1 s", "nodes": "1", "rate": 1.2}] * 2
    data = {"nodes": 8, "duration": "99 s", "faults": [*others, pause, *others]}
    data |= {"topology": {"kind": "ring"}, "gossip": {}, "workload": {"kind": "synthetic"}}
    data |= {"network": {"loss": "1%"}, "detection": {"detector": "swim", "suspicion": 5}}
    assert shrink(data, violation)[0] == data | {
        "nodes": 3,
        "duration": "31 s",
        "faults": [pause | {"at": "2000 ms", "lasts": "1000 ms"}],
        "topology": {"kind": "complete"},
        "network": {},
        "detection": {"detector": "swim"},
    }

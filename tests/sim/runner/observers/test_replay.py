"""A replay records what happened in a run, without affecting it."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path

import numpy as np
import pytest

from priomon_results.recording import UNKNOWN
from priomon_results.store import Store
from priomon_sim.experiments.run_all import record_replay
from priomon_sim.faults.actions import (
    CutLinks,
    HealLinks,
    PauseNode,
    ResumeNode,
    StartNode,
    StopNode,
)
from priomon_sim.runner.building.replicas import build_simulation
from priomon_sim.runner.observers.replay import ReplayRecorder, replay_faults
from priomon_sim.runner.simulate import into, simulate
from priomon_sim.scenario.document import Scenario
from tests.support.recordings import unpack

Make = Callable[..., Scenario]


def ignore(now: int) -> None:
    pass


@pytest.mark.parametrize("strategy", ["tree", "rumor", "scuttlebutt"])
def test_every_recorded_delivery_comes_from_a_node_that_had_the_version(
    scenario: Make, strategy: str
) -> None:
    chosen = scenario(f"gossip.strategy={strategy}", "network.loss=10%")
    document, columns = unpack(record_replay(chosen, ignore))
    simulation = build_simulation(chosen)
    simulation.driver.clock.run_to(chosen.duration)
    start = 0
    for track in document["tracks"]:
        rows = columns["learned"][:, start : start + track["learned"]].T.tolist()
        start += track["learned"]
        versions_by_node = {track["node"]: track["published"]}
        for _, observer, source, version in rows:
            assert source != UNKNOWN
            assert versions_by_node[source] >= version
            versions_by_node[observer] = version
        final = [versions_by_node.get(node, 0) for node in range(chosen.nodes)]
        assert final == simulation.driver.versions[:, track["node"]].tolist()


def test_recording_does_not_change_the_run(scenario: Make, tmp_path: Path) -> None:
    chosen = scenario(
        "detection.detector=swim", "faults=[{kind: crash, at: 2 s, nodes: 2, back_after: 1 s}]"
    )
    with Store(tmp_path / "runs.db") as store:
        number, unrecorded = simulate(chosen, into(store))
        assert store.recording(number) is None
        again, recorded = simulate(chosen, into(store), [ReplayRecorder()])
        assert store.recording(again) is not None
    changing = {"wall_seconds", "events"}  # each snapshot is an event
    assert {name: value for name, value in unrecorded.items() if name not in changing} == {
        name: value for name, value in recorded.items() if name not in changing
    }


def test_restart_resets_the_recorded_versions(scenario: Make) -> None:
    restart = "faults=[{kind: crash, at: 2 s, nodes: node3, back_after: 1 s}]"
    document, columns = unpack(record_replay(scenario("start=known", restart), ignore))
    node = document["names"].index("node3")
    times, observers, _, versions = columns["learned"]
    resets = times[(observers == node) & (versions == 0)] * document["tick"]
    assert len(resets)
    assert ((resets >= 3) & (resets <= 3.5)).all()


def test_replay_records_which_nodes_consider_a_crashed_node_down(scenario: Make) -> None:
    chosen = scenario(
        "duration=20 s",
        "start=known",
        "detection.detector=swim",
        "faults=[{kind: crash, at: 2 s, nodes: node5}]",
    )
    document, columns = unpack(record_replay(chosen, ignore))
    node = document["names"].index("node5")
    assert columns["doubted"][-1].tolist() == [7 if other == node else 0 for other in range(8)]
    assert sorted(columns["verdicts"][1].tolist()) == [other for other in range(8) if other != node]


def test_replay_records_publications_with_their_quantized_values(scenario: Make) -> None:
    chosen = scenario()
    document, columns = unpack(record_replay(chosen, ignore))
    simulation = build_simulation(chosen)
    simulation.driver.clock.run_to(chosen.duration)
    log = simulation.driver.publications
    expected = np.concatenate(
        [log.levels[track["node"], 1 : track["published"] + 1] for track in document["tracks"]]
    )
    assert columns["levels"].tolist() == expected.tolist()
    assert {track["node"]: track["published"] for track in document["tracks"]} == dict(
        enumerate(log.newest)
    )


def test_replay_pairs_fault_starts_with_ends_and_merges_both_partition_directions() -> None:
    some, others = frozenset({1}), frozenset({0, 2})
    actions = [
        (1_000_000_000, CutLinks(1, some, others)),
        (1_000_000_000, CutLinks(2, others, some)),
        (2_000_000_000, PauseNode(0)),
        (3_000_000_000, StopNode(0)),
        (4_000_000_000, HealLinks(1)),
        (4_000_000_000, HealLinks(2)),
        (5_000_000_000, StartNode(0, 2)),
        (6_000_000_000, CutLinks(3, others, some)),
        (7_000_000_000, PauseNode(2, "starve")),
        (9_000_000_000, ResumeNode(2)),
    ]
    assert replay_faults(actions, 8_000_000_000, 3) == [
        {"kind": "partition", "from": 1.0, "until": 4.0, "nodes": [1], "apart": True},
        {"kind": "pause", "from": 2.0, "until": 3.0, "nodes": [0]},
        {"kind": "crash", "from": 3.0, "until": 5.0, "nodes": [0]},
        {"kind": "partition", "from": 6.0, "until": None, "nodes": [1], "apart": False},
        {"kind": "starve", "from": 7.0, "until": None, "nodes": [2]},
    ]

"""Faults in the driver: crashes, restarts, pauses and link changes."""

from __future__ import annotations

from collections.abc import Callable

import pytest

from priomon_core.events import Died, Left, Restarted, Suspected
from priomon_sim.engine.driver import Driver
from priomon_sim.engine.lifecycle import SOCKET_BUFFER_BYTES, Backlog
from priomon_sim.network.identities import node_identities
from priomon_sim.runner.building.replicas import build_simulation
from priomon_sim.runner.probing import replicas as probes
from priomon_sim.scenario.document import Scenario

MakeScenario = Callable[..., Scenario]
SECOND = 1_000_000_000
ALL = {*range(8)}
NAMES = [identity.name for identity in node_identities(8)]
VICTIM, OTHER = NAMES.index("node3"), NAMES.index("node4")


@pytest.fixture
def run(scenario: MakeScenario) -> Callable[..., Driver]:
    """Return a function that builds a warm-started cluster of 8 nodes with faults in YAML."""

    def make(*faults: str, **changes: str) -> Driver:
        settings = {
            "duration": "60 s",
            "start": "known",
            "detection.detector": "swim",
            "faults": f"[{', '.join(faults)}]",
        } | changes
        return build_simulation(
            scenario(*(f"{path}={value}" for path, value in settings.items()))
        ).driver

    return make


def advance(driver: Driver, second: float) -> Driver:
    driver.clock.run_to(round(second * SECOND))
    return driver


def test_crashed_node_stops_sending_and_receiving(run: Callable[..., Driver]) -> None:
    driver = advance(run("{kind: crash, at: 5 s, nodes: node3}"), 5)
    sent, row = driver.traffic.bytes_sent[VICTIM], driver.versions[VICTIM].copy()
    advance(driver, 30)
    assert driver.traffic.bytes_sent[VICTIM] == sent
    assert (driver.versions[VICTIM] == row).all()
    assert driver.traffic.bytes_received[VICTIM] > 0  # traffic to it still crosses the network
    assert driver.awake_mask().tolist() == [node != VICTIM for node in range(8)]
    assert {type(event) for _, _, event in driver.take_membership_events()} == {Suspected, Died}


def test_graceful_leave_is_seen_by_all_other_nodes(run: Callable[..., Driver]) -> None:
    driver = advance(run("{kind: leave, at: 5 s, nodes: node3}"), 15)
    left = [slot for _, slot, event in driver.take_membership_events() if isinstance(event, Left)]
    assert sorted(left) == sorted(ALL - {VICTIM})


def test_restarted_node_is_a_new_generation_with_an_empty_replica(
    run: Callable[..., Driver],
) -> None:
    driver = advance(run("{kind: crash, at: 5 s, nodes: node3, back_after: 4 s}"), 8.999)
    first, second = driver.generations.slots[VICTIM]
    assert (driver.slots[VICTIM], driver.samples[VICTIM]) == (first, 5)
    advance(driver, 9)
    assert driver.slots[VICTIM] == second
    assert [slot for slot, version in enumerate(driver.versions[second]) if version] == [second]
    assert driver.samples[VICTIM] == 6  # the node has just sampled
    advance(driver, 30)
    for node in ALL:
        row = driver.versions[driver.slots[node]]
        assert row[driver.slots].all()
        assert not row[first]
    assert {type(event) for _, _, event in driver.take_membership_events()} >= {Restarted}


def test_timers_set_before_a_restart_do_not_fire_after_it(
    run: Callable[..., Driver],
) -> None:
    fault = "{kind: crash, at: 5500 ms, nodes: node3, back_after: 100 ms}"
    driver = run(fault, **{"detection.detector": "none", "gossip.strategy": "scuttlebutt"})
    advance(driver, 20)
    datagrams = driver.traffic.datagrams_sent[VICTIM]
    samples = driver.samples[VICTIM]
    advance(driver, 30)
    assert driver.samples[VICTIM] - samples == 10  # one per second, not one per generation
    sent = driver.traffic.datagrams_sent
    assert sent[VICTIM] - datagrams == pytest.approx(sent[OTHER] / 3, rel=0.6)


def test_resumed_node_handles_buffered_datagrams_and_samples_once(
    run: Callable[..., Driver],
) -> None:
    driver = advance(run("{kind: pause, at: 5 s, lasts: 10 s, nodes: node3}"), 14.999)
    sent, row, samples = (
        driver.traffic.bytes_sent[VICTIM],
        driver.versions[VICTIM].copy(),
        driver.samples[VICTIM],
    )
    assert samples == 5
    assert not driver.awake_mask()[VICTIM]
    advance(driver, 15)
    assert driver.awake_mask().all()
    assert driver.traffic.bytes_sent[VICTIM] > sent  # it answers
    advance(driver, 15.1)
    assert driver.versions[VICTIM].sum() > row.sum()
    assert driver.samples[VICTIM] == 6  # the overdue timer fires only once
    advance(driver, 25.5)  # samples move by up to half a period, to the node's turn in the tree
    assert driver.samples[VICTIM] == 16


def test_paused_node_drops_messages_that_overflow_its_socket_buffer() -> None:
    waiting = Backlog()
    for _ in range(500):
        waiting.add(0, "hello", 1_000, is_stream=False)
    assert len(waiting.messages) == SOCKET_BUFFER_BYTES // 1_000


def test_node_that_crashes_while_paused_stays_down(run: Callable[..., Driver]) -> None:
    pause = "{kind: pause, at: 5 s, lasts: 10 s, nodes: node3}"
    crash = "{kind: crash, at: 8 s, nodes: node3, back_after: 20 s}"
    driver = advance(run(pause, crash), 20)
    assert (driver.running[VICTIM], driver.awake_mask()[VICTIM]) == (False, False)
    advance(driver, 30)
    assert (driver.running[VICTIM], driver.awake_mask()[VICTIM]) == (True, True)


def test_one_way_partition_blocks_incoming_traffic_until_it_heals(
    run: Callable[..., Driver],
) -> None:
    cut = "{kind: partition, at: 5 s, lasts: 20 s, nodes: node3, direction: in}"
    driver = advance(run(cut, **{"detection.detector": "none"}), 5.01)
    received, sent = driver.traffic.bytes_received[VICTIM], driver.traffic.bytes_sent[VICTIM]
    advance(driver, 25)
    assert driver.traffic.bytes_received[VICTIM] == received
    assert driver.traffic.bytes_sent[VICTIM] > sent
    advance(driver, 30)
    assert driver.traffic.bytes_received[VICTIM] > received


def test_degraded_links_are_restored_afterwards(run: Callable[..., Driver]) -> None:
    lossy = "{kind: degrade, at: 5 s, lasts: 20 s, nodes: node3, conditions: {loss: 100%}}"
    driver = advance(run(lossy, **{"detection.detector": "none"}), 5.01)
    received = driver.traffic.bytes_received[VICTIM]
    advance(driver, 25)
    assert driver.traffic.bytes_received[VICTIM] == received
    assert driver.links.lost["loss"] > 20
    lost = driver.links.lost["loss"]
    advance(driver, 30)
    assert driver.traffic.bytes_received[VICTIM] > received
    assert driver.links.lost["loss"] == lost


def test_counters_include_activity_from_before_a_restart(run: Callable[..., Driver]) -> None:
    driver = run(
        "{kind: churn, steady: false, at: 1 s, per_minute: 40, down: 2 s}", duration="40 s"
    )
    before = driver.sample_counts()
    delivered = driver.updates_delivered()
    down = 0  # node-seconds
    for second in range(1, 41):
        counts = advance(driver, second).sample_counts()
        assert (counts >= before).all()
        assert driver.updates_delivered() >= delivered
        before = counts
        delivered = driver.updates_delivered()
        down += driver.running.count(False)
    stops = sum(len(slots) - 1 for slots in driver.generations.slots)
    assert stops > 7
    # Each sample counts in every metric.
    assert (before.sum(axis=2) == before.sum(axis=2)[:, :1]).all()
    taken = before.sum(axis=(1, 2)) // before.shape[1]
    assert taken.sum() == pytest.approx(8 * 41 - down, abs=stops)


def test_membership_events_of_stopped_generations_are_returned_once(
    run: Callable[..., Driver],
) -> None:
    faults = (
        "{kind: crash, at: 5 s, nodes: node3}",
        "{kind: crash, at: 30 s, nodes: node4, back_after: 2 s}",
    )
    driver = advance(run(*faults), 40)
    events = driver.take_membership_events()
    first = driver.generations.slots[OTHER][0]
    assert {type(event) for _, slot, event in events if slot == first} >= {Died}
    assert driver.take_membership_events() == []


def test_no_membership_events_without_a_detector(run: Callable[..., Driver]) -> None:
    driver = advance(
        run("{kind: crash, at: 5 s, nodes: node3}", **{"detection.detector": "none"}), 30
    )
    assert driver.take_membership_events() == []
    assert probes.live_counts(driver) is None


def test_each_node_counts_fewer_live_peers_after_crashes(run: Callable[..., Driver]) -> None:
    driver = advance(run("{kind: crash, at: 5 s, nodes: '2 of node4, node5, node6'}"), 4)
    counts_alive = probes.live_counts(driver)
    assert counts_alive is not None and counts_alive.tolist() == [8] * 8
    advance(driver, 30)
    counts_alive = probes.live_counts(driver)
    assert counts_alive is not None and set(counts_alive[driver.awake_mask()].tolist()) == {6}


def test_run_with_faults_is_deterministic_for_a_seed(run: Callable[..., Driver]) -> None:
    faults = (
        "{kind: churn, steady: false, at: 1 s, per_minute: 30, down: 3 s}",
        "{kind: starve, at: 5 s, nodes: 2, blocked: 2 s, running: 1 s}",
    )
    hashes = [advance(run(*faults, seed=seed), 40).traffic.trace_hash() for seed in ("1", "1", "2")]
    assert hashes[0] == hashes[1] != hashes[2]

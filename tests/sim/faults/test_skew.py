"""Clock skew: a node's clock runs at its own rate and never goes backwards."""

from __future__ import annotations

from collections.abc import Callable

import numpy as np
import pytest
from hypothesis import given
from hypothesis import strategies as st

from priomon_sim.engine.driver import Driver
from priomon_sim.faults.skew import SkewedClock
from priomon_sim.runner.building.replicas import build_simulation
from priomon_sim.scenario.document import Scenario

SECOND = 1_000_000_000
RATES = st.floats(0.5, 2, exclude_min=True, exclude_max=True)
TIMES = st.integers(0, 10_000 * SECOND)


@given(RATES, TIMES, TIMES, TIMES)
def test_skewed_clock_converts_local_time_to_the_earliest_matching_global_time(
    rate: float, since: int, local: int, ahead: int
) -> None:
    clock = SkewedClock(rate, since, local)
    moment = clock.to_global(local + ahead)
    # Floats of this size are exact to a nanosecond.
    assert clock.to_local(moment) >= local + ahead > clock.to_local(moment - 1) - 2


@given(RATES, RATES, TIMES, st.integers(0, 3600 * SECOND), st.integers(0, 3600 * SECOND))
def test_skewed_clock_does_not_jump_when_its_rate_changes(
    first: float, second: float, since: int, length: int, later: int
) -> None:
    clock = SkewedClock(first, since, since)
    changed = SkewedClock(second, since + length, clock.to_local(since + length))
    assert changed.to_local(since + length) == clock.to_local(since + length)
    assert changed.to_local(since + length + later) >= clock.to_local(since + length)


@pytest.fixture
def driver(scenario: Callable[..., Scenario]) -> Driver:
    return build_simulation(
        scenario("gossip.strategy=scuttlebutt", "detection.detector=swim", "start=known")
    ).driver


def test_node_with_a_fast_clock_samples_more_often(driver: Driver) -> None:
    driver.clock.run_to(SECOND)
    before = list(driver.samples)
    driver.set_clock_rate(3, 1.5)
    driver.clock.run_to(61 * SECOND)
    assert driver.samples[3] - before[3] == pytest.approx(90, abs=1)
    assert driver.samples[2] - before[2] == pytest.approx(60, abs=1)
    assert driver.clocks.to_local(3, driver.now) == 91 * SECOND
    assert driver.clocks.to_local(2, driver.now) == 61 * SECOND


def test_skew_does_not_affect_the_age_of_updates(driver: Driver) -> None:
    driver.set_clock_rate(3, 0.6)
    driver.clock.run_to(30 * SECOND)
    log = driver.publications
    newest = int(log.newest[2])
    local = driver.clocks.to_local(3, driver.now)
    assert log.age(2, newest, local) == driver.now - max(log.sampled(2, newest))
    assert log.time(local) == driver.now


def test_second_skew_replaces_the_first_without_a_jump(driver: Driver) -> None:
    driver.clock.run_to(SECOND)
    driver.set_clock_rate(3, 1.5)
    driver.clock.run_to(41 * SECOND)
    before = driver.samples[3]
    driver.set_clock_rate(3, 0.75)
    driver.clock.run_to(81 * SECOND)
    assert driver.samples[3] - before == pytest.approx(30, abs=1)
    assert driver.clocks.to_local(3, driver.now) == (1 + 60 + 30) * SECOND


def test_skew_applies_after_a_restart_and_a_pause(
    scenario: Callable[..., Scenario],
) -> None:
    faults = (
        "[{kind: skew, at: 1 s, nodes: node3, rate: 1.5}, {kind: crash, at: 2 s, nodes: node3, "
        "back_after: 1 s}]"
    )
    driver = build_simulation(
        scenario(
            "gossip.strategy=scuttlebutt",
            "duration=100 s",
            "detection.detector=swim",
            f"faults={faults}",
        )
    ).driver
    driver.clock.run_to(10 * SECOND)
    before = driver.samples[3]
    driver.pause(3)
    driver.set_clock_rate(3, 1.8)
    driver.clock.run_to(20 * SECOND)
    assert driver.samples[3] == before
    driver.resume(3)
    driver.clock.run_to(70 * SECOND)
    assert driver.samples[3] - before == pytest.approx(90, abs=2)


def test_membership_events_of_skewed_nodes_use_simulation_time(
    scenario: Callable[..., Scenario],
) -> None:
    faults = "[{kind: skew, at: 1 s, nodes: all, rate: 1.5}, {kind: crash, at: 20 s, nodes: node3}]"
    driver = build_simulation(
        scenario("duration=60 s", "detection.detector=swim", "start=known", f"faults={faults}")
    ).driver
    events = []
    for second in range(1, 61):
        driver.clock.run_to(second * SECOND)
        events += [(at, second * SECOND) for at, _, _ in driver.take_membership_events()]
    assert events
    event_times, poll_times = np.array(events).T
    assert ((poll_times - SECOND <= event_times) & (event_times <= poll_times)).all()

"""The simulation clock: event order, the inclusive horizon, and SimPy processes."""

from __future__ import annotations

from collections.abc import Generator
from typing import Any

import pytest
import simpy
from hypothesis import given
from hypothesis import strategies as st

from priomon_sim.engine.clock import Call, Clock


def test_run_to_fires_events_up_to_and_including_the_horizon() -> None:
    clock = Clock()
    seen: list[int] = []
    for time in (30, 10, 20, 21):
        clock.call_at(time, lambda _: seen.append(clock._now))
    clock.run_to(20)
    assert (seen, clock.now, clock.events) == ([10, 20], 20, 2)
    clock.run_to(40)
    assert (seen, clock.now) == ([10, 20, 21, 30], 40)


def test_simultaneous_events_fire_in_scheduling_order() -> None:
    clock = Clock()
    seen: list[str] = []
    for name in "abc":
        clock.call_at(5, lambda _, name=name: seen.append(name))
    clock.run_to(5)
    assert seen == ["a", "b", "c"]


def test_callback_can_reschedule_its_own_event() -> None:
    clock = Clock()
    seen: list[int] = []

    def tick(event: Any) -> None:
        seen.append(clock._now)
        clock.put(event, clock._now + 10)

    clock.call_at(3, tick)
    clock.run_to(35)
    assert seen == [3, 13, 23, 33]


def test_simpy_timeouts_interleave_with_queued_events() -> None:
    clock = Clock()
    seen: list[tuple[str, int]] = []

    def process() -> Generator[simpy.Event, Any, None]:
        while True:
            yield clock.timeout(4)
            seen.append(("process", clock._now))

    clock.process(process())
    clock.call_at(5, lambda _: seen.append(("timer", clock._now)))
    clock.run_to(9)
    assert seen == [("process", 4), ("timer", 5), ("process", 8)]


def test_error_in_a_process_stops_the_clock_at_that_time() -> None:
    clock = Clock()

    def process() -> Generator[simpy.Event, Any, None]:
        yield clock.timeout(4)
        raise ValueError("process failed")

    clock.process(process())
    with pytest.raises(ValueError, match="process failed"):
        clock.run_to(9)
    assert clock._now == 4


@given(st.lists(st.tuples(st.integers(0, 12), st.booleans()), max_size=40), st.integers(0, 12))
def test_appended_events_fire_in_the_same_order_as_others(events, horizon) -> None:
    clock = Clock()
    fired: list[Call] = []
    calls = [Call(fired.append) for _ in events]
    for call, (at, is_appended) in zip(calls, events, strict=True):
        (clock.event_queue.append if is_appended else clock.put)(call, at)
    expected = sorted(calls, key=lambda call: call.at)
    due = [call for call in expected if call.at <= horizon]
    assert sorted(clock.event_queue.due_by(horizon), key=expected.index) == due
    clock.run_to(horizon)
    assert fired == due
    for count, call in enumerate(expected[len(due) :], len(due) + 1):
        assert clock.peek() == call.at
        clock.step()
        assert fired == expected[:count]

"""Tests the detection of the warm-up with synthetic traffic series."""

from __future__ import annotations

from typing import Any

import numpy as np
import pytest

from priomon_results.measure.catalog import describe_warmup, warmup_mismatch_warning
from priomon_results.measure.caveats import MOSTLY_WARMUP, find_caveats
from priomon_results.measure.staleness import Distributions
from priomon_results.measure.warmup import (
    MAX_WARMUP_ROUNDS,
    MAX_WINDOWS,
    Traffic,
    Window,
    Windows,
    mser_truncation,
)

SECOND = 1_000_000_000


def rounds(
    start: list[float], steady: float, count: int, noise: float = 0.0, seed: int = 1
) -> np.ndarray[Any, Any]:
    """Return the traffic of `count` rounds: the values in `start`, then the `steady` level."""
    random = np.random.default_rng(seed)
    return np.append(start, np.full(count - len(start), steady)) + noise * random.standard_normal(
        count
    )


def run(
    rates: np.ndarray[Any, Any],
    probe_every: float = 0.9,
    converged=0,
    is_live=False,
    **settings: Any,
) -> Windows:
    """Return the windows of one node that sends `rates`. The lag at each probe equals its time."""
    windows = Windows(1, **settings)
    sent = np.append(0, np.cumsum(rates)).astype(int).tolist()
    for second in () if is_live else range(1, len(sent)):
        windows.record_bytes_sent(second * SECOND, sent[second])
    for number in range(1, int(len(rates) / probe_every) + 1):
        now = number * probe_every
        seen = Distributions.empty(1)
        seen.lag.add(np.array([now]), np.array([1]))
        windows.add(
            Window(round(now * SECOND), seen, Traffic([sent[int(now)]], [0], [0], 0, 0, 0, {}), 0),
            converged if converged is not None and converged <= now * SECOND else None,
        )
    return windows


@pytest.mark.parametrize("seed", range(5))
def test_warmup_ends_when_traffic_reaches_a_steady_state(seed: int) -> None:
    series = rounds([6000, 900, 400, 300, 300, 300, 300], 220, 40, noise=10, seed=seed)
    assert series[mser_truncation(series) :].mean() == pytest.approx(220, rel=0.02)
    series[8::16] += 200  # some rounds cost more than others, permanently
    assert series[mser_truncation(series) :].mean() == pytest.approx(220 + 200 / 16, rel=0.05)


def test_run_that_never_reaches_a_steady_state_is_measured_over_its_second_half() -> None:
    split = run(np.linspace(4000, 100, 40)).split()
    assert split.settled is False
    assert split.warmup is not None
    assert split.warmup.end / SECOND == pytest.approx(20, abs=1)


def test_warmup_lasts_until_convergence() -> None:
    steady = run(rounds([], 200, 60))
    assert steady.split().warmup is None
    start, after, settled = steady.split(converged=10 * SECOND)
    assert start is not None
    assert (start.end, settled) == (10_800_000_000, True)  # the first probe after that
    assert start.distributions.lag.maximum == pytest.approx(10.8)
    assert start.distributions.lag.total + after.lag.total == 66
    assert steady.split(converged=None).settled is False


def test_warmup_can_be_fixed_or_disabled() -> None:
    series = rounds([6000, 900], 220, 40)
    start, after, settled = run(series, start=5 * SECOND).split()
    assert start is not None
    assert (start.end, start.traffic.bytes_sent, settled) == (5_400_000_000, [7560], None)
    assert after.lag.total == 44 - 6
    assert run(series, start=0).split()[::2] == (None, None)


def test_very_short_run_excludes_nothing() -> None:
    start, after, settled = run(rounds([6000], 220, 7)).split()
    assert (start, settled, after.lag.total) == (None, False, 7)


def test_traffic_after_a_fault_does_not_extend_the_warmup() -> None:
    series = rounds([6000, 900, 400], 220, 60)
    series[20:] += 500  # what a fault costs
    start, _, settled = run(series, disturbed=20 * SECOND).split()
    assert start is not None
    assert 2 < start.end / SECOND < 10
    assert settled


def test_long_run_keeps_a_bounded_number_of_windows() -> None:
    windows = run(rounds([6000, 900, 400], 220, 5_000))
    assert len(windows._windows) <= MAX_WINDOWS + MAX_WARMUP_ROUNDS
    # Only the newest window keeps its empty bins in memory.
    assert all(window.distributions.lag._bins is not None for window in windows._windows[:-1])
    start, after, settled = windows.split()
    assert start is not None
    assert start.distributions.lag.total + after.lag.total == 5_555
    assert settled


def test_merged_windows_do_not_extend_the_warmup_over_an_early_fault() -> None:
    warmup = run(rounds([6000, 900, 400], 220, 1_000), disturbed=10 * SECOND).split().warmup
    assert warmup.end == 3.6 * SECOND  # the first probe after the three expensive rounds


@pytest.mark.parametrize("is_live", [False, True])
@pytest.mark.parametrize(("converged", "end"), [(0, 3), (100_100_000_000, 100.5), (None, 20)])
def test_later_load_and_merged_windows_do_not_move_the_end_of_the_warmup(converged, end, is_live):
    series = rounds([6000, 900, 400], 220, 620)
    series[250:300] += 3000
    windows = run(series, 0.5, converged, is_live)
    start, _, settled = windows.split(converged)
    assert start.end / SECOND == pytest.approx(end)
    assert start.distributions.lag.maximum == pytest.approx(start.end / SECOND)
    assert settled is (converged is not None)
    assert np.diff(windows.edges()).max() < 620 * SECOND / 15


def test_load_that_falls_for_a_long_time_is_no_warmup():
    start, _, settled = run(np.geomspace(1e6, 100, 200), 1, 5 * SECOND).split(5 * SECOND)
    assert (start.end, settled) == (25 * SECOND, True)


@pytest.mark.parametrize(
    ("seconds", "settled", "warns"), [(1640, True, True), (900.9, True, False), (1640, None, False)]
)
def test_stored_run_that_was_mostly_discarded_gets_a_warning(seconds, settled, warns):
    summary = {"start_up": {"seconds": seconds}, "settled": settled, "virtual_seconds": 1800}
    assert find_caveats(summary) == [MOSTLY_WARMUP] * warns


def test_warmup_notes_describe_what_was_excluded() -> None:
    left_out: dict[str, Any] = {"start_up": {"seconds": 10.8}, "settled": True}
    too_short: dict[str, Any] = {"start_up": None, "settled": False}
    old_release: dict[str, Any] = {}
    assert "the first 10.8 s" in describe_warmup(left_out)
    assert "too short" in describe_warmup(too_short)
    assert (
        describe_warmup(old_release) == describe_warmup({"start_up": None, "settled": None}) == ""
    )
    assert (
        warmup_mismatch_warning([left_out], [left_out])
        == warmup_mismatch_warning([old_release], [too_short])
        == ""
    )
    assert warmup_mismatch_warning([old_release], [left_out]).endswith(
        "A includes it and B excludes it."
    )


@pytest.mark.parametrize(("planned", "noted"), [(None, [16, 30]), (30, [16]), (16, [30])])
def test_warmup_ends_before_the_first_planned_or_injected_fault(planned, noted) -> None:
    windows = run(np.linspace(4000, 100, 40), disturbed=planned and planned * SECOND)
    for seconds in noted:
        windows.note_fault(seconds * SECOND)
    assert windows.split().warmup.end / SECOND == pytest.approx(8, abs=1)


def test_traffic_since_an_earlier_time_subtracts_every_counter() -> None:
    def counters(n: int) -> Traffic:
        return Traffic(
            [n], [2 * n], [3 * n], 4 * n, 5 * n, 6 * n, {"cpu": (7 * n, 8 * n)}, 9 * n, n
        )

    assert counters(5).since(counters(2)) == counters(3)

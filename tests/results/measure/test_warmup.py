"""Where the start of a run ends, told from series made by hand, and what is left out then."""

from __future__ import annotations

from typing import Any

import numpy as np
import pytest

from priomon_results.measure.catalog import describe_warmup, warmup_mismatch_warning
from priomon_results.measure.staleness import Distributions
from priomon_results.measure.warmup import MAX_WINDOWS, Traffic, Window, Windows, mser_truncation

SECOND = 1_000_000_000


def rounds(
    start: list[float], steady: float, count: int, noise: float = 0.0, seed: int = 1
) -> np.ndarray[Any, Any]:
    """The traffic of so many rounds, of which some are a start."""
    random = np.random.default_rng(seed)
    return np.append(start, np.full(count - len(start), steady)) + noise * random.standard_normal(
        count
    )


def run(rates: np.ndarray[Any, Any], probe_every: float = 0.9, **settings: Any) -> Windows:
    """A run of one node that sends so much a second, with a lag of its time at each probe."""
    it = Windows(1, **settings)
    sent = np.append(0, np.cumsum(rates)).astype(int).tolist()
    for second in range(1, len(sent)):
        it.record_bytes_sent(second * SECOND, sent[second])
    for number in range(1, int(len(rates) / probe_every) + 1):
        now = number * probe_every
        seen = Distributions.empty(1)
        seen.lag.add(np.array([now]), np.array([1]))
        it.add(
            Window(round(now * SECOND), seen, Traffic([sent[int(now)]], [0], [0], 0, 0, 0, {}), 0)
        )
    return it


@pytest.mark.parametrize("seed", range(5))
def test_the_start_ends_where_the_traffic_settles(seed: int) -> None:
    series = rounds([6000, 900, 400, 300, 300, 300, 300], 220, 40, noise=10, seed=seed)
    assert series[mser_truncation(series) :].mean() == pytest.approx(220, rel=0.02)
    series[8::16] += 200  # some rounds cost more than others for good
    assert series[mser_truncation(series) :].mean() == pytest.approx(220 + 200 / 16, rel=0.05)


def test_what_never_settles_keeps_its_second_half() -> None:
    split = run(np.linspace(4000, 100, 40)).split()
    assert split.settled is False
    assert split.warmup is not None
    assert split.warmup.end / SECOND == pytest.approx(20, abs=1)


def test_the_start_lasts_until_all_nodes_know_each_other() -> None:
    steady = run(rounds([], 200, 60))
    assert steady.split().warmup is None
    start, after, settled = steady.split(converged=10 * SECOND)
    assert start is not None
    assert (start.end, settled) == (10_800_000_000, True)  # the first probe after that
    assert start.distributions.lag.maximum == pytest.approx(10.8)
    assert start.distributions.lag.total + after.lag.total == 66
    assert steady.split(converged=None).settled is False


def test_a_start_may_be_told_or_be_none() -> None:
    series = rounds([6000, 900], 220, 40)
    start, after, settled = run(series, start=5 * SECOND).split()
    assert start is not None
    assert (start.end, start.traffic.bytes_sent, settled) == (5_400_000_000, [7560], None)
    assert after.lag.total == 44 - 6
    assert run(series, start=0).split()[::2] == (None, None)


def test_a_run_of_a_few_rounds_is_all_start() -> None:
    start, after, settled = run(rounds([6000], 220, 7)).split()
    assert (start, settled, after.lag.total) == (None, False, 7)


def test_faults_are_no_start() -> None:
    series = rounds([6000, 900, 400], 220, 60)
    series[20:] += 500  # what a fault costs
    start, _, settled = run(series, disturbed=20 * SECOND).split()
    assert start is not None
    assert 2 < start.end / SECOND < 10
    assert settled


def test_long_runs_are_remembered_in_long_stretches() -> None:
    it = run(rounds([6000, 900, 400], 220, 5_000))
    assert len(it._stretches) <= MAX_WINDOWS
    start, after, settled = it.split()
    assert start is not None
    assert start.distributions.lag.total + after.lag.total == 5_555
    assert settled


def test_readers_are_told_of_the_start() -> None:
    left_out: dict[str, Any] = {"start_up": {"seconds": 10.8}, "settled": True}
    too_short: dict[str, Any] = {"start_up": None, "settled": False}
    former: dict[str, Any] = {}
    assert "the first 10.8 s" in describe_warmup(left_out)
    assert "too short" in describe_warmup(too_short)
    assert describe_warmup(former) == describe_warmup({"start_up": None, "settled": None}) == ""
    assert (
        warmup_mismatch_warning([left_out], [left_out])
        == warmup_mismatch_warning([former], [too_short])
        == ""
    )
    assert warmup_mismatch_warning([former], [left_out]).endswith(
        ": A counts it and B leaves it out."
    )

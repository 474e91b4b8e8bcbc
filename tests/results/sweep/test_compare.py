"""Two sweeps side by side: what is noise, and what is not."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path
from random import Random

import pytest

from priomon_results.compare import CompareError
from priomon_results.store import Store
from priomon_results.sweep.compare import (
    ALL_POINTS,
    SIGNIFICANCE_LEVEL,
    Difference,
    SweepComparison,
    compare_sweeps,
    find_differences,
    is_sweep_store,
)

MakeSweep = Callable[..., Path]


def compared(first: Path, second: Path) -> SweepComparison:
    with Store(first, readonly=True) as a, Store(second, readonly=True) as b:
        return compare_sweeps(a, b)


def of_traffic(comparison: SweepComparison) -> dict[str, Difference]:
    return {one.point: one for one in comparison.differences if one.measure == "bytes per node"}


def noisy(shift: float, stream: int) -> Callable[..., float]:
    """Traffic with 5 % of noise, which rises by `shift` where the fan-out is 2."""
    random = Random(stream)
    return lambda fanout, seed: 100 * (1 + (shift if fanout == 2 else 0)) * random.gauss(1, 0.05)


AXES = {"gossip.fanout": [1, 2, 3, 4]}


def test_equal_sweeps_do_not_differ(make_sweep: MakeSweep) -> None:
    first, second = (make_sweep(AXES, noisy(0, 1), name=name) for name in "ab")
    comparison = compared(first, second)
    assert (comparison.points, comparison.runs) == (4, 12)
    assert not any(one.is_significant for one in comparison.differences)
    assert comparison.differences[0].point == ALL_POINTS


def compared_with_noise(
    stream: int, seeds: int, **shifts: Callable[[int], float]
) -> set[tuple[str, str]]:
    """What exceeds chance among five measures at six points with 1 to 6 % of normal noise; `shifts`
    are true differences, by point.
    """
    random = Random(stream)

    def pair(shift: float, point: int) -> tuple[float, float]:
        return random.gauss(100, 1 + point), (1 + shift) * random.gauss(100, 1 + point)

    pairs = {
        measure: {
            str(point): [
                pair(shifts[measure](point) if measure in shifts else 0, point)
                for _ in range(seeds)
            ]
            for point in range(6)
        }
        for measure in "abcde"
    }
    return {(line.measure, line.point) for line in find_differences(pairs) if line.is_significant}


@pytest.mark.parametrize("seeds", [2, 3, 10])
def test_noise_passes_for_a_difference_in_at_most_one_comparison_of_twenty(seeds: int) -> None:
    assert (
        sum(bool(compared_with_noise(stream, seeds)) for stream in range(400))
        <= 400 * SIGNIFICANCE_LEVEL
    )


def test_true_differences_are_found_beside_noise() -> None:
    for stream in range(50):
        found = compared_with_noise(
            stream, 3, b=lambda point: 0.15, d=lambda point: 0.5 * (point == 2)
        )
        assert {("b", ALL_POINTS), ("d", "2")} <= found


def test_a_point_that_changed_is_found_and_others_are_not(make_sweep: MakeSweep) -> None:
    first = make_sweep(AXES, noisy(0, 1), name="a", seeds=5)
    second = make_sweep(AXES, noisy(0.3, 2), name="b", seeds=5)
    exceeding = {
        point: one
        for point, one in of_traffic(compared(first, second)).items()
        if one.is_significant
    }
    assert '{"gossip.fanout": 2}' in exceeding
    assert set(exceeding) <= {'{"gossip.fanout": 2}', ALL_POINTS}
    assert exceeding['{"gossip.fanout": 2}'].relative == pytest.approx(0.26, abs=0.08)


def test_with_one_seed_every_difference_is_shown(make_sweep: MakeSweep) -> None:
    first = make_sweep(AXES, lambda fanout, seed: 100.0, name="a", seeds=1)
    second = make_sweep(AXES, lambda fanout, seed: 100.0 + (fanout == 3), name="b", seeds=1)
    found = of_traffic(compared(first, second))
    assert found['{"gossip.fanout": 3}'].chance is None
    assert found['{"gossip.fanout": 3}'].is_significant
    assert not found['{"gossip.fanout": 1}'].is_significant


def test_what_only_one_side_came_to_is_a_difference(make_sweep: MakeSweep) -> None:
    def never(summary: dict[str, object], fanout: int, seed: int) -> None:
        if fanout == 1:
            summary["convergence_rounds"] = None

    first = make_sweep(AXES, lambda fanout, seed: 1.0, name="a")
    second = make_sweep(AXES, lambda fanout, seed: 1.0, name="b", change=never)
    found = {
        one.point: one
        for one in compared(first, second).differences
        if one.measure == "convergence" and one.is_significant
    }
    assert set(found) == {'{"gossip.fanout": 1}'}
    assert found['{"gossip.fanout": 1}'].never == 3


def test_runs_that_come_to_a_value_by_luck_alone_do_not_differ(make_sweep: MakeSweep) -> None:
    # Without the runs in which neither side came to one, two lucky ones on the same side would say
    # that the sweeps differ.
    def only(*lucky: int) -> Callable[[dict[str, object], int, int], None]:
        def change(summary: dict[str, object], fanout: int, seed: int) -> None:
            if fanout == 1 and seed not in lucky:
                summary["convergence_rounds"] = None

        return change

    first = make_sweep(AXES, lambda fanout, seed: 1.0, name="a", change=only(1, 2))
    second = make_sweep(AXES, lambda fanout, seed: 1.0, name="b", change=only())
    found = {
        one.point: one
        for one in compared(first, second).differences
        if one.measure == "convergence"
    }
    lucky = found['{"gossip.fanout": 1}']
    assert (lucky.pairs, lucky.never) == (3, 2)
    assert not lucky.is_significant


def test_only_runs_that_both_have_are_compared(make_sweep: MakeSweep) -> None:
    first = make_sweep({"gossip.fanout": [1, 2]}, lambda fanout, seed: 1.0, name="a", seeds=2)
    second = make_sweep({"gossip.fanout": [2, 3]}, lambda fanout, seed: 1.0, name="b", seeds=3)
    assert (compared(first, second).points, compared(first, second).runs) == (1, 2)


def test_sweeps_without_a_common_run_are_refused(make_sweep: MakeSweep) -> None:
    first = make_sweep({"gossip.fanout": [1]}, lambda fanout, seed: 1.0, name="a")
    second = make_sweep({"network.loss": [1]}, lambda loss, seed: 1.0, name="b")
    with pytest.raises(
        CompareError,
        match=r"share no point and seed \(they vary gossip\.fanout and network\.loss\)",
    ):
        compared(first, second)


def test_stores_of_sweeps_are_told_from_others(make_sweep: MakeSweep, tmp_path: Path) -> None:
    with (
        Store(make_sweep({"a": [1]}, lambda a, seed: 1.0)) as store,
        Store(tmp_path / "runs.db") as other,
    ):
        assert is_sweep_store(store)
        assert not is_sweep_store(other)

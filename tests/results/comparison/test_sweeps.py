"""Tests that comparing two sweeps separates real differences from noise."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path
from random import Random

import pytest

from priomon_results.comparison.groups import CompareError
from priomon_results.comparison.sweeps import (
    ALL_POINTS,
    SIGNIFICANCE_LEVEL,
    Difference,
    SweepComparison,
    compare_sweeps,
    find_differences,
    is_sweep_store,
)
from priomon_results.store import Store

MakeSweep = Callable[..., Path]


def compared(first: Path, second: Path) -> SweepComparison:
    with Store(first, readonly=True) as a, Store(second, readonly=True) as b:
        return compare_sweeps(a, b)


def of_traffic(comparison: SweepComparison) -> dict[str, Difference]:
    return {
        difference.point: difference
        for difference in comparison.differences
        if difference.measure == "bytes per node"
    }


def noisy(shift: float, stream: int) -> Callable[..., float]:
    """Return a traffic function with 5% noise, which rises by `shift` at a fanout of 2."""
    random = Random(stream)
    return lambda fanout, seed: 100 * (1 + (shift if fanout == 2 else 0)) * random.gauss(1, 0.05)


AXES = {"gossip.fanout": [1, 2, 3, 4]}


def test_equal_sweeps_do_not_differ(make_sweep: MakeSweep) -> None:
    first, second = (make_sweep(AXES, noisy(0, 1), name=name) for name in "ab")
    comparison = compared(first, second)
    assert (comparison.points, comparison.runs) == (4, 12)
    assert not any(difference.is_significant for difference in comparison.differences)
    assert comparison.differences[0].point == ALL_POINTS


def compared_with_noise(
    stream: int, seeds: int, **shifts: Callable[[int], float]
) -> set[tuple[str, str]]:
    """Return the significant differences among five measures at six points with 1% to 6% noise.

    `shifts` gives the true difference of a measure at each point.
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
    return {
        (result.measure, result.point)
        for result in find_differences(pairs)
        if result.is_significant
    }


@pytest.mark.verify
@pytest.mark.parametrize("seeds", [2, 3, 10])
def test_false_positive_rate_is_at_most_the_significance_level(seeds: int) -> None:
    assert (
        sum(bool(compared_with_noise(stream, seeds)) for stream in range(400))
        <= 400 * SIGNIFICANCE_LEVEL
    )


def test_true_differences_are_found_despite_noise() -> None:
    for stream in range(50):
        found = compared_with_noise(
            stream, 3, b=lambda point: 0.15, d=lambda point: 0.5 * (point == 2)
        )
        assert {("b", ALL_POINTS), ("d", "2")} <= found


def test_only_the_changed_point_is_significant(make_sweep: MakeSweep) -> None:
    first = make_sweep(AXES, noisy(0, 1), name="a", seeds=5)
    second = make_sweep(AXES, noisy(0.3, 2), name="b", seeds=5)
    significant = {
        point: difference
        for point, difference in of_traffic(compared(first, second)).items()
        if difference.is_significant
    }
    assert '{"gossip.fanout": 2}' in significant
    assert set(significant) <= {'{"gossip.fanout": 2}', ALL_POINTS}
    assert significant['{"gossip.fanout": 2}'].relative == pytest.approx(0.26, abs=0.08)


def test_with_one_seed_every_difference_is_shown(make_sweep: MakeSweep) -> None:
    first = make_sweep(AXES, lambda fanout, seed: 100.0, name="a", seeds=1)
    second = make_sweep(AXES, lambda fanout, seed: 100.0 + (fanout == 3), name="b", seeds=1)
    found = of_traffic(compared(first, second))
    assert found['{"gossip.fanout": 3}'].chance is None
    assert found['{"gossip.fanout": 3}'].is_significant
    assert not found['{"gossip.fanout": 1}'].is_significant


def test_value_missing_in_one_sweep_is_a_difference(make_sweep: MakeSweep) -> None:
    def never(summary: dict[str, object], fanout: int, seed: int) -> None:
        if fanout == 1:
            summary["convergence_rounds"] = None

    first = make_sweep(AXES, lambda fanout, seed: 1.0, name="a")
    second = make_sweep(AXES, lambda fanout, seed: 1.0, name="b", change=never)
    found = {
        difference.point: difference
        for difference in compared(first, second).differences
        if difference.measure == "convergence" and difference.is_significant
    }
    assert set(found) == {'{"gossip.fanout": 1}'}
    assert found['{"gossip.fanout": 1}'].never == 3


def test_occasionally_missing_values_are_not_significant(make_sweep: MakeSweep) -> None:
    # If pairs without any value were dropped, two lucky runs in one sweep would look significant.
    def only(*lucky: int) -> Callable[[dict[str, object], int, int], None]:
        def change(summary: dict[str, object], fanout: int, seed: int) -> None:
            if fanout == 1 and seed not in lucky:
                summary["convergence_rounds"] = None

        return change

    first = make_sweep(AXES, lambda fanout, seed: 1.0, name="a", change=only(1, 2))
    second = make_sweep(AXES, lambda fanout, seed: 1.0, name="b", change=only())
    found = {
        difference.point: difference
        for difference in compared(first, second).differences
        if difference.measure == "convergence"
    }
    lucky = found['{"gossip.fanout": 1}']
    assert (lucky.pairs, lucky.never) == (3, 2)
    assert not lucky.is_significant


def test_only_shared_runs_are_compared(make_sweep: MakeSweep) -> None:
    first = make_sweep({"gossip.fanout": [1, 2]}, lambda fanout, seed: 1.0, name="a", seeds=2)
    second = make_sweep({"gossip.fanout": [2, 3]}, lambda fanout, seed: 1.0, name="b", seeds=3)
    assert (compared(first, second).points, compared(first, second).runs) == (1, 2)


def test_sweeps_without_a_common_run_are_refused(make_sweep: MakeSweep) -> None:
    first = make_sweep({"gossip.fanout": [1]}, lambda fanout, seed: 1.0, name="a")
    second = make_sweep({"network.loss": [1]}, lambda loss, seed: 1.0, name="b")
    with pytest.raises(
        CompareError,
        match=r"same settings and seed \(they vary gossip\.fanout and network\.loss\)",
    ):
        compared(first, second)


def test_database_of_sweeps_is_distinguished_from_a_database_of_runs(
    make_sweep: MakeSweep, tmp_path: Path
) -> None:
    with (
        Store(make_sweep({"a": [1]}, lambda a, seed: 1.0)) as store,
        Store(tmp_path / "runs.db") as other,
    ):
        assert is_sweep_store(store)
        assert not is_sweep_store(other)


def test_only_settings_that_the_runs_use_are_named(make_sweep: MakeSweep) -> None:
    first, second = (
        make_sweep(
            AXES, noisy(0, 1), name=f"s{n}", parameters={"gossip": {"fanout": n, "burst": n}}
        )
        for n in (1, 2)
    )
    assert compared(first, second).trade.changes == [("gossip.burst", 1, 2)]


def test_points_that_are_written_alike_are_paired_and_others_counted(make_sweep: MakeSweep) -> None:
    old = make_sweep({"description": ["0%", "20%", "gone"]}, lambda description, seed: 9, name="a")
    new = make_sweep({"description": ["0%", "20%"]}, lambda description, seed: 9, name="b")
    with Store(old) as store, store.transaction() as connection:  # as 0.11.0 stored it
        connection.execute("""UPDATE point SET axes = replace(axes, '"20%"', '0.2')""")

    comparison = compared(old, new)

    assert (comparison.points, comparison.left_out) == (2, (1, 0))
    assert any(
        line.startswith("left out: 1 point of A") for line in comparison.findings().sentences
    )


def test_measure_that_a_setting_redefines_does_not_decide(make_sweep: MakeSweep) -> None:
    first, second = (
        make_sweep(
            AXES, noisy(0, 1), name=f"s{bound}", parameters={"metrics": {"cpu": {"bound": bound}}}
        )
        for bound in (1, 2)
    )
    for path, share in ((first, 0.9), (second, 0.5)):
        with Store(path) as store, store.transaction() as connection:
            insert = "INSERT INTO point_value (point, measure, value) SELECT id, ?, ? FROM point"
            connection.execute(insert, ["within bound", share])

    comparison = compared(first, second)

    assert not comparison.significant
    assert {each["comparable"] for each in comparison.findings().document["differences"]} == {False}

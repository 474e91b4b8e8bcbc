"""A node estimates the rate that each link of the tree needs."""

import pytest

from priomon_core.config import NO_LIMIT, SECOND
from priomon_core.congestion.demand import Demands


def measure(sizes, period=SECOND):
    demands = Demands()
    demands.start_round([1], period)
    for number, size in enumerate(sizes, 2):
        demands.count(1, size)
        demands.count(2, 9999)  # a link without a limit
        demands.start_round([1], number * period)
    return demands


@pytest.mark.parametrize(
    ("sizes", "rate"), [([], NO_LIMIT), ([400], 400), ([400, 0], 300), ([0, 400, 400], 175)]
)
def test_demand_is_a_moving_average_and_unlimited_while_unknown(sizes, rate):
    demands = measure(sizes)
    assert (demands.of(1), demands.of(2)) == (rate, NO_LIMIT)


@pytest.mark.parametrize(("seconds", "rate"), [(0.25, 2400), (1, 600), (60, 600)])
def test_long_round_must_fit_into_one_second(seconds, rate):
    assert measure([600], int(seconds * SECOND)).of(1) == rate

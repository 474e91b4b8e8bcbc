"""Latency distributions: their quantiles and their validation."""

import math
from collections.abc import Callable
from statistics import NormalDist

import numpy as np
import pytest
from hypothesis import given
from hypothesis import strategies as st

from priomon_core.errors import SettingError
from priomon_sim.network.latency import Distribution, check_distribution
from priomon_sim.network.rng import delay_quantile, normal_quantile
from tests.support.delays import constant, empirical, lognormal, normal, uniform


@given(st.floats(1e-16, 1 - 1e-16))
def test_normal_quantile_matches_the_standard_library(u: float) -> None:
    assert normal_quantile(u) == pytest.approx(NormalDist().inv_cdf(u), rel=2e-9, abs=1e-12)


@pytest.mark.parametrize(
    ("distribution", "quantile"),
    [
        (constant(7), lambda u: 7),
        (uniform(10, 90), lambda u: 10 + 80 * u),
        (normal(10**6, 10**5, 950_000), lambda u: max(950_000, NormalDist(1e6, 1e5).inv_cdf(u))),
        (lognormal(10**7, 0.5), lambda u: 1e7 * math.exp(0.5 * NormalDist().inv_cdf(u))),
        (empirical((40, 5, 9)), lambda u: float(np.quantile([5, 9, 40], u))),
    ],
)
def test_delays_have_the_quantiles_of_their_distribution(
    distribution: Distribution, quantile: Callable[[float], float]
) -> None:
    for u in (1e-9, 0.001, 0.02, 0.3, 0.5, 0.9, 0.98, 0.999, 1 - 1e-9, math.nextafter(1, 0)):
        assert delay_quantile(distribution, u) == pytest.approx(quantile(u), rel=1e-6, abs=1)


@pytest.mark.parametrize(
    "distribution",
    [
        (),
        (0,),
        (0, 5, 5),
        (0, math.nan),
        (0, math.inf),
        (0, 2**63),
        (0, 10**400),
        (1, 5),
        (2, 5, 1),
        (3, 700.0, 1.0),
        (4, 9, 5),
        (5, 1, 1),
        (-1, 1),
        (0.5, 1),
        (0, -1),
        (1, 5, -3),
        (3, 9.0, 5.0),
        (4, 5),
        lognormal(5, 2.5),
    ],
)
def test_invalid_distribution_is_refused(distribution: Distribution) -> None:
    with pytest.raises(SettingError, match=r"latency: found .*, expected in ns \[0, value\]"):
        check_distribution(distribution)

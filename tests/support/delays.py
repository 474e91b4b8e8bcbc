"""Builds the latency distribution tuples of priomon_sim/network/latency.py. Times are in ns."""

from __future__ import annotations

import math
from collections.abc import Iterable

from priomon_sim.network.latency import (
    CONSTANT,
    EMPIRICAL,
    LOGNORMAL,
    NORMAL,
    UNIFORM,
    Distribution,
)


def constant(value: int) -> Distribution:
    return CONSTANT, value


def uniform(low: int, high: int) -> Distribution:
    return UNIFORM, low, high - low


def normal(mean: int, deviation: int, minimum: int = 0) -> Distribution:
    return NORMAL, mean, deviation, minimum


def lognormal(median: int, sigma: float) -> Distribution:
    return LOGNORMAL, math.log(median), sigma


def empirical(delays: Iterable[int]) -> Distribution:
    return EMPIRICAL, *sorted(delays)

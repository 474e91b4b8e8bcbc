"""Chooses the time step of an `ArrayProtocol`, and rounds the network's latencies to it."""

from collections.abc import Callable
from functools import partial
from typing import Any

import numpy as np
from numpy.typing import NDArray

from priomon_core.config import SECOND
from priomon_sim.network.conditions import LinkModel, RegionMap
from priomon_sim.network.latency import with_jitter
from priomon_sim.network.rng import delay_quantile
from priomon_sim.network.sparse import Nodes
from priomon_sim.scenario.gossip import Gossip

LATENCY_QUANTILES = 1 << 16  # latencies are drawn from a table of this many quantiles
STEPS_PER_LATENCY = 10
MIN_AUTO_STEP_NS = 10_000_000  # unless the period needs a shorter one
JITTER_BINS = 64  # for estimating the mean
MAX_ROUNDING_ERROR = 0.1  # a larger change of the mean latency gets a note


def round_to_steps(delays: NDArray[np.int64], step: int) -> NDArray[Any]:
    """Convert delays (ns) to the nearest number of steps, which is at least 1."""
    steps = np.maximum(1, (delays + step // 2) // step)
    return np.asarray(steps, np.min_scalar_type(steps.max(initial=1)))  # these sort in linear time


class SteppedLatency:
    """The latencies of a network as whole numbers of steps of `step` ns."""

    def __init__(self, gossip: Gossip, default: LinkModel, regions: RegionMap | None) -> None:
        # One table has the quantiles of the default latency, and then each pair of regions.
        shares = (np.arange(LATENCY_QUANTILES) + 0.5) / LATENCY_QUANTILES
        latencies = list(
            map(partial(delay_quantile, tuple(map(float, default.latency))), shares.tolist())
        )
        weights = np.full(LATENCY_QUANTILES, 1 / LATENCY_QUANTILES)
        self._region_of = None
        if regions is not None:
            self._region_of = np.array(regions.of_node, np.min_scalar_type(len(regions.models)))
            self._is_default = np.array(
                [[model is default for model in row] for row in regions.models]
            )
            latencies += [
                delay_quantile(model.latency, 0.5) for row in regions.models for model in row
            ]
            sizes = np.bincount(self._region_of, minlength=len(regions.models))
            links = np.outer(sizes, sizes) - np.diag(sizes)
            weights = np.append(weights * links[self._is_default].sum(), links * ~self._is_default)
        exact = np.array(latencies, np.int64)
        self._medians = exact[LATENCY_QUANTILES:]
        self._factors = (
            _jitter_factors(regions.jitter, shares) if regions and regions.jitter else None
        )
        self._mean = self._average(exact, weights, np.asarray)
        self.step = gossip.step or _choose_step(gossip, self._mean)
        self._steps = round_to_steps(exact, self.step)
        self.mean_steps = self._average(exact, weights, lambda ns: round_to_steps(ns, self.step))

    def _average(
        self,
        table: NDArray[Any],
        weights: NDArray[Any],
        convert: Callable[[NDArray[Any]], NDArray[Any]],
    ) -> float:
        """Return the mean of the converted latencies, including the jitter between regions."""
        values = convert(table)
        if self._factors is not None:
            factors = self._factors.reshape(JITTER_BINS, -1).mean(axis=1)
            total = np.zeros(len(self._medians))
            for factor in factors:
                total += convert((self._medians * factor).astype(np.int64))
            values = np.append(values[:LATENCY_QUANTILES], total / JITTER_BINS)
        return float(np.average(values, weights=weights))

    def draw(self, sources: Nodes, targets: Nodes, random: np.random.Generator) -> NDArray[Any]:
        """Return the delay of each message, in steps."""
        count = len(sources)
        quantiles = random.bit_generator.random_raw(count // 4 + 1).view(np.uint16)[:count]
        delays: NDArray[Any] = self._steps.take(quantiles)
        if self._region_of is None:
            return delays
        pairs = self._region_of[sources], self._region_of[targets]
        shape = self._is_default.shape
        if self._factors is None:
            regional = self._steps[LATENCY_QUANTILES:].reshape(shape)[pairs]
        else:
            exact = self._medians.reshape(shape)[pairs] * self._factors.take(quantiles)
            regional = round_to_steps(exact.astype(np.int64), self.step)
        return np.where(self._is_default[pairs], delays, regional)

    def notes(self) -> list[str]:
        """Return a note if the rounding changes the mean latency much."""
        rounded = self.mean_steps * self.step
        if abs(rounded - self._mean) <= MAX_ROUNDING_ERROR * self._mean:
            return []
        setting = "network.latency" if self._region_of is None else "network.regions"
        note = (
            f"steps of {self.step / 1e6:g} ms change the mean of {setting} from "
            f"{self._mean / 1e6:.4g} ms to {rounded / 1e6:.4g} ms; "
            "if that matters, set a shorter gossip.step"
        )
        return [note]


def _jitter_factors(jitter: float, shares: NDArray[Any]) -> NDArray[np.float64]:
    """Return the quantiles of a latency with jitter, as multiples of its median."""
    quantile = partial(delay_quantile, tuple(map(float, with_jitter(SECOND, jitter))))
    return np.fromiter(map(quantile, shares.tolist()), np.float64) / quantile(0.5)


def _choose_step(gossip: Gossip, mean_latency: float) -> int:
    """Return a step that divides the period, and is short compared with it and with the latency."""
    wanted = max(MIN_AUTO_STEP_NS, round(mean_latency / STEPS_PER_LATENCY))
    steps = gossip.period // min(wanted, gossip.step_length)
    while gossip.period % steps:
        steps -= 1
    return gossip.period // steps

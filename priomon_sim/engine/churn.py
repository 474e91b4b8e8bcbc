"""Applies churn to a cluster without replicas while the run advances."""

from collections.abc import Iterator

import numpy as np
from numpy.typing import NDArray

from priomon_sim.engine.array_driver import ArrayDriver
from priomon_sim.engine.lean_driver import LeanDriver
from priomon_sim.faults.actions import Action, StartNode, StopNode
from priomon_sim.planning.array_churn import ChurnBatch


class ChurnPlayer:
    """Plays `Timeline.stream_churn`, and skips what a SimPy process has already done to a node."""

    def __init__(
        self, driver: LeanDriver | ArrayDriver, churn: Iterator[tuple[int, Action | ChurnBatch]]
    ) -> None:
        self._driver = driver
        self._churn = churn
        self.stops_minus_starts: NDArray[np.int64] = np.zeros(len(driver.running), np.int64)
        """By node: the times (ns) at which churn stopped it, minus those at which it started it."""
        self._schedule_next()

    def _schedule_next(self) -> None:
        if upcoming := next(self._churn, None):
            when, action = upcoming
            self._driver.clock.call_at(when, lambda _: self._play(action, when))

    def _play(self, action: Action | ChurnBatch, now: int) -> None:
        driver = self._driver
        match action:
            case ChurnBatch(stopped, started) if isinstance(driver, ArrayDriver):
                nodes = np.concatenate([stopped, started])
                before = driver.running[nodes].astype(np.int64)
                driver.churn(stopped, started)
                self.stops_minus_starts[nodes] += now * (before - driver.running[nodes])
            case StopNode(node) if driver.running[node]:
                driver.apply(action)
                self.stops_minus_starts[node] += now
            case StartNode(node) if not driver.running[node]:
                driver.apply(action)
                self.stops_minus_starts[node] -= now
        self._schedule_next()

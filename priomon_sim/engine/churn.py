"""Applies churn to a cluster without replicas while the run advances."""

from __future__ import annotations

from collections.abc import Iterator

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
        self._down = 0  # stops minus starts
        self._down_since = 0  # the times of the stops minus those of the starts (ns)
        self._schedule_next()

    def downtime(self, now: int) -> int:
        """Return the time (ns) that churn has added to the downtime of all nodes."""
        return self._down * now - self._down_since

    def _schedule_next(self) -> None:
        if upcoming := next(self._churn, None):
            when, action = upcoming
            self._driver.clock.call_at(when, lambda _: self._play(action, when))

    def _play(self, action: Action | ChurnBatch, now: int) -> None:
        stopped = self._apply(action)
        self._down += stopped
        self._down_since += stopped * now
        self._schedule_next()

    def _apply(self, action: Action | ChurnBatch) -> int:
        """Apply an action, and return by how many nodes it has reduced the running ones."""
        driver = self._driver
        match action:
            case ChurnBatch(stopped, started) if isinstance(driver, ArrayDriver):
                before = driver.count_awake()
                driver.churn(stopped, started)
                return before - driver.count_awake()
            case StopNode(node) if driver.running[node]:
                driver.apply(action)
                return 1
            case StartNode(node) if not driver.running[node]:
                driver.apply(action)
                return -1
        return 0

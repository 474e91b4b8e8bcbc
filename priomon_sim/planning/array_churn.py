"""Generates the churn of an `ArrayProtocol` in batches. timeline.py does it node by node."""

from collections.abc import Sequence
from dataclasses import dataclass

import numpy as np
from numpy.typing import NDArray

from priomon_sim.network.sparse import Nodes
from priomon_sim.planning.steps import MIN_AUTO_STEP_NS
from priomon_sim.scenario.faults import Churn

BATCHES_PER_MEAN = 100  # batches per mean downtime or lifetime, if one per step is too few
BATCHES_PER_SCAN = 100  # a calendar scans all nodes once in this many batches
MAX_DRAWS = 8  # attempts to hit running nodes by chance, before listing them
NO_NODES: Nodes = np.empty(0, np.intp)


@dataclass(frozen=True, slots=True)
class ChurnBatch:
    """Stop some nodes, and then start some. A node can be among both."""

    stopped: Nodes
    started: Nodes


class Calendar:
    """A time (ns) for each node. The nodes that are due within `window` are listed apart."""

    def __init__(self, nodes: int, window: int) -> None:
        self._due = np.full(nodes, np.inf)
        self._window = window
        self._horizon = -1
        self._soon = NO_NODES
        self._soon_due = self._due[NO_NODES]

    def add(self, nodes: Nodes, due: NDArray[np.float64]) -> None:
        """Set the times of nodes, and replace any earlier ones."""
        self._due[nodes] = due
        is_soon = due <= self._horizon
        self._soon = np.concatenate([self._soon, nodes[is_soon]])
        self._soon_due = np.concatenate([self._soon_due, due[is_soon]])

    def take_due(self, now: int) -> Nodes:
        """Remove and return the nodes whose time has come."""
        if now > self._horizon:
            self._horizon = now + self._window
            self._soon = np.flatnonzero(self._due <= self._horizon)
            self._soon_due = self._due[self._soon]
        entries = np.flatnonzero(self._soon_due <= now)
        soon = self._soon[entries]
        nodes: Nodes = soon[self._due[soon] == self._soon_due[entries]]  # the others were replaced
        self._due[nodes] = self._soon_due[entries] = np.inf
        return nodes


class ArrayChurn:
    """The churn among `nodes` until `end` (ns). It updates `running`, as other faults may do too.

    Call `advance` at the start of the fault, and then once per `interval` (ns).
    """

    def __init__(
        self,
        fault: Churn,
        nodes: Sequence[int],
        running: NDArray[np.bool_],
        end: int,
        step: int,
        random: np.random.Generator,
    ) -> None:
        shortest = min(
            fault.down, fault.lifetime.mean if fault.lifetime else fault.down, end - fault.at
        )
        self.interval = min(step, max(MIN_AUTO_STEP_NS, shortest // BATCHES_PER_MEAN))
        self._fault = fault
        self._nodes = (
            np.arange(len(nodes)) if len(nodes) == len(running) else np.array(nodes, np.intp)
        )
        self._running = running
        self._end = end
        self._random = random
        window = BATCHES_PER_SCAN * self.interval
        self._restarts = Calendar(len(running), window)
        self._departures = Calendar(len(running) if fault.lifetime else 0, window)
        if fault.lifetime:
            lifetimes = fault.draw_first_lifetimes(random, len(nodes))
            self._departures.add(self._nodes, fault.at + lifetimes)

    def begin_downtimes(self, nodes: Nodes, now: int) -> None:
        """Take nodes down, and schedule their restarts."""
        self._running[nodes] = False
        self._restarts.add(nodes, now + self._random.exponential(self._fault.down, len(nodes)))

    def advance(self, now: int) -> ChurnBatch:
        """Return the departures and restarts whose times are nearest to `now`."""
        stopped = self._stop_nodes(now) if now < self._end else NO_NODES
        self.begin_downtimes(stopped, now)
        due = self._restarts.take_due(now + self.interval // 2)
        started = due[~self._running[due]]
        self._running[started] = True
        self._begin_lifetimes(due, now)
        return ChurnBatch(stopped, started)

    def _begin_lifetimes(self, nodes: Nodes, now: int) -> None:
        if self._fault.lifetime:
            self._departures.add(nodes, now + self._fault.lifetime.draw(self._random, len(nodes)))

    def _stop_nodes(self, now: int) -> Nodes:
        if self._fault.per_minute:
            minutes = min(self.interval, self._end - now) / 60e9
            return self._stop_at_random(self._random.poisson(self._fault.per_minute * minutes))
        due = self._departures.take_due(now + self.interval // 2)
        self._begin_lifetimes(due[~self._running[due]], now)  # another fault has stopped these
        return self._stop(due)

    def _stop_at_random(self, count: int) -> Nodes:
        """Stop `count` running nodes, or all if there are fewer."""
        count = min(count, len(self._nodes))
        stopped = NO_NODES
        for _ in range(MAX_DRAWS):
            if len(stopped) == count:
                return stopped
            drawn = self._random.choice(self._nodes, count - len(stopped), replace=False)
            stopped = np.concatenate([stopped, self._stop(drawn)])
        others = self._random.permutation(self._nodes[self._running[self._nodes]])
        return np.concatenate([stopped, self._stop(others[: count - len(stopped)])])

    def _stop(self, nodes: Nodes) -> Nodes:
        nodes = nodes[self._running[nodes]]
        self._running[nodes] = False
        return nodes

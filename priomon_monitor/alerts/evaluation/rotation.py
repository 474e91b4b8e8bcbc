"""Spreads the evaluation of many open incidents over several seconds.

An incident is *steady* if its episode is open and its last observation changed nothing. Each
evaluation observes the steady incidents that have waited longest. The others *rest*, and keep their
last observations. New, pending and recovering incidents never rest, so no alert is delayed.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Set
from itertools import islice
from math import ceil

from priomon_core.alerting.episodes import Episode

MIN_PER_EVALUATION = 25  # with no more steady incidents than this, none rests
EVALUATIONS_PER_CYCLE = 60  # each one is observed at least once in this many evaluations


class Rotation:
    """The queue of the steady incidents. `firing` always has the open episodes, by incident."""

    def __init__(self, firing: Mapping[str, Episode]) -> None:
        self._firing = firing
        self._queue: dict[str, Episode] = {}  # each with its episode when it was last observed
        self._context: object = None

    def advance(self, context: object) -> Set[str]:
        """Return the incidents that rest in this evaluation.

        None does if `context` has changed, which stands for what all observations depend on.
        """
        if context != self._context:
            self._context = context
            self.reset()
        # The share must not shrink with the queue, or its end would wait for longer than a cycle.
        share = max(MIN_PER_EVALUATION, ceil(len(self._firing) / EVALUATIONS_PER_CYCLE))
        firing, waiting = self._firing, islice(self._queue.items(), share, None)
        self._queue = {key: episode for key, episode in waiting if firing.get(key) is episode}
        return self._queue.keys()

    def enqueue(self, steady: Iterable[str]) -> None:
        """Add the incidents whose observations have just changed nothing, if they are open."""
        self._queue |= {key: self._firing[key] for key in steady if key in self._firing}

    def reset(self) -> None:
        """Observe all incidents in the next evaluation."""
        self._queue = {}

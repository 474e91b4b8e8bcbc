"""Measures how soon the nodes' views are right again after a fault. Times are in nanoseconds."""

from __future__ import annotations

from typing import NamedTuple

from priomon_results.measure.detection import DetectionTracker
from priomon_results.measure.intervals import ClusterSnapshot
from priomon_results.measure.staleness import Distributions


class _Probe(NamedTuple):
    at: int
    longest_lag_seconds: float
    sees_enough: bool  # no live node counts fewer nodes alive than there are
    sees_exactly: bool  # each knows all live nodes, and considers only those alive

    def has_updates_from(self, since: int) -> bool:
        return self.at >= since and self.longest_lag_seconds <= (self.at - since) / 1e9


class RecoveryTracker:
    """Keeps the state at each probe, because the last fault is known only at the end of a run."""

    def __init__(self) -> None:
        self._probes: list[_Probe] = []

    def add_probe(
        self, snapshot: ClusterSnapshot, measured: Distributions, verdicts: DetectionTracker | None
    ) -> None:
        """Record whether the live nodes' views are right."""
        live = int(snapshot.live.sum())
        sees_enough, sees_exactly = True, live == 1 or measured.coverage == 1
        if snapshot.believed_alive is not None:
            counts = snapshot.believed_alive[snapshot.live]
            sees_enough = bool((counts >= live).all())
            sees_exactly = sees_exactly and bool((counts == live).all())
            # In a count, an unnoticed crash and a false death would cancel out.
            if sees_exactly and verdicts is not None:
                sees_exactly = not verdicts.has_unaware_observers()
        lag = 0.0 if live == 1 else measured.lag.maximum
        self._probes.append(_Probe(snapshot.now, lag, sees_enough, sees_exactly))

    def seconds_to_recover(self, since: int) -> float | None:
        """Return the time until no node lacked an earlier update or a live node, or None."""
        for probe in self._probes:
            if probe.sees_enough and probe.has_updates_from(since):
                return (probe.at - since) / 1e9
        return None

    def seconds_to_agree(self, since: int) -> float | None:
        """Return the time until all nodes had the earlier updates and knew which nodes are live.

        That must hold until the end of the run, because a false death comes some seconds after the
        fault that caused it. None means never.
        """
        seconds = None
        for probe in reversed(self._probes):
            if not (probe.sees_exactly and probe.has_updates_from(since)):
                break
            seconds = (probe.at - since) / 1e9
        return seconds

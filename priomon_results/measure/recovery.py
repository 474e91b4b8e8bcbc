"""Measures how soon the nodes' views are right again after a fault. Times are in nanoseconds."""

from __future__ import annotations

from collections.abc import Iterable
from typing import NamedTuple

import numpy as np

from priomon_results.measure.probe_batch import ProbeBatch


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

    def add_probes(self, batch: ProbeBatch) -> None:
        """Record whether the live nodes' views are right."""
        live, measured = len(batch.live), batch.staleness
        sees_enough = np.ones(len(batch.times), np.bool_)
        sees_exactly = (measured.coverage == 1) | (live == 1)
        if batch.believed_alive is not None:
            sees_enough &= (batch.believed_alive >= live).all(axis=1)
            sees_exactly &= (batch.believed_alive == live).all(axis=1)
            # In a count, an unnoticed crash and a false death would cancel out.
            sees_exactly &= [not probe.has_unaware_observers for probe in batch.probes]
        lags = np.where(live == 1, 0.0, measured.longest_lag)
        columns = batch.times, lags, sees_enough, sees_exactly
        self._probes += map(_Probe, *(column.tolist() for column in columns))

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

    def is_delayed_by(self, deaths: Iterable[int], since: int) -> bool:
        """Return whether the last disagreement began with a false death at one of these times."""
        probes = [probe for probe in self._probes if probe.at >= since]
        while probes and probes[-1].sees_exactly and probes[-1].has_updates_from(since):
            probes.pop()
        recovered = [
            each.at for each in probes if each.sees_enough and each.has_updates_from(since)
        ]
        if not recovered or probes[-1].sees_enough:
            return False
        return any(recovered[-1] < at <= probes[-1].at for at in deaths)

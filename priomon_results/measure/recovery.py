"""Measures how soon the nodes' views are right again after a fault. Times are in nanoseconds."""

from collections.abc import Iterable

import numpy as np

from priomon_results.measure.arrays import Booleans, Records
from priomon_results.measure.probe_batch import ProbeBatch

PROBE = np.dtype(
    [
        ("at", np.int64),
        ("longest_lag_seconds", np.float64),
        ("sees_enough", np.bool_),  # no live node counts fewer nodes alive than there are
        ("sees_exactly", np.bool_),  # each knows all live nodes, and considers only those alive
    ]
)


class RecoveryTracker:
    """Keeps the state at each probe, because the last fault is known only at the end of a run."""

    def __init__(self) -> None:
        self._probes = bytearray()  # of `PROBE` records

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
        columns = [batch.times, lags, sees_enough, sees_exactly]
        self._probes += np.rec.fromarrays(columns, dtype=PROBE).tobytes()

    def _judge(self, since: int) -> tuple[Records, Booleans, int]:
        """Return the probes from `since` on, which had recovered, and where agreement begins."""
        probes = np.frombuffer(self._probes, PROBE)
        probes = probes[probes["at"] >= since]
        has_updates = probes["longest_lag_seconds"] <= (probes["at"] - since) / 1e9
        disagreeing = np.flatnonzero(~(has_updates & probes["sees_exactly"]))
        return probes, has_updates & probes["sees_enough"], int(disagreeing.max(initial=-1)) + 1

    def seconds_to_recover(self, since: int) -> float | None:
        """Return the time until no node lacked an earlier update or a live node, or None."""
        probes, has_recovered, _ = self._judge(since)
        times = probes["at"][has_recovered]
        return (int(times[0]) - since) / 1e9 if len(times) else None

    def seconds_to_agree(self, since: int) -> float | None:
        """Return the time until all nodes had the earlier updates and knew which nodes are live.

        That must hold until the end of the run, because a false death comes some seconds after the
        fault that caused it. None means never.
        """
        probes, _, agreed = self._judge(since)
        return (int(probes["at"][agreed]) - since) / 1e9 if agreed < len(probes) else None

    def is_delayed_by(self, deaths: Iterable[int], since: int) -> bool:
        """Return whether the last disagreement began with a false death at one of these times."""
        probes, has_recovered, agreed = self._judge(since)
        probes = probes[:agreed]
        recovered = probes["at"][has_recovered[:agreed]]
        if not len(recovered) or probes["sees_enough"][-1]:
            return False
        return any(recovered[-1] < at <= probes["at"][-1] for at in deaths)

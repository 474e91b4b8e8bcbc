"""The `phi` accrual failure detector (Hayashibara, Defago, Yared and Katayama, 2004).

A new version of a node counts as a heartbeat, whichever peer delivers it, so no probes are needed.
The intervals between heartbeats are assumed to be normally distributed. phi is -log10 of the
probability of a silence as long as the current one, and a node is suspected when phi exceeds the
threshold. The mean and deviation are moving averages that start from the `heartbeat` setting, so
the first few intervals have little effect.

An idle node rarely publishes, so each node publishes an empty version at least once per
`heartbeat`. That costs 7 B per observer. Separate heartbeat counters would need a second vector of
numbers in every digest.
"""

from __future__ import annotations

from math import erfc, sqrt

from priomon_core.config import NEVER, DetectionSettings
from priomon_core.failure.swim import DetectorActions
from priomon_core.state.table import LongRow, Row, long_row_of

SIGMA_PER_MEAN_DEVIATION = 1.2533  # for a normal distribution: sqrt(pi / 2)


class Phi:
    """A detector that suspects a node once its heartbeat is improbably late."""

    __slots__ = (
        "_actions",
        "_factor",
        "_heartbeat",
        "_keys",
        "_layout",
        "_period",
        "_replica",
        "_rows",
        "_rule",
    )
    probes = False
    deadline = NEVER  # `wake` is called once a round anyway

    def __init__(self, means: DetectorActions, settings: DetectionSettings, period: int) -> None:
        self._actions = means
        self._replica = means.replica
        self._period = period
        self._heartbeat = settings.heartbeat
        self._factor = round(1000 * SIGMA_PER_MEAN_DEVIATION * z_score(settings.phi_threshold))
        self._rule = f"phi is above {settings.phi_threshold:g}"
        self._keys: list[int] = []
        self._layout = -1
        # By slot: the last version seen, when it arrived, the mean interval, its mean deviation.
        self._rows = [LongRow(0) for _ in range(4)]

    def contacted(self, key: int, now: int) -> None:
        """Do nothing, because this detector does not probe."""

    def heard(self, key: int, now: int) -> None:
        """Do nothing, because only new versions count as heartbeats."""

    def wake(self, now: int) -> None:
        """Suspect the nodes that have been silent for too long, and send a heartbeat if due."""
        replica = self._replica
        if self._layout != replica.values.layout:
            self._align()
        silent = Row(len(replica.versions))
        seen, last, mean, deviation = self._rows
        count = find_silent(
            replica.versions, seen, last, mean, deviation, now, self._factor, self._period, silent
        )
        own = replica.own
        for slot in silent.part(0, count):
            if slot != own:
                silence = (now - last[slot]) / 1e9
                usual = mean[slot] / 1e9
                reason = f"silent for {silence:.1f} s, usually for {usual:.1f} s: {self._rule}"
                self._actions.accuse(replica.values.keys[slot], now, reason)
        if replica.versions[own] and now - last[own] >= self._heartbeat - self._period // 2:
            seen[own] = replica.publish((), now)
            last[own] = now

    def stalled(self, late: int) -> None:
        """Shift all heartbeat times by `late` ns, the time for which this node was stalled."""
        last = self._rows[1]
        for slot in range(len(last)):
            last[slot] += late

    def _align(self) -> None:
        """Reorder the per-origin statistics to match the replica after its origins have changed."""
        old_slots = {key: i for i, key in enumerate(self._keys)}
        self._keys = list(self._replica.values.keys)
        self._layout = self._replica.values.layout
        priors = (0, 0, self._heartbeat, self._heartbeat // 2)
        self._rows = [
            long_row_of(row[old_slots[key]] if key in old_slots else prior for key in self._keys)
            for row, prior in zip(self._rows, priors, strict=True)
        ]


def z_score(phi: float) -> float:
    """Return the z-score that a normal variable exceeds with probability 10**-phi."""
    low, high = 0.0, 40.0
    for _ in range(60):  # bisection
        middle = (low + high) / 2
        if erfc(middle / sqrt(2)) / 2 > 10.0**-phi:
            low = middle
        else:
            high = middle
    return high


def find_silent(
    versions: Row,
    seen: LongRow,
    last: LongRow,
    mean: LongRow,
    deviation: LongRow,
    now: int,
    factor: int,
    grace: int,
    out: Row,
) -> int:
    """Update the statistics, write the slots of overdue origins to `out`, and return their count.

    For each origin, `seen` is the last version seen and `last` is the time when it arrived. `mean`
    and `deviation` (ns) are moving averages of the intervals between versions, with the gains 1/8
    and 1/4 of TCP's RTT estimator. An origin is overdue after `mean + (deviation + grace) * factor
    / 1000` ns.
    """
    silent = 0
    for slot in range(versions.length):
        version = versions.cells[slot]
        silence = now - last.cells[slot]
        if version != seen.cells[slot]:
            if seen.cells[slot] > 0:
                error = silence - mean.cells[slot]
                mean.cells[slot] += error // 8
                deviation.cells[slot] += (abs(error) - deviation.cells[slot]) // 4
            seen.cells[slot] = version
            last.cells[slot] = now
        elif (
            version > 0
            and silence > mean.cells[slot] + (deviation.cells[slot] + grace) * factor // 1000
        ):
            out.cells[silent] = slot
            silent += 1
    return silent

"""The `phi` accrual failure detector (Hayashibara, Defago, Yared and Katayama, 2004).

A new version of a node counts as a heartbeat, whichever peer delivers it, so no probes are needed.
The intervals between heartbeats are assumed to be normally distributed. phi is -log10 of the
probability of a silence as long as the current one, and a node is suspected when phi exceeds the
threshold. The mean and deviation are moving averages that start from the `heartbeat` setting, so
the first few intervals have little effect.

It uses only what docs/reference/plugins.md offers to any detector.
"""

from __future__ import annotations

from statistics import NormalDist

from priomon_core.config import NEVER, DetectionSettings
from priomon_core.failure.swim import DetectorActions
from priomon_core.state.table import LongRow, long_row_of

SIGMA_PER_MEAN_DEVIATION = 1.2533  # for a normal distribution: sqrt(pi / 2)


class Phi:
    """A detector that suspects a node once its heartbeat is improbably late."""

    __slots__ = ("_actions", "_factor", "_heartbeat", "_keys", "_period", "_rows", "_rule")
    probes = False
    deadline = NEVER  # `wake` is called once a round anyway

    def __init__(self, actions: DetectorActions, settings: DetectionSettings, period: int) -> None:
        self._actions = actions
        self._period = period
        self._heartbeat = settings.heartbeat
        self._factor = round(1000 * SIGMA_PER_MEAN_DEVIATION * z_score(settings.phi_threshold))
        self._rule = f"phi is above {settings.phi_threshold:g}"
        self._keys: list[int] = []
        # In the order of the keys: the last version, its arrival, the mean interval, its deviation.
        self._rows = [LongRow(0) for _ in range(4)]

    def contacted(self, key: int, now: int) -> None:
        """Do nothing, because this detector does not probe."""

    def heard(self, key: int, now: int) -> None:
        """Do nothing, because only new versions count as heartbeats."""

    def wake(self, now: int) -> None:
        """Suspect the nodes that have been silent for too long, and send a heartbeat if due."""
        members = self._actions.members()
        if list(members) != self._keys:
            self._align(members, now)
        seen, last, mean, deviation = self._rows
        versions = list(members.values())
        silent = find_silent(versions, seen, last, mean, deviation, now, self._factor, self._period)
        for i in silent:
            silence, usual = (now - last[i]) / 1e9, mean[i] / 1e9
            reason = f"silent for {silence:.1f} s, usually for {usual:.1f} s: {self._rule}"
            self._actions.accuse(self._keys[i], now, reason)
        self._actions.send_heartbeat(now)

    def stalled(self, late: int) -> None:
        """Shift all heartbeat times by `late` ns, the time for which this node was stalled."""
        last = self._rows[1]
        for i in range(len(last)):
            last[i] += late

    def _align(self, members: dict[int, int], now: int) -> None:
        """Keep the statistics of the remaining members, and start those of the new ones."""
        known = dict(zip(self._keys, zip(*self._rows, strict=True), strict=True))
        prior = now, self._heartbeat, self._heartbeat // 2
        cells = [known.get(key) or (version, *prior) for key, version in members.items()]
        self._keys = list(members)
        self._rows = [long_row_of([each[i] for each in cells]) for i in range(4)]


def z_score(phi: float) -> float:
    """Return the z-score that a normal variable exceeds with probability 10**-phi."""
    return -NormalDist().inv_cdf(10.0**-phi)


def find_silent(
    versions: list[int],
    seen: LongRow,
    last: LongRow,
    mean: LongRow,
    deviation: LongRow,
    now: int,
    factor: int,
    grace: int,
) -> list[int]:
    """Update the statistics with the members' versions, and return the indexes of overdue members.

    The averages have the gains 1/8 and 1/4 of TCP's RTT estimator. A member is overdue after
    `mean + (deviation + grace) * factor / 1000` ns.
    """
    silent = []
    for i, version in enumerate(versions):
        silence = now - last.cells[i]
        if version != seen.cells[i]:
            error = silence - mean.cells[i]
            mean.cells[i] += error // 8
            deviation.cells[i] += (abs(error) - deviation.cells[i]) // 4
            seen.cells[i] = version
            last.cells[i] = now
        elif silence > mean.cells[i] + (deviation.cells[i] + grace) * factor // 1000:
            silent.append(i)
    return silent

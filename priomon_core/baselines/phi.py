"""The `phi` accrual failure detector (Hayashibara, Defago, Yared and Katayama, 2004).

A new version of a node counts as a heartbeat, whichever peer delivers it, so no probes are needed.
The intervals between heartbeats are assumed to be normally distributed. phi is -log10 of the
probability of a silence as long as the current one, and a node is suspected when phi exceeds the
threshold. The mean and deviation are moving averages that start from the `heartbeat` setting, so
the first few intervals have little effect.

It uses only what docs/reference/plugins.md offers to any detector.
"""

from __future__ import annotations

from math import erfc, sqrt

from priomon_core.config import NEVER, DetectionSettings
from priomon_core.failure.swim import DetectorActions

SIGMA_PER_MEAN_DEVIATION = 1.2533  # for a normal distribution: sqrt(pi / 2)


class Rhythm:
    """A node's last version, when it arrived, and the mean and deviation of the intervals (ns)."""

    __slots__ = ("deviation", "last", "mean", "version")

    def __init__(self, version: int, now: int, heartbeat: int) -> None:
        self.version = version
        self.last = now
        self.mean = heartbeat
        self.deviation = heartbeat // 2


class Phi:
    """A detector that suspects a node once its heartbeat is improbably late."""

    __slots__ = ("_actions", "_factor", "_heartbeat", "_period", "_rhythms", "_rule")
    probes = False
    deadline = NEVER  # `wake` is called once a round anyway

    def __init__(self, actions: DetectorActions, settings: DetectionSettings, period: int) -> None:
        self._actions = actions
        self._period = period
        self._heartbeat = settings.heartbeat
        self._factor = round(1000 * SIGMA_PER_MEAN_DEVIATION * z_score(settings.phi_threshold))
        self._rule = f"phi is above {settings.phi_threshold:g}"
        self._rhythms: dict[int, Rhythm] = {}  # by key

    def contacted(self, key: int, now: int) -> None:
        """Do nothing, because this detector does not probe."""

    def heard(self, key: int, now: int) -> None:
        """Do nothing, because only new versions count as heartbeats."""

    def wake(self, now: int) -> None:
        """Suspect the nodes that have been silent for too long, and send a heartbeat if due."""
        members, rhythms = self._actions.members(), self._rhythms
        for key in rhythms.keys() ^ members.keys():
            if rhythms.pop(key, None) is None:
                rhythms[key] = Rhythm(members[key], now, self._heartbeat)
        for key in find_silent(members, rhythms, now, self._factor, self._period):
            silence, usual = (now - rhythms[key].last) / 1e9, rhythms[key].mean / 1e9
            reason = f"silent for {silence:.1f} s, usually for {usual:.1f} s: {self._rule}"
            self._actions.accuse(key, now, reason)
        self._actions.send_heartbeat(now)

    def stalled(self, late: int) -> None:
        """Shift all heartbeat times by `late` ns, the time for which this node was stalled."""
        for rhythm in self._rhythms.values():
            rhythm.last += late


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
    members: dict[int, int], rhythms: dict[int, Rhythm], now: int, factor: int, grace: int
) -> list[int]:
    """Update the rhythms with the members' versions, and return the keys of the overdue members.

    The averages have the gains 1/8 and 1/4 of TCP's RTT estimator. A member is overdue after
    `mean + (deviation + grace) * factor / 1000` ns.
    """
    silent = []
    for key, version in members.items():
        rhythm = rhythms[key]
        silence = now - rhythm.last
        if version != rhythm.version:
            error = silence - rhythm.mean
            rhythm.mean += error // 8
            rhythm.deviation += (abs(error) - rhythm.deviation) // 4
            rhythm.version = version
            rhythm.last = now
        elif silence > rhythm.mean + (rhythm.deviation + grace) * factor // 1000:
            silent.append(key)
    return silent

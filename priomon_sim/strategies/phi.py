"""Suspects a node when its silence has become too unlikely (phi accrual: Hayashibara, Defago,
Yared, Katayama 2004).

A version that grows is a sign of life, whoever passes it on; so all nodes hear of all others
without any probes. The silences between are assumed to be normally distributed. phi is -log10 of
the chance of a silence as long as the present one, and the threshold says when to suspect. Mean and
deviation are moving averages that start from the heartbeat, so the first few arrivals prove
nothing.

A quiet node publishes seldom, so each publishes at least once per `heartbeat`: a version without
changes where nothing changed, 7 B of news per observer. Heartbeats beside the versions would need a
second row of numbers in every digest.
"""

from __future__ import annotations

from math import erfc, sqrt

from priomon_core.config import NEVER, DetectionSettings
from priomon_core.swim import Means
from priomon_core.table import LongRow, Row, long_row_of

SIGMA_PER_MEAN_DEVIATION = 1.2533  # of a normal distribution, in mean deviations


class Phi:
    """See the top of this file. The rows stand in the order of the replica's."""

    __slots__ = (
        "_factor",
        "_heartbeat",
        "_keys",
        "_layout",
        "_means",
        "_period",
        "_replica",
        "_rows",
        "_rule",
    )
    probes = False
    deadline = NEVER  # `wake` is called once a round anyway

    def __init__(self, means: Means, settings: DetectionSettings, period: int) -> None:
        self._means = means
        self._replica = means.replica
        self._period = period
        self._heartbeat = settings.heartbeat
        self._factor = round(1000 * SIGMA_PER_MEAN_DEVIATION * z_score(settings.phi_threshold))
        self._rule = f"phi is above {settings.phi_threshold:g}"
        self._keys: list[int] = []
        self._layout = -1
        # Version heard, when, mean silence, its mean deviation.
        self._rows = [LongRow(0) for _ in range(4)]

    def contacted(self, key: int, now: int) -> None:
        """See `Detector.contacted`: contacts say nothing here."""

    def heard(self, key: int, now: int) -> None:
        """See `Detector.heard`: only versions count."""

    def wake(self, now: int) -> None:
        """See `Detector.wake`."""
        replica, count = self._replica, len(self._replica.versions)
        if self._layout != replica.values.layout:
            self._align()
        silent = Row(count)
        heard, last, mean, deviation = self._rows
        found = find_silent(
            replica.versions, heard, last, mean, deviation, now, self._factor, self._period, silent
        )
        own = replica.own
        for slot in silent.part(0, found):
            if slot != own:
                silence, usual = (now - last[slot]) / 1e9, mean[slot] / 1e9
                self._means.accuse(
                    replica.values.keys[slot],
                    now,
                    f"silent for {silence:.1f} s, else for {usual:.1f} s: {self._rule}",
                )
        if replica.versions[own] and now - last[own] >= self._heartbeat - self._period // 2:
            heard[own], last[own] = replica.publish((), now), now

    def stalled(self, late: int) -> None:
        """See `Detector.stalled`."""
        last = self._rows[1]
        for slot in range(len(last)):
            last[slot] += late

    def _align(self) -> None:
        """Bring the rows into the order of the replica's, after origins came or went."""
        places = {key: i for i, key in enumerate(self._keys)}
        self._keys = list(self._replica.values.keys)
        self._layout = self._replica.values.layout
        priors = (0, 0, self._heartbeat, self._heartbeat // 2)
        self._rows = [
            long_row_of(row[places[key]] if key in places else prior for key in self._keys)
            for row, prior in zip(self._rows, priors, strict=True)
        ]


def z_score(phi: float) -> float:
    """How many standard deviations above the mean a normally distributed value lies with a chance
    of 10^-phi.
    """
    low, high = 0.0, 40.0
    for _ in range(60):
        middle = (low + high) / 2
        low, high = (middle, high) if erfc(middle / sqrt(2)) / 2 > 10.0**-phi else (low, middle)
    return high


def find_silent(
    versions: Row,
    heard: LongRow,
    last: LongRow,
    mean: LongRow,
    deviation: LongRow,
    now: int,
    factor: int,
    grace: int,
    out: Row,
) -> int:
    """Note which versions have grown, and write the slots of origins that have been silent for too
    long to `out`; returns their number.

    Per origin, `heard` is the version seen last and `last` the time when it grew. `mean` and
    `deviation` (ns) are moving averages of the silences between versions, and of their distance
    from the mean; as in TCP's time-outs, a new value counts for one part in eight and in four. A
    silence is too long if it exceeds the mean by `factor` thousandths of the deviation, to which
    `grace` (ns) is added first.
    """
    silent = 0
    for i in range(versions.length):
        v = versions.cells[i]
        silence = now - last.cells[i]
        if v != heard.cells[i]:
            if heard.cells[i] > 0:
                error = silence - mean.cells[i]
                mean.cells[i] += error // 8
                deviation.cells[i] += (abs(error) - deviation.cells[i]) // 4
            heard.cells[i] = v
            last.cells[i] = now
        elif v > 0 and silence > mean.cells[i] + (deviation.cells[i] + grace) * factor // 1000:
            out.cells[silent] = i
            silent += 1
    return silent

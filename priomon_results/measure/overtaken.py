"""Finds the nodes that never saw an alarm, because a later value arrived in its place.

A newer version delivers an update too, but it delivers an alarm only if its value is on the same
side of the threshold. Otherwise, the alarm is *overtaken* at that node, which never knows of it.
"""

import math
from collections import Counter
from collections.abc import Sequence
from typing import NamedTuple

import numpy as np

from priomon_core.metrics import ABSENT, Metric
from priomon_results.measure.arrays import Booleans, Floats, Integers, Records
from priomon_results.measure.staleness import Publications


class AlarmKey(NamedTuple):
    """An update, and the metric whose threshold it crossed."""

    slot: int
    version: int
    metric: int


def alarm_crossings(
    publications: Publications, metrics: Sequence[Metric], origins: Integers, versions: Integers
) -> Booleans:
    """Return whether each update (row) crossed the alarm threshold of each metric (column)."""
    thresholds = [metric.alarm_level for metric in metrics]
    old, new = publications.levels[origins, versions - 1], publications.levels[origins, versions]
    was_measured = (publications.last_change[origins, versions - 1] > 0) & (old < ABSENT)
    return np.asarray(((old >= thresholds) != (new >= thresholds)) & was_measured & (new < ABSENT))


def find_overtaken(
    publications: Publications, metrics: Sequence[Metric], updates: Records, received: Integers
) -> Booleans:
    """Return whether the version `received` for each update (row) hides a metric's alarm."""
    slots, versions = updates["slot"], updates["version"]
    thresholds = [metric.alarm_level for metric in metrics]
    sent, held = publications.levels[slots, versions], publications.levels[slots, received]
    differs = ((sent >= thresholds) != (held >= thresholds)) | (held >= ABSENT)
    return np.asarray(differs & alarm_crossings(publications, metrics, slots, versions))


class OvertakenAlarms:
    """Times the alarms that were overtaken somewhere before 99% of the nodes knew.

    `seconds` has the time from the publication of each until 99% knew after all. That is infinite
    if too many nodes never saw the alarm, and NaN while it is undecided.
    """

    def __init__(self) -> None:
        self.seconds: dict[AlarmKey, float] = {}
        self._unaware: Counter[AlarmKey] = Counter()  # the nodes, for the undecided alarms

    def list_undecided(self, updates: Records) -> list[tuple[int, int]]:
        """Return the row in `updates` and the metric of each undecided alarm."""
        return [
            (int(row), metric)
            for slot, version, metric in self._unaware
            for row in np.flatnonzero((updates["slot"] == slot) & (updates["version"] == version))
        ]

    def add(self, alarm: AlarmKey, seen: Floats, unseen: int, needed: int, spare: int) -> None:
        """Add an alarm's deliveries in one interval, of which `unseen` were overtaken.

        `seen` has the seconds at the interval's start, and then at each of the other deliveries.
        The update `needed` this many deliveries to reach 99%, a share that leaves `spare` nodes.
        """
        if not math.isnan(self.seconds.setdefault(alarm, math.nan)):
            return
        unaware = self._unaware.pop(alarm, 0)
        if needed + unaware < len(seen):
            self.seconds[alarm] = float(seen[max(needed + unaware, 0)])
        elif unaware + unseen > spare:
            self.seconds[alarm] = math.inf
        else:
            self._unaware[alarm] = unaware + unseen

    def correct(self, updates: Records, seconds: Floats) -> Floats:
        """Extend the `seconds` in which updates reached 99% until all their alarms were known."""
        keys = zip(updates["slot"].tolist(), updates["version"].tolist(), strict=True)
        rows, corrected = {key: row for row, key in enumerate(keys)}, seconds.copy()
        for (slot, version, _), own in self.seconds.items():
            if (row := rows.get((slot, version))) is not None:
                pair = [own, corrected[row]]
                corrected[row] = math.inf if math.inf in pair else np.max(pair)
        return corrected

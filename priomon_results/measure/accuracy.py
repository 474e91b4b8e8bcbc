"""Integrates the error of the nodes' views over time, against the true values.

A view that is beyond the error bound is blamed on the last stage that could have kept it within:
the *network* if the published value is within the bound, else the *filter* if the latest sample is,
and else *sampling*. A missing view is beyond the bound, but has no error that could be averaged.
"""

import math
from typing import Any, NamedTuple

import numpy as np

from priomon_results.measure.arrays import Floats, Integers
from priomon_results.measure.fleet import Fleet, Selection
from priomon_results.measure.holders import Holders
from priomon_results.measure.stages import Stages, published_positions
from priomon_results.measure.staleness import Publications, to_values
from priomon_results.measure.warmup import Windows
from priomon_results.measure.windowed import WindowedHistogram, WindowedSums
from priomon_results.stats.quantiles import finite_or_none

CAUSES = ("sampling", "filter", "network")


class Durations(NamedTuple):
    """The time for which views were within their bound, or beyond it for each of the `CAUSES`.

    `unknown` is the part of the latter without a value.
    """

    within: float
    sampling: float
    filter: float
    network: float
    unknown: float

    @property
    def total(self) -> float:
        """The whole time."""
        return self.within + self.sampling + self.filter + self.network

    def summary(self) -> dict[str, Any]:
        """Return the durations as shares of their total, or None if that is 0."""
        total = self.total
        shares = {name: time / total if total else None for name, time in self._asdict().items()}
        return {
            "accuracy": shares["within"],
            "beyond_bound": {cause: shares[cause] for cause in CAUSES},
            "unknown": shares["unknown"],
        }


class Errors:
    """The distribution of an error, with its exact mean and root mean square."""

    def __init__(self, windows: Windows) -> None:
        self.histogram = WindowedHistogram(windows)
        self._moments = WindowedSums(windows, 3)

    def add(self, times: Integers, errors: Floats, durations: Floats) -> None:
        """Add errors that began at `times` and lasted for `durations` (ns)."""
        self.histogram.add(times, errors, durations / 1000)
        weighted = durations * errors
        self._moments.add(times, np.column_stack([durations, weighted, weighted * errors]))

    def summary(self, since: int) -> dict[str, float | None]:
        """Return the statistics from `since` (ns) on."""
        duration, total, squares = self._moments.since(since).tolist()
        histogram = self.histogram.between(since)
        statistics = {
            "mean": total / (duration or math.nan),
            "rms": math.sqrt(squares / (duration or math.nan)),
            "p99": histogram.quantile(0.99),
            "max": histogram.maximum,
        }
        return {name: finite_or_none(value) for name, value in statistics.items()}


class AccuracyTracker:
    """Measures the views of the tracked origins, given the `groups` and `weights` of their tracks.

    `in_units` and `in_bounds` are by metric.
    """

    def __init__(self, fleet: Fleet, groups: Integers, weights: Floats, windows: Windows) -> None:
        self._metrics = metrics = fleet.metrics
        self._groups, self._weights = groups, weights
        width = len(Durations._fields)
        self._durations = [[WindowedSums(windows, width) for _ in metrics] for _ in fleet.groups]
        self.in_units = [Errors(windows) for _ in metrics]
        self.in_bounds = [Errors(windows) for _ in metrics]

    def add(self, holders: Holders, stages: Stages, publications: Publications) -> None:
        """Add the views of one interval."""
        held, rows, durations = holders.overlap(stages)
        times, tracks = stages.starts[rows], stages.tracks[rows]
        durations *= self._weights[tracks]
        groups = self._groups[tracks]
        by_group = [np.flatnonzero(groups == group) for group in range(len(self._durations))]
        views = published_positions(publications, holders.slots, holders.versions)
        for index, metric in enumerate(self._metrics):
            true, view = stages.true[rows, index], views[held, index]
            errors = np.abs(true - view)
            has_value, is_within = ~np.isnan(true), errors <= 1
            is_beyond = has_value & ~is_within
            was_published = np.abs(true - stages.published[rows, index]) <= 1
            was_sampled = np.abs(true - stages.sampled[rows, index]) <= 1
            cases = [  # as in `Durations`
                is_within,
                is_beyond & ~was_published & ~was_sampled,
                is_beyond & ~was_published & was_sampled,
                is_beyond & was_published,
                has_value & np.isnan(view),
            ]
            by_case = np.array(cases) * durations
            for sums, own in zip(self._durations, by_group, strict=True):
                sums[index].add(times[own], by_case.take(own, axis=1).T)

            known = np.flatnonzero(~np.isnan(errors))
            in_units = stages.true_in_units[rows[known], index] - to_values(metric, view[known])
            self.in_bounds[index].add(times[known], errors[known], durations[known])
            self.in_units[index].add(times[known], np.abs(in_units), durations[known])

    def durations(self, selected: Selection, since: int) -> Durations:
        """Return the durations from `since` (ns) on, summed over some metrics of some groups."""
        total = np.zeros(len(Durations._fields))
        for group, metric in np.argwhere(selected):
            total += self._durations[group][metric].since(since)
        return Durations(*total.tolist())

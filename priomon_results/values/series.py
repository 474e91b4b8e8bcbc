"""Reads the stored values of a run."""

import math
from dataclasses import dataclass

import numpy as np

from priomon_results.schema import Rows, RunRows
from priomon_results.values.points import Floats, Points, Span

NO_VALUES = (
    "This run has no values. They are not stored by sweeps, by the extra seeds of a live run, "
    "or by early releases."
)


@dataclass(frozen=True, slots=True)
class Series:
    """One metric of a followed node. `floor` and `alarm` are NaN if the metric has none."""

    run: RunRows
    number: int
    node: str
    peer: str
    metric: str
    unit: str
    bound: float
    floor: float
    alarm: float

    @property
    def is_log(self) -> bool:
        """Whether the bound is a factor."""
        return not math.isnan(self.floor)

    def rows(self, stage: str, start: float = 0.0, end: float = math.inf) -> Rows:
        """Return a stage's rows of `value_point` in a range of time."""
        table = self.run.rows("value_point")
        own = slice(*table["series"].searchsorted([self.number, self.number + 1]))
        times = table["t"][own]
        chosen = (table["stage"][own] == stage) & (times >= start) & (times <= end)
        return {name: column[own][chosen] for name, column in table.items()}

    def is_thinned(self, stage: str, start: float, end: float) -> bool:
        """Return whether values of a stage may have been left out in a range of time."""
        rows = self.rows(stage, end=end)
        return bool(rows["omitted"][max(0, rows["t"].searchsorted(start) - 1) :].any())

    def points(self, stage: str) -> Points:
        """Return all values of a stage."""
        rows = self.rows(stage)
        return Points(rows["t"], rows["value"])

    def gaps(self, stage: str) -> Floats:
        """Return rows of (start, end): the times of two stored values with others left out."""
        rows = self.rows(stage)
        return np.column_stack([rows["t"][:-1], rows["t"][1:]])[rows["omitted"][:-1] > 0]

    def spans(self, kind: str) -> list[Span]:
        """Return the spans of one kind in `value_span`."""
        rows = self.run.rows("value_span")
        chosen = (rows["series"] == self.number) & (rows["kind"] == kind)
        ends = np.where(np.isnan(rows["until"]), np.inf, rows["until"])
        return [*zip(rows["t"][chosen].tolist(), ends[chosen].tolist(), strict=True)]


def has_values(run: RunRows) -> bool:
    """Return whether a run has followed any node."""
    return len(run.rows("value_series")["series"]) > 0


def read_series(run: RunRows) -> dict[str, dict[str, Series]]:
    """Return a run's series by node and metric, starting with the node that it is about."""
    names = run.rows("node")["name"].tolist()
    columns = [column.tolist() for column in run.rows("value_series").values()]
    found: dict[str, dict[str, Series]] = {}
    for number, node, peer, *about in zip(*columns, strict=True):
        series = Series(run, number, names[node], names[peer], *about)
        found.setdefault(series.node, {})[series.metric] = series
    return found

"""Stores the values of the followed nodes, within a limit on the number of rows."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import chain, repeat
from typing import Any

import numpy as np

from priomon_results.stats.quantiles import finite_or_none
from priomon_results.store import RunWriter
from priomon_results.values.points import thin
from priomon_results.values.stages import FinishedRun, Stages

MAX_VALUE_ROWS = 400_000  # per run; each takes about 45 B
MIN_SHARES = 10  # into which the other nodes' half is split, because storing a row takes time


def write_values(writer: RunWriter, run: FinishedRun, followed: Sequence[Stages]) -> None:
    """Write the `value_*` tables. The first node gets half of the rows, because reports show it."""
    series = 0
    for rank, stages in enumerate(followed):
        node_limit = MAX_VALUE_ROWS // 2 // (max(len(followed) - 1, MIN_SHARES) if rank else 1)
        for index, metric in enumerate(run.metrics):
            floor = metric.floor if metric.scale == "log" else None
            about = metric.name, metric.unit, metric.bound, floor, metric.alarm
            writer.add("value_series", [(series, stages.node, stages.peer, *about)])
            spans = {(kind, *span) for kind, each in stages.spans(index).items() for span in each}
            spans = {span for span in spans if span[1] <= run.end / 1e9}
            rows = [(kind, start, finite_or_none(end)) for kind, start, end in sorted(spans)]
            writer.add("value_span", [(series, number, *row) for number, row in enumerate(rows)])
            points = _list_points(run, stages, index, node_limit // len(run.metrics))
            writer.add("value_point", ((series, number, *row) for number, row in enumerate(points)))
            series += 1


def _list_points(
    run: FinishedRun, stages: Stages, metric: int, limit: int
) -> Iterator[tuple[Any, ...]]:
    """Yield at most `limit` rows of (stage, time, value, delay, omitted). SQLite makes NaN NULL."""
    moments = [at for fault in run.faults for at in (fault["from"], fault["until"]) if at]
    moments += chain(*stages.spans(metric)["spike"])
    by_stage = {
        "true": stages.true(metric),
        "skipped": stages.skipped(metric),
        "published": stages.published(metric),
        "believed": stages.believed(metric),
    }
    for stage, all_points in by_stage.items():
        points = all_points.take(all_points.times <= run.end / 1e9)  # real agents stop a bit later
        kept = thin(points, limit // len(by_stage), moments)
        omitted = np.diff(kept, append=len(points.times)) - 1
        delays = stages.delays(metric)[kept].tolist() if stage == "published" else repeat(np.nan)
        times, values = points.take(kept)
        yield from zip(repeat(stage), times.tolist(), values.tolist(), delays, omitted.tolist())

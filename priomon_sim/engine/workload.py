"""What the machines measure: one series of true values per node and metric, drawn from the
scenario's models or replayed from a recording.

A series is a function of (seed, node, metric) alone, whatever other nodes there are, and a longer
one begins with the shorter.
"""

from __future__ import annotations

import math
from collections.abc import Iterator, Sequence
from pathlib import Path

import numpy as np

from priomon_core.config import SECOND
from priomon_core.metrics import Metric
from priomon_results.formatting import format_duration, format_number
from priomon_sim.scenario.document import Scenario
from priomon_sim.scenario.trace import Trace, read_trace
from priomon_sim.scenario.workload import (
    AS_RECORDED,
    MetricModel,
    Series,
    Streams,
    Synthetic,
    Workload,
)

LARGE_FILE_BYTES = 50_000_000
LARGE_FILE_MAX_LINES = 100_000


def true_values(
    scenario: Scenario, workload: Workload, metrics: Sequence[Metric], every: int
) -> tuple[list[Series], str]:
    """What every node measures, float64 [samples, metrics] with a sample per `every` ns, and what
    readers of the results must know of it.

    Raises `TraceError`.
    """
    steps = scenario.duration // every + 2
    if isinstance(workload, Synthetic):
        models = [workload.metrics[metric.name] for metric in metrics]
        return [
            synthetic_series(models, every / 1e9, scenario.seed, node, steps)
            for node in range(scenario.nodes)
        ], ""
    columns = workload.columns
    sources = {
        metric.name: None if columns is None else columns.metrics[metric.name] for metric in metrics
    }
    time, node = ("time_s", None) if columns is None else (columns.time, columns.node)
    path = scenario.locate(workload.path)
    max_lines = LARGE_FILE_MAX_LINES if _is_large(path) and not workload.whole_file else None
    percentages = [metric.name for metric in metrics if metric.unit == "%"]
    trace = read_trace(
        path,
        sources,
        time=time,
        node=node,
        gaps=workload.gaps,
        percentages=percentages,
        max_lines=max_lines,
    )
    lasts = scenario.gossip.period if workload.every is None else workload.every
    if lasts == AS_RECORDED:
        lasts = round(trace.interval * SECOND)
    rows = np.arange(steps) * every // lasts
    recorded = int(rows[-1]) + 1
    series = replay_series(trace, scenario.nodes, scenario.seed, recorded)
    notes = [
        replay_note(trace, scenario.nodes, recorded),
        speed_note(trace, lasts / SECOND),
        *fraction_notes(trace, metrics),
    ]
    notes += trace.notes
    if max_lines is not None:
        notes.append(
            f"the recording is large, so at most its first {max_lines:,} lines were read (see "
            "workload.whole_file)"
        )
    return [values[rows] for values in series], "; ".join(filter(None, notes))


def _is_large(path: Path) -> bool:
    limit = LARGE_FILE_BYTES // 5 if path.suffix == ".gz" else LARGE_FILE_BYTES
    return path.is_file() and path.stat().st_size > limit


def synthetic_series(
    models: Sequence[MetricModel], interval: float, seed: int, node: int, steps: int
) -> Series:
    """The values of a node by one model per metric, float64 [steps, metrics], one row per
    `interval` seconds.
    """

    def streams_of(metric: int) -> Streams:
        return lambda purpose: np.random.default_rng([seed, node, metric, purpose])

    return np.stack(
        [model.series(steps, interval, streams_of(metric)) for metric, model in enumerate(models)],
        axis=1,
    )


def replay_series(trace: Trace, nodes: int, seed: int, steps: int) -> list[Series]:
    """What so many nodes measure that play a recording, one recorded row per sample, wrapping round
    at its end.

    The first nodes play their own series from its start. Further nodes play the same series again
    from random offsets, no two of which are equal as long as the series has that many rows.
    """
    offsets = [
        1 + np.random.default_rng([seed, machine]).permutation(len(series) - 1)
        for machine, series in enumerate(trace.series)
    ]
    played = []
    for node in range(nodes):
        turn, machine = divmod(node, len(trace.series))
        # Offset 0 is the first player's own.
        recorded, others = trace.series[machine], offsets[machine]
        offset = int(others[turn % len(others)]) if turn and len(others) else 0
        played.append(recorded[(offset + np.arange(steps)) % len(recorded)])
    return played


def replay_note(trace: Trace, nodes: int, steps: int) -> str:
    """What readers of the results must know of a replay."""
    machines, shortest = len(trace.series), min(map(len, trace.series))
    parts = [f"{nodes:,} nodes replay {machines:,} recorded machine{'s' if machines > 1 else ''}"]
    if nodes > machines:
        parts[0] += f": {nodes - machines:,} of them with a random offset"
    if math.ceil(nodes / machines) > shortest:
        parts.append(f"the shortest recording has {shortest:,} rows, so some of its offsets repeat")
    if steps > shortest:
        parts.append(
            f"{steps:,} samples are asked of a recording of {shortest:,}, so it wraps round"
        )
    if trace.filled:
        parts.append(f"{trace.filled:,} values bridge gaps of the recording")
    return "; ".join(parts)


def speed_note(trace: Trace, lasts: float) -> str:
    """Whether time passes faster or slower than in the recording, a row of which now `lasts` so
    many seconds.
    """
    ratio = trace.interval / lasts
    if 0.95 < ratio < 1.05:
        return ""
    speed = (
        f"{format_number(ratio)} times as fast"
        if ratio > 1
        else f"{format_number(1 / ratio)} times as slow"
    )
    return (
        f"{speed} as it was recorded: a row lasts {format_duration(lasts)} and lasted "
        f"{format_duration(trace.interval)} (see workload.every)"
    )


def fraction_notes(trace: Trace, metrics: Sequence[Metric]) -> Iterator[str]:
    """Metrics in percent whose values look like shares from 0 to 1."""
    for at, metric in enumerate(metrics):
        if (
            metric.unit == "%"
            and 0 < max(float(series[:, at].max()) for series in trace.series) <= 1
        ):
            yield (
                f"{metric.name} is never above 1 %; if the recording has 1 for 100 %, "
                "give its column a scale of 100"
            )

"""Groups the results of a run's spikes for its summary."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterable, Sequence
from typing import Any

from priomon_core.config import NEVER, SECOND
from priomon_core.formatting import format_count
from priomon_sim.runner.building.replicas import ClusterPlan
from priomon_sim.runner.probing.spike_tracker import SpikeResult

MAX_GROUPS = 3  # beyond this, all spikes of a metric form one group


def summarise_spikes(plan: ClusterPlan, results: Sequence[SpikeResult]) -> dict[str, Any]:
    """Return the summary's `spike_groups`, if there were spikes. `results` are in time order."""
    if not results:
        return {}
    are_few = len({result.spike for result in results}) <= MAX_GROUPS
    groups = defaultdict(list)
    for result in results:
        groups[result.spike if are_few else result.spike.metric].append(result)
    return {"spike_groups": [_describe_group(plan, group) for group in groups.values()]}


def _describe_group(plan: ClusterPlan, results: Sequence[SpikeResult]) -> dict[str, Any]:
    spikes = [result.spike for result in results]
    nodes = {result.node for result in results}
    metric = plan.metrics[spikes[0].metric]
    outcomes = Counter(result.outcome for result in results)
    lengths = [(spike.end - spike.start) / SECOND for spike in spikes if spike.end != NEVER]
    return {
        "who": plan.names[min(nodes)] if len(nodes) == 1 else format_count(len(nodes), "node"),
        "nodes": len(nodes),
        "metric": metric.name,
        "unit": metric.unit,
        "count": len(results),
        "at": spikes[0].start / SECOND,
        "last_at": spikes[-1].start / SECOND,
        "lasted_seconds": _find_range(lengths) if len(lengths) == len(spikes) else None,
        "value": _find_range(spike.value for spike in spikes),
        "direction": _find_direction(results),
        "outcomes": dict(outcomes),
        "seconds": max(
            (each.seconds for each in results if each.seconds is not None), default=None
        ),
        "knew": sum(result.knew for result in results),
        "observers": sum(result.observers for result in results),
        "means": {
            outcome: _find_range(each.closest_sample for each in results if each.outcome == outcome)
            for outcome in ("averaged", "flattened")
            if outcome in outcomes
        },
    }


def _find_range(values: Iterable[float]) -> dict[str, float] | None:
    ordered = sorted(values)
    return {"min": ordered[0], "max": ordered[-1]} if ordered else None


def _find_direction(results: Sequence[SpikeResult]) -> str | None:
    if all(result.spike.value > result.before for result in results):
        return "up"
    return "down" if all(result.spike.value < result.before for result in results) else None

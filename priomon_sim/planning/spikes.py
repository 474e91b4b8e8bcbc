"""Plans how nodes read the `spike` faults, and notes where that differs from a real load."""

from collections import defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import replace
from math import gcd

from priomon_core.alarm_checks import select_checked
from priomon_core.config import NEVER, SECOND
from priomon_results.formatting import format_seconds
from priomon_sim.faults.spikes import MIN_STEP_NS, Spike
from priomon_sim.planning.sampling import find_check_window, plan_averaging
from priomon_sim.planning.timeline import Timeline
from priomon_sim.scenario.model import Scenario

MAX_SUBDIVISIONS = 100  # limits the work for a mean, at the price of rounding an odd length
MIN_ROWS_PER_MEAN, ADVISED_ROWS_PER_MEAN = 5, 20


def expand_spikes(
    scenario: Scenario, timeline: Timeline, row_lengths: Sequence[int]
) -> list[tuple[int, Spike]]:
    """Return the spikes, each with one of its nodes. `row_lengths` is by node, in ns."""
    columns = {metric.name: column for column, metric in enumerate(scenario.enabled_metrics())}
    lengths = defaultdict(set)
    for fault, node, _ in timeline.spikes:
        if fault.exact and fault.lasts:
            lengths[node, fault.metric].add(fault.lasts)
    spikes = []
    for fault, node, until in timeline.spikes:
        end = until if fault.lasts else NEVER
        spike = Spike(columns[fault.metric], fault.value, fault.at, end, fault.exact)
        if fault.exact and scenario.metrics[fault.metric].average:
            own_step = _find_common_step([row_lengths[node], *lengths[node, fault.metric]])
            if averaging := plan_averaging(scenario, own_step):
                spike = replace(spike, step=own_step, check_window=averaging.check_rows * own_step)
        spikes.append((node, spike))
    return spikes


def _find_common_step(lengths: Sequence[int]) -> int:
    """Return the longest rows (ns) with which a trace could have values of all these lengths."""
    return max(gcd(*lengths), min(lengths) // MAX_SUBDIVISIONS, MIN_STEP_NS)


def note_early_spikes(
    scenario: Scenario, timeline: Timeline, row_lengths: Sequence[int]
) -> Iterator[str]:
    """Yield a note if a mean has so few rows that an exact spike fills much of it at once."""
    metrics = scenario.enabled_metrics()
    checked = select_checked(metrics, scenario.sample_interval, scenario.alarm_interval)
    for node, spike in expand_spikes(scenario, timeline, row_lengths):
        name = metrics[spike.metric].name
        if not (spike.is_exact and scenario.metrics[name].average):
            continue
        is_checked = spike.metric in checked
        window = find_check_window(scenario) if is_checked else scenario.sample_interval
        row = min(spike.step or row_lengths[node], window)
        if window < MIN_ROWS_PER_MEAN * row:
            shorter = f"{max(1, window // ADVISED_ROWS_PER_MEAN // MIN_STEP_NS)} ms"
            advice = f"set `workload.every: {shorter}`"
            if scenario.workload is None:
                advice = f"set `workload: {{kind: synthetic, every: {shorter}}}`"
            elif scenario.workload.kind == "trace":
                advice = "allow for that, or record shorter rows"
            yield (
                f"an exact spike of {name} is known up to {format_seconds(row / SECOND)} sooner "
                f"than a real load, because a mean counts whole rows of the workload; {advice}"
            )
            return

"""Plans how nodes read their workload, and notes where that is not what a user may expect."""

import math
from collections.abc import Iterator
from statistics import fmean

from priomon_core.alarm_checks import (
    CHECK_WINDOW_NS,
    DEFAULT_ALARM_EVERY_NS,
    MEAN_METRICS,
    QUICK_METRICS,
    has_own_threshold,
    select_checked,
)
from priomon_core.helpers.formatting import join_words
from priomon_sim.inputs.row_means import Averaging
from priomon_sim.scenario.errors import Idle
from priomon_sim.scenario.model import Scenario

MAX_REFRESH_SHARE = 1 / 3  # of the samples; more get a note


def plan_averaging(scenario: Scenario, step: int) -> Averaging | None:
    """Return how nodes average rows of `step` ns, or None if a sample has at most one row."""
    enabled = [settings for settings in scenario.metrics.values() if settings.enabled]
    metrics = tuple(index for index, settings in enumerate(enabled) if settings.average)
    if not metrics or round(scenario.sample_interval / step) < 2:
        return None
    return Averaging(metrics, max(1, round(find_check_window(scenario) / step)))


def find_check_window(scenario: Scenario) -> int:
    """Return the time (ns) over which a check between samples takes its mean."""
    return min(max(CHECK_WINDOW_NS, scenario.alarm_interval), scenario.sample_interval)


def note_frequent_refreshes(scenario: Scenario) -> Iterator[str]:
    """Yield a note if so many samples are refreshes that the filter has little to skip."""
    if scenario.level != "replica":
        return
    shares = [
        1 / math.ceil(metric.longest_silence * 1e9 / scenario.sample_interval)
        for group in scenario.create_fleet().groups
        for metric in [*group.metrics] * len(group.nodes)
        if metric.filter != "none"
    ]
    if shares and fmean(shares) > MAX_REFRESH_SHARE:
        yield (
            f"refreshes publish {fmean(shares):.0%} of the samples even if nothing changes, which "
            "leaves the filter little to skip; give the metrics a longer `silence`"
        )


def note_idle_checks(scenario: Scenario) -> Iterator[Idle | str]:
    """Yield a note if the scenario sets `alarm_every`, but some alarms still wait for a sample."""
    if scenario.alarm_every in (None, 0, DEFAULT_ALARM_EVERY_NS) or scenario.measured:
        return
    metrics = scenario.enabled_metrics()
    alarms = [metric.name for metric in metrics if has_own_threshold(metric)]
    checked = select_checked(metrics, scenario.sample_interval, scenario.alarm_interval)
    names = {metrics[index].name for index in checked}
    if not alarms:
        yield Idle("alarm_every", "has no effect, because you have set no metric's alarm")
    elif scenario.level != "replica":
        yield Idle("alarm_every", "has no effect on a protocol without replicas")
    elif scenario.alarm_interval >= scenario.sample_interval:
        yield "alarm_every has no effect, because it is not shorter than the sampling interval"
    elif unchecked := [name for name in alarms if name not in names]:
        idle = Idle(
            "alarm_every",
            f"has no effect on {join_words(unchecked)}: nodes check only "
            f"{join_words(list(QUICK_METRICS))}, and {join_words(MEAN_METRICS)} only if "
            "samples are at least 1 s apart",
        )
        yield str(idle) if names else idle

"""Chooses the nodes whose values a live run stores, and the one that its report charts.

A real incident cannot be repeated with other settings, so the choice is made after the run.
"""

from collections import Counter

import numpy as np

from priomon_lab.orchestrator.script import Script
from priomon_results.values.stages import FinishedRun, Stages
from priomon_sim.runner.building.replicas import ClusterPlan
from priomon_sim.runner.observers.following import choose_followed, list_named
from priomon_sim.scenario.document import Scenario

MAX_NODES_TO_STORE_ALL = 30
EVENTFUL_NODES = 3  # that a larger run stores, besides those that a simulation would


def choose_stored(
    scenario: Scenario, plan: ClusterPlan, script: Script, run: FinishedRun
) -> list[Stages]:
    """Return the values to store: first of the named nodes, then of the most eventful."""
    stages = [Stages(run, node) for node in range(scenario.nodes)]
    faults = Counter(node for fault in run.faults for node in fault["nodes"])
    outages = Counter([*script.lost, *(outage.node for outage in script.outages)])

    def weigh_events(node: int) -> tuple[int, int, int]:
        alarms, swing = _measure_activity(run, stages[node])
        unplanned = outages[node] + (alarms if plan.series is None else 0)
        return unplanned, faults[node] + alarms, swing

    by_name = sorted(range(scenario.nodes), key=plan.names.__getitem__)
    eventful = sorted(by_name, key=weigh_events, reverse=True)
    if scenario.nodes > MAX_NODES_TO_STORE_ALL:
        eventful[EVENTFUL_NODES:] = choose_followed(scenario, plan, run.faults, script.spikes)
    named = list_named(scenario, plan, script.spikes)
    return [stages[node] for node in dict.fromkeys([*named, *eventful])]


def _measure_activity(run: FinishedRun, stages: Stages) -> tuple[int, int]:
    """Return how often a node crossed thresholds, and the sum of its metrics' ranges in levels."""
    crossings = swing = 0
    for index, metric in enumerate(run.metrics):
        values = stages.published(index).values
        if levels := [metric.level(value) for value in values[np.isfinite(values)].tolist()]:
            crossings += int(np.count_nonzero(np.diff([False, *map(metric.is_above, levels)])))
            swing += max(levels) - min(levels)
    return crossings, swing

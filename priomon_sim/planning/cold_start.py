"""Tells when a cold start takes most of a simulation's processor time."""

from __future__ import annotations

import math

from priomon_sim.scenario.model import Scenario

MIN_NODES = 1000  # a smaller cluster starts within seconds anyway


def describe_cold_start(scenario: Scenario) -> list[str]:
    """Return a note if introducing the nodes to each other costs more than the rest of the run."""
    # Under packet loss, that costs as much as about 17 rounds of 1,000 nodes, or 28 of 3,000.
    cost_in_rounds = math.sqrt(scenario.nodes) / 2
    rounds = scenario.duration / scenario.gossip.period
    if scenario.start == "known" or scenario.nodes < MIN_NODES or rounds > cost_in_rounds:
        return []
    return [
        f"introducing {scenario.nodes:,} nodes to each other can take most of this run's processor "
        "time; unless you need the convergence time, set `start: known`"
    ]

"""Notes that a default has an effect which the scenario's author may not expect."""

from __future__ import annotations

from priomon_core.config import STRATEGIES
from priomon_sim.scenario.agent_defaults import find_undelayed_metrics
from priomon_sim.scenario.model import Scenario


def note_simulator_defaults(scenario: Scenario) -> list[str]:
    """Return a note if PrioMon's protocol runs without a choice of encryption or of a detector."""
    has_chosen = (
        "defaults" in scenario.model_fields_set
        or "sealed" in scenario.gossip.model_fields_set
        or "detector" in scenario.detection.model_fields_set
    )
    if has_chosen or scenario.gossip.strategy not in STRATEGIES.built_in:
        return []
    return ["no encryption or failure detection, unlike agents; set `defaults: agent`"]


def note_undelayed_metrics(scenario: Scenario) -> list[str]:
    """Return a note for each low priority that the user set, and `defaults: agent` weakens."""
    if scenario.defaults != "agent":
        return []
    return [
        f"`priority: low` does not delay {name}, because agents keep what an alert rule watches "
        f"within its bound; to delay it, set `metrics.{name}.filter: weighted`"
        for name in find_undelayed_metrics(scenario.source().data)
        if scenario.metrics[name].enabled
    ]

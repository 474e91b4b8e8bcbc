"""Notes that a scenario differs from installed agents, if its author may not know that."""

from __future__ import annotations

from priomon_core.config import STRATEGIES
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

"""Notes that a default has an effect which the scenario's author may not expect."""

from __future__ import annotations

from priomon_sim.scenario.agent_defaults import find_undelayed_metrics
from priomon_sim.scenario.model import Scenario


def note_undelayed_metrics(scenario: Scenario) -> list[str]:
    """Return a note for each low priority that the user set, and that an agent's filter weakens."""
    if scenario.defaults != "agent":
        return []
    return [
        f"`priority: low` does not delay {name}, because agents keep what an alert rule watches "
        f"within its bound; to delay it, set `metrics.{name}.filter: weighted`"
        for name in find_undelayed_metrics(scenario.source().data)
        if scenario.metrics[name].enabled
    ]

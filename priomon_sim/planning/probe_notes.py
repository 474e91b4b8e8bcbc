"""Notes that a simulation will spend most of its time on probes."""

from __future__ import annotations

from collections.abc import Sequence

from priomon_sim.scenario.model import Scenario

PROBE_SETTINGS = ("duration", "gossip.period", "measure")  # the note depends on these
MANY_PROBES = 2000  # fewer take only a few seconds
MANY_PROBES_PER_ROUND = 10
SUGGESTED_PERIODS = 0.9  # out of step with the rounds, like the default


def note_frequent_probes(scenarios: Sequence[Scenario]) -> list[str]:
    """Return a note for the first of the scenarios that will mostly probe, if any."""
    for scenario in scenarios:
        every, period = scenario.measure.every, scenario.gossip.period
        probes = scenario.duration // every
        is_frequent = period >= MANY_PROBES_PER_ROUND * every
        if scenario.level == "replica" and is_frequent and probes >= MANY_PROBES:
            return [
                f"with a period of {period / 1e9:g} s, most of a run's time goes into its "
                f"{probes:,} probes; `measure.every: {SUGGESTED_PERIODS * period / 1e9:g} s` is "
                "faster, but gives coarser plots and recovery times"
            ]
    return []

"""Detects comparisons in which a setting of the protocol has also changed the workload."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

Settings = Mapping[str, Any]  # a scenario, as it is stored with a run


def note_different_speeds(first: Settings, second: Settings) -> list[str]:
    """Return a note if the workloads follow gossip periods or sampling intervals that differ."""
    steps = find_implied_step(first), find_implied_step(second)
    if None in steps or steps[0] == steps[1]:
        return []
    return [
        f"The workloads differ too: values change every {steps[0]} and every {steps[1]}. "
        f"To compare on the same machines, set `workload.every: {steps[0]}` for all runs."
    ]


def find_implied_step(settings: Settings) -> Any:
    """Return the duration of the rows of a workload that has no speed of its own, if one is in use.

    The scenario's workload comes before those of its groups.
    """
    own = [group.get("workload") for group in settings.get("groups", {}).values()]
    workloads: list[Any] = [each for each in own if isinstance(each, dict)]
    if not own or len(workloads) < len(own):
        workloads.append(settings.get("workload"))
    for workload in reversed(workloads):
        every = workload.get("every", "sample") if isinstance(workload, dict) else "sample"
        if every in ("sample", "period"):
            every = settings.get("sample_every", "period") if every == "sample" else every
            return settings.get("gossip", {}).get("period") if every == "period" else every
    return None

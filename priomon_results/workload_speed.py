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
    """Return the duration of the workload's rows, unless the workload has a speed of its own."""
    own = [group.get("workload") for group in settings.get("groups", {}).values()]
    # All workloads of a run have equally long rows, so any of them tells.
    workload = next((each for each in own if isinstance(each, dict)), settings.get("workload"))
    every = workload.get("every", "sample") if isinstance(workload, dict) else "sample"
    if every not in ("sample", "period"):
        return None
    if every == "sample":
        every = settings.get("sample_every", "period")
    return settings.get("gossip", {}).get("period") if every == "period" else every

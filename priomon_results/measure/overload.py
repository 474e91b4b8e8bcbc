"""Decides whether the host was too busy for a live run to be compared with its simulation.

Every agent has a timer that fires at fixed times, and records when it fires late. An agent that is
late for this timer is also late with its datagrams, which causes retransmissions and false
suspicions that the simulation does not have.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any

from priomon_results.formatting import format_percent, format_seconds

MAX_LATE_SHARE = 0.05
MAX_DELAY_SECONDS = 0.5  # the default probe timeout: one such delay can cause a false suspicion


def is_overloaded(timers: Mapping[str, Any] | None) -> bool:
    """Return whether the timer delays in a run's summary indicate an overloaded host.

    Simulated runs have no timer statistics, so they are never overloaded.
    """
    if not timers:
        return False
    return bool(
        timers["late_share"] > MAX_LATE_SHARE or timers["longest_delay_seconds"] > MAX_DELAY_SECONDS
    )


def overload_reason(summaries: Iterable[Mapping[str, Any]]) -> str | None:
    """Describe the overload of the host during these runs, or return None if there was none."""
    overloaded = [summary for summary in summaries if is_overloaded(summary.get("timers"))]
    if not overloaded:
        return None
    seeds = ", ".join(str(summary["seed"]) for summary in overloaded)
    share = max(summary["timers"]["late_share"] for summary in overloaded)
    longest = max(summary["timers"]["longest_delay_seconds"] for summary in overloaded)
    threshold = overloaded[0]["timers"]["late_after_seconds"]
    return (
        f"the host was overloaded during the live run (seed {seeds}): "
        f"{format_percent(share)} of the agents' timers fired more than"
        f" {threshold * 1000:g} ms late, the worst by {format_seconds(longest)}. "
        "Repeat the run on an idle machine, or with fewer nodes"
    )

"""Decides whether the host was too busy for a live run to be compared with its simulation.

Every agent has a timer that fires at fixed times, and records when it fires late. An agent that is
late for this timer is also late with its datagrams, which causes retransmissions and false
suspicions that the simulation does not have.
"""

from collections.abc import Iterable, Mapping, Sequence
from typing import Any

from priomon_core.helpers.formatting import format_names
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
    timers = [summary["timers"] for summary in overloaded]
    lateness = describe_lateness(timers, f"during the live run (seed {seeds})")
    machines = (
        "idle machines" if any(each.get("slow_agents") for each in timers) else "an idle machine"
    )
    remedies = f"on {machines}, or with fewer nodes"
    if option := advise_slowdown(timers):
        remedies = f"with {option}, {remedies}"
    return f"{lateness}. Repeat the run {remedies}"


def advise_slowdown(timers: Sequence[Mapping[str, Any]]) -> str:
    """Return the option that should suit all of these runs, or "" if they cannot be slowed."""
    factor = max(each.get("suggested_slowdown", 0) for each in timers)
    if not factor:
        return ""
    has_other_hosts = any(each.get("slow_agents") for each in timers)
    return f"--slowdown {factor}" + (f" (on Compose, SLOWDOWN={factor})" if has_other_hosts else "")


def describe_lateness(timers: Sequence[Mapping[str, Any]], when: str) -> str:
    """Say which hosts were overloaded at the time `when`, and how late the timers were."""
    slow = list(dict.fromkeys(name for each in timers for name in each.get("slow_agents", ())))
    hosts = "the host was"
    if slow:
        hosts = f"the host of {slow[0]} was"
    if len(slow) > 1:
        hosts = f"the hosts of {format_names(slow)} were"
    share = max(each["late_share"] for each in timers)
    longest = max(each["longest_delay_seconds"] for each in timers)
    threshold = timers[0]["late_after_seconds"]
    return (
        f"{hosts} overloaded {when}: {format_percent(share)} of the agents' timers fired more than "
        f"{threshold * 1000:g} ms late, the worst by {format_seconds(longest)}"
    )

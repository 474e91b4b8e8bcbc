"""Reads the times of a run's joins and spikes, and why one of them may be missing.

Each time is that of the slowest event, so it is "never" if one event never got through.
"""

from collections.abc import Sequence

from priomon_results.measure.entry import Summary

# docs/reference/measures.md defines the outcomes of a spike.
UNTIMED_OUTCOMES = frozenset({"overridden", "unchanged", "untracked"})


def list_events(summary: Summary) -> list[Summary]:
    """Return the groups of faults, followed by the groups of spikes."""
    return [*summary.get("fault_groups", ()), *summary.get("spike_groups", ())]


def list_joins(summary: Summary) -> list[Summary]:
    """Return the groups of joins that were timed."""
    return [group for group in summary["fault_groups"] if "join_seconds" in group]


def read_join_time(summary: Summary) -> float | None:
    """Return the seconds until each new node knew everybody and was known by everybody."""
    times = [each for group in list_joins(summary) for each in group["join_seconds"].values()]
    return None if None in times else max(times, default=None)


def is_join_pending(summary: Summary) -> bool:
    """Return whether some joins did not finish, all for lack of time."""
    starts = [each["at"] for each in list_joins(summary) if None in each["join_seconds"].values()]
    if not starts:
        return False
    return bool(summary["virtual_seconds"] - min(starts) < summary["aftermath"]["grace_seconds"])


def _list_spikes(summary: Summary) -> Sequence[Summary]:
    # A run without spikes lacks the key. A run that does not follow them also lacks `aftermath`.
    groups: Sequence[Summary] = (
        summary.get("spike_groups", ()) if "aftermath" in summary else summary["spike_groups"]
    )
    return groups


def _find_outcomes(summary: Summary) -> set[str]:
    return {
        each for group in _list_spikes(summary) for each in group["outcomes"]
    } - UNTIMED_OUTCOMES


def read_spike_time(summary: Summary) -> float | None:
    """Return the seconds until all nodes knew of each spike."""
    if _find_outcomes(summary) != {"known"}:
        return None
    times: list[float | None] = [group["seconds"] for group in _list_spikes(summary)]
    return max(each for each in times if each is not None)


def has_timed_spikes(summary: Summary) -> bool:
    """Return whether a run followed a spike that the other nodes had to learn of."""
    return bool(_find_outcomes(summary))


def is_spike_pending(summary: Summary) -> bool:
    """Return whether some spikes were still on their way at the end, and none was missed."""
    return _find_outcomes(summary) - {"known"} == {"unfinished"}

"""Detects crash loops of containers and services from their restart counters.

A program in a crash loop is "running" most of the time, and its restart counter does not say when
the restarts happened. Two readings of the counter and the start time give the mean interval between
restarts, however far apart the readings are.
"""

from __future__ import annotations

from typing import NamedTuple

from priomon_core.helpers.formatting import format_duration
from priomon_monitor.health.inspection.items import Verdict, failing, warning

MIN_LOOP_RESTARTS = 2
MAX_LOOP_INTERVAL_SECONDS = 600.0

# A crash loop has ended when the program has stayed up for STABLE_INTERVALS mean restart intervals,
# and for at least MIN_STABLE_SECONDS.
STABLE_INTERVALS = 3
MIN_STABLE_SECONDS = 60.0
MAX_LOOP_UPTIME_SECONDS = STABLE_INTERVALS * MAX_LOOP_INTERVAL_SECONDS


class Restarts(NamedTuple):
    """A restart counter, the Unix time of the last start, and the seconds between restarts."""

    total: int
    started: float
    interval: float | None = None
    was_clean: bool = False
    """Whether the last exit is known to have been a success. Some workers exit by design."""


def track_restarts(
    previous: Restarts | None, total: int, started: float, created: float
) -> Restarts:
    """Return the updated restart statistics of a container or service.

    `total` is its restart counter, which was 0 at `created`. `started` is its last start. Both
    times are Unix seconds.
    """
    if previous is None or total < previous.total or previous.started < created:
        previous = Restarts(0, created)
    if total == 0:
        return Restarts(0, started)
    if total == previous.total:
        return previous  # a later start time without a counted restart would shorten the interval
    interval = max(started - previous.started, 0) / (total - previous.total)
    return Restarts(total, started, interval)


def judge_restarts(restarts: Restarts, now: float) -> Verdict | None:
    """Return a state and a reason if the program is or may be in a crash loop, or None."""
    total, started, interval, was_clean = restarts
    if total < MIN_LOOP_RESTARTS or interval is None or was_clean:
        return None
    uptime = now - started
    stable_after = max(STABLE_INTERVALS * interval, MIN_STABLE_SECONDS)
    if interval <= MAX_LOOP_INTERVAL_SECONDS and uptime < stable_after:
        rate = f"about every {format_duration(max(interval, 1))}"
        return failing(f"is in a crash loop: {total:,} restarts, {rate}", "crash")
    if uptime < MIN_STABLE_SECONDS:
        # The mean interval hides a crash loop that began recently. The next restart will reveal it.
        return warning(
            f"restarted {format_duration(uptime)} ago, {total:,} times in total", "crash"
        )
    return None

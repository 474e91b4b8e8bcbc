"""Describes a wrong system clock, for the alert `clock_wrong`."""

from __future__ import annotations

from priomon_core.helpers.formatting import format_duration
from priomon_monitor.alerts.wording import Statement
from priomon_node.agent import Agent

RECOVERY = Statement("the clock", "is right again")
ADVICE = "Check the time synchronization (NTP), for example with `timedatectl`."
# The clock is right again only within 30 s, so one that drifts slowly does not make the alert flap.
MIN_ERROR_SECONDS = 60


class WrongClock:
    """The problem of an agent whose system clock is not set, or differs from its peers' clocks."""

    def __init__(self, agent: Agent) -> None:
        self._agent = agent
        self._seconds = 0  # the error as last reported; every new text is sent to all machines

    def find(self) -> Statement | None:
        """Return the problem, if there is one."""
        clock = self._agent.cluster_clock
        if clock is None or not clock.is_system_clock_wrong:
            self._seconds = 0
            return None
        if not clock.is_set:
            return Statement("the clock", "has not been set", ADVICE)
        if abs(clock.error_seconds - self._seconds) >= MIN_ERROR_SECONDS:
            self._seconds = clock.error_seconds
        if not self._seconds:
            return None
        direction = "ahead of" if self._seconds > 0 else "behind"
        predicate = f"is {format_duration(abs(self._seconds))} {direction} the rest of the cluster"
        return Statement("the clock", predicate, ADVICE)

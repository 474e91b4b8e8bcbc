"""Keeps the latest pings of each heartbeat in the replicated ping store.

A heartbeat has up to three entries, each of which any agent may overwrite:

    reset ID    the heartbeat was added, resumed or given a new schedule; the text is "added", or
                "reset" if the original entry was lost
    start ID    the latest run began
    end ID      the latest run ended; the text is "ok", "fail" or an exit code, or "resumed" if
                resuming the heartbeat has cleared a failure

The entries contain no times. Their age is a duration that the store carries along, so the result is
the same on machines whose clocks disagree.
"""

from __future__ import annotations

from typing import NamedTuple

from priomon_core.errors import SettingError
from priomon_core.shared.store import Store

START, SUCCESS, FAILURE, RESUMED = "start", "ok", "fail", "resumed"
ADDED, RESET = "added", "reset"
MAX_EXIT_CODE = 255
# An age loses up to a second on each hop, so ages this close do not show which ping came first.
AGE_TOLERANCE_SECONDS = 5


class Pings(NamedTuple):
    """The latest pings of one job. Ages are in seconds, and None if there was no such ping."""

    reset_age: int | None = None
    end_age: int | None = None
    outcome: str = ""  # `SUCCESS`, `FAILURE`, an exit code other than 0, or `RESUMED`
    running_seconds: int | None = None  # the age of a start that no end has followed
    is_new: bool = False  # whether no run has ended since the heartbeat was added

    @property
    def has_failed(self) -> bool:
        """Whether the latest run failed."""
        return self.outcome not in ("", SUCCESS, RESUMED)

    @property
    def waiting_seconds(self) -> int | None:
        """The seconds since the job last finished or its timer was reset, or None if neither."""
        return min((age for age in (self.reset_age, self.end_age) if age is not None), default=None)


def parse_event(text: str) -> str:
    """Parse the last part of a ping URL: "start", "fail", an exit code, or "" for success.

    Return the event to record. Raises `SettingError`.
    """
    if text in (START, FAILURE):
        return text
    if not text:
        return SUCCESS
    if text.isascii() and text.isdecimal() and len(text) <= 3 and int(text) <= MAX_EXIT_CODE:
        return str(int(text)) if int(text) else SUCCESS
    raise SettingError(f"expected start, fail or an exit code from 0 to {MAX_EXIT_CODE}")


class PingLog:
    """The latest pings of each heartbeat, kept in the shared `store` by heartbeat ID.

    The methods take `now`, the time on the agent's clock (ns).
    """

    def __init__(self, store: Store) -> None:
        self._store = store

    def read(self, job: str, now: int) -> Pings:
        """Return the latest pings of a job."""
        reset, start, end = (self._store.get(key, now) for key in _keys(job))
        running_seconds = None
        if start is not None:
            # A quick job may ping two agents, whose clocks put the end before the start.
            follows_end = end is None or (
                start.version > end.version and start.age + AGE_TOLERANCE_SECONDS < end.age
            )
            if follows_end:
                running_seconds = start.age
        return Pings(
            reset_age=None if reset is None else reset.age,
            end_age=None if end is None or end.text == RESUMED else end.age,
            outcome="" if end is None else end.text,
            running_seconds=running_seconds,
            is_new=end is None and reset is not None and reset.text == ADDED,
        )

    def record(self, job: str, event: str, now: int) -> None:
        """Record a job's ping. `event` is a start, success or failure, as from `parse_event`."""
        _, start_key, end_key = _keys(job)
        self._store.put({start_key if event == START else end_key: event}, now, None)

    def add(self, job: str, now: int) -> None:
        """Start waiting for the first ping of a new heartbeat."""
        reset_key, _, _ = _keys(job)
        self._store.put({reset_key: ADDED}, now, None)

    def reset(self, job: str, now: int) -> None:
        """Start waiting for the job's next ping from now."""
        reset_key, _, _ = _keys(job)
        previous = self._store.get(reset_key, now)
        self._store.put({reset_key: RESET if previous is None else previous.text}, now, None)

    def clear_problems(self, job: str, now: int) -> None:
        """Clear a job's failed or unfinished run, so that the run no longer raises an alert."""
        _, start_key, end_key = _keys(job)
        self._store.remove([start_key], now)
        if self.read(job, now).has_failed:
            # Removing the entry would not resolve the alert, because missing data is no recovery.
            self._store.put({end_key: RESUMED}, now, None)

    def remove(self, job: str, now: int) -> None:
        """Remove all entries of a job."""
        self._store.remove(_keys(job), now)


def _keys(job: str) -> tuple[str, str, str]:
    return f"reset {job}", f"start {job}", f"end {job}"

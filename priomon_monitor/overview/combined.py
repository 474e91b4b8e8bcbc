"""The overview that the page and `priomon top` show: the machines, and the checks.

This adds the following to the overview of `priomon_monitor.overview.machines`:

- `checks`: the rows of /v1/checks, problems first. A partial overview usually has `changed_checks`
  instead, or neither if no check has changed.
- `check` in each notice that is about a check or heartbeat: its {name, node}. Such a notice does
  not count against a machine.
- `summaries`: the uptime, free space and other facts of the machines (see summaries.py). A partial
  overview has only those that changed.
- The number of failing or unknown checks and jobs, at the end of `headline`.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Container, Sequence
from functools import lru_cache
from math import floor
from typing import NamedTuple

from priomon_monitor.checks.views import CheckView
from priomon_monitor.overview.machines import OverviewTracker
from priomon_monitor.overview.summaries import SummaryTracker
from priomon_node.agent import Agent
from priomon_node.runtime.types import Json

CheckKey = tuple[str, str | None]  # the name, and the machine for one of its own checks

STATE_ORDER = ("down", "warning", "unknown", "up", "paused")
CHECK_SUBJECTS = ("check", "heartbeat")
HOUR_SECONDS = 3600
UPTIME_STEPS = 10_000  # uptime is shown in hundredths of a percent


class _TrackedCheck(NamedTuple):
    row: Json  # without its age
    changed_in: int  # the revision in which the row last changed


class Overview:
    """Builds the overview, and tracks its changes for any number of readers."""

    def __init__(self) -> None:
        self._machines = OverviewTracker()
        self._summaries = SummaryTracker()
        self._checks: dict[CheckKey, _TrackedCheck] = {}
        self._removed_in = 0  # the last revision in which a check disappeared

    def changes_since(
        self,
        revision: int,
        agent: Agent,
        notices: Sequence[Json],
        exempt: Container[str],
        checks: Sequence[CheckView],
    ) -> tuple[int, Json]:
        """Return the current revision, and the parts of the overview that changed after `revision`.

        The overview is complete if `revision` is 0.
        """
        rows = {(check["name"], check["node"]): _round_uptime(check) for check in _sorted(checks)}
        notices = [_link_to_check(notice, rows) for notice in notices]
        current, overview = self._machines.changes_since(revision, agent, notices, exempt)
        if summary := summarize_checks(checks):
            overview["headline"] += f"; {summary}"
        # The machines are sent in full whenever the metrics are.
        known = 0 if "metrics" in overview else revision
        if summaries := self._summaries.changes_since(known, current, agent.node.stores.status):
            overview["summaries"] = summaries

        self._track(rows, current)
        changed = [row for key, row in rows.items() if self._checks[key].changed_in > revision]
        if revision == 0 or revision < self._removed_in:
            overview["checks"] = [*rows.values()]
        elif changed:
            overview["changed_checks"] = changed
        return current, overview

    def _track(self, rows: dict[CheckKey, Json], revision: int) -> None:
        if not self._checks.keys() <= rows.keys():
            self._removed_in = revision
        tracked = {}
        for key, row in rows.items():
            without_age = row | {"since_seconds": None}
            entry = self._checks.get(key)
            if entry is None or entry.row != without_age:
                entry = _TrackedCheck(without_age, revision)
            tracked[key] = entry
        self._checks = tracked


def summarize_checks(checks: Sequence[CheckView]) -> str:
    """Return a phrase with the number of checks and jobs in the worst state, or "" if all is well.

    An unknown state counts, because the headline would otherwise say that everything is fine.
    """
    for state, singular, plural in (
        ("down", "is failing", "are failing"),
        ("warning", "has a warning", "have warnings"),
        ("unknown", "has no result", "have no result"),
        ("silenced", "is silenced", "are silenced"),
    ):
        counts = Counter(
            "heartbeat" if check["kind"] == "heartbeat" else "check"
            for check in checks
            if _headline_state(check) == state
        )
        if counts:
            parts = [f"{n} {noun}{'' if n == 1 else 's'}" for noun, n in sorted(counts.items())]
            return f"{' and '.join(parts)} {singular if counts.total() == 1 else plural}"
    return ""


def _headline_state(check: CheckView) -> str:
    is_excused = check["in_maintenance"] and check["state"] not in ("up", "paused")
    return "silenced" if is_excused else check["state"]


def _sorted(checks: Sequence[CheckView]) -> list[CheckView]:
    def order(check: CheckView) -> tuple[int, str, str]:
        return STATE_ORDER.index(check["state"]), check["name"], check["node"] or ""

    return sorted(checks, key=order)


def _round_uptime(check: CheckView) -> Json:
    """Round uptimes down to the displayed precision, so that rows do not change every second."""
    uptime = {period: _round_down(value) for period, value in check["uptime"].items()}
    observed = {period: _round_time(each) for period, each in check["observed_seconds"].items()}
    days = [*map(_round_down, check["days"])]
    return {**check, "uptime": uptime, "observed_seconds": observed, "days": days}


def _round_time(seconds: int) -> int:
    """Round a duration to whole hours once it has reached one."""
    return seconds if seconds < HOUR_SECONDS else round(seconds / HOUR_SECONDS) * HOUR_SECONDS


@lru_cache(maxsize=1024)  # most days have the same uptime, and past days never change
def _round_down(uptime: float | None) -> float | None:
    return None if uptime is None else floor(round(uptime * UPTIME_STEPS, 6)) / UPTIME_STEPS


def _link_to_check(notice: Json, checks: Container[CheckKey]) -> Json:
    """Add the key `check` to a notice if it is about a check or heartbeat."""
    node = notice["node"] or None
    subject = notice.get("subject")
    if subject and subject["kind"] in CHECK_SUBJECTS:
        return notice | {"check": {"name": subject["name"], "node": node}}
    if (notice.get("metric"), node) in checks:  # a machine's own check is also one of its metrics
        return notice | {"check": {"name": notice["metric"], "node": node}}
    return notice

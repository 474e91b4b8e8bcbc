"""Derives the state of a job from its heartbeat and its latest pings."""

from __future__ import annotations

from math import inf
from typing import NamedTuple

from priomon_core.errors import SettingError
from priomon_core.helpers.formatting import format_duration
from priomon_monitor.checks.views import CheckState
from priomon_monitor.heartbeats.definitions import Heartbeat
from priomon_monitor.heartbeats.pings import RESUMED, Pings
from priomon_monitor.heartbeats.runs import FAILURE, first_failure, last_success

FIRST_PING = "waiting for the first ping"
MAX_EXCERPT_LINES = 5
MAX_EXCERPT_CHARACTERS = 400


class JobStatus(NamedTuple):
    """The state of a job. A job can have failed and be late at the same time."""

    state: CheckState
    reason: str
    since_seconds: float | None = None  # how long the job has been down
    due_in_seconds: float | None = None  # negative if overdue; None if unknown or paused
    lateness: str = ""  # why the job is late, such as "last ran 26 h ago"
    failure: str = ""  # how the latest run failed, such as "failed with exit code 3"
    late_in_seconds: float = inf  # negative for a job that is late
    due_at: float = 0.0  # in Unix seconds, for a job that is late


def job_status(heartbeat: Heartbeat, pings: Pings, unix_now: float) -> JobStatus:
    """Return the state of a job.

    A job is late once the grace period has passed since its next ping was due, or since it reported
    a start. A job that has never reported is due one interval after it was added.
    """
    if heartbeat.paused:
        return JobStatus("paused", "")
    if pings.waiting_seconds is None:
        return JobStatus("unknown", "this machine has not received the job's pings yet")
    try:
        due_at = heartbeat.schedule.next_due(unix_now - pings.waiting_seconds)
    except SettingError as error:  # such as a time zone that only the other machines know
        return JobStatus("unknown", f"this machine cannot use the schedule: {error}")

    due_in, running = due_at - unix_now, pings.running_seconds
    if running is not None:
        machines = [run.machine for run in pings.runs if run.is_open]
        place = f" on {machines[-1]}" if machines and machines[-1] else ""
        activity = f"started {_ago(running)}{place} and has not finished"
    elif pings.end_age is not None:
        activity = f"last ran {_ago(pings.end_age)}"
    elif pings.outcome == RESUMED:
        activity = "has not reported since it was resumed"
    else:
        activity = "has never reported"
    late_seconds = max(-due_in, running or 0) - heartbeat.grace_seconds
    lateness = activity if late_seconds > 0 else ""
    times = -late_seconds, due_at

    if pings.has_failed and pings.end_age is not None:
        failure = "failed" if pings.outcome == FAILURE else f"failed with exit code {pings.outcome}"
        reason = f"the last run {failure}"
        first = first_failure(pings.runs)
        since = max(pings.end_age, 0 if first is None else first.age)
        return JobStatus("down", reason, since, due_in, lateness, failure, *times)
    if lateness:
        return JobStatus("down", f"late, {lateness}", late_seconds, due_in, lateness, "", *times)
    if running is not None:
        activity = f"started {_ago(running)}"
    elif pings.end_age is None:
        activity = "resumed, and waiting for a ping" if pings.outcome == RESUMED else FIRST_PING
    state: CheckState = "unknown" if pings.end_age is None else "up"
    return JobStatus(state, activity, None, due_in, late_in_seconds=-late_seconds)


def describe_failure(heartbeat: Heartbeat, pings: Pings, output: str | None) -> str:
    """Return sentences about a job's failed run, given its output if this agent has it."""
    run = pings.failed_run
    if run is None:
        return ""
    sentences = []
    place = f" on {run.machine}" if run.machine else ""
    duration = "" if run.seconds is None else f" for {format_duration(run.seconds)}"
    if place or duration:
        sentences.append(f"It ran{place}{duration}.")
    if success := last_success(pings.runs):
        sentences.append(f"It last succeeded {_ago(success.age)}.")
    if output and heartbeat.notify_output:
        lines = [line.strip() for line in output.splitlines() if line.strip()]
        excerpt = " | ".join(lines[-MAX_EXCERPT_LINES:])[-MAX_EXCERPT_CHARACTERS:]
        sentences.append(f'Its output ends with "{excerpt}".')
    elif run.output_id:
        sentences.append("Open the heartbeat's page for its output.")
    return " ".join(sentences)


def _ago(seconds: float) -> str:
    return f"{format_duration(seconds)} ago"

"""Parses and evaluates what the Docker Engine API says about one container."""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping
from datetime import datetime
from typing import Any, NamedTuple

from priomon_monitor.health.inspection.items import (
    Activity,
    State,
    Verdict,
    failing,
    lookup,
    warning,
)
from priomon_monitor.health.inspection.restarts import Restarts, judge_restarts, track_restarts

# `docker stop` sends SIGTERM, and SIGKILL if the container ignores that.
TERMINATED, KILLED = 143, 137
CLEAN_EXIT_CODES = (0, KILLED, TERMINATED)
# Podman notes a start only afterwards, so a very short run can seem to end before it began.
MAX_START_LAG_SECONDS = 5.0

_ACTIVITIES = {
    "running": Activity.RUNNING,
    "restarting": Activity.RESTARTING,
    "paused": Activity.PAUSED,
    **dict.fromkeys(
        (
            "exited",
            "stopped",
            "stopping",
            "removing",
            "dead",
            "created",
            "configured",
            "initialized",
        ),
        Activity.STOPPED,
    ),
}


class Container(NamedTuple):
    """The status of a container. `add_details` fills in the fields that have defaults."""

    id: str
    name: str
    image: str
    labels: Mapping[str, str]
    created: float  # Unix time
    state: str
    exit_code: int
    is_unhealthy: bool
    is_starting: bool  # its health check has no result yet
    is_oom_killed: bool = False
    error: str = ""  # why the engine could not start it
    always_restarts: bool = False  # after any exit, unless a user has stopped it
    is_stopped_by_user: bool = False  # False if the engine does not show it
    has_used_retries: bool = False  # all that the policy on-failure allows
    has_unfinished_run: bool = False  # the engine has not seen its last run end
    finished: float = 0.0  # Unix time at which its last run ended
    restarts: Restarts | None = None
    pid: int = 0  # of its main process, or 0 if it is not running

    @property
    def activity(self) -> Activity:
        """Whether the container runs."""
        return _ACTIVITIES.get(self.state, Activity.UNKNOWN)


def parse_container(entry: Mapping[str, Any], unhealthy_ids: Collection[str] = ()) -> Container:
    """Parse an entry of the container list. Only its ID is required."""
    # A linked container has additional names, such as /web/db.
    names = [name.removeprefix("/") for name in entry.get("Names") or [entry["Id"][:12]]]
    status = str(entry.get("Status"))
    exit_code = re.match(r"\w+ \((-?\d+)\)", status)
    return Container(
        id=entry["Id"],
        name=min(names, key=lambda name: name.count("/")),
        image=str(entry.get("ImageID")),
        labels=dict(entry.get("Labels") or {}),
        created=float(entry.get("Created") or 0),
        state=str(entry.get("State")),
        exit_code=int(exit_code[1]) if exit_code else 0,
        is_unhealthy="(unhealthy)" in status or entry["Id"] in unhealthy_ids,
        is_starting="(health: starting)" in status,
    )


def add_details(
    container: Container, details: Mapping[str, Any], previous: Restarts | None
) -> Container:
    """Complete a container with the response to `GET /containers/ID/json`."""
    status = details["State"]
    # Docker counts a restart when the container exits, up to a minute before it starts it again.
    last_restart = status["FinishedAt" if status["Status"] == "restarting" else "StartedAt"]
    started = datetime.fromisoformat(last_restart).timestamp()
    created = datetime.fromisoformat(details["Created"]).timestamp()
    health = lookup(status, "Health", "Status")  # Podman's list omits health
    policy = lookup(details, "HostConfig", "RestartPolicy")
    retries = lookup(policy, "MaximumRetryCount") or 0
    always_restarts = lookup(policy, "Name") in ("always", "unless-stopped")
    return container._replace(
        created=created,
        state=status["Status"],
        exit_code=status["ExitCode"],
        is_unhealthy=container.is_unhealthy or health == "unhealthy",
        is_starting=container.is_starting or health == "starting",
        is_oom_killed=status["OOMKilled"],
        error=str(status.get("Error") or ""),
        always_restarts=always_restarts,
        has_unfinished_run=_has_unfinished_run(details, always_restarts),
        finished=datetime.fromisoformat(status.get("FinishedAt") or last_restart).timestamp(),
        has_used_retries=0 < retries <= details["RestartCount"],
        restarts=track_restarts(previous, details["RestartCount"], started, created),
        pid=status.get("Pid", 0),
    )


def _has_unfinished_run(details: Mapping[str, Any], always_restarts: bool) -> bool:
    """Return whether a container's last start has no matching end.

    That is the only trace of a power cut in Podman, which resets the exit status and the restart
    count at boot.
    """
    start, end = (details["State"].get(key) for key in ("StartedAt", "FinishedAt"))
    if not (start and end) or details["RestartCount"]:
        return False
    lead = datetime.fromisoformat(start) - datetime.fromisoformat(end)
    # With a restart policy, a very short run would have been followed by a restart.
    return lead.total_seconds() > (0 if always_restarts else MAX_START_LAG_SECONDS)


def judge_container(container: Container, now: float) -> Verdict:
    """Return the health of a container. A container that was stopped on purpose is `OK`."""
    # Check the state first, because a stopped container keeps its last health status.
    if container.state in ("paused", "stopping", "removing"):
        return Verdict(State.OK, f"is {container.state}")
    if container.state == "dead":
        return failing("is dead: the engine could not stop or remove it", "dead")
    if container.activity is Activity.STOPPED:
        return _judge_stopped(container, now)
    if container.activity is Activity.UNKNOWN:
        return Verdict(State.UNKNOWN, f"is in the unrecognized state {container.state}")

    loop = judge_restarts(container.restarts, now) if container.restarts else None
    if loop and loop.state is State.FAILING:
        return loop
    if container.state == "restarting":
        if container.is_oom_killed:
            return failing("was killed for lack of memory and is restarting", "oom")
        return warning(f"exited with status {container.exit_code} and is restarting", "crash")
    if container.is_unhealthy:
        return failing("is unhealthy: its health check fails", "unhealthy")
    if container.is_oom_killed:
        return warning("is running, but one of its processes was killed for lack of memory", "oom")
    if loop:
        return loop
    if container.is_starting:
        return Verdict(State.OK, "is starting", is_starting=True)
    return Verdict(State.OK, "is running")


def _judge_stopped(container: Container, now: float) -> Verdict:
    if container.error:  # the exit code is then left over from an earlier run
        return failing(f"could not be started: {container.error}", "start")
    if container.has_unfinished_run:
        return failing("was running when the machine went down, and has not started again", "crash")
    # The engine's flag for lack of memory stays set if the container has survived that.
    if container.is_stopped_by_user or container.exit_code == 0:
        return Verdict(State.OK, "is stopped")
    if container.is_oom_killed and container.exit_code != TERMINATED:
        return failing("was killed for lack of memory", "oom")
    if container.always_restarts and container.restarts:  # Podman has no state "restarting"
        loop = judge_restarts(container.restarts, now)
        if loop and loop.state is State.FAILING:
            return loop
    if container.has_used_retries or container.exit_code not in CLEAN_EXIT_CODES:
        return failing(f"exited with status {container.exit_code}", "crash")
    return Verdict(State.OK, "is stopped")

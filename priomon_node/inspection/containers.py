"""Checks Docker and Podman containers through the Docker Engine API, which both engines serve.

Requests name no API version, because new engines reject old versions. Containers are tracked by
name, because their IDs change whenever they are recreated.
"""

from __future__ import annotations

import os
import re
from collections.abc import Collection, Mapping
from datetime import datetime
from pathlib import Path
from typing import Any, NamedTuple
from urllib.parse import quote

from priomon_node.inspection.host import Host, NotFoundError, ReadError
from priomon_node.inspection.items import (
    Item,
    Reading,
    Report,
    State,
    Verdict,
    make_item,
    unreadable,
)
from priomon_node.inspection.restarts import Restarts, judge_restarts, track_restarts

KIND = "container"
ENGINE_TIMEOUT_SECONDS = 30.0
# An engine whose socket has disappeared is reported as unknown for this long.
ENGINE_MEMORY_SECONDS = 24 * 3600.0

# `docker stop` sends SIGTERM (143), and SIGKILL (137) if the container ignores that.
CLEAN_EXIT_CODES = (0, 137, 143)

LIST_ALL = "/containers/json?all=1"
LIST_UNHEALTHY = "/containers/json?filters=" + quote('{"health":["unhealthy"]}')


class Engine(NamedTuple):
    """A container engine and the path of its API socket."""

    name: str
    socket: Path
    is_podman: bool = False


class Container(NamedTuple):
    """The status of a container. `add_details` fills in the fields that have defaults."""

    id: str
    name: str
    state: str
    exit_code: int
    is_unhealthy: bool
    is_starting: bool  # its health check has no result yet
    is_oom_killed: bool = False
    restarts: Restarts | None = None
    pid: int = 0  # of its main process, or 0 if it is not running


def parse_container(entry: Mapping[str, Any], unhealthy_ids: Collection[str] = ()) -> Container:
    """Parse an entry of the container list."""
    # A linked container has additional names, such as /web/db.
    names = [name.removeprefix("/") for name in entry["Names"] or [entry["Id"][:12]]]
    exit_code = re.match(r"\w+ \((-?\d+)\)", entry["Status"])
    return Container(
        id=entry["Id"],
        name=min(names, key=lambda name: name.count("/")),
        state=entry["State"],
        exit_code=int(exit_code[1]) if exit_code else 0,
        is_unhealthy="(unhealthy)" in entry["Status"] or entry["Id"] in unhealthy_ids,
        is_starting="(health: starting)" in entry["Status"],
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
    health = status.get("Health") or {}  # Podman's list omits health
    return container._replace(
        state=status["Status"],
        exit_code=status["ExitCode"],
        is_starting=container.is_starting or health.get("Status") == "starting",
        is_oom_killed=status["OOMKilled"],
        restarts=track_restarts(previous, details["RestartCount"], started, created),
        pid=status.get("Pid", 0),
    )


def judge_container(container: Container, now: float) -> Verdict:
    """Return the health of a container. A container that was stopped on purpose is `OK`."""
    # Check the state first, because a stopped container keeps its last health status.
    if container.state in ("exited", "stopped", "created", "configured", "initialized"):
        if container.is_oom_killed:
            return Verdict(State.FAILING, "was killed for lack of memory")
        if container.exit_code not in CLEAN_EXIT_CODES:
            return Verdict(State.FAILING, f"exited with status {container.exit_code}")
        return Verdict(State.OK, "is stopped")
    if container.state in ("paused", "stopping", "removing"):
        return Verdict(State.OK, f"is {container.state}")
    if container.state == "dead":
        return Verdict(State.FAILING, "is dead: the engine could not stop or remove it")
    if container.state not in ("running", "restarting"):
        return Verdict(State.UNKNOWN, f"is in the unrecognized state {container.state}")

    loop = judge_restarts(container.restarts, now) if container.restarts else None
    if loop and loop.state is State.FAILING:
        return loop
    if container.state == "restarting":
        if container.is_oom_killed:
            return Verdict(State.FAILING, "was killed for lack of memory and is restarting")
        return Verdict(State.WARNING, f"exited with status {container.exit_code} and is restarting")
    if container.is_unhealthy:
        return Verdict(State.FAILING, "is unhealthy: its health check fails")
    if container.is_oom_killed:
        return Verdict(
            State.WARNING, "is running, but one of its processes was killed for lack of memory"
        )
    if loop:
        return loop
    if container.is_starting:
        return Verdict(State.OK, "is starting", is_starting=True)
    return Verdict(State.OK, "is running")


def find_engines(host: Host, expected: Collection[str] = ()) -> list[Engine]:
    """Return the system's container engines, this user's rootless ones, and any in `expected`."""
    docker_socket = host.root / "run/docker.sock"
    docker_host = host.environment.get("DOCKER_HOST", "")
    is_configured = docker_host.startswith("unix://")
    if is_configured:
        docker_socket = Path(docker_host.removeprefix("unix://"))

    def is_in_use(program: str, data_directory: str) -> bool:
        return bool(host.find_program(program)) and os.access(host.root / data_directory, os.F_OK)

    # An engine that is in use is returned even without a socket, so that it is reported as unknown.
    expects_podman = is_in_use("podman", "var/lib/containers/storage")
    expects_docker = is_configured or is_in_use("dockerd", "var/lib/docker")
    user_directory = host.root / f"run/user/{os.geteuid()}"
    # Podman comes first, because the package podman-docker links Docker's socket to Podman's.
    candidates = [
        (Engine("Podman", host.root / "run/podman/podman.sock", is_podman=True), expects_podman),
        (Engine("Rootless Podman", user_directory / "podman/podman.sock", is_podman=True), False),
        (Engine("Docker", docker_socket), expects_docker),
        (Engine("Rootless Docker", user_directory / "docker.sock"), False),
    ]
    engines: dict[str, Engine] = {}
    for engine, is_expected in candidates:
        if is_expected or engine.name in expected or not _is_missing(engine.socket):
            engines.setdefault(os.path.realpath(engine.socket), engine)
    return list(engines.values())


def _is_missing(path: Path) -> bool:
    """Return whether a path is known not to exist, as opposed to being inaccessible."""
    try:
        path.stat()
    except OSError as error:
        return isinstance(error, FileNotFoundError)
    return False


def collect(host: Host, previous: Reading) -> Report:
    """Check the containers of all engines, such as Docker and Podman.

    The report also has state to pass to the next run as `previous`. For each engine, that state is
    the time of its last response, its containers' restart counters, and the IDs and main processes
    of its running containers.
    """
    items: list[Item] = []
    reading: Reading = {}
    is_complete = True
    now = host.unix_time()
    recent = {
        name: saved
        for name, saved in previous.items()
        if now - saved["seen_at"] < ENGINE_MEMORY_SECONDS
    }
    for engine in find_engines(host, recent):
        saved_restarts = previous.get(engine.name, {}).get("restarts", {})
        try:
            results = _check_engine(host, engine, saved_restarts)
        except ReadError as error:
            items.append(make_item(KIND, engine.name, unreadable(error)))
            is_complete = False
            if engine.name in recent:
                reading[engine.name] = recent[engine.name] | {"running": {}}
            continue

        taken = {item.name for item in items}
        running = {}
        for container, verdict in results:
            name = container.name
            if name in taken:
                name = f"{name} ({engine.name})"
            items.append(make_item(KIND, name, verdict))
            if container.pid:
                running[name] = (container.id, container.pid)
        restarts = {container.name: container.restarts for container, _ in results}
        reading[engine.name] = {"seen_at": now, "restarts": restarts, "running": running}
    return Report(items, reading, is_complete)


def running_containers(reading: Reading) -> dict[str, tuple[str, int]]:
    """Return each running container's ID and main PID by name, from `collect`'s saved state."""
    return {
        name: (container_id, pid)
        for engine in reading.values()
        for name, (container_id, pid) in engine["running"].items()
    }


def _is_docker_stopped(host: Host, engine: Engine) -> bool:
    """Return whether Docker is stopped. Querying its socket would then make systemd start it."""
    units = host.root / "run/systemd/units"
    return (
        engine.socket == host.root / "run/docker.sock"
        and host.find_program("dockerd") is not None
        and units.is_dir()
        and not (units / "invocation:docker.service").is_symlink()
        and _is_missing(host.root / "run/docker.pid")
    )


def _list_containers(host: Host, engine: Engine) -> list[Container]:
    if _is_missing(engine.socket):
        advice = "run `systemctl enable --now podman.socket`" if engine.is_podman else "start it"
        raise ReadError(f"{engine.socket} does not exist; {advice}")
    if _is_docker_stopped(host, engine):
        raise ReadError("docker.service is not running")
    unhealthy_ids = set()
    if engine.is_podman:  # Podman's list omits health, but filtering by health works
        unhealthy_ids = {entry["Id"] for entry in host.get_json(engine.socket, LIST_UNHEALTHY)}
    entries = host.get_json(engine.socket, LIST_ALL)
    return [parse_container(entry, unhealthy_ids) for entry in entries]


def _check_engine(
    host: Host, engine: Engine, saved_restarts: Reading
) -> list[tuple[Container, Verdict]]:
    """Return an engine's containers and their health."""
    deadline = host.monotonic_time() + ENGINE_TIMEOUT_SECONDS
    results = []
    for listed in _list_containers(host, engine):
        saved = saved_restarts.get(listed.name)
        restarts = Restarts(*saved) if saved else None
        try:
            if host.monotonic_time() > deadline:
                raise ReadError(f"{engine.name} took more than {ENGINE_TIMEOUT_SECONDS:g} s")
            details = host.get_json(engine.socket, f"/containers/{quote(listed.id)}/json")
        except NotFoundError:
            continue  # the container has just been removed
        except ReadError as error:
            # The list can show that a container has failed, but not that it is healthy.
            verdict = judge_container(listed, host.unix_time())
            if verdict.state is State.OK:
                verdict = unreadable(error)
            results.append((listed._replace(restarts=restarts), verdict))
        else:
            container = add_details(listed, details, restarts)
            results.append((container, judge_container(container, host.unix_time())))
    return results

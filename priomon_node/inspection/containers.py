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
from priomon_node.inspection.items import Reading, Report, State, Verdict, make_item, unreadable
from priomon_node.inspection.restarts import Restarts, judge_restarts, track_restarts

KIND = "container"
ENGINE_TIMEOUT_SECONDS = 30.0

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
    """The status of a container. `add_details` fills in `is_oom_killed` and `restarts`."""

    id: str
    name: str
    state: str
    exit_code: int
    is_unhealthy: bool
    is_oom_killed: bool = False
    restarts: Restarts | None = None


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
    )


def add_details(
    container: Container, details: Mapping[str, Any], previous: Restarts | None
) -> Container:
    """Complete a container with the response to `GET /containers/ID/json`."""
    status = details["State"]
    started = datetime.fromisoformat(status["StartedAt"]).timestamp()
    created = datetime.fromisoformat(details["Created"]).timestamp()
    return container._replace(
        state=status["Status"],
        exit_code=status["ExitCode"],
        is_oom_killed=status["OOMKilled"],
        restarts=track_restarts(previous, details["RestartCount"], started, created),
    )


def judge_container(container: Container, now: float) -> Verdict:
    """Return the health of a container. A container that was stopped on purpose is `OK`."""
    # Check the state first, because a stopped container keeps its last health status.
    if container.state in ("exited", "stopped", "created", "configured", "initialized"):
        if container.is_oom_killed:
            return State.FAILING, "was killed for lack of memory"
        if container.exit_code not in CLEAN_EXIT_CODES:
            return State.FAILING, f"exited with status {container.exit_code}"
        return State.OK, "is stopped"
    if container.state in ("paused", "stopping", "removing"):
        return State.OK, f"is {container.state}"
    if container.state == "dead":
        return State.FAILING, "is dead: the engine could not stop or remove it"
    if container.state not in ("running", "restarting"):
        return State.UNKNOWN, f"is in the unrecognized state {container.state}"

    loop = judge_restarts(container.restarts, now) if container.restarts else None
    if loop and loop[0] is State.FAILING:
        return loop
    if container.state == "restarting":
        if container.is_oom_killed:
            return State.FAILING, "was killed for lack of memory and is restarting"
        return State.WARNING, f"exited with status {container.exit_code} and is restarting"
    if container.is_unhealthy:
        return State.FAILING, "is unhealthy: its health check fails"
    if container.is_oom_killed:
        return State.WARNING, "is running, but one of its processes was killed for lack of memory"
    return loop or (State.OK, "is running")


def find_engines(host: Host) -> list[Engine]:
    """Return the system's engines, and the current user's rootless engines."""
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
        if is_expected or not _is_missing(engine.socket):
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
    """Check the containers of all engines."""
    report = Report([], {})
    for engine in find_engines(host):
        engine_previous = previous.get(engine.name, {})
        try:
            verdicts, reading = _check_engine(host, engine, engine_previous)
        except ReadError as error:
            verdicts, reading = {engine.name: unreadable(error)}, engine_previous
        report.reading[engine.name] = reading
        taken = {item.name for item in report.items}
        for name, verdict in verdicts.items():
            unique_name = f"{name} ({engine.name})" if name in taken else name
            report.items.append(make_item(KIND, unique_name, verdict))
    return report


def _list_containers(host: Host, engine: Engine) -> list[Container]:
    if _is_missing(engine.socket):
        advice = "run `systemctl enable --now podman.socket`" if engine.is_podman else "start it"
        raise ReadError(f"{engine.socket} does not exist; {advice}")
    unhealthy_ids = set()
    if engine.is_podman:  # Podman's list omits health, but filtering by health works
        unhealthy_ids = {entry["Id"] for entry in host.get_json(engine.socket, LIST_UNHEALTHY)}
    entries = host.get_json(engine.socket, LIST_ALL)
    return [parse_container(entry, unhealthy_ids) for entry in entries]


def _check_engine(
    host: Host, engine: Engine, previous: Reading
) -> tuple[dict[str, Verdict], Reading]:
    """Return the health and the restart counters of an engine's containers, keyed by name."""
    deadline = host.monotonic_time() + ENGINE_TIMEOUT_SECONDS
    verdicts = {}
    reading = {}
    for container in _list_containers(host, engine):
        saved = previous.get(container.name)
        restarts = Restarts(*saved) if saved else None
        try:
            if host.monotonic_time() > deadline:
                raise ReadError(f"{engine.name} took more than {ENGINE_TIMEOUT_SECONDS:g} s")
            details = host.get_json(engine.socket, f"/containers/{quote(container.id)}/json")
        except NotFoundError:
            continue  # the container has just been removed
        except ReadError as error:
            # The list can show that a container has failed, but not that it is healthy.
            verdict = judge_container(container, host.unix_time())
            if verdict[0] is State.OK:
                verdict = unreadable(error)
        else:
            container = add_details(container, details, restarts)
            restarts = container.restarts
            verdict = judge_container(container, host.unix_time())
        verdicts[container.name] = verdict
        reading[container.name] = restarts
    return verdicts, reading

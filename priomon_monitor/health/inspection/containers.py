"""Checks Docker and Podman containers through the Docker Engine API, which both engines serve.

Requests name no API version, because new engines reject old versions. Containers are tracked by
name, because their IDs change whenever they are recreated.
"""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from contextlib import suppress
from functools import cached_property
from typing import Any, NamedTuple
from urllib.parse import quote

from priomon_monitor.health.inspection import orchestrators
from priomon_monitor.health.inspection.container_data import (
    Container,
    add_details,
    judge_container,
    parse_container,
)
from priomon_monitor.health.inspection.engines import (
    Engine,
    EngineStoppedError,
    find_engines,
    find_foreign_engines,
    require_running,
)
from priomon_monitor.health.inspection.host import Host, NotFoundError, ReadError
from priomon_monitor.health.inspection.items import (
    Activity,
    Item,
    Reading,
    Report,
    State,
    Verdict,
    lookup,
    make_item,
    unreadable,
)
from priomon_monitor.health.inspection.restarts import (
    MAX_LOOP_UPTIME_SECONDS,
    MIN_LOOP_RESTARTS,
    Restarts,
    track_restarts,
)

KIND = "container"
ENGINE_STOPPED = "engine_stopped"  # a code in `Item.causes`
ENGINE_TIMEOUT_SECONDS = 30.0
# An engine whose socket has disappeared is reported as unknown for this long.
ENGINE_MEMORY_SECONDS = 24 * 3600.0
# Docker takes a run that is shorter than this for a failed start, whatever its exit status.
MIN_SUCCESSFUL_RUN_SECONDS = 10.0
# A Swarm worker cannot tell whether an ended replica runs elsewhere. It reports a crash for this
# long, and otherwise leaves the replica out.
WORKER_CRASH_SECONDS = 600.0

LIST_ALL = "/containers/json?all=1"
LIST_UNHEALTHY = "/containers/json?filters=" + quote('{"health":["unhealthy"]}')

PODMAN_API = "/v4.0.0/libpod"  # its own routes need a version; later releases accept this one

_FOREIGN_ENGINE = "it belongs to another user, who can check it with `priomon inspect`"


class Service(NamedTuple):
    """A container, or the current one of an orchestrator's service, and its health."""

    name: str
    container: Container
    verdict: Verdict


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
            services = _EngineReader(host, engine).check_services(saved_restarts)
        except Exception as error:  # one engine must not affect the others
            causes = (ENGINE_STOPPED,) if isinstance(error, EngineStoppedError) else ()
            items.append(make_item(KIND, engine.name, unreadable(error)._replace(causes=causes)))
            is_complete = False
            if engine.name in recent:
                reading[engine.name] = recent[engine.name] | {"running": {}}
            continue

        taken = {item.name for item in items}
        running = {}
        for name, container, verdict in services:
            if name in taken:
                name = f"{name} ({engine.name})"
            items.append(make_item(KIND, name, verdict)._replace(activity=container.activity))
            if container.pid:
                running[name] = (container.id, container.pid)
        restarts = {service.name: service.container.restarts for service in services}
        reading[engine.name] = {"seen_at": now, "restarts": restarts, "running": running}
    for name in find_foreign_engines(host):
        items.append(make_item(KIND, name, unreadable(_FOREIGN_ENGINE)))
    return Report(items, reading, is_complete)


def running_containers(reading: Reading) -> dict[str, tuple[str, int]]:
    """Return each running container's ID and main PID by name, from `collect`'s saved state."""
    return {
        name: (container_id, pid)
        for engine in reading.values()
        for name, (container_id, pid) in engine["running"].items()
    }


class _EngineReader:
    """Makes the requests to one engine in one run, within `ENGINE_TIMEOUT_SECONDS`."""

    def __init__(self, host: Host, engine: Engine) -> None:
        self._host = host
        self._engine = engine
        self._deadline = host.monotonic_time() + ENGINE_TIMEOUT_SECONDS

    def check_services(self, saved_restarts: Reading) -> list[Service]:
        """Return the engine's services and their health. Raises `ReadError`."""
        services = []
        for name, containers in orchestrators.group_by_service(self._list_containers()).items():
            saved = saved_restarts.get(name)
            restarts = Restarts(*saved) if saved else None
            try:
                if service := self._check_service(name, containers, restarts):
                    services.append(service)
            except NotFoundError:
                continue  # the container has just been removed
            except Exception as error:
                # The list can show that a container has failed, but not that it is healthy.
                verdict = judge_container(containers[0], self._host.unix_time())
                if verdict.state is State.OK:
                    verdict = unreadable(error)
                services.append(Service(name, containers[0]._replace(restarts=restarts), verdict))
        return services

    @cached_property
    def _is_podman(self) -> bool:
        """Whether the engine is Podman, which may also serve Docker's socket or DOCKER_HOST."""
        with suppress(ReadError):
            return self._engine.is_podman or any(
                lookup(component, "Name") == "Podman Engine"
                for component in lookup(self._get("/version"), "Components") or ()
            )
        return False

    def _list_containers(self) -> list[Container]:
        require_running(self._host, self._engine)
        entries = list(self._get(LIST_ALL))
        unhealthy_ids = set()
        if self._is_podman:  # Podman's list omits health, but filtering by health works
            unhealthy_ids = {lookup(entry, "Id") for entry in self._get(LIST_UNHEALTHY)}
        containers = []
        for entry in entries:
            try:
                containers.append(parse_container(entry, unhealthy_ids))
            except (TypeError, ValueError, LookupError, AttributeError):
                name = str(lookup(entry, "Id") or "unidentified")[:12]
                containers.append(parse_container({"Id": "", "Names": [name]}))
        return containers

    def _check_service(
        self, name: str, containers: Sequence[Container], previous: Restarts | None
    ) -> Service | None:
        now = self._host.unix_time()
        current = self._add_details(containers[0], previous)
        count = current.labels.get(orchestrators.KUBERNETES_RESTARTS)
        if count is not None:
            current = current._replace(
                restarts=track_restarts(previous, int(count), current.created, 0)
            )
        elif orchestrators.SWARM_SERVICE in current.labels:
            has_moved = current.state == "exited" and self._has_moved(current)
            if has_moved:
                return Service(name, current, Verdict(State.OK, "has moved to another machine"))
            if has_moved is None and (
                judge_container(current, now).state is State.OK
                or now - current.finished > WORKER_CRASH_SECONDS
            ):
                return None
            if now - current.created < MAX_LOOP_UPTIME_SECONDS:
                earlier = []
                for task in containers[1:]:
                    with suppress(NotFoundError):
                        earlier.append(self._add_details(task))
                current = orchestrators.count_replacements(current, earlier)
        elif current.restarts and current.always_restarts and current.restarts != previous:
            was_clean = self._has_exited_cleanly(current, current.restarts)
            current = current._replace(restarts=current.restarts._replace(was_clean=was_clean))
        return Service(name, current, judge_container(current, now))

    def _add_details(self, container: Container, previous: Restarts | None = None) -> Container:
        if not container.id:
            raise ReadError(f"{self._engine.name} lists it in an unexpected format")
        path = f"/containers/{quote(container.id)}/json"
        container = add_details(container, self._get(path), previous)
        if container.activity is Activity.STOPPED and container.exit_code != 0:
            return container._replace(is_stopped_by_user=self._is_stopped_by_user(container, path))
        return container

    def _is_stopped_by_user(self, container: Container, path: str) -> bool:
        """Return whether a container that has exited with an error is known not to have crashed."""
        if not self._is_podman:  # after a crash, Docker is restarting it, or says why it cannot
            return container.always_restarts
        # Podman shows neither, but counts every attempt to restart. Since 4.7 it also has a flag.
        if container.always_restarts and container.restarts and not container.restarts.total:
            return True
        with suppress(NotFoundError):
            return bool(lookup(self._get(PODMAN_API + path), "State", "StoppedByUser"))
        return False

    def _has_exited_cleanly(self, container: Container, restarts: Restarts) -> bool:
        """Return whether a container's last restart is known to have followed a successful run.

        A restart resets the exit status, which then survives only among the engine's recent events.
        """
        if (
            restarts.total < MIN_LOOP_RESTARTS
            or (restarts.interval or 0) < MIN_SUCCESSFUL_RUN_SECONDS
        ):
            return False
        if container.activity is Activity.STOPPED:
            return container.exit_code == 0
        # Podman 4 knows only the second name. Given `until`, Podman may leave out past events.
        filters = _encode_filters({"container": [container.id], "event": ["die", "died"]})
        end = "stream=false" if self._is_podman else f"until={restarts.started:.3f}"
        period = f"since={restarts.started - MIN_SUCCESSFUL_RUN_SECONDS:.3f}&{end}"
        with suppress(ReadError):  # also unless there is exactly one event, which is one JSON value
            event = self._get(f"/events?{period}&{filters}")
            return bool(lookup(event, "Actor", "Attributes", "exitCode") == "0")
        return False

    def _has_moved(self, task: Container) -> bool | None:
        """Return whether another machine runs a task's Swarm replica, or None if unknown."""
        slot = orchestrators.swarm_slot(task)
        if slot is None:
            return False  # a global service never moves
        service = task.labels[orchestrators.SWARM_SERVICE]
        filters = _encode_filters({"service": [service], "desired-state": ["running"]})
        with suppress(ReadError):  # only a manager lists tasks
            return any(
                lookup(other, "Slot") == slot
                and lookup(other, "Status", "State") == "running"
                and lookup(other, "Status", "ContainerStatus", "ContainerID") != task.id
                for other in self._get(f"/tasks?{filters}")
            )
        return None

    def _get(self, target: str) -> Any:
        if self._host.monotonic_time() > self._deadline:
            raise ReadError(f"{self._engine.name} took more than {ENGINE_TIMEOUT_SECONDS:g} s")
        return self._host.get_json(self._engine.socket, target)


def _encode_filters(filters: Mapping[str, Sequence[str]]) -> str:
    return "filters=" + quote(json.dumps(filters))

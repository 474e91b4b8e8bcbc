"""Finds the container engines of a machine."""

from __future__ import annotations

import os
import re
from collections.abc import Collection
from pathlib import Path
from typing import NamedTuple

from priomon_monitor.health.inspection.host import Host, ReadError

_USERS_CGROUP = "sys/fs/cgroup/user.slice"
# The cgroups of a user's systemd that show an engine in use, even if /run/user/UID is inaccessible.
_ROOTLESS_CGROUPS = {"Docker": "app.slice/docker.service", "Podman": "*.slice/libpod-*"}


class EngineStoppedError(ReadError):
    """An engine is known to be stopped, rather than merely unreachable."""


class Engine(NamedTuple):
    """A container engine and the path of its API socket."""

    name: str
    socket: Path
    is_podman: bool = False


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


def find_foreign_engines(host: Host) -> list[str]:
    """Return a name for each rootless engine of another user.

    They are not queried, because root must not trust a socket that a user controls.
    """
    homes = _glob(host, "run/user/*")
    found = {("Docker", home.name) for home in homes if os.access(home / "docker.sock", os.F_OK)}
    for manager in _glob(host, f"{_USERS_CGROUP}/user-*.slice/user@*.service"):
        user = re.sub(r"\D", "", manager.name)
        for name, pattern in _ROOTLESS_CGROUPS.items():
            if _glob(host, f"{manager.relative_to(host.root)}/{pattern}"):
                found.add((name, user))
    own = str(os.geteuid())
    return [f"Rootless {name} of user {user}" for name, user in sorted(found) if user != own]


def require_running(host: Host, engine: Engine) -> None:
    """Raise `ReadError` if an engine is not running."""
    if _is_docker_stopped(host, engine):
        raise EngineStoppedError("docker.service is not running")
    if _is_missing(engine.socket):
        systemctl = "systemctl --user" if engine.name.startswith("Rootless") else "systemctl"
        advice = f"run `{systemctl} enable --now podman.socket`" if engine.is_podman else "start it"
        raise ReadError(f"{engine.socket} does not exist; {advice}")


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


def _is_missing(path: Path) -> bool:
    """Return whether a path is known not to exist, as opposed to being inaccessible."""
    try:
        path.stat()
    except OSError as error:
        return isinstance(error, FileNotFoundError)
    return False


def _glob(host: Host, pattern: str) -> list[Path]:
    try:
        return list(host.root.glob(pattern))
    except OSError:
        return []

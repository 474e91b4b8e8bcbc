"""Describes an agent to an orchestrator: its host, its code and its clocks."""

import socket
from functools import cache
from hashlib import blake2b
from pathlib import Path
from typing import NamedTuple

from priomon_core import ROOT, __version__

BOOT_ID = Path("/proc/sys/kernel/random/boot_id")
# The code that decides what a node does in an experiment.
AGENT_FOLDERS = (
    "priomon_core",
    "priomon_node",
    "priomon_lab/experiment",
    "priomon_sim/faults",
    "priomon_sim/inputs",
    "priomon_sim/network",
)


class Greeting(NamedTuple):
    """The response to `GET /v1/experiment`. The field names are part of the HTTP API.

    Attributes:
        instance: A random ID of the process, which may have several addresses.
        host: The name of its machine.
        code: The result of `identify_code`.
        wildcard: The wildcard address of its gossip socket, unless it has another or --advertise.
        monotonic: The clock on which it runs experiments, in ns.
        unix: Its system clock at the same moment, in ns.
        measured_host: The result of `identify_host`, or None if it measures its container.
    """

    instance: str
    host: str
    code: str
    wildcard: str | None
    monotonic: int
    unix: int
    measured_host: str | None = None


def identify_host() -> str:
    """Return an ID that all containers on a machine share, although their host names differ."""
    try:
        source = BOOT_ID.read_bytes()
    except OSError:  # only Linux has the file
        source = socket.gethostname().encode()
    return blake2b(source, digest_size=8).hexdigest()


@cache
def identify_code() -> str:
    """Return the release number and a hash of the agent's source, the same on every system."""
    digest = blake2b(digest_size=4)
    for folder in AGENT_FOLDERS:
        for path in sorted((ROOT / folder).rglob("[!.]*.py"), key=lambda path: path.parts):
            digest.update(path.read_bytes().replace(b"\r\n", b"\n"))
    return f"{__version__}+{digest.hexdigest()}"

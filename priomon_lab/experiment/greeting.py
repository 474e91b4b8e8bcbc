"""Describes an agent to an orchestrator: its host, its code and its clocks."""

from __future__ import annotations

from functools import cache
from hashlib import blake2b
from typing import NamedTuple

from priomon_core import ROOT, __version__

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
        can_slow_down: Whether it accepts an assignment's `slowdown`, as agents after 0.9.0 do.
    """

    instance: str
    host: str
    code: str
    wildcard: str | None
    monotonic: int
    unix: int
    can_slow_down: bool = False


@cache
def identify_code() -> str:
    """Return the release number and a hash of the agent's source, the same on every system."""
    digest = blake2b(digest_size=4)
    for folder in AGENT_FOLDERS:
        for path in sorted((ROOT / folder).rglob("[!.]*.py"), key=lambda path: path.parts):
            digest.update(path.read_bytes().replace(b"\r\n", b"\n"))
    return f"{__version__}+{digest.hexdigest()}"

"""Spreads an admin's request for a recording.

Agents have only read access to each other's API, so a request travels as a lease. Leases expire,
and are neither saved nor compared, so they add nothing to the traffic that is being measured.
"""

from __future__ import annotations

import json
from collections.abc import Sequence
from contextlib import suppress
from typing import NamedTuple
from zlib import crc32

from priomon_core.config import SECOND
from priomon_core.shared.status import DECODE_ERRORS, encode_json
from priomon_monitor.recording import MAX_SECONDS
from priomon_node.agent import Agent

KEY_PREFIX = "recording "
REQUEST_PREFIX = f"{KEY_PREFIX}request "
PORT_PREFIX = f"{KEY_PREFIX}port "
MAX_MACHINES = 50  # their hashes fit into one lease
MAX_REQUESTS = 4  # at a time
KEEP_SECONDS = 600  # how long a finished recording waits to be fetched


def hash_name(name: str) -> int:
    """Return the number that stands for a machine in a request."""
    return crc32(name.encode())


class RecordingRequest(NamedTuple):
    """A request that some machines record themselves."""

    seconds: float
    name_hashes: Sequence[int]
    http_port: int | None
    """The port on which the requesting agent expects the API of the others."""

    @property
    def lifetime_ns(self) -> int:
        """The time after which the machines discard their recordings."""
        return round((self.seconds + KEEP_SECONDS) * SECOND)

    def includes(self, name: str) -> bool:
        """Return whether a machine is asked to record."""
        return hash_name(name) in self.name_hashes


class Requests:
    """The cluster's open requests, by the ID of the recording."""

    def __init__(self, agent: Agent) -> None:
        self._agent = agent
        self._leases = agent.node.stores.leases

    def read(self) -> dict[str, RecordingRequest]:
        """Return the valid requests."""
        requests = {}
        for entry in self._leases.find(REQUEST_PREFIX, self._agent.now_ns())[:MAX_REQUESTS]:
            with suppress(*DECODE_ERRORS):
                seconds, name_hashes, port, *_ = json.loads(entry.text)
                if 0 < seconds <= MAX_SECONDS:
                    request = RecordingRequest(seconds, name_hashes[:MAX_MACHINES], port)
                    requests[entry.key.removeprefix(REQUEST_PREFIX)] = request
        return requests

    def find_first_to_expire(self) -> tuple[str, int]:
        """Return the ID of the request that expires next, and the seconds until then."""
        entries = self._leases.find(REQUEST_PREFIX, self._agent.now_ns())
        first = min(entries, key=lambda entry: entry.life)
        return first.key.removeprefix(REQUEST_PREFIX), first.life

    def publish(self, recording_id: str, request: RecordingRequest) -> None:
        """Send a request to all machines. Sending it again does not restart the recording."""
        texts = {REQUEST_PREFIX + recording_id: encode_json(request)}
        self._leases.put(texts, self._agent.now_ns(), request.lifetime_ns)

    def withdraw(self, recording_id: str) -> None:
        """Make all machines stop and discard a recording."""
        self._leases.remove([REQUEST_PREFIX + recording_id], self._agent.now_ns())

    def publish_port(self, recording_id: str, request: RecordingRequest, port: int) -> None:
        """Announce that this agent serves its recording on another port than expected."""
        texts = {_port_key(recording_id, self._agent.identity.name): str(port)}
        self._leases.put(texts, self._agent.now_ns(), request.lifetime_ns)

    def find_port(self, recording_id: str, name: str) -> int | None:
        """Return the port that a machine has announced, or None."""
        entry = self._leases.get(_port_key(recording_id, name), self._agent.now_ns())
        if entry is None or not entry.text.isdecimal() or int(entry.text) >= 1 << 16:
            return None
        return int(entry.text)


def _port_key(recording_id: str, name: str) -> str:
    return f"{PORT_PREFIX}{recording_id} {hash_name(name)}"

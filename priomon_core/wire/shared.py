"""Encodes and decodes the messages of the shared state."""

from __future__ import annotations

from priomon_core.encoding import Reader
from priomon_core.shared.sync import Sync, decode_sync
from priomon_core.state.replica import AgentReplica, Replica


def put_sync(out: bytearray, message: Sync, replica: Replica, now: int) -> None:
    out += message.body


def read_sync(reader: Reader, sender: int, replica: AgentReplica) -> Sync:
    return decode_sync(reader, sender)

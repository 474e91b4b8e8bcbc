"""Encodes and decodes the fields that several messages have: updates and pulses."""

from __future__ import annotations

from priomon_core.encoding import (
    Reader,
    put_integer,
    put_level,
    put_varint,
)
from priomon_core.errors import WireError
from priomon_core.filter import Change
from priomon_core.metrics import MAX_METRICS
from priomon_core.state.messages import (
    BUSY_FLAG,
    Pulse,
    Update,
    encode_age,
)
from priomon_core.state.table import Values


def put_update(out: bytearray, version: int, age: int, levels: tuple[Change, ...]) -> None:
    """Append a version with its age and quantized values. Version 0 has neither."""
    put_varint(out, version)
    if not version:
        return
    out.append(age)
    mask = 0
    for metric, _ in levels:
        mask |= 1 << metric
    put_varint(out, mask)
    for _, level in levels:
        put_level(out, level)


def put_changes(
    out: bytearray, values: Values, slot: int, since: int, version: int, now: int
) -> None:
    """Append an update with the values that one node has changed after version `since`."""
    age = encode_age(values.age(slot, version, now))
    put_update(out, version, age, values.marked_changes(slot, since, version))


def read_update(reader: Reader, min_version: int) -> Update:
    """Read an update whose version is at least `min_version`."""
    version = reader.version(min_version)
    if not version:
        return Update(0, 0, ())
    age = reader.byte("age")
    mask = reader.varint("mask of metrics")
    if mask >> MAX_METRICS:
        raise WireError(f"expected at most {MAX_METRICS} metrics, found more")
    levels = [(metric, reader.level()) for metric in range(mask.bit_length()) if mask >> metric & 1]
    return Update(version, age, tuple(levels))


def put_pulse(out: bytearray, pulse: Pulse | None) -> None:
    """Append a pulse (the heartbeat of the broadcast tree's root), if there is one."""
    if pulse is None:
        return
    put_integer(out, pulse.root)
    put_varint(out, pulse.number)
    out.append(pulse.hops | (BUSY_FLAG if pulse.busy else 0))
    out.append(pulse.lead)


def read_pulse(reader: Reader) -> Pulse:
    """Read a pulse (the heartbeat of the broadcast tree's root)."""
    root = reader.integer("root")
    number = reader.varint("pulse")
    hops = reader.byte("hops")
    lead = reader.byte("lead")
    return Pulse(root, number, hops & ~BUSY_FLAG, bool(hops & BUSY_FLAG), lead)

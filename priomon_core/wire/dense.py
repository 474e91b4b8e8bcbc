"""Encodes and decodes the entries of dense pushes. state/dense.py explains the format."""

from __future__ import annotations

from collections.abc import Sequence
from functools import lru_cache
from hashlib import blake2b
from struct import pack

from priomon_core.encoding import Reader
from priomon_core.errors import WireError
from priomon_core.filter import Change
from priomon_core.state.codes import BETWEEN, CHANGED, LEVEL, OLDER, SKIPPED, Code, version_width
from priomon_core.state.dense import MIN_AGE_SHIFT, expand_entry, relative_age
from priomon_core.state.messages import decode_age, encode_age
from priomon_core.state.replica import AgentReplica
from priomon_core.state.table import MAX_VERSION, Update, Values
from priomon_core.state.update_log import Entries
from priomon_core.wire.bits import BitReader, lowest_bits, pack_bits

_AGE_BITS = 8
_UNIT_BITS = 3

# An entry as it was read: rank, steps from its base, truncated version, age and values.
DenseEntry = tuple[int, int, int, int, tuple[Change, ...]]

# Agents run as plain Python, and most fields have one of a few hundred values.
_encode = lru_cache(maxsize=1024)(Code.encode)


@lru_cache(maxsize=256)
def _list_metrics(mask: int) -> tuple[int, ...]:
    return tuple([metric for metric in range(mask.bit_length()) if mask >> metric & 1])


def compute_check(roster_checksum: int, keys: Sequence[int], versions: Sequence[int]) -> int:
    """Return the 32-bit hash of what a dense message leaves out."""
    data = pack(f">{1 + 2 * len(keys)}I", roster_checksum, *keys, *versions)
    return int.from_bytes(blake2b(data, digest_size=4).digest())


class DenseEncoder:
    """Encodes the entries that a node pushes at the time `now`, each only once for all links."""

    def __init__(self, values: Values, now: int) -> None:
        self._values = values
        self._now = now
        self._lists: dict[tuple[Entries, int], tuple[int, bytes]] = {}
        self._entries: dict[tuple[int, ...], str] = {}

    def encode(self, entries: Entries, roster_checksum: int) -> tuple[int, bytes]:
        """Return the check and the bytes of a list of entries."""
        name = entries, roster_checksum
        if name not in self._lists:
            self._lists[name] = self._encode_list(entries, roster_checksum)
        return self._lists[name]

    def _encode_list(self, entries: Entries, roster_checksum: int) -> tuple[int, bytes]:
        values = self._values
        bits = [
            lowest_bits(encode_age(values.time(self._now) - entries.newest), _AGE_BITS),
            lowest_bits(entries.age_shift - MIN_AGE_SHIFT, _UNIT_BITS),
        ]
        keys = []
        versions = []
        previous_rank = -1
        for slot, rank, version, base, _, _ in entries:
            key = values.keys[slot]
            name = key, base, version, entries.slack, entries.newest, entries.age_shift
            entry = self._entries.get(name)
            if entry is None:
                entry = self._entries[name] = self._encode_after_rank(entries, slot, base, version)
            bits.append(_encode(SKIPPED, rank - previous_rank - 1) + entry)
            previous_rank = rank
            keys.append(key)
            versions.append(version)
        return compute_check(roster_checksum, keys, versions), pack_bits("".join(bits))

    def _encode_after_rank(self, entries: Entries, slot: int, base: int, version: int) -> str:
        mask = 0
        levels = ""
        for metric, level in self._values.marked_changes(slot, base, version):
            mask |= 1 << metric
            levels += _encode(LEVEL, level)
        return (
            _encode(BETWEEN, version - base - 1)
            + lowest_bits(version, version_width(version - base, entries.slack))
            + _encode(OLDER, relative_age(entries, self._values, slot, version))
            + _encode(CHANGED, mask)
            + levels
        )


def read_dense_entries(reader: Reader, slack: int) -> list[DenseEntry]:
    """Read the number of entries, and the entries. This needs no knowledge of the cluster."""
    count = reader.count(1, "entries")
    if not count:
        raise WireError("a dense push must have at least one entry")
    bits = BitReader(reader)
    newest_age = decode_age(bits.integer(_AGE_BITS, "age"))
    age_shift = MIN_AGE_SHIFT + bits.integer(_UNIT_BITS, "unit")
    ages: dict[int, int] = {}  # caches `encode_age`
    entries = []
    rank = -1
    for _ in range(count):
        rank += 1 + bits.number(SKIPPED)
        steps = 1 + bits.number(BETWEEN)
        truncated = bits.integer(version_width(steps, slack), "version")
        older = bits.number(OLDER)
        if older not in ages:
            ages[older] = encode_age(newest_age + (older << age_shift))
        levels = [(metric, bits.number(LEVEL)) for metric in _list_metrics(bits.number(CHANGED))]
        entries.append((rank, steps, truncated, ages[older], tuple(levels)))
    bits.finish()
    return entries


def expand_entries(
    entries: Sequence[DenseEntry], slack: int, check: int, replica: AgentReplica
) -> list[tuple[int, int, Update]]:
    """Return (rank, steps, update) for each entry, with the full version in the update.

    Returns no entries unless `check` confirms the origins and versions of all of them.
    """
    slots = replica.slots_by_rank()
    keys = []
    versions = []
    expanded = []
    for rank, steps, truncated, age, levels in entries:
        if rank >= len(slots):
            return []
        slot = slots[rank]
        version = expand_entry(truncated, steps, slack, replica.versions[slot])
        if not steps <= version <= MAX_VERSION:
            return []
        keys.append(replica.values.keys[slot])
        versions.append(version)
        expanded.append((rank, steps, Update(version, age, levels)))
    return expanded if compute_check(replica.roster_checksum, keys, versions) == check else []

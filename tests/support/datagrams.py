"""Builds datagrams with arbitrary content, including forged data."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence

from priomon_core.filter import Change
from priomon_core.state.identity import Identity
from priomon_core.state.messages import Delta, Digest, Update, decode_age
from priomon_core.state.replica import AgentReplica, Replica
from priomon_core.state.table import REQUEST_FLAG, LongRow, Row, Values, long_row_of, row_of
from priomon_core.state.update_log import Entries
from priomon_core.wire import KEY_END, Codec

CODEC = Codec("test")


def entries_of(rows: Iterable[Sequence[int]]) -> Entries:
    """Return push entries from (slot, rank, version, base) tuples."""
    entries = Entries(len(rows := list(rows)))
    for row in rows:
        entries.put(*row)
    return entries


Updates = Mapping[int, Update]  # by key


class FakeValues(Values):
    """A `Values` store that serves fixed updates and identities."""

    def __init__(
        self, keys: Iterable[int], updates: Updates, identities: Iterable[Identity] = ()
    ) -> None:
        super().__init__(1, depth=1, step=0)
        self.keys = long_row_of(keys)
        self.budget = LongRow(len(self.keys))
        self._updates = updates
        self._identities = {identity.key: identity for identity in identities}

    def age(self, slot: int, version: int, now: int) -> int:
        """Return the age of the fixed update for the origin in `slot`."""
        return decode_age(self._updates[self.keys[slot]].age)

    def changes(self, slot: int, since: int, version: int) -> tuple[Change, ...]:
        """Return the metric changes of the fixed update for the origin in `slot`."""
        return self._updates[self.keys[slot]].levels

    def identity(self, slot: int) -> Identity:
        """Return the fixed identity of the origin in `slot`."""
        return self._identities[self.keys[slot]]


def fake_replica(
    keys: Sequence[int], updates: Updates, identities: Iterable[Identity] = ()
) -> Replica:
    """Return a replica that encodes the given updates and identities."""
    return Replica(FakeValues(keys, updates, identities), Row(len(keys)), 0)


def digest(
    versions: Mapping[int, int],
    low: int = 0,
    last: int = KEY_END - 1,
    positional: bool = False,
    sender: int = 1,
) -> bytes:
    """Return a digest of these versions, for the keys from `low` to `last`."""
    inside = sorted({*versions, low})
    before, after = [0] if low else [], [last + 1] if last < KEY_END - 1 else []
    roster = (len(versions), sum(versions) % KEY_END) if positional else None
    row = row_of(versions.get(key, 0) for key in inside)
    message = Digest(sender, len(before), len(inside), row, roster, 0)
    return CODEC.encode(message, fake_replica([*before, *inside, *after], {}), 0)


def delta(
    recipient: int,
    introductions: Mapping[Identity, Update] | None = None,
    news: Updates | None = None,
    requests: Mapping[int, int] | None = None,
    sender: int = 1,
    codec: Codec = CODEC,
) -> bytes:
    """Return a delta for `recipient`."""
    introductions, news, requests = introductions or {}, news or {}, requests or {}
    updates = {identity.key: update for identity, update in introductions.items()} | news
    keys = sorted({*updates, *requests}) or [0]
    row = row_of(
        updates[key].version
        if key in updates
        else requests[key] | REQUEST_FLAG
        if key in requests
        else 0
        for key in keys
    )
    since = row_of(int(key in news) for key in keys)
    message = Delta(
        sender, recipient, 0, len(keys), row, since, len(introductions), len(news), len(requests), 0
    )
    return codec.encode(message, fake_replica(keys, updates, introductions), 0)


def introduce(replica: AgentReplica, identity: Identity, version: int) -> int | None:
    """Add an origin to a replica at the given version, and return its slot. Sends nothing."""
    slot = replica.introduce(identity)
    if slot is not None:
        replica.values.store(slot, Update(version, 0, ((0, version),)), 0)
        replica.versions[slot] = version
        replica.survey()
    return slot

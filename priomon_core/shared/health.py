"""The health of each machine's containers, services, arrays and disks, in the status store.

A machine publishes one entry with the number of items of each kind in each state, and one entry for
each item that is not ok. Healthy items therefore cost nothing. An item that has just recovered or
disappeared keeps an entry for a while, which says how its problem has ended.

An item can lack an entry for other reasons too: the entry exceeded the quota, it has not arrived
yet, or the item's source cannot be read. The counts reveal all three; see `Health.lists_all`.

Entries outlive the agent that published them, so each has that agent's generation. They arrive
separately, so the generation of the counts says nothing about the items.
"""

from __future__ import annotations

import json
from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import Any, NamedTuple

from priomon_core.shared.health_state import State as State
from priomon_core.shared.status import (
    DECODE_ERRORS,
    StatusItem,
    StatusStore,
    clean_text,
    decode_amount,
    decode_text,
    encode_json,
)

COUNTS_TOPIC = "health"
ITEMS_TOPIC = "item"
# These items raise no alerts. They have their own topic so that the alert rules need not read them:
# in a large cluster, every machine may have some.
PREEXISTING_TOPIC = "preexisting"
COUNTS_IMPORTANCE = 100
# A file system's importance is its usage in percent, so one that is nearly full comes first. The
# entry of an item that is ok resolves an alert.
IMPORTANCE_BY_STATE = {State.FAILING: 90, State.WARNING: 80, State.UNKNOWN: 60, State.OK: 60}
PREEXISTING_IMPORTANCE = 20
MAX_PREDICATE_BYTES = 200
MAX_CAUSES = 16
_COUNTS_KEY = "counts"

ItemKey = tuple[str, str]  # kind and name


class HealthItem(NamedTuple):
    """The published health of one container, unit, array, pool, file system or disk."""

    kind: str
    name: str
    state: State
    predicate: str
    """The reason without its subject, such as "is degraded: 1 of 2 disks"."""
    damage: int = 0
    """Grows when the item gets worse without changing its state, as when a second disk fails."""
    preexisting: bool = False
    """Whether the item's problem is an old one, which must not raise a new alert."""
    is_limited: bool = False
    """Whether only the overall state is readable, as for a ZFS pool without rights."""
    is_gone: bool = False
    """Whether the item no longer exists or is no longer checked. Its state is then `OK`."""
    generation: int = 0
    """The generation of the agent that published the item. `publish_health` sets it."""
    causes: tuple[str, ...] = ()
    """A short code for each thing that is wrong, such as "wear"."""

    @property
    def key(self) -> ItemKey:
        """The kind and the name, which identify the item on its machine."""
        return self.kind, self.name

    @property
    def reason(self) -> str:
        """The reason as a sentence."""
        return f"{self.name} {self.predicate}."

    @property
    def is_clear(self) -> bool:
        """Whether the item counts as healthy, so that any earlier problem is over.

        That includes a pool whose errors have never been readable and that is online again.
        """
        if self.state is State.UNKNOWN:
            return self.is_limited and self.preexisting
        return self.state is State.OK

    def may_be_worse_than(self, other: HealthItem) -> bool:
        """Return whether this item is in worse health than `other`, or has become unknown.

        An item is also worse if it has a new cause, or more damage in the same state.
        """
        if self.state is State.UNKNOWN:
            return other.state is not State.UNKNOWN
        if other.causes and not set(self.causes).issubset(other.causes):
            return True
        return (self.state.rank, self.damage) > (other.state.rank, other.damage)


class Counts(NamedTuple):
    """The number of items of one kind in each state.

    `is_partial` means that there may be more items, because their source cannot be read. The
    source, such as a container engine, then counts as one unknown item.

    `running` and `stopped` count containers, whatever their health.
    """

    failing: int = 0
    warning: int = 0
    unknown: int = 0
    ok: int = 0
    is_partial: bool = False
    running: int = 0
    stopped: int = 0

    @property
    def not_ok(self) -> int:
        """The number of items that are failing, have a warning or are in an unknown state."""
        return self.failing + self.warning + self.unknown


class Health(NamedTuple):
    """The health of a machine's containers, disks and other items.

    The field `counts` has the number of items in each state, by kind. The field `items` has the
    items that the machine lists individually.
    """

    counts: Mapping[str, Counts]
    items: Mapping[ItemKey, HealthItem]

    @property
    def problems(self) -> list[HealthItem]:
        """The listed items that are not ok."""
        return [item for item in self.items.values() if item.state is not State.OK]

    @property
    def omitted(self) -> int:
        """The number of items that are not ok, but are not listed."""
        return max(0, sum(counts.not_ok for counts in self.counts.values()) - len(self.problems))

    def lists_all(self, kind: str) -> bool:
        """Return whether an item of this kind that is not listed is certainly ok or gone."""
        counts = self.counts.get(kind, Counts())
        listed = sum(item.kind == kind for item in self.problems)
        return not counts.is_partial and listed == counts.not_ok


def read_health(status: StatusStore, machine: str) -> Health | None:
    """Return the health of a machine, or None if it is unknown."""
    counts = read_counts(status, machine)
    if counts is None:
        return None
    # These are not cached, because every machine may have dozens, and only requests list them all.
    preexisting = _decode_items(status.read_texts(machine, PREEXISTING_TOPIC))
    items = {key: item._replace(preexisting=True) for key, item in preexisting.items()}
    return Health(counts, {**items, **read_new_items(status, machine)})


def read_counts(status: StatusStore, machine: str) -> Mapping[str, Counts] | None:
    """Return a machine's number of items in each state, by kind, or None if it is unknown."""
    return status.get_parsed(machine, COUNTS_TOPIC, _decode_counts)


def read_counts_generation(status: StatusStore, machine: str) -> int | None:
    """Return the generation of the agent that published a machine's counts, or None if unknown."""
    return status.get_parsed(machine, COUNTS_TOPIC, _decode_generation)


def read_new_items(status: StatusStore, machine: str) -> Mapping[ItemKey, HealthItem]:
    """Return the listed items of a machine, except for the preexisting ones."""
    return status.get_parsed(machine, ITEMS_TOPIC, _decode_items) or {}


def machines_with_new_items(status: StatusStore) -> Collection[str]:
    """Return the machines that list health items other than preexisting ones; usually none."""
    return status.machines_with(ITEMS_TOPIC)


def publish_health(
    status: StatusStore,
    counts: Mapping[str, Counts],
    items: Iterable[HealthItem],
    now: int,
    generation: int = 0,
) -> None:
    """Publish the health of the local machine. The names of items must be short and printable."""
    topics: dict[str, dict[str, StatusItem]] = {ITEMS_TOPIC: {}, PREEXISTING_TOPIC: {}}
    for item in items:
        predicate = clean_text(item.predicate, MAX_PREDICATE_BYTES)
        flags = [int(item.is_limited), int(item.is_gone)]
        causes = item.causes[:MAX_CAUSES]
        text = encode_json([item.state, predicate, item.damage, *flags, generation, causes])
        topic, importance = ITEMS_TOPIC, IMPORTANCE_BY_STATE[item.state]
        if item.preexisting:
            topic, importance = PREEXISTING_TOPIC, PREEXISTING_IMPORTANCE
        topics[topic][f"{item.kind} {item.name}"] = StatusItem(text, importance)
    numbers = {kind: _encode_counts(counts[kind]) for kind in sorted(counts)}
    text = encode_json([numbers, generation])
    topics[COUNTS_TOPIC] = {_COUNTS_KEY: StatusItem(text, COUNTS_IMPORTANCE)}
    status.publish_topics(topics, now)


def _encode_counts(counts: Counts) -> list[int]:
    numbers = [*map(int, counts)]
    return numbers if counts.running or counts.stopped else numbers[:5]


def _decode_counts(texts: Mapping[str, str]) -> dict[str, Counts] | None:
    """Parse the published counts, or return None if they are invalid. Releases may append more."""
    counts = {}
    try:
        for kind, numbers in json.loads(texts[_COUNTS_KEY])[0].items():
            failing, warning, unknown, ok, is_partial, *activity = map(_decode_count, numbers[:7])
            counts[decode_text(kind)] = Counts(
                failing, warning, unknown, ok, bool(is_partial), *activity
            )
    except DECODE_ERRORS:
        return None
    return counts


def _decode_generation(texts: Mapping[str, str]) -> int | None:
    try:
        return _decode_count(json.loads(texts[_COUNTS_KEY])[1])
    except DECODE_ERRORS:
        return None


def _decode_items(texts: Mapping[str, str]) -> dict[ItemKey, HealthItem]:
    """Parse the published items, and skip invalid ones. Later releases may append fields."""
    items = {}
    for key, text in texts.items():
        kind, _, name = decode_text(key).partition(" ")
        try:
            state, predicate, damage, is_limited, is_gone, generation, *rest = json.loads(text)
            items[kind, name] = HealthItem(
                kind,
                name,
                State(state),
                decode_text(predicate),
                _decode_count(damage),
                is_limited=bool(is_limited),
                is_gone=bool(is_gone),
                generation=_decode_count(generation),
                causes=decode_causes(rest),
            )
        except DECODE_ERRORS:
            continue
    return items


def decode_causes(fields: Sequence[Any]) -> tuple[str, ...]:
    """Return the causes in the first of `fields`, if there is one. Raises `TypeError`."""
    return tuple(map(decode_text, fields[0])) if fields else ()


def _decode_count(value: object) -> int:
    return int(decode_amount(value) or 0)

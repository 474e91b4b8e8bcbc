"""The status store, in which each machine describes itself: its file systems, for example.

A machine is the only writer of its entries. They are grouped in topics, and the part of the agent
that owns a topic always publishes all of it. Only the differences are written. If a peer still has
an entry that the machine no longer publishes, the machine removes it again.

Entries are filed under the machine's name, so they survive its restarts and stay readable after it
has died. Every node drops them when the machine stops being a member.
"""

from __future__ import annotations

import json
from collections import Counter
from collections.abc import Callable, Collection, Mapping, Set
from types import MappingProxyType
from typing import Any, NamedTuple, TypeVar

from priomon_core.config import SECOND
from priomon_core.helpers.formatting import escape_terminal
from priomon_core.shared.entry import FOREVER, Entry, deduplicate, validation_error
from priomon_core.shared.store import Change, Store, Writer
from priomon_core.state.identity import truncate_utf8

MAX_ITEMS = 100  # per machine
MAX_BYTES = 16_000  # of keys and texts, per machine
# Votes on shared checks (cluster/votes.py) have a quota of their own, and so have the items about
# rules, so that they neither displace nor yield to other items.
VOTE_TOPIC = "vote"
MAX_VOTES = 100
ASSESSMENT_TOPIC = "assessed"  # whether the machine's samples have reached the thresholds of rules
RULES_TOPIC = "rules"  # the versions of the rules that the machine's settings change
MAX_RULE_ITEMS = 150  # of these two topics together
URGENT_MARK = "!"  # at the start of a vote or assessment that has to spread at once
MAX_ENTRIES_PER_MACHINE = 256  # with tombstones
# A machine repairs its entries at most this often. Otherwise two machines that have the same name
# by mistake would overwrite each other in every round.
REASSERT_INTERVAL_NS = 10 * SECOND
_OWN_TOPIC, _DROPPED = "status", "dropped"
_NO_TEXTS: Mapping[str, str] = MappingProxyType({})

DECODE_ERRORS = (ValueError, TypeError, LookupError, AttributeError, OverflowError, RecursionError)
"""The exceptions that decoding a malformed JSON text from another machine can raise."""

Parsed = TypeVar("Parsed")


class StatusItem(NamedTuple):
    """A text that a machine publishes.

    Over the quota, the items with the lowest `importance` are dropped; use 0 to 100.
    """

    text: str
    importance: float = 0.0


def machine_of(key: str) -> str:
    """Return the machine that a key belongs to.

    A key is machine, topic and item, separated by tabs.
    """
    return key.partition("\t")[0]


def topic_of(key: str) -> str:
    """Return the topic that a key belongs to."""
    return key.partition("\t")[2].partition("\t")[0]


def encode_json(value: object) -> str:
    """Return a value as compact JSON. Its strings must have passed through `clean_text`."""
    return json.dumps(value, separators=(",", ":"), ensure_ascii=False)


def clean_text(text: str, max_bytes: int) -> str:
    """Return untrusted text as one printable line of at most `max_bytes`."""
    return truncate_utf8(escape_terminal(text), max_bytes)


def decode_text(value: object) -> str:
    """Return a string from decoded JSON as printable text. Raises `TypeError`."""
    if not isinstance(value, str):
        raise TypeError("expected a string")
    return deduplicate(escape_terminal(value))


def decode_amount(value: Any) -> float | None:
    """Return a non-negative number from decoded JSON, or None for null.

    Raises `TypeError` or `ValueError`.
    """
    if value is None:
        return None
    if not 0 <= value < 1 << 80:  # also rejects NaN
        raise ValueError("the number is out of range")
    amount: float = value
    return amount


class StatusTable(Store):
    """The entries of all machines.

    The limit applies to each machine, so one machine cannot displace another.
    """

    name = "status"
    # Never reached: a cluster has at most 20,000 members.
    quota = capacity = 20_000 * MAX_ENTRIES_PER_MACHINE
    max_tombstone_seconds = 24 * 3600
    orders_all_keys = False

    def __init__(self, writer: Writer) -> None:
        super().__init__(writer)
        self.members: Set[str] | None = None
        """The machines whose entries are accepted. None accepts all."""
        self.publishers: dict[str, Counter[str]] = {}
        """For each topic, the number of entries of each machine that has any."""
        self.parsed: dict[tuple[str, str], dict[object, Any]] = {}
        """A cache for readers, by machine and topic. A change clears only its own topic."""
        self._watchers: list[set[str]] = []

    def watch_machines(self) -> set[str]:
        """Return a set to which the table adds every machine whose status changes from now on."""
        self._watchers.append(set())
        return self._watchers[-1]

    def can_evict(self, entry: Entry) -> bool:
        """Only tombstones are evicted."""
        return not entry.text

    def is_urgent(self, entry: Entry) -> bool:
        """Return whether to send an entry at once instead of in the next gossip round.

        Only votes and assessments that can change an alert are urgent.
        """
        is_marked = entry.text.startswith(URGENT_MARK)
        return is_marked and topic_of(entry.key) in (VOTE_TOPIC, ASSESSMENT_TOPIC)

    def merge(self, entry: Entry, now: int) -> bool:
        """See `Store.merge`. Entries of machines that are not members are ignored."""
        if self.members is not None and machine_of(entry.key) not in self.members:
            return False
        return super().merge(entry, now)

    def machines(self) -> set[str]:
        """Return the machines that have entries."""
        return {machine_of(key) for key in self._records}

    def retain(self, members: Set[str]) -> None:
        """Drop the entries of machines that are not in `members`, and ignore them from now on.

        No tombstones are needed, because every node drops the same entries on its own.
        """
        if members == self.members:
            return
        self.members = frozenset(members)
        for key in [key for key in self._records if machine_of(key) not in members]:
            self._drop(key)

    def _insert(self, entry: Entry, now: int) -> None:
        key, text, *numbers = entry  # a machine's entries mostly have the same numbers
        super()._insert(Entry(key, text, *map(deduplicate, numbers)), now)
        self._count(entry, 1)

    def _drop(self, key: str) -> None:
        self._count(self._records[key].entry, -1)
        super()._drop(key)

    def _count(self, entry: Entry, change: int) -> None:
        """Update `publishers` and `parsed` for an entry that is added (1) or dropped (-1)."""
        if not entry.text:
            return
        machine, topic = machine_of(entry.key), topic_of(entry.key)
        self.parsed.pop((machine, topic), None)
        for changed in self._watchers:
            changed.add(machine)
        counts = self.publishers.setdefault(topic, Counter())
        counts[machine] += change
        if not counts[machine]:
            del counts[machine]
        if not counts:
            del self.publishers[topic]

    def _is_full_for(self, entry: Entry) -> bool:
        return len(self._keys_with(machine_of(entry.key) + "\t")) >= MAX_ENTRIES_PER_MACHINE

    def _victim_for(self, entry: Entry) -> Entry | None:
        if not self._is_full_for(entry):
            return None
        entries = [
            self._records[key].entry for key in self._keys_with(machine_of(entry.key) + "\t")
        ]
        return min(
            filter(self.can_evict, entries),
            key=lambda tombstone: (tombstone.version, tombstone.key),
            default=None,
        )


class StatusStore:
    """Publishes the status of the machine named `own_name()`, and reads that of all machines."""

    def __init__(self, writer: Writer, own_name: Callable[[], str]) -> None:
        self.table = StatusTable(writer)
        self.own_name = own_name
        self._topics: dict[str, dict[str, StatusItem]] = {}
        self._reconciled = ("", 0)  # the machine's name, and the table's `changes`
        self._reassert_at = 0

    @property
    def changes(self) -> int:
        """A counter that increases whenever any machine's status changes."""
        return self.table.changes

    def get(self, machine: str, topic: str) -> Mapping[str, str]:
        """Return the texts that a machine has published under a topic, sorted by key."""
        return self.get_parsed(machine, topic, MappingProxyType) or _NO_TEXTS

    def get_parsed(
        self, machine: str, topic: str, parse: Callable[[Mapping[str, str]], Parsed]
    ) -> Parsed | None:
        """Return `parse` applied to the texts of a machine's topic, or None if it has no texts.

        The page and the alerts read every machine every second, so the result is cached until one
        of these texts changes. Callers must not modify it.
        """
        if machine not in self.machines_with(topic):
            return None
        cache = self.table.parsed.setdefault((machine, topic), {})
        if parse not in cache:
            cache[parse] = parse(self.read_texts(machine, topic))
        result: Parsed = cache[parse]
        return result

    def version(self, machine: str, topic: str, key: str) -> int:
        """Return a number that grows whenever a machine changes one of its items, or 0."""
        entry = self.table.get_raw(f"{machine}\t{topic}\t{key}", now=0)
        return 0 if entry is None else entry.counter

    def read_text(self, machine: str, topic: str, key: str) -> str:
        """Return the text of one item, or "" if there is none."""
        entry = self.table.get(f"{machine}\t{topic}\t{key}", now=0)
        return "" if entry is None else entry.text

    def read_texts(self, machine: str, topic: str) -> dict[str, str]:
        """Return the result of `get` without caching it, for large topics that are rarely read."""
        prefix = f"{machine}\t{topic}\t"
        # The time does not matter, because only tombstones expire.
        entries = self.table.find(prefix, now=0)
        return {entry.key.removeprefix(prefix): entry.text for entry in entries}

    def machines_with(self, topic: str) -> Collection[str]:
        """Return the machines that have published something under a topic."""
        return self.table.publishers.get(topic, ())

    def machines(self) -> set[str]:
        """Return the machines that have published anything."""
        return self.table.machines()

    def dropped(self, machine: str) -> int:
        """Return how many items a machine leaves out because of its quota."""
        count = self.get(machine, _OWN_TOPIC).get(_DROPPED, "")
        return int(count) if count.isdecimal() else 0

    def used_percent(self) -> float:
        """Return how much of its quota the local machine uses."""
        entries = [
            entry
            for entry in self.table.find(f"{self.own_name()}\t", now=0)
            if topic_of(entry.key) not in (VOTE_TOPIC, ASSESSMENT_TOPIC, RULES_TOPIC)
        ]
        size = sum(_size(entry.key, entry.text) for entry in entries)
        return min(100.0, 100 * max(len(entries) / MAX_ITEMS, size / MAX_BYTES))

    def publish(self, topic: str, items: Mapping[str, StatusItem], now: int) -> None:
        """Replace the local machine's items of a topic.

        Items that are invalid or over the quota are left out and counted.
        """
        self.publish_topics({topic: items}, now)

    def publish_topics(self, topics: Mapping[str, Mapping[str, StatusItem]], now: int) -> None:
        """Replace the items of several topics in one write."""
        changed = {
            topic: dict(items)
            for topic, items in topics.items()
            if self._topics.get(topic) != items
        }
        if changed:  # otherwise `reassert` keeps the table up to date
            self._topics |= changed
            self._reconcile(now)

    def reassert(self, now: int) -> None:
        """Publish again if the machine was renamed, or if a peer brought back old entries.

        Call this once a round.
        """
        if (
            self._topics
            and now >= self._reassert_at
            and self._reconciled != (self.own_name(), self.changes)
        ):
            self._reassert_at = now + REASSERT_INTERVAL_NS
            self._reconcile(now)

    def _reconcile(self, now: int) -> None:
        """Write the difference between what the machine publishes and what the table holds."""
        name = self.own_name()
        wanted = self._select(name)
        # Topics that were not published since the start keep the entries of the previous run.
        prefixes = [f"{name}\t{topic}\t" for topic in (*self._topics, _OWN_TOPIC)]
        held = {
            entry.key: entry.text for prefix in prefixes for entry in self.table.find(prefix, now)
        }
        changes = self.table.tombstones([key for key in held if key not in wanted], now)
        changes += [
            Change(key, text, FOREVER) for key, text in wanted.items() if held.get(key) != text
        ]
        self.table.write(changes, now)
        self._reconciled = name, self.changes

    def _select(self, name: str) -> dict[str, str]:
        """Return the most important items that fit in the quota, and the number of the others."""
        items = [
            (f"{name}\t{topic}\t{key}", item)
            for topic, by_key in self._topics.items()
            for key, item in by_key.items()
        ]
        items.sort(key=lambda pair: (-pair[1].importance, pair[0]))
        selected: dict[str, str] = {}
        votes: list[tuple[str, str]] = []
        about_rules: list[tuple[str, str]] = []
        separate = {VOTE_TOPIC: votes, ASSESSMENT_TOPIC: about_rules, RULES_TOPIC: about_rules}
        room = MAX_BYTES
        for key, item in items:
            if not item.text or validation_error(Entry(key, item.text, 1, 0, FOREVER)):
                continue
            if (topic := topic_of(key)) in separate:
                separate[topic].append((key, item.text))
                continue
            room -= _size(key, item.text)
            if room >= 0 and len(selected) < MAX_ITEMS:
                selected[key] = item.text
        selected.update(votes[:MAX_VOTES])
        # Peers accept a fixed number of entries, one of which counts the items that are left out.
        free = MAX_ENTRIES_PER_MACHINE - 1 - len(selected)
        selected.update(about_rules[: min(MAX_RULE_ITEMS, free)])
        if dropped := len(items) - len(selected):
            selected[f"{name}\t{_OWN_TOPIC}\t{_DROPPED}"] = str(dropped)
        return selected


def _size(key: str, text: str) -> int:
    return len(key.encode()) + len(text.encode())

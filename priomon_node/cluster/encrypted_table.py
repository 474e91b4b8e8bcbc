"""The secret entries of the replicated configuration store: channels, rules, checks and heartbeats.

Encryption hides passwords and tokens in the store's file, and proves that the writer had the
cluster's key. An entry is written only when a user changes it; data_keys.py keeps it readable when
the key changes. An entry that this agent cannot read is kept, forwarded and reported.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Iterable, Mapping
from hashlib import blake2b
from operator import itemgetter
from typing import Any, Generic, NamedTuple, TypeVar

from priomon_core.errors import PriomonError, SettingError
from priomon_core.helpers.formatting import format_names
from priomon_core.shared.entry import Entry
from priomon_core.shared.store import split_text
from priomon_node.agent import Agent
from priomon_node.network.keys import Keyring, MissingKeyError, key_names_in
from priomon_node.runtime.unicode import repair_json

HASH_BYTES = 8
# This leaves room for a second encrypted copy, which a record gets while the agent has two keys.
MAX_RECORD_BYTES = 900

Item = TypeVar("Item")
Record = TypeVar("Record")


class Unreadable(NamedTuple):
    """The reason why an entry cannot be read, and what to do about it."""

    reason: str
    advice: str


_INCOMPLETE = Unreadable("parts have not arrived", "Start the machine that made the change")
_INVALID = Unreadable(
    "the content is damaged, invalid or from a later release", "Upgrade this agent if it is older"
)


class EncryptedEntries(Generic[Item]):
    """The entries whose store keys start with `prefix`. `description` names them in messages.

    `keyring` returns the cluster's keys, or None if there are none. `parse` converts an entry's key
    and JSON content to an item, and raises an error if it cannot. `may_be_plain` returns whether
    some content has no secrets, so that a cluster without a key can share it.
    """

    def __init__(
        self,
        agent: Agent,
        keyring: Callable[[], Keyring | None],
        prefix: str,
        description: str,
        parse: Callable[[str, Any], Item],
        may_be_plain: Callable[[Any], bool] = lambda content: False,
    ) -> None:
        self.description = description
        self._agent = agent
        self._store = agent.node.stores.config
        self._keyring = keyring
        self._prefix = prefix
        self._parse = parse
        self._may_be_plain = may_be_plain
        self._entries: dict[str, Entry | None] = {}  # the last complete version of each key
        self._results: dict[str, Item | Unreadable] = {}
        self._items: dict[str, Item] = {}
        self._seen_changes = -1
        self._seen_keyring: Keyring | None = None

    def __contains__(self, key: str) -> bool:
        """Return whether an entry exists, even if this agent cannot read it."""
        self._refresh()
        return key in self._entries

    def read(self) -> Mapping[str, Item]:
        """Return the items by key, oldest first. The same object is returned until one changes."""
        self._refresh()
        return self._items

    def unreadable(self) -> dict[str, Unreadable]:
        """Return the keys of the entries that this agent cannot read, each with the reason."""
        self._refresh()
        return {key: why for key, why in self._results.items() if isinstance(why, Unreadable)}

    def write(self, key: str, text: str) -> None:
        """Store a JSON text, encrypted if the cluster has a key. Raises `SettingError`."""
        self._store.put_long(key, self._encrypt(key, text), self._agent.now_ns(), None)
        self._agent.flush()

    def validate(self, key: str, text: str) -> None:
        """Raise `SettingError` if a text is too long for `write`."""
        split_text(key, self._encrypt(key, text))

    def remove(self, keys: Iterable[str]) -> None:
        """Remove entries, whether or not this agent can read them."""
        for key in keys:
            self._store.remove_long(key, self._agent.now_ns())
        self._agent.flush()

    def _encrypt(self, key: str, text: str) -> str:
        keyring = self._keyring()
        return text if keyring is None else keyring.encrypt(text, key)

    def _refresh(self) -> None:
        keyring = self._keyring()
        has_same_keys = keyring == self._seen_keyring
        if has_same_keys and self._store.changes == self._seen_changes:
            return
        self._seen_keyring, self._seen_changes = keyring, self._store.changes
        previous = self._entries
        found = self._store.find_long(self._prefix, self._agent.now_ns())
        # While pieces of a new version are missing, the previous version stays in effect.
        self._entries = {
            key: previous.get(key) if entry is None else entry._replace(life=0, age=0)
            for key, entry in found.items()
        }
        if has_same_keys and self._entries == previous:
            return
        results = {}
        for key, entry in sorted(self._entries.items(), key=_version_order):
            is_unchanged = has_same_keys and key in previous and previous[key] == entry
            results[key] = self._results[key] if is_unchanged else self._decode(entry, keyring)
        self._results = results
        self._items = {
            key: item for key, item in results.items() if not isinstance(item, Unreadable)
        }

    def _decode(self, entry: Entry | None, keyring: Keyring | None) -> Item | Unreadable:
        if entry is None:
            return _INCOMPLETE
        try:
            if entry.text.startswith("{"):
                content = json.loads(entry.text)
                if not self._may_be_plain(content):
                    return _INVALID
            elif keyring is None:
                return Unreadable("it has no key", "Give it the cluster's key")
            else:
                content = json.loads(keyring.decrypt(entry.text, entry.key))
            # Releases before 0.5.0 stored text that is not valid Unicode.
            return self._parse(entry.key, repair_json(content))
        except MissingKeyError:
            names = format_names(sorted(key_names_in(entry.text)))
            return Unreadable(
                f"it lacks the key {names}",
                "Add that key to the end of the key file and run `priomon reload`",
            )
        except (PriomonError, ValueError, TypeError, LookupError, AttributeError, RecursionError):
            return _INVALID


def _version_order(pair: tuple[str, Entry | None]) -> tuple[tuple[int, int], str]:
    key, entry = pair
    return (0, 0) if entry is None else entry.version, key


class EncryptedTable(Generic[Record]):
    """The cluster's named records of one `kind`, such as "check".

    A record's key is a hash of its name, so adding the same name on two machines at once gives one
    record. `keyring` returns the cluster's keys, or None; an agent without a key neither accepts
    nor uses records. `parse` converts a name and its JSON fields to a record.
    """

    def __init__(
        self,
        agent: Agent,
        keyring: Callable[[], Keyring | None],
        kind: str,
        parse: Callable[[str, dict[str, Any]], Record],
    ) -> None:
        self.entries = EncryptedEntries(agent, keyring, f"{kind} ", f"{kind}s", self._parse_entry)
        self._keyring = keyring
        self._kind = kind
        self._parse = parse
        self._items: object = None  # the items that `_records` was built from
        self._records: dict[str, Record] = {}

    def read(self) -> Mapping[str, Record]:
        """Return the records, sorted by name. The same object is returned until one changes."""
        items = self.entries.read()
        if items is not self._items:
            self._items = items
            self._records = dict(sorted(items.values(), key=itemgetter(0)))
        return self._records

    def has_record(self, name: str) -> bool:
        """Return whether a record exists, even if it is incomplete or this agent cannot read it."""
        return self._key_for(name) in self.entries

    def put(self, name: str, fields: Mapping[str, Any]) -> None:
        """Add or replace a record. Raises `SettingError` or its subclass `StoreFullError`."""
        self.update({name: fields})

    def update(self, records: Mapping[str, Mapping[str, Any]]) -> None:
        """Add or replace records, given as fields by name. Raises the same errors as `put`."""
        for name, fields in records.items():
            self.validate(name, fields)
        for name, fields in records.items():
            self.entries.write(self._key_for(name), _encode(name, fields))

    def remove(self, name: str) -> None:
        """Remove a record if it exists."""
        self.entries.remove([self._key_for(name)])

    def validate(self, name: str, fields: Mapping[str, Any]) -> None:
        """Raise `SettingError` if the cluster has no key or the record is too long."""
        if self._keyring() is None:
            raise SettingError(
                f"{self._kind}s are stored encrypted, but the cluster has no key; "
                "create one with `priomon keygen`"
            )
        excess = len(_encode(name, fields).encode()) - MAX_RECORD_BYTES
        if excess > 0:
            raise SettingError(f"the {self._kind} {name} is too long; shorten it by {excess} bytes")

    def _parse_entry(self, key: str, content: Any) -> tuple[str, Record]:
        name, fields = content
        if key != self._key_for(name):
            raise ValueError(f"the entry {key} has the name of another {self._kind}")
        return name, self._parse(name, dict(fields))

    def _key_for(self, name: str) -> str:
        return f"{self._kind} {blake2b(name.encode(), digest_size=HASH_BYTES).hexdigest()}"


def _encode(name: str, fields: Mapping[str, Any]) -> str:
    return json.dumps([name, fields], ensure_ascii=False, separators=(",", ":"))

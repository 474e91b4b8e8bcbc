"""Named records, such as checks, that are kept encrypted in the replicated configuration store.

A record's key is a hash of its name, so adding the same name on two machines at once gives one
record. Encryption hides passwords and tokens in the state directory, and proves that the writer had
the cluster's key. An agent without a key therefore neither accepts nor uses records.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Mapping
from contextlib import suppress
from hashlib import blake2b
from operator import itemgetter
from random import uniform
from typing import Any, Generic, TypeVar

from priomon_core.config import SECOND
from priomon_core.errors import PriomonError, SettingError
from priomon_core.shared.store import StoreFullError
from priomon_node.agent import Agent
from priomon_node.network.keys import Keyring

HASH_BYTES = 8
# This leaves room for a second encrypted copy, which a record has while the key is being replaced.
MAX_RECORD_BYTES = 900
# Each agent picks a random interval in this range, so that usually only one re-encrypts a record.
REENCRYPT_INTERVAL_SECONDS = 60.0, 120.0

Record = TypeVar("Record")


class EncryptedTable(Generic[Record]):
    """The cluster's records of one `kind`, such as "check". There can be at most `limit`.

    `keyring` returns the cluster's keys, or None if there are none. `parse` converts a name and its
    JSON fields to a record. Records for which it raises an error are skipped, because a later
    release may have written them.
    """

    def __init__(
        self,
        agent: Agent,
        keyring: Callable[[], Keyring | None],
        kind: str,
        parse: Callable[[str, dict[str, Any]], Record],
        limit: int,
    ) -> None:
        self._agent = agent
        self._store = agent.node.stores.config
        self._keyring = keyring
        self._kind = kind
        self._parse = parse
        self._limit = limit
        self._records: dict[str, Record] = {}
        self._texts: dict[str, str] = {}  # the last complete, encrypted text of each key
        # The result of `_decrypt` by key and text, so that a change parses only one record.
        self._decrypted: dict[tuple[str, str], tuple[str, Record] | None] = {}
        self._seen_changes = -1
        self._seen_keyring: Keyring | None = None
        self._reencrypt_at = self._next_reencryption()
        self._sees_majority = True

    def read(self) -> Mapping[str, Record]:
        """Return the records, sorted by name. The same object is returned until one changes."""
        keyring, previous_keyring = self._keyring(), self._seen_keyring
        if self._store.changes == self._seen_changes and keyring == previous_keyring:
            return self._records
        self._seen_keyring = keyring
        if previous_keyring is not None and previous_keyring != keyring:
            self._reencrypt(previous_keyring)
        self._seen_changes = self._store.changes
        entries = self._store.find_long(f"{self._kind} ", self._agent.now_ns())
        texts = {
            # While pieces of a new version are missing, the previous version stays in effect.
            key: self._texts.get(key, "") if entry is None else entry.text
            for key, entry in entries.items()
        }
        if texts != self._texts or keyring != previous_keyring:
            self._texts = texts
            known = self._decrypted if keyring == previous_keyring else {}
            self._decrypted = {
                item: known[item] if item in known else self._decrypt(keyring, *item)
                for item in texts.items()
            }
            self._records = dict(sorted(filter(None, self._decrypted.values()), key=itemgetter(0)))
        return self._records

    def has_record(self, name: str) -> bool:
        """Return whether a record exists, even if it is incomplete or this agent cannot read it."""
        self.read()
        return self._key_for(name) in self._texts

    def put(self, name: str, fields: Mapping[str, Any]) -> None:
        """Add or replace a record. Raises `SettingError` or its subclass `StoreFullError`."""
        self.update({name: fields})

    def update(self, records: Mapping[str, Mapping[str, Any]]) -> None:
        """Add or replace records, given as fields by name. Raises the same errors as `put`."""
        for name, fields in records.items():
            self.validate(name, fields)
        self.require_room(len(self.read().keys() | records.keys()))
        for name, fields in records.items():
            self._write(self._key_for(name), _encode(name, fields))

    def remove(self, name: str) -> None:
        """Remove a record if it exists."""
        self._store.remove_long(self._key_for(name), self._agent.now_ns())
        self._agent.flush()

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

    def require_room(self, count: int) -> None:
        """Raise `StoreFullError` if the table may not grow to `count` records."""
        if count > max(self._limit, len(self.read())):
            raise StoreFullError(
                f"a cluster can have at most {self._limit} {self._kind}s; "
                "remove some that you no longer need"
            )

    def poll(self, sees_majority: bool) -> None:
        """Re-encrypt records that a current key cannot decrypt. Call this about once a second.

        A machine that cannot reach a majority (`sees_majority`) postpones this, because its write
        could undo changes that it has missed. Only records that none of its new keys can decrypt
        are re-encrypted regardless.
        """
        self._sees_majority = sees_majority
        self.read()
        keyring = self._keyring()
        if keyring is not None and sees_majority and self._agent.now_ns() >= self._reencrypt_at:
            self._reencrypt_at = self._next_reencryption()
            self._reencrypt(keyring)

    def _next_reencryption(self) -> int:
        return self._agent.now_ns() + round(uniform(*REENCRYPT_INTERVAL_SECONDS) * SECOND)

    def _reencrypt(self, old_keyring: Keyring) -> None:
        """Decrypt the records with `old_keyring`, and encrypt them again for all current keys."""
        keyring = self._keyring()
        old_ids = {key.id for key in old_keyring.keys}
        if keyring is None or old_ids.isdisjoint(key.id for key in keyring.keys):
            return  # this agent has moved to another cluster
        for key, entry in self._store.find_long(f"{self._kind} ", self._agent.now_ns()).items():
            with suppress(ValueError, SettingError):
                if entry is None or keyring.all_decrypt(entry.text):
                    continue
                if self._sees_majority or self._decrypt(keyring, key, entry.text) is None:
                    self._write(key, old_keyring.decrypt(entry.text, key))

    def _decrypt(self, keyring: Keyring | None, key: str, text: str) -> tuple[str, Record] | None:
        """Return the name and record in an entry, or None if this agent cannot use it."""
        if keyring is not None:
            with suppress(PriomonError, ValueError, TypeError, LookupError, RecursionError):
                name, fields = json.loads(keyring.decrypt(text, key))
                if isinstance(name, str) and key == self._key_for(name):
                    return name, self._parse(name, dict(fields))
        return None

    def _write(self, key: str, plain_text: str) -> None:
        keyring = self._keyring()
        assert keyring is not None
        self._store.put_long(key, keyring.encrypt(plain_text, key), self._agent.now_ns(), None)
        self._agent.flush()

    def _key_for(self, name: str) -> str:
        return f"{self._kind} {blake2b(name.encode(), digest_size=HASH_BYTES).hexdigest()}"


def _encode(name: str, fields: Mapping[str, Any]) -> str:
    return json.dumps([name, fields], ensure_ascii=False, separators=(",", ":"))

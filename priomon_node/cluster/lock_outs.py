"""Keeps what a thief has changed on a machine that missed a lock-out out of the cluster.

A *lock-out* replaces the cluster key in one step. It begins when the first machine does so, and
ends when an admin then removes a machine. The admin reviews the configuration after that, so
nothing that was shared under the old key may arrive later.

A machine cannot tell by itself whether it is on time. After it has replaced its key in one step,
it therefore *holds* its stores: it uses them and takes its peers' entries, but sends none of its
own until its peers have had time to tell it of the lock-out, and to correct its clock.

    It last ran with the old key          Then it
    before the end                        shares its stores again
    after the end                         sets them aside, and takes the cluster's
    long after a start without an end     goes on holding them, and reports that

Two entries of the configuration store date the start and the end by their ages. Their keys derive
from the new cluster key, so the thief cannot have planted them. A rotation copies them to its new
key, or records that there was no lock-out.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from hashlib import blake2b
from typing import Any, NamedTuple

from priomon_core.config import SECOND
from priomon_core.shared.store import Store, StoreFullError
from priomon_node.agent import Agent
from priomon_node.cluster.data_keys import DataKeys
from priomon_node.network.keys import Key, Keyring
from priomon_node.state.directory import SavedFile, Stored, unchanged

ASKING_SECONDS = 10  # so many questions to peers are not all lost
FIRST_WRITE_SECONDS = 4  # a machine dates the start only if its peers have named no earlier one
MAX_LOCK_OUT_SECONDS = 1800  # as long as the silence that the manual advises
WARNING_SECONDS = 60  # machines that start together find a majority within this time
AGE_TOLERANCE_SECONDS = 3  # ages are rounded on every hop
MAX_NAMED_KEYS = 8
NO_KEYS = "none"
IN_DOUBT = (
    "This machine kept the old key long after the cluster had replaced it, so it does not share "
    "its configuration. To take the cluster's, run `priomon invite` on another machine, and here "
    "`priomon join --replace` with that invitation."
)
IN_MINORITY = (
    "This machine does not share its configuration until most machines have its new key. Give "
    "them that key, or remove those that are gone with `priomon forget`."
)


class Hold(NamedTuple):
    """A replacement of the key. The times are in seconds."""

    old_keys: list[str]  # their names, with the latest last
    # The Unix time at which the agent last ran with them, or None if it did until `replaced`. After
    # a start, the clock may be wrong by the whole downtime, so this is converted only when needed.
    stopped: float | None
    replaced: float  # Unix time if saved, else the agent's


def _parse(content: Mapping[str, Any]) -> list[Hold]:
    return [Hold([*map(str, keys)], float(a), float(b)) for keys, a, b in content["holds"]]


HOLD_FILE = Stored("lock-out.json", _parse, (unchanged,), durable=True)


def _name_entries(key: Key) -> tuple[str, str]:
    """Return the keys of the entries for the start and the end. Their texts name the old keys."""
    name = blake2b(key=key.secret, digest_size=12, person=b"priomon lock-out").hexdigest()
    return f"lock-out {name} start", f"lock-out {name} end"


class LockOuts:
    """One agent's part in lock-outs. `set_aside` empties its stores."""

    def __init__(
        self,
        agent: Agent,
        data_keys: DataKeys,
        sees_majority: Callable[[], bool],
        set_aside: Callable[[], object],
    ) -> None:
        self.state_file = SavedFile(HOLD_FILE, self._content, lambda: self._hold)
        self._agent = agent
        self._stores = agent.node.stores
        self._data_keys = data_keys
        self._sees_majority = sees_majority
        self._set_aside = set_aside
        self._entries = ("", "")  # for the current key
        self._hold: Hold | None = None
        self._has_held = False
        self._warning = ""
        self._asked_seconds = 0

    def restore(self, holds: list[Hold]) -> None:
        """Continue the hold from the state directory, if it has one."""
        for hold in holds:
            self._set_hold(hold._replace(replaced=hold.replaced - self._clock_offset()))

    def change_keys(self, keyring: Keyring, stopped: float | None = None) -> None:
        """Note the keys at a start or a reload, before `DataKeys` learns of them."""
        known = self._data_keys.list_names()
        self._entries = _name_entries(keyring.keys[0])
        registry = self._agent.registry
        has_had_peers = len(registry.members) > 1 or registry.former.by_address
        may_have_had_peers = len(self._stores.config) and not self._data_keys.is_standalone
        if self._data_keys.knows_any(keyring):
            self._record_rotation(keyring, known)
            if self._hold and any(key.name in self._hold.old_keys for key in keyring.keys):
                self._release()  # the replacement was a mistake
        elif not (known and (has_had_peers or may_have_had_peers)):  # as when it joins a cluster
            self._set_hold(None)
        elif self._hold is None:
            self._set_hold(Hold(known[-MAX_NAMED_KEYS:], stopped, self._now()))

    def note_removal(self) -> None:
        """End a lock-out that is under way, because an admin has removed a machine here."""
        start, end = self._entries
        self._date_start()
        entry = self._stores.config.get(start, self._agent.now_ns())
        if entry and entry.text != NO_KEYS and self._find_time(end) is None:
            self._put(end, entry.text, 0)
            self._release()  # this machine is on time by definition

    def poll(self) -> None:
        """Ask peers about the lock-out, and end the hold if possible. Call this once a second."""
        agent, hold = self._agent, self._hold
        if hold is None:
            return
        start, end = (self._find_time(key, hold.old_keys[-1]) for key in self._entries)
        last_ran = hold.replaced if hold.stopped is None else hold.stopped - self._clock_offset()
        has_heard = agent.last_heard / SECOND > hold.replaced and not agent.is_alone
        self._warning = ""
        # A few late machines may meet each other first, and must not vouch for each other.
        if not (has_heard and (start is not None or self._sees_majority())):
            self._asked_seconds = 0
            if has_heard and self._now() > hold.replaced + WARNING_SECONDS:
                self._warning = IN_MINORITY
        elif self._asked_seconds < ASKING_SECONDS:
            self._asked_seconds += 1
            if self._asked_seconds >= FIRST_WRITE_SECONDS:
                self._date_start()
            self._stores.replicator.ask(self._stores.config, self._entries, agent.now_ns())
            agent.flush()
        elif end is None and start is not None and last_ran > start + MAX_LOCK_OUT_SECONDS:
            self._warning = IN_DOUBT
        else:
            if end is not None and last_ran > end + AGE_TOLERANCE_SECONDS:
                self._set_aside()
            self._release()

    def _release(self) -> None:
        self._set_hold(None)
        self._stores.replicator.catch_up()

    def warnings(self) -> Iterator[str]:
        """Yield a message if the stores are held until an admin decides."""
        if self._warning:
            yield self._warning

    def _set_hold(self, hold: Hold | None) -> None:
        self._hold, self._warning, self._asked_seconds = hold, "", 0
        self._has_held |= hold is not None
        self._stores.replicator.is_held = None if hold is None else self._is_held

    def _is_held(self, store: Store, key: str) -> bool:
        is_own_view = store is self._stores.leases or store is self._stores.status.table
        return not (is_own_view or key in self._entries)

    def _date_start(self) -> None:
        if hold := self._hold:
            start = self._find_time(self._entries[0])
            if start is None or start > hold.replaced + AGE_TOLERANCE_SECONDS:
                self._put(self._entries[0], " ".join(hold.old_keys), self._now() - hold.replaced)

    def _record_rotation(self, keyring: Keyring, known: list[str]) -> None:
        previous = next(key for key in keyring.keys if key.name in known)
        config, now = self._stores.config, self._agent.now_ns()
        start, end = (config.get(key, now) for key in _name_entries(previous))
        for key in keyring.keys:
            new_start, new_end = _name_entries(key)
            if key.name not in known and config.get(new_start, now) is None:
                self._put(new_start, *((start.text, start.age) if start else (NO_KEYS, 0)))
                if end:
                    self._put(new_end, end.text, end.age)

    def _find_time(self, key: str, old_key: str = "") -> float | None:
        """Return the time of an entry's event, unless it concerns another key than `old_key`."""
        entry = self._stores.config.get(key, self._agent.now_ns())
        return self._now() - entry.age if entry and old_key in entry.text else None

    def _put(self, key: str, text: str, age: float) -> None:
        with suppress(StoreFullError):  # a full store is reported
            self._stores.config.put({key: text}, self._agent.now_ns(), None, max(0, int(age)))

    def _now(self) -> float:
        return self._agent.now_ns() / SECOND

    def _clock_offset(self) -> float:
        return self._agent.store_time() - self._now()

    def _content(self) -> dict[str, Any] | None:
        if self._hold is None:
            return {"holds": []} if self._has_held else None
        old_keys, stopped, replaced = self._hold
        replaced += self._clock_offset()
        return {"holds": [Hold(old_keys, stopped or replaced, replaced)]}

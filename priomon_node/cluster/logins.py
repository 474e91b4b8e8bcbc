"""Issues links that log a browser in once, and records logouts for the whole cluster.

A logout is an entry of the configuration store, which expires with its login. The entries use a
fixed set of keys, because each key leaves a tombstone. At `MAX_LOGOUTS`, the entry of the oldest
login gives way to one that ends all logins up to its time, so that no ended login comes back.
Readers have entries of their own, so that their logouts never end an admin's login.
"""

from __future__ import annotations

import secrets
import time
from collections.abc import Callable
from itertools import count
from typing import NamedTuple

from priomon_core.alerting.freshness import CATCH_UP_NS
from priomon_core.config import SECOND
from priomon_core.shared.entry import MAX_LIFE_SECONDS
from priomon_node.agent import Agent
from priomon_node.network.peers import live_peers
from priomon_node.network.tokens import LOGIN_SECONDS, Login, Permission
from priomon_node.runtime.bounded_dict import BoundedDict

LINK_SECONDS = 600
MAX_LINKS = 64
MAX_LOGOUTS = 256
SLOTS = 4096  # so many that two agents rarely choose the same one at the same time
# A key is the prefix of a role, followed by a space and a slot, or by `CUTOFF`. Both begin
# alike, because agents of 0.14.0 look only for the first.
PREFIXES = {Permission.COMMAND: "logout", Permission.READ: "logout reader"}
CUTOFF = "s until"


class _Logouts(NamedTuple):
    """The logouts in the store, as they were after its first `changes` changes."""

    changes: int
    by_key: dict[str, Login]
    cutoff: int


class Logins:
    """The login links of one agent, and the logouts of its cluster.

    An agent has missed the logouts from before its start, so a login from that time is in doubt
    until the agent has compared its stores with its peers. Even then, they know only the logouts
    since their own start, unless the cluster's configuration `is_kept` on a disk.
    """

    def __init__(self, agent: Agent, is_kept: Callable[[], bool] = lambda: True) -> None:
        self._agent = agent
        self._store = agent.node.stores.config
        self._known_since = int(time.time())  # all logouts of logins from this time on are known
        self._created_ns = agent.now_ns()
        self._is_kept = is_kept
        self._has_compared = False
        self._links = BoundedDict[str, int](MAX_LINKS)  # when each code expires, in ns
        self._logouts = dict.fromkeys(Permission, _Logouts(-1, {}, 0))

    def create_link(self) -> str:
        """Return the path of a link that logs in one browser as a reader, within `LINK_SECONDS`."""
        code = secrets.token_hex(10)
        self._links[code] = self._agent.now_ns() + LINK_SECONDS * SECOND
        return f"/login?code={code}"

    def use_link(self, code: str) -> bool:
        """Return whether a link's code is valid. It is not valid afterwards."""
        return code in self._links and self._agent.now_ns() < self._links.pop(code)

    def is_ended(self, login: Login, role: Permission) -> bool:
        """Return whether somebody has logged out of a login."""
        # 0.14.0 records the logouts of readers like those of admins.
        lists = map(self._read_logouts, {role, Permission.COMMAND})
        return any(login.time <= each.cutoff or login in each.by_key.values() for each in lists)

    def may_have_ended(self, login: Login) -> bool:
        """Return whether this agent may have missed the logout of a login."""
        # The start moves with a clock that is set back, or else new logins would be in doubt.
        uptime = (self._agent.now_ns() - self._created_ns) // SECOND
        self._known_since = min(self._known_since, int(time.time()) - uptime)
        if login.time < self._known_since and not self._awaits_peers():
            self._learn_from_peers()
        return login.time < self._known_since

    def poll(self) -> None:
        """Note what the peers knew at the first comparison. A page may arrive after they fail."""
        if not (self._has_compared or self._agent.is_alone or self._awaits_peers()):
            self._has_compared = True
            self._learn_from_peers()

    def _learn_from_peers(self) -> None:
        starts = (peer.generation // 1000 for peer in live_peers(self._agent))
        self._known_since = 0 if self._is_kept() else min([self._known_since, *starts])

    def is_catching_up(self) -> bool:
        """Return whether peers may be about to report the logouts that this agent has missed."""
        agent = self._agent
        limit = CATCH_UP_NS if agent.is_alone else 2 * CATCH_UP_NS  # to find them, and to compare
        return self._awaits_peers() and agent.now_ns() < agent.started_ns + limit

    def _awaits_peers(self) -> bool:
        agent = self._agent
        has_seeds = agent.peers.has_seeds and not agent.registry.is_last_member(agent.now_ns())
        has_peers = has_seeds or len(agent.registry.members) > 1 or not agent.is_alone
        return has_peers and agent.node.stores.replicator.startup_comparisons > 0

    def end(self, login: Login, role: Permission) -> None:
        """End a login on all agents. Raises `StoreFullError`."""
        logouts, prefix = self._read_logouts(role), PREFIXES[role]
        if len(logouts.by_key) >= MAX_LOGOUTS:
            key, oldest = min(logouts.by_key.items(), key=lambda each: each[1])
            # A reader can sign a login that is dated ahead, which must not end future ones.
            if logouts.cutoff < oldest.time <= time.time():
                self._put(prefix + CUTOFF, oldest)
            self._store.remove([key], self._agent.now_ns())
        keys = (f"{prefix} {slot % SLOTS}" for slot in count(int(login.id, 16)))
        self._put(next(key for key in keys if key not in logouts.by_key), login)
        self._agent.flush()

    def _put(self, key: str, login: Login) -> None:
        seconds = min(max(0, login.time + LOGIN_SECONDS - int(time.time())) + 1, MAX_LIFE_SECONDS)
        self._store.put({key: str(login)}, self._agent.now_ns(), seconds * SECOND)

    def _read_logouts(self, role: Permission) -> _Logouts:
        if self._logouts[role].changes != self._store.changes:
            entries = self._store.find(PREFIXES[role], self._agent.now_ns())
            if role is Permission.COMMAND:
                entries = [each for each in entries if PREFIXES[Permission.READ] not in each.key]
            by_key = {each.key: login for each in entries if (login := Login.parse(each.text))}
            cutoff = by_key.pop(PREFIXES[role] + CUTOFF, Login(0, "")).time
            self._logouts[role] = _Logouts(self._store.changes, by_key, cutoff)
        return self._logouts[role]

"""Makes a data budget a limit, whatever the rest of the protocol wants to send.

A metered node has a *balance*: its budget prorated to now, plus a reserve of one day, minus all
bytes that it has sent and received. The reserve is borrowed from the month. While half of it is
left, nothing here has any effect. Each time the balance halves, the node's *level* rises by one.
Above level 0, the node is *saving*:

- It announces the level, which doubles its send interval each time. The level is part of its
  incarnation, so it spreads like a refutation, and each suspicion names the interval to wait for.
- The *gate* rations what it sends, and what peers send to it. Each kind of message has its own
  tokens, which return with the send interval. A strict order would starve the search for a parent.

The gate never makes a running node look dead. It passes every answer to a ping and all relaying,
and it passes a probe whole or cancels it. It also passes alarms, which tree/allowance.py limits,
and the pings of the node's own jobs. A node that carries others' traffic, such as a gateway, is not
rationed in that work: only its longer send interval makes it cheaper.

Peers of a release before 0.14.0 would take a slower pace for a failure. Beside them, a node
announces nothing. A leaf then rations only itself, and any other node does not save.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Sequence
from typing import NamedTuple

from priomon_core.config import NEVER, SECOND
from priomon_core.data_budget import MAX_LEVEL, PACKET_OVERHEAD_BYTES, RESERVE_SHARE, level_of
from priomon_core.failure.detection import FailureDetection
from priomon_core.purposes import Purpose
from priomon_core.shared.registry import ALERT_STORES, PING_STORE
from priomon_core.shared.sync import Sync
from priomon_core.state.messages import (
    Answer,
    Ask,
    Call,
    Claim,
    Message,
    Push,
    Query,
    State,
    Summary,
)
from priomon_core.state.peers import Directory, Outbox, Peer
from priomon_core.state.replica import Replica
from priomon_core.state.update_log import has_critical_update

TOKEN_BYTES = 100  # a small datagram
JOINING_NS = 30 * SECOND  # a new process is not rationed for this long
MIN_STEP_NS = 60 * SECOND  # between two rises of the announced level
EXCHANGE_NS = SECOND  # datagrams that follow each other within this time form an exchange
PROBE_UNITS = 12  # a probe lasts at most this many suspicion units, unless its line is slow
MAX_PACE_NS = 6 * 3600 * SECOND  # peers wait at most a day for a node behind NAT
REPEAT_INTERVALS = 4  # for this long after a node has stopped saving, its messages say so
MAX_CLAIMED_BYTES = 1000  # a larger message may have no room for another claim


class Share(NamedTuple):
    """A kind of traffic, the size of its bucket, and the tokens that it gains per send interval."""

    label: str
    capacity: int
    gain: int


PINGS = Share("failure detection", 8, 3)
TREE = Share("updates", 12, 3)
REPAIR = Share("repairs", 12, 3)
SHARED = Share("shared state, such as heartbeats", 12, 1)
ALERTS = Share("alerts and settings", 60, 1)
QUERIES = Share("queries", 20, 1)


def _choose_share(message: Message) -> Share:
    if isinstance(message, Call):
        return PINGS
    if isinstance(message, Push):
        return TREE
    if isinstance(message, Summary):
        return TREE if message.asks or message.pulse is not None else REPAIR
    if isinstance(message, Sync):
        has_alerts = message.urgent and any(item.store in ALERT_STORES for item in message.entries)
        compared = {item.store for item in message.ranges}
        return ALERTS if has_alerts or (compared and compared <= {*ALERT_STORES}) else SHARED
    return QUERIES if isinstance(message, Query | Answer) else REPAIR


class Account:
    """One node's own account, and its gate for itself and for saving peers. Times are in ns.

    `neighbours()` returns the keys of the node's neighbours in the tree. Without `detection`, the
    node cannot announce a level, and saves as it does beside older peers.

    Attributes:
        level: The node's own level. Peers know only the one in `Replica.levels`.
        saving_since: When the node first started to save, or None.
        uses: The bytes by kind since the balance was highest, which are those that overspent it.
        troubles: The restarts and refutations of each peer since then, if the driver counts them.
        opening_balance, balance: The balance then, and now, in bytes.
    """

    def __init__(
        self,
        replica: Replica,
        detection: FailureDetection | None,
        directory: Directory,
        neighbours: Callable[[], Sequence[int]],
        now: int,
    ) -> None:
        self.level = 0
        self.saving_since: int | None = None
        self.uses: Counter[str] = Counter()
        self.troubles: Counter[str] = Counter()
        self.opening_balance = self.balance = float("-inf")
        self._detection = detection
        self._replica = replica
        self._directory = directory
        self._neighbours = neighbours
        self._started_at = self._announced_at = now
        self._repeat_until = -NEVER
        self._buckets: dict[tuple[int, Share], tuple[float, int]] = {}  # by the node that pays
        self._pushed_at: dict[int, int] = {}  # the last free push to each neighbour
        self._sent_at: dict[int, int] = {}
        self._probed_at: dict[int, int] = {}
        self._replaced: set[int | None] = set()  # saving nodes at whose address another one sends

    # The balance

    def settle(self, spent: int, share: float, budget: int, now: int) -> None:
        """Set the level from the bytes `spent` this month, and the budget's `share` until now."""
        reserve = budget * RESERVE_SHARE
        balance = self.balance = reserve + share * (1 - RESERVE_SHARE) - spent
        level = self.level if budget else 0
        while budget and level < MAX_LEVEL and balance < reserve / 2 ** (level + 1):
            level += 1
        while level and balance > 1.5 * reserve / 2**level:
            level -= 1
        if not level if self.level else balance > self.opening_balance:
            self.opening_balance = balance
            self.uses.clear()
            self.troubles.clear()
        if level and self.saving_since is None:
            self.saving_since = now
        self.level = level
        if self._detection is not None:
            self._announce(self.choose_announced_level(), self._detection, now)

    def list_older_peers(self) -> list[str]:
        """Return the names of the known nodes whose release keeps this one from slowing down."""
        replica = self._replica
        known = (slot for slot, version in enumerate(replica.versions) if version)
        peers = map(replica.values.identity, known)
        return sorted(peer.name for peer in peers if not peer.release.knows_levels)

    def choose_announced_level(self) -> int:
        """Return the level that this node will have announced, if its balance stays as it is."""
        if not self.level or self._detection is None or self.list_older_peers():
            return 0
        pace = self._replica.base_pace(self._replica.key)
        return max(n for n in range(self.level + 1) if not n or pace << n <= MAX_PACE_NS)

    def _announce(self, level: int, detection: FailureDetection, now: int) -> None:
        """Announce a level. Rise by one at a time, and only while a neighbour can hear of it."""
        replica, membership = self._replica, detection.membership
        announced = replica.levels.get(replica.key, 0)
        if level > announced:
            pause = max(replica.pace(replica.key) * 5 // 4, MIN_STEP_NS)
            heard = [detection.direct.get(key, -NEVER) for key in self._neighbours()]
            level = announced + (self._announced_at < now - pause < max(heard, default=-NEVER))
        if (level == announced == level_of(membership.incarnation)) or membership.has_left:
            return
        self._announced_at = now
        membership.announce_level(level, now)
        self._repeat_until = now + REPEAT_INTERVALS * replica.pace(replica.key)
        peers = map(self._directory.peer_of, self._neighbours())  # `ration` adds the claim
        detection.outbox.extend((p, Call(replica.key, Ask.ACK)) for p in peers if p is not None)

    @property
    def may_lack_entries(self) -> bool:
        """Whether the gate may have kept shared entries from this node."""
        return self.level > 0 and self._replica.is_spared(self._replica.key)

    def note_received(self, message: Message, source: Peer, now: int) -> None:
        """Count a message to this node. A saving node pays for the replies that it asks for."""
        replica = self._replica
        if replica.levels and (key := self._directory.key_at(source)) in replica.levels:
            self._replaced &= replica.levels.keys() - {key}
            if key != message.sender:
                self._replaced.add(key)
        if not replica.has_budget(replica.key):
            return
        share = self._count(message)
        is_reply = now - self._sent_at.get(message.sender, -NEVER) < EXCHANGE_NS
        if self.level and is_reply and share in (REPAIR, SHARED):
            self._take(self._replica.key, share, _size_on_wire(message) / TOKEN_BYTES, -NEVER, now)

    def _count(self, message: Message) -> Share:
        share = _choose_share(message)
        self.uses[share.label] += _size_on_wire(message)
        return share

    # The gate

    def ration(self, outbox: Outbox, now: int) -> None:
        """Remove the messages from `outbox` that a saving node cannot pay for."""
        replica = self._replica
        if self.level or replica.levels:
            key_at = self._directory.key_at
            outbox[:] = [each for each in outbox if self._admit(each[1], key_at(each[0]) or 0, now)]
        if not replica.has_budget(replica.key):
            return
        if self._detection is not None and (
            replica.key in replica.levels or now < self._repeat_until
        ):
            membership = self._detection.membership
            claim = Claim(replica.key, State.ALIVE, membership.incarnation)
            for index, (peer, message) in enumerate(outbox):
                if message.size <= MAX_CLAIMED_BYTES and not membership.has_left:
                    claims = tuple(dict.fromkeys((claim, *message.claims)))
                    outbox[index] = peer, message.with_claims(claims)
        for _, message in outbox:
            self._count(message)

    def _find_payer(self, key: int, now: int) -> int | None:
        """Return the saving node that pays for a message to the node `key`, if there is one."""
        replica, own = self._replica, self._replica.key
        is_saving = own in replica.levels or (self.level and not self._is_carrier(own))
        if is_saving and now - self._started_at > JOINING_NS:
            return own
        return key if key in replica.levels and key not in self._replaced else None

    def _is_carrier(self, key: int) -> bool:
        """Return whether others may depend on a metered node for their updates."""
        replica = self._replica
        return key in replica.gateways or (not replica.is_spared(key) and bool(self._neighbours()))

    def _admit(self, message: Message, key: int, now: int) -> bool:
        """Return whether to send a message to the node `key`, which is 0 if it is unknown."""
        detection = self._detection
        if isinstance(message, Call) and detection is not None:
            return self._admit_call(message, key, detection, now)
        payer = self._find_payer(key, now)
        if payer is None:
            return True
        is_own, share = payer == self._replica.key, _choose_share(message)
        is_answer = detection is not None and now - detection.direct.get(key, -NEVER) < EXCHANGE_NS
        if not (self._is_free(message, key, payer, now) or (is_answer and not is_own)):
            is_continued = is_answer and now - self._sent_at.get(key, -NEVER) < EXCHANGE_NS
            needed = 1 - share.capacity if is_continued else 1  # half an exchange is useless
            if not self._take(payer, share, _size_on_wire(message) / TOKEN_BYTES, needed, now):
                return False
        if is_own:
            self._sent_at[key] = now
        return True

    def _is_free(self, message: Message, key: int, payer: int, now: int) -> bool:
        """Return whether a message needs no token, because other rules limit it or it must pass."""
        replica = self._replica
        is_own, is_carrier = payer == replica.key, self._is_carrier(payer)
        if isinstance(message, Sync):
            if message.push and is_carrier:
                return True
            is_ping = any(item.store == PING_STORE for item in message.entries)
            return is_own and message.push and (is_ping or not message.urgent)
        if is_carrier and _choose_share(message) is TREE:
            return True
        if not isinstance(message, Push) or message.begin or key not in self._neighbours():
            return False
        if has_critical_update(message.entries, replica.values):
            return True
        if not is_own:
            return False  # a leaf polls for all else, also for the nodes that have restarted
        if message.entries.count and message.sent_as != Purpose.RESENDS:
            return True  # the link's regular push
        if not (message.asks or message.missing or message.entries.count):
            return True  # an ack
        if now - self._pushed_at.get(key, -NEVER) < replica.pace(payer) * 3 // 4:
            return False
        self._pushed_at[key] = now
        return True

    def _admit_call(self, call: Call, key: int, detection: FailureDetection, now: int) -> bool:
        """Return whether to send a ping or an ack. Cancel the probe of a withheld ping."""
        is_request = call.kind == Ask.PING_REQUEST and call.requester == self._replica.key
        if not (is_request or call.kind == Ask.PING):
            return True  # an answer, or help with the probe of a node that has paid for it
        target = call.target if is_request else key
        payer = self._find_payer(target, now)
        if payer is None or payer in self._replica.gateways:
            return True  # pings teach the routes through a gateway, and keep NAT mappings open
        if detection.membership.state(target) == State.SUSPECT:
            return True  # it must hear of that
        if now - self._probed_at.get(target, -NEVER) < PROBE_UNITS * detection.membership.period:
            return True
        if self._take(payer, PINGS, 2, 1, now):  # with the answer
            self._probed_at[target] = now
            return True
        detection.detector.heard(target, now)
        return False

    def _take(self, payer: int, share: Share, cost: float, needed: float, now: int) -> bool:
        """Take `cost` tokens if the bucket has the `needed` ones, and return whether it had."""
        replica, tokens, gain = self._replica, float(share.capacity), float(share.gain)
        interval = max(replica.pace(payer), SECOND)
        if payer == replica.key:
            interval = max(interval, replica.base_pace(payer) << self.level)
        elif share is not ALERTS:
            tokens = 0  # so that a restart earns a peer nothing
            if share is not PINGS:
                gain /= replica.roster_size
        left, at = self._buckets.get((payer, share), (tokens, self._started_at))
        left = min(share.capacity, left + gain * (now - at) / interval)
        if left < needed:
            return False
        self._buckets[payer, share] = max(left - cost, -share.capacity), now
        self._forget_unknown()
        return True

    def _forget_unknown(self) -> None:
        """Drop what is kept about former nodes, so that restarts of peers cost no memory."""
        known = self._replica.known
        self._buckets = {k: v for k, v in self._buckets.items() if known(k[0]) is not None}
        for times in (self._pushed_at, self._sent_at, self._probed_at):
            for key in [key for key in times if key and known(key) is None]:
                del times[key]


def _size_on_wire(message: Message) -> int:
    return message.size + PACKET_OVERHEAD_BYTES

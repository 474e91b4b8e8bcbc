"""Makes a data budget a limit, whatever the rest of the protocol wants to send.

A metered node has a *balance*: its budget prorated to now, plus a reserve of one day, minus all
bytes that it has sent and received. The reserve is borrowed from the month. While half of it is
left, nothing here has any effect. Each time the balance above a last `MARGIN` halves, the node's
*level* rises by one. Above level 0, the node is *saving*:

- It announces the level, which doubles its send interval each time. The level is part of its
  incarnation, so it spreads like a refutation, and each suspicion names the interval to wait for.
- The *gate* rations what it sends, and what peers send to it. Each kind of message has its own
  tokens, which return with the send interval. A strict order would starve the search for a parent.

- A gateway pays for what it relays, so the gate also rations the messages that would cross it.
- A new process knows no budgets, and joining is costly. So each process leaves a `Hold` to the
  next one, and a node that keeps restarting contacts saving nodes only as often as they can afford.

The gate never makes a running node look dead. It passes every answer to a ping, and it passes a
probe whole or cancels it. It also passes alarms, which tree/allowance.py limits, and jobs' pings.
A gateway's resends need tokens, since a peer that cannot read them would ask for ever.
After an alarm of its own, a node's pings pass until one is answered, except at the highest level.
Nothing but a relay's probe goes to a node behind NAT that waits for its next keepalive (relays.py).
Since the gate may keep the tree split, alarms also take a direct way; see couriers.py.

A peer that announces no release, such as a minimal client, knows no levels. Beside it, a node
announces nothing. A leaf then rations only itself, and any other node does not save.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Sequence
from typing import NamedTuple

from priomon_core.budget.couriers import Courier
from priomon_core.budget.data_budget import (
    MAX_LEVEL,
    PACKET_OVERHEAD_BYTES,
    RESERVE_SHARE,
    level_of,
)
from priomon_core.config import NEVER, SECOND
from priomon_core.failure.detection import FailureDetection
from priomon_core.purposes import Purpose
from priomon_core.shared.registry import ALERT_STORES, PING_STORE
from priomon_core.shared.sync import Sync
from priomon_core.state.messages import (
    Answer,
    Ask,
    Call,
    Claim,
    Delta,
    Digest,
    Message,
    Push,
    Query,
    State,
    Summary,
)
from priomon_core.state.peers import Directory, Outbox, Peer
from priomon_core.state.replica import Replica
from priomon_core.state.update_log import has_critical_update
from priomon_core.tree.greetings import is_greeting

SAVING_BELOW, RECOVERED_ABOVE = 1 / 2, 3 / 4  # of the reserve
MARGIN = 1 / 8  # of the reserve, for alarms and joins at the highest level
TOKEN_BYTES = 100  # a small datagram
JOINING_NS = 60 * SECOND  # a new process is not rationed for this long after its `Hold`
JOIN_INTERVALS, JOIN_BURST = 6, 2  # the send intervals that pay for a join, and the joins on credit
DELIBERATE_BURST = 6  # the credit after a goodbye, as when a user tries out settings
MIN_HOLD_LEVEL = 2  # a hold is the last resort
MAX_HOLD_LEVEL = 5  # this level's intervals pay for any join, besides a relay's keepalives
MIN_STEP_NS = 60 * SECOND  # between two rises of the announced level
EXCHANGE_NS = SECOND  # datagrams that follow each other within this time form an exchange
PROBE_UNITS = 12  # a probe lasts at most this many suspicion units, unless its line is slow
MAX_PACE_NS = 6 * 3600 * SECOND  # peers wait at most a day for a node behind NAT
REPEAT_INTERVALS = 4  # for this long after a node has stopped saving, its messages say so
MAX_WAITING = 256  # urgent messages for each client that cannot receive; jobs often end together
MAX_CLAIMED_BYTES = 1000  # a larger message may have no room for another claim


class Share(NamedTuple):
    """A kind of traffic, the size of its bucket, and the tokens that it gains per send interval."""

    label: str
    capacity: int
    gain: int


PINGS = Share("failure detection", 8, 3)
RELAYS = Share("relaying", 16, 2)
TREE = Share("updates", 12, 3)
REPAIR = Share("repairs", 12, 3)
SHARED = Share("shared state, such as heartbeats", 12, 1)
ALERTS = Share("alerts and settings", 60, 1)
QUERIES = Share("queries", 20, 1)


class Hold(NamedTuple):
    """Keeps a new process from `peers` until a time, or from all if it `is_saving` itself.

    Each process that outlasts its hold may join, and extends the next one's by `price` ns. One that
    runs for `timeout` ns has outlived those before it. The crash loop seems over, so it may join.
    An alarm ends the hold too: a courier's, or a change of the indexes of the metrics in `alarms`.
    """

    until: int = -NEVER
    price: int = 0
    timeout: int = 0
    peers: frozenset[Peer] = frozenset()
    is_saving: bool = False
    alarms: tuple[int, ...] = ()
    is_gateway: bool = False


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
    node cannot announce a level, and saves as beside a minimal client. `alarms()` returns
    `Publisher.read_alarms`.

    Attributes:
        hold: What the previous process has left; see `choose_next_hold`. The driver sets it.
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
        alarms: Callable[[], dict[int, bool]] = dict,
        courier: Courier | None = None,
    ) -> None:
        self.hold = Hold()
        self.level = 0
        self.saving_since: int | None = None
        self.uses: Counter[str] = Counter()
        self.troubles: Counter[str] = Counter()
        self.opening_balance = self.balance = float("-inf")
        self._detection = detection
        self._replica = replica
        self._directory = directory
        self._neighbours = neighbours
        self._alarms = alarms
        self._withheld: dict[Peer, Message] = {}  # the last message to each held address
        self._waiting: dict[int, list[Message]] = {}  # for a client's next keepalive
        self._courier = courier
        self._started_at = now
        self._woken_at = NEVER  # when an alarm ended the hold
        self._announced_at = -NEVER
        self._repeat_until = -NEVER
        self._buckets: dict[tuple[int, Share], tuple[float, int]] = {}  # by the node that pays
        self._pushed_at: dict[int, int] = {}  # the last free push to each neighbour
        self._sent_at: dict[int, int] = {}
        self._probed_at: dict[int, int] = {}
        self._asked: tuple[Peer, int] = None, -NEVER  # the last message, unless it was routine
        self._was_greeted = False  # by that message

    # The balance

    def settle(self, spent: int, share: float, budget: int, now: int) -> None:
        """Set the level from the bytes `spent` this month, and the budget's `share` until now."""
        reserve = budget * RESERVE_SHARE
        balance = self.balance = reserve + share * (1 - RESERVE_SHARE) - spent
        level = self.level if budget else 0
        spare = (balance - reserve * MARGIN) / max(reserve, 1)
        while budget and level < MAX_LEVEL and spare < (SAVING_BELOW - MARGIN) / 2**level:
            level += 1
        while level and spare > (RECOVERED_ABOVE - MARGIN) / 2 ** (level - 1):
            level -= 1
        if not level if self.level else balance > self.opening_balance:
            self.opening_balance = balance
            self.uses.clear()
            self.troubles.clear()
        if level and self.saving_since is None:
            self.saving_since = now
        self.level = level
        if self._courier is not None:
            self._courier.is_short = budget > 0 and spare < -MARGIN / 2
        if self.hold.is_saving and level < MIN_HOLD_LEVEL:  # it has a new budget or a new month
            self.hold = self.hold._replace(is_saving=False)
        if self._detection is not None:
            self._announce(self.choose_announced_level(), self._detection, now)

    def list_minimal_peers(self) -> list[str]:
        """Return the names of the known nodes that announce no release, and know no levels."""
        replica = self._replica
        known = (slot for slot, version in enumerate(replica.versions) if version)
        peers = map(replica.values.identity, known)
        return sorted(peer.name for peer in peers if not peer.release.version)

    def choose_announced_level(self) -> int:
        """Return the level that this node will have announced, if its balance stays as it is."""
        if not self.level or self._detection is None or self.list_minimal_peers():
            return 0
        pace = self._replica.base_pace(self._replica.key)
        return max(n for n in range(self.level + 1) if not n or pace << n <= MAX_PACE_NS)

    def _announce(self, level: int, detection: FailureDetection, now: int) -> None:
        """Announce a level. Behind NAT, a running node rises by one at a time; see budgets.py."""
        replica, membership = self._replica, detection.membership
        announced = replica.levels.get(replica.key, 0)
        if level > announced and not self._neighbours():
            level = announced  # nobody would hear of it
        elif level > announced and not self._is_joining(now):
            pause = max(replica.pace(replica.key) * 5 // 4, MIN_STEP_NS)
            heard_at = max(detection.direct.get(key, -NEVER) for key in self._neighbours())
            if detection.relays.is_behind_nat(replica.key):
                level = announced + (self._announced_at < now - pause < heard_at)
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
        if self._courier is not None:
            self._courier.note_heard(source, now)
        is_routine = isinstance(message, Call) and replica.known(message.sender) is not None
        self._asked = source, -NEVER if is_routine else now  # a gateway must get to know a stranger
        self._was_greeted = isinstance(message, Digest) and is_greeting(message, replica)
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

    # Restarts

    def is_held(self, peer: Peer, now: int) -> bool:
        """Return whether to exchange nothing with an address. The gate covers the known nodes."""
        hold = self.hold
        if not self._is_on_hold(now) or not (hold.is_saving or peer in hold.peers):
            return False
        return self._directory.key_at(peer) is None

    def ignores(self, message: Message, source: Peer, now: int) -> bool:
        """Return whether to drop a received message. Only a courier sends a delta unasked."""
        if isinstance(message, Delta) and self.is_held(source, now):
            self._woken_at = now
        return self.is_held(source, now)

    def _list_alarms(self) -> tuple[int, ...]:
        """Return the metrics in alarm. Those without a value yet count as in the last process."""
        states = dict.fromkeys(self.hold.alarms, True) | self._alarms()
        return tuple(sorted(index for index, is_alarm in states.items() if is_alarm))

    def choose_next_hold(self, now: int) -> Hold:
        """Return the `hold` for the next process, in case this one ends now."""
        replica, hold = self._replica, self.hold
        seconds = 1 << ((now - self._started_at) * 3 // 2 // SECOND).bit_length()  # rarely changes
        timeout = max(hold.timeout, seconds * SECOND)
        if self._is_on_hold(now):
            return hold._replace(timeout=timeout)
        only_alerts = self.level and self.list_minimal_peers() and self._is_carrier(replica.key)
        levels = replica.levels | {replica.key: 0 if only_alerts else self.level}
        levels = {key: min(n, MAX_HOLD_LEVEL) for key, n in levels.items() if n >= MIN_HOLD_LEVEL}
        if levels:
            price = JOIN_INTERVALS * max(replica.base_pace(key) << n for key, n in levels.items())
            peers = frozenset(map(self._directory.peer_of, levels)) - {None}
            is_saving = replica.key in levels
            is_gateway = is_saving and self._courier is not None and self._courier.is_gateway
            hold = Hold(hold.until, price, 0, peers, is_saving, (), is_gateway)
        elif only_alerts or not (hold.price and self._is_joining(now)):  # else it may hear of them
            return Hold()
        has_left = self._detection is not None and self._detection.membership.has_left
        burst = DELIBERATE_BURST if has_left else JOIN_BURST
        until = max(hold.until, self._started_at - burst * hold.price) + hold.price
        timeout = timeout if until > now else 0
        return hold._replace(until=until, timeout=timeout, alarms=self._list_alarms())

    def _is_on_hold(self, now: int) -> bool:
        return now < min(self.hold.until, self._started_at + self.hold.timeout, self._woken_at)

    def _is_joining(self, now: int) -> bool:
        wait = min(max(self.hold.until - self._started_at, 0), self.hold.timeout)
        return 0 <= now - min(self._started_at + wait, self._woken_at) < JOINING_NS

    # The gate

    def ration(self, outbox: Outbox, now: int) -> None:
        """Remove the messages from `outbox` that a saving node cannot pay for."""
        replica = self._replica
        if self._is_on_hold(now) and self._list_alarms() != self.hold.alarms:
            self._woken_at = now
        if is_on_hold := self._is_on_hold(now):
            self._withheld |= {peer: each for peer, each in outbox if self.is_held(peer, now)}
            outbox[:] = [each for each in outbox if not self.is_held(each[0], now)]
        elif now >= self._woken_at:  # the next attempt to join may be a round away
            outbox += self._withheld.items()
            if self._detection is not None:  # a stranger's ping makes each side introduce itself
                outbox += [(peer, Call(replica.key, Ask.PING)) for peer in self._withheld]
            self._withheld.clear()
        if self._waiting and (key := self._directory.key_at(self._asked[0])):
            outbox += [(self._asked[0], message) for message in self._waiting.pop(key, [])]
        if (is_on_hold or self.level or replica.levels) and not self._is_joining(now):
            outbox[:] = [each for each in outbox if self._admit(*each, now)]
        if self._courier is not None and not is_on_hold:
            outbox += self._courier.collect(self.level > 0, self.hold.is_gateway, now)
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
        if own in replica.levels or (self.level and not self._is_carrier(own)):
            return own
        is_held = self._is_on_hold(now) and self._directory.peer_of(key) in self.hold.peers
        if key in replica.levels or is_held:
            return key
        return self._detection.budgets.find_saving_relay(key) if self._detection else None

    def _is_carrier(self, key: int) -> bool:
        """Return whether others may depend on a metered node for their updates."""
        replica = self._replica
        return key in replica.gateways or (not replica.is_spared(key) and bool(self._neighbours()))

    def _awaits_ack(self, payer: int) -> bool:
        """Return whether this node pays, and no peer has answered a ping since its last alarm."""
        return bool(payer == self._replica.key and self._courier and self._courier.awaits_ack())

    def _admit(self, peer: Peer, message: Message, now: int) -> bool:
        """Return whether to send a message."""
        detection, key = self._detection, self._directory.key_at(peer) or 0
        is_answer = self._asked[0] == peer and now - self._asked[1] < EXCHANGE_NS
        is_ping = isinstance(message, Call) and message.kind == Ask.PING
        if detection is not None and detection.budgets.is_asleep(key):
            if self.level and isinstance(message, Sync) and message.urgent:  # it is never repeated
                self._waiting[key] = [*self._waiting.get(key, []), message][-MAX_WAITING:]
            if not (self.level and is_ping):
                return False
        if isinstance(message, Call) and detection is not None:
            return self._admit_call(message, key, detection, now)
        payer = self._find_payer(key, now)
        if payer is None:
            return True
        is_own, share = payer == self._replica.key, _choose_share(message)
        is_paid = is_answer and (not is_own or self._is_carrier(payer))  # by the node that asked
        is_paid |= is_answer and self._was_greeted  # a newcomer would ask again in every round
        is_resent = is_own and isinstance(message, Push) and message.sent_as == Purpose.RESENDS
        if is_resent or (isinstance(message, Summary) and message.asks):
            is_paid = False  # or two nodes could keep answering each other
        if not (is_paid or self._is_free(message, key, payer, now)):
            is_continued = is_answer and now - self._sent_at.get(key, -NEVER) < EXCHANGE_NS
            if share is ALERTS and isinstance(message, Sync):  # its receipts prevent duplicates
                is_continued |= any(item.entry.writer == payer for item in message.entries)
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
        is_neighbour = key in self._neighbours()
        if isinstance(message, Sync):
            is_ping = any(item.store == PING_STORE for item in message.entries)
            if is_ping and (is_own or (is_carrier and is_neighbour)):
                return message.push
            return is_own and message.push and not message.urgent
        if not isinstance(message, Push) or message.begin or not is_neighbour:
            return False
        is_resent = message.sent_as == Purpose.RESENDS
        if is_resent and is_own and (is_carrier or self._awaits_ack(payer)):
            return False  # a courier's pings test the line for less
        if message.missing and not message.entries.count:
            return False  # it is repeated in each round, until a repair closes the gap
        if is_carrier or has_critical_update(message.entries, replica.values):
            return True
        if not is_own:
            return False  # a leaf polls for all else, also for the nodes that have restarted
        if message.entries.count and not is_resent:
            return True  # the link's regular push
        if not (message.asks or message.entries.count):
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
        if self._is_on_hold(now) and target not in self._neighbours():
            detection.detector.heard(target, now)  # it cannot afford to learn the way to that node
        payer = self._find_payer(key, now) or self._find_payer(target, now)
        if payer is None:
            return True
        if self._awaits_ack(payer) and self.level < MAX_LEVEL:
            return True  # the alarm must leave as soon as the line is back
        if is_request and detection.reach.is_on_trial(self._directory.peer_of(key)):
            return True  # a withheld test would count as a firewall
        is_in_doubt = detection.reach.is_in_doubt(peer := self._directory.peer_of(target))
        is_relayed = payer not in (target, self._replica.key)
        share, cost = (RELAYS, 4) if is_relayed else (PINGS, 2)  # with the answer
        if is_relayed and is_request and target in detection.direct and not is_in_doubt:
            return self._take(payer, share, cost, cost, now)  # the probe can do without this helper
        state = detection.membership.state(target)
        if state == State.SUSPECT or (peer in detection.reach.doubts and not self._is_on_hold(now)):
            return True  # it must hear of that, or a new firewall must become known
        _, helped_at = detection.indirect.get(target, (0, -NEVER))
        heard_at = max(detection.direct.get(target, -NEVER), helped_at)
        is_punctual = now - heard_at < detection.budgets.sleep * 5 // 4  # with its keepalives
        if is_punctual and detection.budgets.is_asleep(target):
            detection.detector.heard(target, now)
            return False
        began_at = self._probed_at.get(target, -NEVER)
        if began_at > max(heard_at, now - PROBE_UNITS * detection.membership.period):
            return True
        is_reported = any(claim.key == target and claim.accuser for claim in call.claims)
        if (is_reported and state == State.ALIVE) or self._take(payer, share, cost, cost / 2, now):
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
            if self._is_on_hold(now):
                return False
            tokens = 0  # so that a restart earns a peer nothing
            if share not in (PINGS, RELAYS):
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
        self._waiting = {k: v for k, v in self._waiting.items() if known(k) is not None}
        for times in (self._pushed_at, self._sent_at, self._probed_at):
            for key in [key for key in times if key and known(key) is None]:
                del times[key]


def _size_on_wire(message: Message) -> int:
    return message.size + PACKET_OVERHEAD_BYTES

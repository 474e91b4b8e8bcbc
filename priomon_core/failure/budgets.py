"""Adapts failure detection to *metered* nodes, which have a data budget (data_budget.py).

SWIM assumes that pings are cheap, and that a running node hears an accusation within a round. A
metered node can afford only about one exchange per send interval. Behind NAT it is also *dormant*:
it receives nothing until it sends something itself. So these rules apply:

- A dormant suspect gets enough time to send, hear of the suspicion and refute it. It is probed
  when it sends, because a keepalive gets no answer, and only a probe repeats a lost refutation.
- A node that hears that a dormant node is believed dead passes that on when the node next sends.
- A metered leaf leaves reported suspicions to others, and waits for the verdict. It sees too little
  of the cluster to judge, so it sends its own verdicts only as questions (liveness.py).
- A metered leaf probes a node itself if its polls keep bringing a question in place of a verdict.
- A metered leaf pays for every probe of it, so a probe asks few helpers.
- An accuser rarely pings a metered suspect, so a node that missed the suspicion checks the verdict.
- Nodes leave the suspects beyond a saving gateway to the other side. Behind NAT, they are dormant
  between their keepalives while their relay saves.
- After an outage, it is the metered node that restores the contact. Others ping it only rarely.
"""

from __future__ import annotations

from collections.abc import Callable, Container, Iterable
from random import Random

from priomon_core.budget.data_budget import call_interval
from priomon_core.config import NEVER, SECOND
from priomon_core.failure.liveness import Membership
from priomon_core.failure.reach import Reach
from priomon_core.relays import Directory, Relays
from priomon_core.state.messages import (
    ACCUSATIONS,
    Call,
    Claim,
    Digest,
    Message,
    State,
    Summary,
)

MAX_SILENCE_NS = 24 * 3600 * SECOND  # caps the waits for a node with a tiny data budget
IDLE_PERIODS = 5  # even with a large budget, a node in an idle tree may send only this often
MAX_CALLS = 8  # at once, when the node's line has returned
MAX_REPEATED = 8  # departures in reply to one digest on a metered link
MISSED_KEEPALIVES = 3  # the chances of a suspect behind a saving relay to hear of the suspicion
RECONNECT_INTERVALS = 4  # send intervals between other pings to a departed node


class BudgetRules:
    """Decides which pings and accusations the data budgets allow. All times are in ns.

    `peers()` returns the keys of the nodes that this one may gossip with.

    Attributes:
        sleep: The time between the keepalives to a saving relay, or 0 if no relay saves.
    """

    def __init__(
        self,
        membership: Membership,
        relays: Relays,
        reach: Reach,
        directory: Directory,
        random: Random,
        period: int,
        peers: Callable[[], Iterable[int | None]] = list,
    ) -> None:
        self.sleep = self._sleep_until = 0
        self._membership = membership
        self._replica = membership.replica
        self._relays = relays
        self._reach = reach
        self._directory = directory
        self._random = random
        self._period = period
        self._held: dict[int, tuple[Claim, int]] = {}  # see `hold_question`
        self._called_at = -NEVER
        self._calls = 0
        self._peers = peers
        self._servers: list[int] = []  # the peers without a budget
        self._roster: object = None  # for which `_servers` was listed
        self._is_cut_off = False

    # Spending

    def may_ping(self, key: int, interval: int) -> bool:
        """Return whether to send a ping that is due once per `interval`.

        If either node is metered, pings are skipped at random, so that on average one is sent per
        send interval.
        """
        budget_interval = max(self._replica.pace(self._replica.key), self._replica.pace(key))
        return budget_interval <= interval or self._random.random() * budget_interval < interval

    def is_rarely_pinged(self, key: int) -> bool:
        """Return whether a ping would reach a node, but its accuser skips most (`may_ping`)."""
        if self._replica.pace(key) <= self._membership.period or self.time_to_reach(key):
            return False
        return self.find_saving_relay(key) is None

    def may_reconnect(self, key: int, is_contested: bool, now: int) -> bool:
        """Return whether to send a ping that is due to a departed node.

        A leaf calls an unmetered node that a peer considers alive, because it may be the root.
        """
        if is_contested and self._is_leaf() and not self._replica.has_budget(key):
            return self.may_call(now)
        return self.may_ping(key, self._membership.settings.reconnect // RECONNECT_INTERVALS)

    def _is_leaf(self) -> bool:
        return self._replica.is_spared(self._replica.key)

    # Saving gateways

    def find_saving_relay(self, key: int) -> int | None:
        """Return the saving node that may have to relay a datagram to the node `key`, if any."""
        if self._relays.needs_relay(key):
            relays = self._relays.relays_of(key)
        else:
            relays = self._reach.list_route(self._directory.peer_of(key))
        return next((relay for relay in relays if relay in self._replica.levels), None)

    def note_round(self, now: int) -> None:
        """Update `sleep`. It falls only after a while, because the clients hear late of that."""
        relays = self._relays.list_metered_relays() if self._replica.levels else []
        sleep = max(map(self._relays.choose_sleep, relays), default=0)
        if sleep >= self.sleep or now >= self._sleep_until:
            self.sleep, self._sleep_until = sleep, now + 2 * MISSED_KEEPALIVES * sleep

    def is_asleep(self, key: int) -> bool:
        """Return whether a node behind NAT may be out of reach until its next keepalive."""
        return self._relays.needs_relay(key) and self._choose_sleep(key) > 0

    def _choose_sleep(self, key: int) -> int:
        return min(map(self._relays.choose_sleep, self._relays.relays_of(key)), default=0)

    # Accusations

    def can_judge(self, key: int) -> bool:
        """Return whether a failed probe would mean anything. Two dormant nodes never meet."""
        are_dormant = self.time_to_reach(self._replica.key) and self.time_to_reach(key)
        return not (are_dormant and self._relays.needs_relay(key))

    def ignores(self, claim: Claim) -> bool:
        """Return whether to leave a reported suspicion to the nodes that can afford to check it."""
        if claim.state != State.SUSPECT or claim.key == self._replica.key:
            return False
        relay = self.find_saving_relay(claim.key)  # an accuser on this side may not know the way
        is_beyond = relay and relay in (claim.accuser, self.find_saving_relay(claim.accuser))
        if not (self._is_leaf() or is_beyond):
            return False
        return self._membership.state(claim.key) == State.ALIVE

    def time_to_reach(self, key: int) -> int:
        """Return how long a running node may be unable to receive, or 0 if it is not dormant."""
        replica, home = self._replica, self._directory.home
        interval = replica.pace(key)
        is_housemate = key != replica.key and home(key) == home(replica.key)
        if not (interval or is_housemate) and (self.sleep or replica.levels):
            interval = MISSED_KEEPALIVES * max(self.sleep, self._choose_sleep(key))
        if not interval or not self._relays.is_behind_nat(key):
            return 0
        if key in replica.levels:
            interval *= 2  # its retries are rationed, and the news of a new level may get lost
        return min(max(interval, IDLE_PERIODS * self._period) * 5 // 4, MAX_SILENCE_NS)

    def hold_question(self, question: Claim, now: int) -> bool:
        """Keep the question whether a metered node is dead, to pass it on when that node sends.

        Returns True once it is time to act. The node gets two send intervals to answer, and those
        include the wait of the suspicion that follows. The question outlasts the wait if a probe
        follows, whose pings carry it. The node may never send to this one by itself.
        """
        key = question.key
        wait = 2 * max(self._replica.pace(key), self._period)
        if not self.can_judge(key):
            return self._has_waited(question, wait, now)
        is_due = self._has_waited(question, max(wait - self.time_to_reach(key), self._period), now)
        if is_due:
            self._held[key] = question, now
        return is_due

    def hold_accusation(self, claim: Claim, now: int) -> None:
        """Keep an untrusted suspicion of a dormant child, which can hear of it from nobody else."""
        if self.time_to_reach(claim.key) and self._is_open(claim):
            self._held.setdefault(claim.key, (claim, now))

    def is_asked_again(self, question: Claim, now: int) -> bool:
        """Return whether this node is a leaf, and an earlier poll has brought the same question.

        Its parent may have no verdict to give, and a running node would have refuted by now.
        """
        own = self._replica.key
        if question.key == own or not self._is_leaf():
            return False
        return self._has_waited(question, max(self._replica.pace(own) // 2, self._period), now)

    def _has_waited(self, question: Claim, wait: int, now: int) -> bool:
        """Keep an open question. Once it has been kept for `wait`, drop it and return True."""
        self._held = {key: held for key, held in self._held.items() if self._is_open(held[0])}
        if not self._is_open(question):
            return False
        _, since = self._held.setdefault(question.key, (question, now))
        if now - since < wait:
            return False
        del self._held[question.key]
        return True

    def list_questions(self, key: int) -> tuple[Claim, ...]:
        """Return a tuple with the question that is kept for a metered node, or an empty tuple."""
        held = self._held.get(key)
        if held is None or not self._replica.has_budget(key) or not self._is_open(held[0]):
            return ()
        return (held[0],)

    def take_question(self, key: int) -> Claim | None:
        """Return the question that was kept for a node, if any."""
        held = self._held.pop(key, None)
        return held[0] if held is not None and self._is_open(held[0]) else None

    def _is_open(self, question: Claim) -> bool:
        """Return whether a question is about a node that seems alive, but has not refuted it."""
        peer = self._membership.peer_state(question.key)
        if peer is None:
            return self._replica.known(question.key) is not None
        return peer.state == State.ALIVE and peer.incarnation <= question.incarnation

    def repeat_departures(self, message: Message) -> None:
        """Queue some departures again if a digest to or from a metered node lists other nodes.

        Claims spread within seconds, so a metered node misses most of them.
        """
        replica = self._replica
        if not isinstance(message, Digest) or message.roster in (None, replica.roster):
            return
        if replica.has_budget(message.sender) or replica.has_budget(replica.key):
            departed = list(self._membership.departed)
            for key in self._random.sample(departed, min(MAX_REPEATED, len(departed))):
                self._membership.rebroadcast(key)

    # Restoring the contact

    def names_stranger(self, call: Call) -> bool:
        """Return whether a spared node passes on a probe from or to an unknown node.

        It may be the gateway to another part of the cluster. Gossip would hardly find that part,
        because both sides spare the gateway.
        """
        if not self._replica.is_spared(call.sender):
            return False
        return not all(map(self._is_known, {call.requester, call.target} - {0}))

    def offers_unknown_root(self, message: Message) -> bool:
        """Return whether a message shows a tree beyond the known nodes, which are all metered.

        The tree would ignore it, assuming that an unknown root has no larger budget than this node.
        """
        if not isinstance(message, Summary) or message.forced or message.pulse is None:
            return False
        if self._replica.roster_size <= 1:
            return False  # a newcomer asks anyway
        return message.pulse.number > 0 and not self._is_known(message.pulse.root)

    def _is_known(self, key: int) -> bool:
        return self._replica.known(key) is not None

    def may_call(self, now: int) -> bool:
        """Return whether this node may test its line with another ping, and if so, count that."""
        replica = self._replica
        level = replica.levels.get(replica.key, 0)  # at a high one, a suspicion lasts for hours
        if now - self._called_at < call_interval(replica.values.budget[replica.own]) << level // 2:
            return False
        self._called_at = now
        return True

    def choose_calls(self, heard_at: int, now: int, skipped: Container[int] = ()) -> list[int]:
        """Return the accused nodes that this node, which must be metered, should ping.

        `heard_at` is the time of the last message from any node. A node that has heard nothing
        since it accused another, or has lost all its unmetered peers, may be cut off. It pings the
        accused in turn, and all of them once that ends. Peers that said goodbye count as lost.
        """
        membership, replica = self._membership, self._replica
        accused = {
            key: peer.since
            for key, peer in membership.peer_states.items()
            if peer.state in ACCUSATIONS
            and key not in membership.removed
            and key not in skipped
            and not self._relays.needs_relay(key)
        }
        was_cut_off = self._is_cut_off
        unmetered = [key for key in accused if not replica.has_budget(key)]
        is_left_alone = self._has_lost_servers() or replica.metered == replica.roster_size
        if is_left_alone and not unmetered:  # a server that said goodbye may only be restarting
            gone = [key for key in membership.departed if key not in membership.removed]
            unmetered = [key for key in gone if not replica.has_budget(key) and key not in skipped]
        has_lost_unmetered = is_left_alone and bool(unmetered)
        hears_nothing = heard_at < max(accused.values(), default=-NEVER)
        self._is_cut_off = has_lost_unmetered or hears_nothing
        if not self._is_cut_off:
            # The unmetered nodes come first, because the tree needs them.
            return sorted(accused, key=replica.pace)[:MAX_CALLS] if was_cut_off else []
        if not self.may_call(now):
            return []
        self._calls += 1
        keys = unmetered or list(accused)
        if has_lost_unmetered:  # a hub that has left may be the only one that a firewall allows
            left = [key for key in membership.departed if membership.state(key) == State.LEFT]
            # Only a goodbye that was the last message explains silence, unless no peer is accused.
            if hears_nothing and any(key in self._servers for key in keys):
                left = [key for key in left if membership.peer_states[key].since >= heard_at]
            keys += [key for key in left if not replica.has_budget(key)][-len(keys) :]
        return [keys[self._calls % len(keys)]]

    def _has_lost_servers(self) -> bool:
        """Return whether all unmetered peers have departed. In an overlay, others may still run."""
        replica = self._replica
        if self._roster != replica.roster:
            self._roster = replica.roster
            keys = (key for key in self._peers() if key is not None)
            self._servers = [key for key in keys if not replica.has_budget(key)]
        departed = self._membership.departed
        return bool(self._servers) and all(key in departed for key in self._servers)

"""Makes the control traffic of the whole cluster back off together when there is a queue.

Delay makes a node send more probes, echoes and repairs, and these lengthen the queue. A limit per
node does not break that loop, because the total still grows with the number of nodes. So all nodes
together may send `CLUSTER_BYTES` of each kind of request per queueing delay, and each node takes
an equal share. That amount shrinks further once the delay exceeds `LONG_DELAY_NS`.

The budget applies only to the peers that may be behind the queue:

- A peer that answers in time is *prompt*. The request is refunded, and further ones are free for
  as long as the peer stays prompt. Nodes therefore gossip mostly within their site, and a budget
  that began without need costs little.
- A neighbour in the tree gets one request of each kind per `LINK_SPACING` delays, so that a site
  can catch up through the few links that leave it. Behind a long queue, these links also slow
  their updates; see `drain_rate`.

When a 32 kbit/s line with a deep queue returns between sites of 20 nodes, the probes can still fill
it, and values stay old for about 40 s.

All times are in ns.
"""

from __future__ import annotations

from enum import IntEnum
from typing import NamedTuple

from priomon_core.config import NEVER, SECOND
from priomon_core.congestion.paths import BURST_DELAY_NS, LONG_DELAY_NS, TARGET_DELAY_NS, Paths

CLUSTER_BYTES = 1000
BURST_BYTES = 150  # of each kind, that a node may send at once
LINK_SPACING = 2
PROMPT_DELAY_NS = 2 * TARGET_DELAY_NS  # the longest queueing delay of a prompt answer
LOCAL_ROUND_TRIP_NS = SECOND // 200  # a peer that is this near is prompt from the start
MAX_LOCAL_PEERS = 32
MAX_DELAY_NS = 12 * SECOND  # almost nothing is sent then, so more would only slow the recovery
HALF_LIFE_NS = 5 * SECOND  # of the delay that the budget assumes; it ends at `PROMPT_DELAY_NS`
FINAL_HALF_LIFE_NS = 20 * SECOND  # below `BURST_DELAY_NS`, so that nodes do not all resume at once


class Kind(IntEnum):
    """The kinds of control message. Each has its own budget, so that none can starve another."""

    PROBE = 0
    ECHO = 1
    REPAIR = 2  # anti-entropy, joins and the search for a parent
    ANSWER = 3  # limited only while the requests have queued for longer than any probe waits


class _Request(NamedTuple):
    due: int  # until then, an answer is prompt
    kind: Kind
    cost: int


class ControlBudget:
    """One node's share of the cluster's budget for control traffic.

    Attributes:
        delay: The longest recent queueing delay, or 0 while the budget does not apply.
        local: The keys of some peers on the node's local network.
        round_at: When the current round began, while the budget applies.
    """

    def __init__(self, paths: Paths) -> None:
        self.delay = 0
        self._paths = paths
        self.local: dict[int, None] = {}  # an ordered set
        self._reset(0)

    def _reset(self, now: int) -> None:
        self.round_at = now
        self._tokens = [float(BURST_BYTES)] * len(Kind)
        self._unanswered: dict[int, _Request] = {}  # the oldest request to each peer, by key
        self._prompt = set(self.local)
        self._late: dict[int, int] = {}  # the delay of each last timed answer that was not prompt
        self._echo_owed_since: dict[int, int] = {}  # by tree neighbour
        self._link_used_at: dict[tuple[int, Kind], int] = {}

    def note_delay(self, delay: int, now: int) -> None:
        """Start or tighten the budget if a queueing delay is too long for a harmless burst."""
        if delay >= BURST_DELAY_NS:
            if not self.delay:
                self._reset(now)
            self.delay = max(self.delay, min(delay, MAX_DELAY_NS))

    def note_round_trip(self, key: int, round_trip: int) -> None:
        """Record whether the node `key` is prompt. Only a timed answer can prove that."""
        if round_trip < LOCAL_ROUND_TRIP_NS:
            self.local[key] = None
            if len(self.local) > MAX_LOCAL_PEERS:  # the oldest key may be from before a restart
                del self.local[next(iter(self.local))]
        if not self.delay:
            return
        self._echo_owed_since.pop(key, None)
        delay = round_trip - self._paths.base_to(key)
        if delay > PROMPT_DELAY_NS:
            self._prompt.discard(key)
            self._late[key] = delay
            return
        self._prompt.add(key)
        if key in self._late:  # a queue has drained
            del self._late[key]
            self.delay = max(self.delay // 2, PROMPT_DELAY_NS)

    def note_answer(self, key: int, now: int) -> None:
        """Record a message from the node `key`, and refund a request that it answers promptly."""
        request = self._unanswered.pop(key, None)
        if request is None:
            return
        if now > request.due:
            self._prompt.discard(key)
        elif key in self._prompt or self.delay <= BURST_DELAY_NS:  # else it may answer an older one
            self._tokens[request.kind] += request.cost

    def start_round(self, senders: int, now: int) -> None:
        """Add the share of one of `senders` since the last round, and let the delay fade."""
        elapsed, self.round_at = now - self.round_at, now
        earned = _rate_at(self.delay) * elapsed / SECOND / senders
        self._tokens = [min(tokens + earned, BURST_BYTES) for tokens in self._tokens]
        cutoff = now - LINK_SPACING * MAX_DELAY_NS
        self._link_used_at = {link: at for link, at in self._link_used_at.items() if at > cutoff}
        self._echo_owed_since = {k: at for k, at in self._echo_owed_since.items() if at > cutoff}
        for key, request in list(self._unanswered.items()):
            if now > request.due + 2 * self.delay:  # the request or its answer was lost
                del self._unanswered[key]
                self._prompt.discard(key)
        is_ending = self._late and self.delay <= BURST_DELAY_NS  # of a queue that was measured
        half_life = FINAL_HALF_LIFE_NS if is_ending else HALF_LIFE_NS
        self.delay = int(self.delay * 0.5 ** (elapsed / half_life))
        if self.delay < PROMPT_DELAY_NS:
            self.delay = 0

    def delay_to(self, key: int) -> int:
        """Return the queueing delay to expect on the path to any peer, or 0 for none."""
        is_behind = self.delay > BURST_DELAY_NS and not self.is_free(key, self.round_at)
        return max(self._paths.own_delay(key), self.delay if is_behind else 0)

    def drain_rate(self, key: int) -> int:
        """Return the bytes per second for updates to a tree neighbour behind a long queue, or 0.

        An overdue echo counts as delay. A queue that grows quickly would otherwise be noticed only
        once an answer has crossed it.
        """
        if self.is_free(key, self.round_at):
            return 0
        measured = min(self._late.get(key, self.delay), self.delay)
        waited = self.round_at - self._echo_owed_since.get(key, self.round_at)
        delay = max(measured, min(waited - self._paths.base_to(key), MAX_DELAY_NS))
        return int(_rate_at(delay)) if delay > LONG_DELAY_NS else 0

    def measured_keys(self) -> set[int]:
        """Return the peers that are `local`, or may be exempt from a budget that binds others."""
        return {*self.local, *self._prompt} if self.delay else {*self.local}

    def is_free(self, key: int, now: int) -> bool:
        """Return whether messages to the node `key` are exempt from the budget."""
        if not self.delay:
            return True
        request = self._unanswered.get(key)
        return key in self._prompt and (request is None or now <= request.due)

    def has_room(self, kind: Kind, key: int, is_linked: bool, now: int) -> bool:
        """Return whether a request may go to the node `key`, a tree neighbour if `is_linked`."""
        if self._tokens[kind] > 0 or self.is_free(key, now):
            return True
        return is_linked and self._is_links_turn(kind, key, now)

    def spend(self, kind: Kind, key: int, is_linked: bool, size: int, now: int) -> None:
        """Count a request of `size` bytes for which there is room."""
        if not self.delay:
            return
        if self.is_free(key, now):
            size = 0
        elif is_linked and self._is_links_turn(kind, key, now):
            self._link_used_at[key, kind] = now
            size = 0
        if is_linked and kind is Kind.ECHO:
            self._echo_owed_since.setdefault(key, now)
        self._tokens[kind] -= size
        due = now + self._paths.base_to(key) + PROMPT_DELAY_NS
        self._unanswered.setdefault(key, _Request(due, kind, size))

    def admit(self, kind: Kind, key: int, size: int, now: int) -> bool:
        """Return whether a message that needs no answer can be sent, and if so, count it."""
        if self.is_free(key, now):
            return True
        if self._tokens[kind] <= 0:
            return False
        self._tokens[kind] -= size
        return True

    def _is_links_turn(self, kind: Kind, key: int, now: int) -> bool:
        return now >= self._link_used_at.get((key, kind), -NEVER) + LINK_SPACING * self.delay


def _rate_at(delay: int) -> float:
    """Return the bytes per second that suit a queueing delay."""
    return CLUSTER_BYTES * SECOND / delay * min(LONG_DELAY_NS / delay, 1)

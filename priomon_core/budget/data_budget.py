"""Send intervals for nodes with a monthly data budget, and small rate limiters.

A node announces in its description how many bytes per month it may use. Such a node is *metered*.
From the budget and the cluster size, every node computes the metered node's *send interval*: the
time between two datagrams on one of its tree links, in each direction. Two neighbours use the
longer of their intervals. So no negotiation is needed, and the interval follows the cluster as it
grows.

Costs are counted at the network interface, in both directions. In each interval, a link carries two
datagrams and one update of every node. If any node is unmetered, the metered ones are leaves of the
tree and have one link. Otherwise they have up to `METERED_LINKS`. This routine traffic gets
`ROUTINE_SHARE` of the budget. The rest is for alarms, which are sent immediately, and for repairs,
joins and deaths. If that does not suffice, the node saves; see account.py.

Nodes without a budget also use `RateLimit` and `Backoff`.
"""

from __future__ import annotations

from math import ceil

from priomon_core.config import SEAL_OVERHEAD, SECOND, UDP_IPV4_HEADERS

ETHERNET_HEADER_BYTES = 14
PACKET_OVERHEAD_BYTES = UDP_IPV4_HEADERS + ETHERNET_HEADER_BYTES + SEAL_OVERHEAD
MONTH = 31 * 24 * 3600 * SECOND
MAX_INTERVAL_NS = 100 * MONTH  # so that multiples of an interval fit in 64 bits
METERED_LINKS = 3
EMPTY_PUSH_BYTES = 30
UPDATE_BYTES = 12  # a typical update of one node
KEEPALIVE_BYTES = 16
ROUTINE_SHARE = 0.6
KEEPALIVE_SHARE = 0.5  # of the budget of a saving relay, whose routine traffic is at least halved
RESERVE_SHARE = 1 / 31  # one day of the budget may be spent in advance; see account.py
MAX_LEVEL = 7
_LEVEL_STEP, _LEVELS = 1024, MAX_LEVEL + 1
LINK_ALARM_BURST = 100  # token bucket size for urgent pushes over one tree link
REFILL_INTERVALS = 16  # send intervals in which a token bucket gains one token
CALLS_PER_INTERVAL = 3  # by a node that is cut off; they cost about as much as its usual traffic


def send_interval(budget: int, nodes: int, metered: int) -> int:
    """Return the send interval in ns for a `budget` in bytes per month.

    The cluster has `nodes` nodes, of which `metered` have a budget. The result is at most
    `MAX_INTERVAL_NS`, however small a budget a node announces.
    """
    return min(round(MONTH * _cost(nodes, metered) / budget), MAX_INTERVAL_NS)


def call_interval(budget: int) -> int:
    """Return the time in ns between the pings of a node that is cut off."""
    return send_interval(budget, 1, 0) // CALLS_PER_INTERVAL  # with one idle link


def keepalive_interval(budget: int, clients: int) -> int:
    """Return how often, in ns, a saving relay can afford to hear from each client behind NAT."""
    cost = clients * (PACKET_OVERHEAD_BYTES + KEEPALIVE_BYTES) / KEEPALIVE_SHARE
    return min(round(MONTH * cost / budget), MAX_INTERVAL_NS)


def budget_for(pace: int, nodes: int, metered: int) -> int:
    """Return the smallest budget, in bytes per month, that allows a send interval of `pace` ns."""
    return ceil(MONTH * _cost(nodes, metered) / pace)


def _cost(nodes: int, metered: int) -> float:
    """Return how many bytes of its budget a node needs per send interval."""
    links = 1
    if metered == nodes:
        links = max(min(nodes - 1, METERED_LINKS), 1)
    bytes_per_link = 2 * (PACKET_OVERHEAD_BYTES + EMPTY_PUSH_BYTES) + nodes * UPDATE_BYTES
    return links * bytes_per_link / ROUTINE_SHARE


def level_of(incarnation: int) -> int:
    """Return how often a metered node has doubled its send interval; see account.py."""
    return incarnation // _LEVEL_STEP % _LEVELS


def next_incarnation(incarnation: int, level: int) -> int:
    """Return the next incarnation that names a level, and leaves room for refutations."""
    steps = incarnation // _LEVEL_STEP + 1
    return (steps + (level - steps) % _LEVELS) * _LEVEL_STEP


class TokenBucket:
    """A token bucket for urgent datagrams that holds `capacity` tokens.

    It gains one token every `REFILL_INTERVALS` send intervals, with the interval capped at one
    month.
    """

    def __init__(self, capacity: int) -> None:
        self._capacity = capacity
        self._full_at = 0  # ns

    def count(self, interval: int, now: int) -> int:
        """Return how many tokens are available."""
        refill_time = REFILL_INTERVALS * min(interval, MONTH)
        return self._capacity - ceil(max(self._full_at - now, 0) / refill_time)

    def take(self, interval: int, now: int) -> bool:
        """Take a token, and return whether there was one."""
        if self.count(interval, now) < 1:
            return False
        self._full_at = max(self._full_at, now) + REFILL_INTERVALS * min(interval, MONTH)
        return True


class RateLimit:
    """A limit on how often a node sends outside its regular schedule in one gossip round.

    The minimum pause between sends grows by `step` ns with each send, so later sends batch more
    updates.
    """

    def __init__(self, limit: int, step: int) -> None:
        self._step = step
        self._sent_at = 0
        self.reset(limit)

    def reset(self, limit: int) -> None:
        """Start a new round in which `limit` sends are allowed."""
        self._limit = limit
        self._used = 0

    def try_acquire(self, now: int) -> bool:
        """Return whether the node may send now, and if so, count the send."""
        if self._used >= self._limit or now - self._sent_at < self._used * self._step:
            return False
        self._used += 1
        self._sent_at = now
        return True


class Backoff:
    """Exponential backoff that starts with a pause of `first` ns, and resets after an idle time."""

    def __init__(self, first: int) -> None:
        self._first = first
        self._pause = first
        self._next_at = 0

    def try_now(self, max_pause: int, now: int) -> bool:
        """Return whether to try now, and if so, start the next pause."""
        if now < self._next_at:
            return False
        if now - self._next_at > 2 * self._first:
            self._pause = self._first
        else:
            self._pause = min(self._pause * 3 // 2, max_pause)
        self._next_at = now + self._pause
        return True

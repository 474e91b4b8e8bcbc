"""How often a node with a data budget speaks with its neighbours.

A node says in its description how many bytes a month it may spend. From that and the number of
nodes everybody works out its *pace*: the time between two datagrams over one of its links, each
way. Two neighbours keep to the slower pace of the two. So nobody has to ask, and a pace follows the
cluster as it grows.

The costs are those at the interface, in both directions. Over a link go two datagrams per pace, and
news of each node cross it once. Where there are nodes without a budget, all others are leaves of
the tree, and have one link. Else they have up to `METERED_LINKS`. `ROUTINE_SHARE` is the share of
the budget for this. The rest is for alarms, which go at once, for repairs, newcomers and the dead.

`RateLimit` and `Backoff` also serve nodes without a budget.
"""

from __future__ import annotations

from math import ceil

from priomon_core.config import SEAL_OVERHEAD, SECOND, UDP_IPV4_HEADERS

ETHERNET_HEADER_BYTES = 14  # bytes of a frame's header
PACKET_OVERHEAD_BYTES = UDP_IPV4_HEADERS + ETHERNET_HEADER_BYTES + SEAL_OVERHEAD
MONTH = 31 * 24 * 3600 * SECOND
MAX_INTERVAL_NS = 100 * MONTH  # so that multiples of a pace are numbers of 64 bits
METERED_LINKS = 3
EMPTY_PUSH_BYTES = 30  # bytes of a push without entries
UPDATE_BYTES = 12  # bytes of the news of a node
ROUTINE_SHARE = 0.6
# That may leave at once, over a link and by a node itself.
LINK_ALARM_BURST, OWN_ALARM_BURST = 100, 25
CONTACT_BURST = 50  # that spread at once who has died
REFILL_INTERVALS = 16  # paces until another one may


def send_interval(budget: int, nodes: int, metered: int) -> int:
    """The pace (ns) of a node with a budget of so many bytes a month, in a cluster of `nodes`, of
    which `metered` have a budget.

    It is at most `MAX_INTERVAL_NS`, whatever a node says of itself.
    """
    return min(round(MONTH * _cost(nodes, metered) / budget), MAX_INTERVAL_NS)


def budget_for(pace: int, nodes: int, metered: int) -> int:
    """The smallest budget (bytes a month) that allows a pace (ns)."""
    return ceil(MONTH * _cost(nodes, metered) / pace)


def _cost(nodes: int, metered: int) -> float:
    """Bytes of the budget that a node needs per pace."""
    return (
        (max(min(nodes - 1, METERED_LINKS), 1) if metered == nodes else 1)
        * (2 * (PACKET_OVERHEAD_BYTES + EMPTY_PUSH_BYTES) + nodes * UPDATE_BYTES)
        / ROUTINE_SHARE
    )


def throttle_factor(spent: float, share: float, budget: int) -> int:
    """A node that has `spent` more bytes than its `share` of this month sends news with every n-th
    pulse only. Returns n.

    With the others it sends a keepalive, which costs less than half. A node may be a day ahead,
    because a start costs as much as hours.
    """
    day = budget / 31
    if spent > share + 2 * day or spent > budget - day / 2:
        return 12
    return 2 if spent > share + day else 1


class TokenBucket:
    """Lets `most` urgent datagrams leave at once, and then one every `REFILL_INTERVALS` paces.

    A pace counts as a month at most.
    """

    def __init__(self, most: int) -> None:
        self._most = most
        self._paid = 0  # when all that have left will be paid for (ns)

    def has_token(self, pace: int, now: int) -> bool:
        """Whether one may leave now."""
        return self._paid <= now + (self._most - 1) * REFILL_INTERVALS * min(pace, MONTH)

    def take(self, pace: int, now: int) -> bool:
        """Let one leave, if it may."""
        left = self.has_token(pace, now)
        if left:
            self._paid = max(self._paid, now) + REFILL_INTERVALS * min(pace, MONTH)
        return left


class RateLimit:
    """Lets a node send out of turn up to `most` times in a round.

    Each pause is `step` ns longer than the one before, so that the batches grow.
    """

    def __init__(self, most: int, step: int) -> None:
        self._step = step
        self._last = 0  # when it did so last
        self.reset(most)

    def reset(self, most: int) -> None:
        """Begin a round."""
        self._spare = self._most = most

    def try_acquire(self, now: int) -> bool:
        """Whether the node may send now. A yes counts against the limit."""
        if self._spare <= 0 or now - self._last < (self._most - self._spare) * self._step:
            return False
        self._spare -= 1
        self._last = now
        return True


class Backoff:
    """Exponential backoff: the first pause is `first` ns, and none exceeds `longest`.

    It starts over after an idle time.
    """

    def __init__(self, first: int) -> None:
        self._first = first
        self._wait = first
        self._next = 0

    def try_now(self, longest: int, now: int) -> bool:
        """Whether to try now."""
        if now < self._next:
            return False
        self._wait = (
            self._first if now - self._next > 2 * self._first else min(self._wait * 3 // 2, longest)
        )
        self._next = now + self._wait
        return True

"""Finds the nodes with a data budget that are the only way across a firewall.

A metered node is *spared*: it is no partner, helper, relay or parent, because the others can do
that work. Behind a firewall, they may be unable to. Sparing such a *gateway* would split the
cluster, and the false verdicts would cost it more than the work. So:

1. A probe that the other helpers do not settle also asks one metered node, as the *last resort*.
2. If only that node gets an answer, it becomes the route to the target (reach.py). While it is the
   route to any peer, this node does not spare it.
3. The gateway learns of its role when it relays a datagram, and keeps it while it has children.
4. scout.py keeps looking for a route without a budget. Once all routes have one, or the firewall
   has opened, the gateway is spared again, and its children leave it.
5. If several gateways lead to the same peers, all nodes move to the one with the largest budget,
   and then the smallest key. The others are spared again.
6. While a gateway's updates arrive, the tree spans it, and each side watches its own nodes. It then
   *rests*: it is no gossip partner, and few routine probes cross it.

If all nodes without a budget are behind NAT, everybody knows the gateways from the start: they are
the metered nodes that serve as relays (relays.py).
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Container, Iterable, Mapping
from random import Random

from priomon_core.config import SECOND
from priomon_core.failure.liveness import Membership
from priomon_core.failure.reach import Reach
from priomon_core.relays import Relays
from priomon_core.state.peers import Directory
from priomon_core.strategy import Strategy

HUB_PERIODS = 90  # a node counts as a hub for this long after it has relayed around a firewall
REST_NS = 120 * SECOND  # a gateway rests this long after an update, plus two send intervals
AMPLE_PERIODS = 2  # a node that may send this often can afford to help with any probe


class Gateways:
    """Keeps `Replica.gateways` up to date. Nodes are given by key, and times in ns.

    `heard()` returns the time of each sender's last message, and `peers()` the node's peers.
    """

    def __init__(
        self,
        membership: Membership,
        reach: Reach,
        relays: Relays,
        strategy: Strategy,
        directory: Directory,
        random: Random,
        heard: Callable[[], Mapping[int, int]],
        peers: Callable[[], Iterable[int | None]],
    ) -> None:
        self._membership = membership
        self._replica = membership.replica
        self._reach = reach
        self._relays = relays
        self._strategy = strategy
        self._directory = directory
        self._random = random
        self._heard = heard
        self._peers = peers
        self._hold = HUB_PERIODS * strategy.settings.period
        self._ample_pace = AMPLE_PERIODS * strategy.settings.period
        self._neighbours: set[int] = set()
        self._moved_at = 0  # when they last changed
        self._nat_relays: list[int] = []
        self._roster: object = None  # for which those were listed
        self._needed_until: dict[int, int] = {}
        self._told_at: dict[int, int] = {}  # when this node last sent a probe through each gateway
        self._requests: Counter[int] = Counter()  # how often each node was the last resort

    def choose_last_resort(self, target: int, helpers: Container[int], is_early: bool) -> list[int]:
        """Return the metered nodes to ask besides `helpers`, since one may be the only way.

        `is_early` means that the helpers without a budget have not had their chance yet.
        """
        replica, heard, is_alive = self._replica, self._heard(), self._membership.is_alive
        is_shut_in = not any(is_alive(key) and not self._may_be_gateway(key) for key in heard)
        if is_early and (target in heard or not is_shut_in):
            return []
        keys = [key for key in self._peers() if key is not None and self._can_help(key, target)]
        keys = [key for key in keys if key not in helpers]
        peer = self._membership.peer_state(target)
        if target in heard and (peer is None or peer.refuted_at <= heard[target]):
            keys = [key for key in keys if replica.pace(key) <= self._ample_pace]  # a likely crash
        self._requests = Counter({k: n for k, n in self._requests.items() if is_alive(k)})
        first = self._take_turn([key for key in keys if key in heard])  # a firewall may hide others
        return first + self._take_turn([key for key in keys if key not in first])

    def _take_turn(self, keys: list[int]) -> list[int]:
        """Return the node that has been asked least, if there is any."""
        self._random.shuffle(keys)
        keys.sort(key=lambda key: (self._requests[key], self._replica.pace(key)))
        self._requests.update(keys[:1])
        return keys[:1]

    def _can_help(self, key: int, target: int) -> bool:
        if key == target or not self._may_be_gateway(key) or not self._membership.is_alive(key):
            return False
        peer = self._directory.peer_of(key)  # a request takes no relay
        is_hidden = peer in self._reach.closed or peer in self._reach.routes
        return not is_hidden and self._directory.home(key) is None

    def _may_be_gateway(self, key: int) -> bool:
        return key in self._replica.gateways or self._replica.is_spared(key)

    def update(self, is_relaying: bool, now: int) -> list[int]:
        """Decide which gateways are needed, and return the peers to probe through them.

        Call this once per round. Only a metered node has such probes, because those of scout.py
        already tell a gateway of its role.
        """
        replica, own = self._replica, self._replica.key
        if self._roster != replica.roster:
            self._roster, self._nat_relays = replica.roster, self._relays.list_metered_relays()
        if not (is_relaying or self._needed_until or self._nat_relays or self._reach.is_active):
            return []
        routes = self._find_metered_routes()
        needed = {key: end for key, end in self._needed_until.items() if now < end}
        needed |= dict.fromkeys(self._nat_relays, now)  # until the next round
        needed |= dict.fromkeys(routes, now + self._hold)
        neighbours = set(self._strategy._core_list_neighbours())
        has_children = own in replica.gateways and len(neighbours) > 1
        if replica.has_budget(own) and (is_relaying or has_children):
            needed[own] = now
        self._needed_until = needed
        if replica.gateways != needed.keys():  # the tree compares them by identity
            replica.gateways = frozenset(needed)
        if neighbours != self._neighbours or not neighbours:
            self._neighbours, self._moved_at = neighbours, now
        self._reach.resting = {key for key in needed if self._may_rest(key, now)}
        if not replica.has_budget(own) or not all(map(replica.is_spared, neighbours)):
            return []
        pause = max(self._hold // 2, replica.pace(own))
        self._told_at = {key: at for key, at in self._told_at.items() if now - at < pause}
        due = [key for key in routes if key not in self._told_at]
        self._told_at |= dict.fromkeys(due, now)
        return [routes[key] for key in due]

    def _may_rest(self, key: int, now: int) -> bool:
        """Return whether a gateway has published recently, and any trouble seems to be over."""
        replica, pace = self._replica, self._replica.pace(key)
        slot = replica.known(key)
        if slot is None or pace <= self._ample_pace or not self._membership.is_alive(key):
            return False
        age = replica.values.age(slot, replica.versions[slot], now)
        calm = now - max(self._moved_at, self._membership.changed_at)
        is_over = calm > min(age, self._hold) and not self._membership.suspect_count
        return is_over and age < REST_NS + 2 * pace

    def _find_metered_routes(self) -> dict[int, int]:
        """Return the metered relays that this node needs, each with a peer beyond it."""
        key_at, routes = self._directory.key_at, {}
        for peer in self._reach.list_behind_gateways():
            gateway, target = key_at(self._reach.routes[peer]), key_at(peer)
            if gateway is not None and target is not None:
                routes[gateway] = target
        return routes

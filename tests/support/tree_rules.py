"""The parts of one tree node that decide and send nothing, without the rest of the node."""

from __future__ import annotations

from priomon_core.config import SECOND, GossipSettings
from priomon_core.repair import Repair
from priomon_core.strategy import Strategy
from priomon_core.tree.admission import Admission
from priomon_core.tree.election import Election
from priomon_core.tree.links import Link
from priomon_core.tree.neighbours import Neighbours
from tests.support.lone_node import METRICS, identity_of, introduce, replica_with_peers


class TreeRules:
    """The `Admission` and `Election` of a root without links. Its peers are numbered from 0.

    The node has a data `budget`, and its last peers have the `peer_budgets`.
    """

    def __init__(self, peers=8, budget=0, peer_budgets=(), is_stable=True, **settings):
        self.replica, self.keys = replica_with_peers(peers, METRICS, budget)
        for number, each in enumerate(peer_budgets, peers + 1):
            self.keys.append(introduce(self.replica, identity_of(number, METRICS, budget=each)))
        settings = GossipSettings(**settings)
        self.strategy = Strategy(self.replica, settings)
        self.congestion = self.strategy.congestion_control
        self.neighbours = Neighbours(Repair(self.replica, settings))
        self.neighbours.intervals.refresh({})
        self.pulses = self.neighbours.pulses
        self.admission = Admission(self.strategy, self.neighbours)
        self.election = Election(self.strategy, self.neighbours, self.admission)
        self.now = 1000 * SECOND
        while is_stable and not self.neighbours.repair.is_stable():
            self.neighbours.repair.watch_roster()

    def link(self, *peers, is_open=True):
        """Add a link to each peer, and return the last."""
        for peer in peers:
            link = Link(peer + 1, peer, self.keys[peer], 0, self.now, int(is_open))
            self.neighbours.links[peer] = link
            self.neighbours.intervals.add_link(link)
        return link

    def follow(self, peer, pulse):
        """Make a peer the parent."""
        self.neighbours.parent = self.link(peer)
        self.pulses.follow(pulse, 0, self.now)

    def limit_rate(self, rate):
        """Give the node a rate limit that its peers lack, and let it draw the conclusions."""
        self.congestion.controller.sharing.rate = rate
        self.congestion.is_active = True
        for key in self.keys[:3]:
            self.congestion.controller.sharing.note_peer(key)
        self.admission.check_speed(self.now)
        self.election.decline_if_unfit()

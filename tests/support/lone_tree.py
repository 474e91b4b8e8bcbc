"""One node of the broadcast tree whose peers, numbered from 0, are played by the test."""

from __future__ import annotations

from collections import Counter

from priomon_core.config import SECOND, GossipSettings
from priomon_core.state.messages import Pulse, Push, Summary
from priomon_core.state.update_log import new_entries
from priomon_core.tree import Tree
from tests.support.lone_node import METRICS, MS, replica_with_peers

ROOT = 5  # a key that is lower than any other node's
CRITICAL, HIGH, LOW = range(3)  # the indexes of `METRICS`


def kind_of(message):
    if isinstance(message, Summary):
        if message.pulse is None:
            return "comparison"
        return "offer" if message.asks else "answer"
    if not isinstance(message, Push):
        return "comparison"
    if message.begin:
        return "graft" if message.grafts() else "accept"
    if message.prune:
        return "prune"
    if message.entries.count:
        return "updates"
    return "ack" if message.pulse is None else "pulse"


class LoneTree:
    """A node that starts as its own root. Its random partner is always the last peer.

    `log` has the (time, peer, message) of everything that it has sent.
    """

    def __init__(self, peers=8, budget=0, metrics=METRICS, **settings):
        self.replica, self.keys = replica_with_peers(peers, metrics, budget)
        self.tree = Tree(self.replica, GossipSettings(**settings))
        self.tree.choose = lambda: [peers - 1]
        self.congestion = self.tree.congestion_control
        self.congestion.controller.is_enabled = True
        self.congestion.controller.sharing.key_at = self.keys.__getitem__
        self.now = self._round_at = 1000 * SECOND
        self.log = []
        self._numbers = Counter()  # of each peer's last push
        self.run(3)

    def _collect(self):
        sent = list(self.tree.outbox)
        self.tree.outbox.clear()
        self.log += [(self.now, peer, message) for peer, message in sent]
        return [(peer, kind_of(message)) for peer, message in sent]

    def last(self, peer, kind):
        """Return the last message of a kind that was sent to a peer."""
        return [m for _, to, m in self.log if to == peer and kind_of(m) == kind][-1]

    def run(self, seconds):
        """Advance the time, and return what was sent as (peer, kind)."""
        tree, end, sent = self.tree, self.now + round(seconds * SECOND), []
        while (due := max(min(self._round_at, tree.deadline), self.now)) <= end:
            self.now = due
            if due >= self._round_at:
                self._round_at += SECOND
                tree.round(tree.choose() if tree.needs_peers(due) else (), due)
            if due >= tree.deadline:
                tree.flush(due)
            sent += self._collect()
        self.now = end
        return sent + self._collect()

    def times_of(self, peer, kind, seconds, each_second=lambda: None):
        """Advance the time, and return after how many seconds such messages were sent."""
        start, known = self.now, len(self.log)
        for _ in range(seconds):
            each_second()
            self.run(1)
        sent = [at for at, to, m in self.log[known:] if to == peer and kind_of(m) == kind]
        return [round((at - start) / SECOND, 2) for at in sent]

    def publish(self, metric):
        self.replica.publish([(metric, self.now // MS)], self.now)
        self.tree.published(self.now)
        return self._collect()

    # Messages from the peers

    def receive(self, peer, message):
        self.tree.receive(message, peer, self.now)
        return self._collect()

    def offer(self, peer, pulse, asks=False):
        return self.receive(peer, Summary(self.keys[peer], None, pulse, asks=asks))

    def push(self, peer, lost=0, got=None, entries=None, **fields):
        """Deliver a peer's next push, after `lost` others. By default, it acknowledges all."""
        since = self._numbers[peer] + lost
        self._numbers[peer] = since + 1
        if got is None:
            got = self.tree.links[peer].sent + 1
        checksum = self.replica.roster_checksum
        entries = new_entries(0) if entries is None else entries
        push = Push(self.keys[peer], since + 1, since, got, checksum, False, entries, 30, **fields)
        return self.receive(peer, push)

    def synchronize(self, peer):
        self.receive(peer, Summary(self.keys[peer], self.replica.checksum()))

    def add_child(self, peer):
        """Request a link for a peer, and return whether the node has accepted it."""
        if (peer, "accept") not in self.push(peer, got=0, begin=True):
            return False
        self.push(peer)
        self.synchronize(peer)
        return True

    def follow(self, peer, pulse=None, round_trip=2 * MS):
        """Make a peer the parent, and return what the node has sent on the first pulse."""
        pulse = pulse or Pulse(ROOT, 1, 3, busy=True)
        assert self.offer(peer, pulse) == [(peer, "graft")]
        self.now += round_trip
        sent = self.push(peer, begin=True, pulse=pulse)
        self.synchronize(peer)
        return sent

    def pulses_from(self, peer, busy=True):
        """Return a function that delivers the root's next pulse from the parent."""
        return lambda: self.push(peer, pulse=Pulse(ROOT, self.now // SECOND, 3, busy))

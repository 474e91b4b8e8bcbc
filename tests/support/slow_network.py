"""Nodes on slow links in virtual time. Like agents, they start with only two seed addresses.

The simulator gives every node its peers from the start, so it cannot show how a cold start
overloads the seeds. Here every message is encoded, and crosses two token bucket filters like those
of `tc tbf`: one at the sender and one at the receiver.
"""

from __future__ import annotations

import heapq
from itertools import count
from random import Random

from priomon_core.config import SECOND, DetectionSettings, GossipSettings
from priomon_core.metrics import BUILT_IN
from priomon_core.node import GossipNode
from priomon_core.shared.replication import STARTUP_COMPARISONS
from priomon_core.shared.status import StatusItem
from priomon_core.state.description import format_description
from priomon_core.state.identity import Address, Identity
from priomon_core.state.replica import AgentReplica
from priomon_core.wire import Codec

FRAME_OVERHEAD = 78  # bytes of Ethernet, IPv4, UDP and encryption
BURST_BYTES = 1600
LATENCY_NS = SECOND // 1000


class Line:
    """One direction of a network link: `rate` bytes per second, with a queue of `queue` bytes."""

    def __init__(self, rate, queue):
        self._rate = rate
        self._queue = queue
        self._busy_until = 0

    def cross(self, size, now):
        """Return the time at which a frame leaves the link, or None if the queue is full."""
        burst = BURST_BYTES * SECOND // self._rate
        done_at = max(self._busy_until, now) + size * SECOND // self._rate
        if done_at - burst - now > self._queue * SECOND // self._rate:
            return None
        self._busy_until = done_at
        return max(done_at - burst, now)


class SlowNetwork:
    """A cluster of `size` nodes that start within a second. `events` has membership events."""

    def __init__(self, size, rate, queue=4000, seed=1):
        self.now = 0
        self.events = []
        self.nodes = {}
        self._random = Random(seed)
        self._codec = Codec("test")
        self._events = []
        self._order = count()
        addresses = [Address(f"10.0.0.{i + 1}", 7946) for i in range(size)]
        self._seeds = addresses[:2]
        self._uplinks = {address: Line(rate, queue) for address in addresses}
        self._downlinks = {address: Line(rate, queue) for address in addresses}
        for i, address in enumerate(addresses):
            self._schedule(self._random.randrange(SECOND), self._start, f"m{i + 1}", address)

    def run_until(self, seconds):
        """Advance the virtual time."""
        while self._events[0][0] <= seconds * SECOND:
            self.now, _, action, arguments = heapq.heappop(self._events)
            action(*arguments)

    def count_events(self, kind):
        """Return how many membership events of the given class the nodes have reported."""
        return sum(isinstance(event, kind) for event in self.events)

    def _schedule(self, at, action, *arguments):
        heapq.heappush(self._events, (at, next(self._order), action, arguments))

    def _start(self, name, address):
        generation = self._random.randrange(1 << 40)
        identity = Identity(name, generation, address, format_description(BUILT_IN, {}))
        replica = AgentReplica(identity, BUILT_IN)
        seeds = [seed for seed in self._seeds if seed != address]
        settings = GossipSettings(), DetectionSettings(detector="swim")
        node = GossipNode(
            replica, replica, BUILT_IN, seeds, *settings, self.now, self._new_generator
        )
        node.stores.start(STARTUP_COMPARISONS)
        node.stores.status.publish("disks", {"/": StatusItem("x" * 60)}, self.now)
        self.nodes[address] = node
        self._wake(address)

    def _new_generator(self, purpose):
        return Random(self._random.random())

    def _wake(self, address):
        node = self.nodes[address]
        if self.now >= node.sample_due:
            node.sample([self._random.gauss(50, 3), 40.0, 1000.0, 30.0], self.now)
            self._flush(address)
        node.wake(self.now)
        self._flush(address)
        self._schedule(max(min(node.deadline, node.sample_due), self.now + 1), self._wake, address)

    def _flush(self, address):
        node = self.nodes[address]
        self.events += node.detection.events
        node.detection.events.clear()
        for peer, message in node.outbox:
            data = self._codec.encode(message, node.replica, self.now)
            sent_at = self._uplinks[address].cross(len(data) + FRAME_OVERHEAD, self.now)
            if sent_at is not None:
                self._schedule(sent_at + LATENCY_NS, self._enter_downlink, address, peer, data)
        node.outbox.clear()

    def _enter_downlink(self, source, target, data):
        arrives_at = self._downlinks[target].cross(len(data) + FRAME_OVERHEAD, self.now)
        if arrives_at is not None and target in self.nodes:
            self._schedule(arrives_at, self._deliver, source, target, data)

    def _deliver(self, source, target, data):
        node = self.nodes[target]
        known = node.replica.roster_size
        node.receive(self._codec.decode(data, node.replica), source, self.now)
        if node.replica.roster_size != known:
            addresses = [identity.address for identity in node.replica.latest.identities()]
            node.peers = [peer for peer in dict.fromkeys(addresses + self._seeds) if peer != target]
        self._flush(target)

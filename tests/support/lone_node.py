"""One node of the core whose peers are played by the test."""

from __future__ import annotations

from collections import Counter
from ipaddress import IPv4Address
from random import Random

from priomon_core.config import SECOND, DetectionSettings, GossipSettings
from priomon_core.congestion import Congestion
from priomon_core.congestion.echoes import Echo, LineMonitor
from priomon_core.congestion.line_reports import LineReport
from priomon_core.congestion.meter import DATAGRAM_OVERHEAD
from priomon_core.failure.detection import FailureDetection
from priomon_core.metrics import BUILT_IN, Metric, Priority
from priomon_core.repair import Scuttlebutt
from priomon_core.shared.registry import Stores
from priomon_core.state.description import THIS_RELEASE, format_description
from priomon_core.state.identity import Address, Identity
from priomon_core.state.messages import Ask, Call
from priomon_core.state.replica import AgentReplica

MS = SECOND // 1000
METRICS = (
    Metric("critical", "B", 1.0, Priority.CRITICAL),
    Metric("high", "B", 1.0, Priority.HIGH),
    Metric("low", "B", 1.0, Priority.LOW),
)


def identity_of(number, metrics=BUILT_IN, release=THIS_RELEASE, budget=0):
    about = format_description(metrics, release=release, budget=budget)
    host = str(IPv4Address("10.0.0.1") + number)
    return Identity(f"n{number}", 1, Address(host, 7946), about)


def introduce(replica, identity):
    """Give a replica version 1 of a node, and return the node's key."""
    slot = replica.introduce(identity)
    replica.versions[slot] = 1
    replica.latest.publish(slot, 1, [(m, 0) for m in range(len(identity.metrics))], 0)
    replica.survey()
    return identity.key


def replica_with_peers(count, metrics=BUILT_IN, budget=0):
    """Return the replica of node 0, and the keys of the `count` other nodes that it knows."""
    replica = AgentReplica(identity_of(0, metrics, budget=budget), metrics)
    replica.publish([(m, 0) for m in range(len(metrics))], 0)
    keys = [introduce(replica, identity_of(number + 1, metrics)) for number in range(count)]
    return replica, keys


def lone_stores():
    """Return the stores of the machine "me", which has no peers."""
    replica = AgentReplica(Identity("me", 1, Address("10.0.0.1", 7946)), BUILT_IN)
    return Stores(replica, [], lambda key: None, GossipSettings(), Random(1))


def report_of(key, rate=1000, number=1, **fields):
    report = LineReport(key, number, rate, 1, 0, 0, is_bottleneck=False, is_overloaded=False)
    return report._replace(**fields)


class LoneNode:
    """The congestion control of a node with `peers`, whose first one is 10 ms away.

    The node's random peers are the first ones in `live`.
    """

    def __init__(self, peers=8, budget=0):
        self.replica, self.keys = replica_with_peers(peers, budget=budget)
        self.live = list(self.keys)
        self.now = 1000 * SECOND
        self.outbox = []
        self.congestion = Congestion(self.replica)
        self.congestion.controller.is_enabled = True
        self.sharing = self.congestion.controller.sharing
        self.sharing.key_at = self.replica.key_at
        self.monitor = LineMonitor(
            self.replica,
            self.congestion.controller,
            self.outbox,
            self.replica,
            self._others,
            self._locate,
        )
        self.measure(self.keys[0], 10 * MS)

    def _others(self, count):
        return [self.peer(key) for key in self.live[:count]]

    def _locate(self, key):
        return self.peer(key) if key in self.live else None

    def peer(self, key):
        return self.replica.peer_of(key)

    def measure(self, key, round_trip, times=1):
        """Record round trips that end now."""
        for _ in range(times):
            self.congestion.controller.note_path(key, self.now - round_trip, self.now)

    def wait(self, seconds):
        """Let time pass, in which 1,000 bytes arrive per second."""
        for _ in range(round(seconds * 10)):
            self.now += 100 * MS
            self.congestion.controller.count_received(100 - DATAGRAM_OVERHEAD, self.now)

    def block(self):
        """Leave four echoes unanswered for two seconds, while other messages arrive."""
        self.congestion.note_trouble(self.now)
        for _ in range(4):
            self.congestion.controller.note_echo(self.now)
        self.wait(2)

    def limit(self):
        """Answer echoes after two seconds, which limits the rate to 700 bytes per second."""
        sent_at = self.now
        self.block()
        for _ in range(3):
            self.congestion.controller.note_round_trip(self.keys[0], 2 * SECOND, sent_at, self.now)

    def sent(self):
        """Empty the outbox, and return its messages as (the recipient's key, message)."""
        sent = [(self.replica.key_at(peer), message) for peer, message in self.outbox]
        self.outbox.clear()
        return sent

    def round(self, after=0):
        """Run a round after some seconds, and return what it sent."""
        self.wait(after)
        self.monitor.round(self.now)
        return self.sent()

    def receive(self, key, *reports, number=200, is_answer=False, backlog=0):
        """Deliver an echo from a node, and return what was sent in response."""
        echo = Echo(key, number, is_answer, backlog, reports)
        self.monitor.receive(echo, self.peer(key), self.now)
        return self.sent()

    def answer(self, echoes, after):
        """Answer the requests among `echoes` after some seconds, and return what that caused."""
        self.wait(after)
        requests = [(key, echo) for key, echo in echoes if not echo.is_answer]
        return [
            sent
            for key, echo in requests
            for sent in self.receive(key, number=echo.number, is_answer=True)
        ]


class Prober:
    """The failure detection of a node whose peers are numbered from 0."""

    def __init__(self, peers=8, seed=1, budget=0):
        self.replica, self.keys = replica_with_peers(peers, budget=budget)
        strategy = Scuttlebutt(self.replica, GossipSettings())
        self.congestion = strategy.congestion_control
        self.congestion.controller.is_enabled = True
        self.congestion.controller.sharing.key_at = self.replica.key_at
        self.detection = FailureDetection(
            self.replica,
            strategy,
            self.replica,
            GossipSettings(),
            DetectionSettings(),
            Random(seed),
        )
        self.membership = self.detection.membership
        self.now = 100 * SECOND
        self.partners(1)

    def address(self, peer):
        return self.replica.peer_of(self.keys[peer])

    def number(self, address):
        return self.keys.index(self.replica.key_at(address))

    def partners(self, rounds):
        peers = [self.address(peer) for peer in range(len(self.keys))]
        chosen = (self.detection.choose_partners(peers, 1) for _ in range(rounds))
        return Counter(self.number(address) for partners in chosen for address in partners)

    def slow_down(self, peer, **fields):
        self.congestion.controller.add_report(report_of(self.keys[peer], **fields), self.now)

    def sent(self):
        sent = [(self.number(address), message) for address, message in self.detection.outbox]
        self.detection.outbox.clear()
        return sent

    def receive(self, peer, kind=Ask.ACK, **fields):
        call = Call(self.keys[peer], kind, **fields)
        self.detection.note_sender(call.sender, self.now)
        self.detection.receive(call, self.address(peer), self.now)
        self.detection.after_receive(call, self.address(peer), self.now)
        return self.sent()

    def round(self):
        """Start a round in which the last peer is the partner, and return the extra messages."""
        self.now += SECOND
        first = (self.address(-1), Call(self.replica.key, Ask.ACK))
        self.detection.on_round_started([first], self.now)
        return self.sent()

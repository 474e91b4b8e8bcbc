"""Nodes in memory under any strategy, on a network that loses, duplicates and reorders datagrams.

Every message is encoded, checked against its declared size and the datagram limit, and decoded
again. The receiver's invariants are checked after every message that changes its versions, and
again at convergence.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from heapq import heappop, heappush
from itertools import count
from random import Random

from priomon_core.config import SECOND, DetectionSettings, GossipSettings
from priomon_core.metrics import BUILT_IN, Metric, Priority
from priomon_core.node import GossipNode
from priomon_core.state.dense import DENSE_FORMAT, UNKNOWN_ROSTER
from priomon_core.state.description import THIS_RELEASE, Release, format_description
from priomon_core.state.identity import Address, Identity
from priomon_core.state.replica import AgentReplica, Replica
from priomon_core.strategy import Strategy
from priomon_core.wire import Codec
from priomon_core.wire.push import DENSE_PUSH

METRICS = (*BUILT_IN, Metric("temperature", "K", 0.5, Priority.CRITICAL, signed=True))
NO_DETECTION = DetectionSettings(detector="none")
CODEC = Codec("test")
CRITICAL = len(BUILT_IN)  # the index of the critical metric

Factory = Callable[[Replica, GossipSettings], Strategy]


@dataclass
class LossyNode:
    """A node, together with the highest version that it has ever held of each origin."""

    identity: Identity
    replica: AgentReplica
    node: GossipNode
    highest: dict[int, int] = field(default_factory=dict)
    alive: bool = True

    def versions(self) -> dict[int, int]:
        """Return the version that the node holds of each origin, by key."""
        return dict(zip(self.replica.values.keys, self.replica.versions, strict=True))


class LossyNetwork:
    """A cluster in virtual time. If `rough` is true, datagrams are duplicated and reordered.

    `history[key][version - 1]` maps each metric to the quantized value that the origin had
    published at that version. `sent` lists the kind and size of every message. `dense` counts
    the dense pushes that were "read" and "unreadable".
    """

    def __init__(
        self,
        names: int,
        strategy: Factory,
        gossip: GossipSettings,
        seed: int = 1,
        loss: float = 0.0,
        rough: bool = False,
    ) -> None:
        self.strategy = strategy
        self.gossip = gossip
        self.random = Random(seed)
        self.loss = loss
        self.rough = rough
        self.delay: Callable[[Address, Address], int] = lambda source, target: SECOND // 50
        self.now = 0
        self.nodes: dict[Address, LossyNode] = {}
        self.history: dict[int, list[dict[int, int]]] = {}
        self.sent: list[tuple[str, int]] = []
        self.dense: Counter[str] = Counter()
        self._due: list[tuple[int, int, Callable[[], None]]] = []
        self._number = count()
        for i in range(names):
            self.start(f"n{i}")

    def start(
        self,
        name: str,
        generation: int = 1,
        metrics: Sequence[Metric] = METRICS,
        release: Release = THIS_RELEASE,
    ) -> LossyNode:
        """Start a node whose address all other nodes know, replacing any node of that name."""
        for address in [
            address for address, member in self.nodes.items() if member.identity.name == name
        ]:
            self.nodes.pop(address).alive = False
        identity = Identity(
            name,
            generation,
            Address(f"10.0.{generation}.{int(name[1:]) + 1}", 7946),
            format_description(metrics, release=release),
        )
        replica = AgentReplica(identity, metrics)
        identity = replica.identity
        node = GossipNode(
            replica,
            replica,
            metrics,
            [],
            self.gossip,
            NO_DETECTION,
            self.now,
            self._stream,
            self.strategy,
            reads=False,
        )
        member = self.nodes[identity.address] = LossyNode(identity, replica, node)
        self.history[identity.key] = []
        for address, other in self.nodes.items():
            other.node.peers = [peer for peer in self.nodes if peer != address]
        self.publish(member, range(len(metrics)))
        self._at(node.deadline, lambda: self._wake(member))
        return member

    def _stream(self, purpose: str) -> Random:
        return Random(self.random.random())

    def publish(self, member: LossyNode, metrics: range | list[int]) -> None:
        """Publish random quantized values, drawn from a small set so that values often recur."""
        changes = [
            (m, self.random.choice((0, 7, -7 if METRICS[m].signed else 7, 299))) for m in metrics
        ]
        self.publish_levels(member, changes)

    def publish_levels(self, member: LossyNode, changes: list[tuple[int, int]]) -> None:
        """Publish these pairs of a metric's index and a quantized value."""
        member.replica.publish(changes, self.now)
        versions = self.history[member.identity.key]
        versions.append({**(versions[-1] if versions else {}), **dict(changes)})
        member.node.strategy.published(self.now)
        self._flush(member)

    def publish_some(self) -> None:
        """Make about every third node publish some metrics."""
        for member in self.living():
            if self.random.random() < 0.3:
                self.publish(
                    member,
                    sorted(self.random.sample(range(len(METRICS)), self.random.randrange(1, 3))),
                )

    def living(self) -> list[LossyNode]:
        """Return the running nodes."""
        return [member for member in self.nodes.values() if member.alive]

    def run(self, seconds: float) -> None:
        """Advance the time."""
        end = self.now + round(seconds * SECOND)
        while self._due and self._due[0][0] <= end:
            self.now, _, action = heappop(self._due)
            action()
        self.now = end

    def converged(self) -> bool:
        """Return whether all running nodes have each other's newest version."""
        newest = {
            member.identity.key: len(self.history[member.identity.key]) for member in self.living()
        }
        for member in self.living():
            held = member.versions()
            if any(held.get(key) != version for key, version in newest.items()):
                return False
            self._check(member)
        return True

    def seconds_to_converge(self, most: int) -> int:
        """Advance the time until the nodes have converged, and return the seconds."""
        for seconds in range(most):
            if self.converged():
                return seconds
            self.run(1)
        raise AssertionError(f"not converged after {most} s")

    def _at(self, time: int, action: Callable[[], None]) -> None:
        heappush(self._due, (time, next(self._number), action))

    def _wake(self, member: LossyNode) -> None:
        if member.alive:
            member.node.wake(self.now)
            self._flush(member)
            self._at(member.node.deadline, lambda: self._wake(member))

    def _forward(self, member: LossyNode) -> None:
        if member.alive:
            member.node.forward(self.now)
            self._flush(member)

    def _flush(self, member: LossyNode) -> None:
        for peer, message in member.node.outbox:
            payload = CODEC.encode(message, member.replica, self.now)
            assert len(payload) == message.size <= self.gossip.datagram_limit
            self.sent.append((type(message).__name__, len(payload)))
            for _ in range(self.random.choice((1, 1, 1, 2)) if self.rough else 1):
                if self.random.random() >= self.loss:
                    delay = self.delay(member.identity.address, peer)
                    if self.rough:
                        delay = self.random.randrange(SECOND)
                    arrive = lambda to=peer, data=payload: self._arrive(  # noqa: E731
                        to, member.identity.address, data
                    )
                    self._at(self.now + delay, arrive)
        member.node.outbox.clear()

    def _arrive(self, target: Address, source: Address, payload: bytes) -> None:
        member = self.nodes.get(target)
        if member is not None and member.alive:
            before = member.versions()
            message = CODEC.decode(payload, member.replica)
            if payload[0] == DENSE_PUSH:
                assert member.identity.release.highest >= DENSE_FORMAT
                self.dense["unreadable" if message.checksum == UNKNOWN_ROSTER else "read"] += 1
            forward_due = member.node.forward_due
            member.node.receive(message, source, self.now)
            if member.node.forward_due < forward_due:
                self._at(member.node.forward_due, lambda: self._forward(member))
            if member.versions() != before:
                self._check(member)
            self._flush(member)

    def _check(self, member: LossyNode) -> None:
        """Assert that versions never decrease, and that values match their versions."""
        replica = member.replica
        assert replica.versions[replica.own] == len(self.history[member.identity.key])
        assert list(replica.values.keys) == sorted(replica.values.keys)
        known: dict[str, int] = {}
        for slot, version in enumerate(replica.versions):
            if version:
                key, name = replica.values.keys[slot], replica.values.identity(slot).name
                assert version >= member.highest.get(key, 0), (
                    "a version went back, or a dropped origin came back"
                )
                member.highest[key] = version
                assert (
                    dict(replica.values.changes(slot, 0, version)) == self.history[key][version - 1]
                ), "a gap"
                assert known.setdefault(name, key) == key, "two generations of one node"
        for key in member.highest.keys() - known.values():
            member.highest[key] = 1 << 60  # dropped, so it must never come back

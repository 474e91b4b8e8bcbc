"""The nodes of a run, and all generations that each of them will have.

A *node* is a place that datagrams are sent to; a *life* is one generation of it, an origin with a
slot in every row. Without faults that stop nodes, both are the same, in the same order.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import Any

from priomon_core.identity import Address, Identity
from priomon_core.messages import Message
from priomon_core.replica import Replica
from priomon_core.strategy import Receiver
from priomon_sim.engine.clock import Scheduled

PORT = 7946
# Bytes that wait in the socket of a frozen node: Linux' net.core.rmem_default.
SOCKET_BUFFER_BYTES = 212_992


def node_identities(count: int) -> list[Identity]:
    """The first generations of `count` simulated nodes, in the order of their keys, which is the
    order of the nodes.
    """
    digits = len(str(count - 1))
    hosts = (f"10.{i >> 16 & 255}.{i >> 8 & 255}.{i & 255}" for i in range(1, count + 1))
    return sorted(
        (Identity(f"node{i:0{digits}}", 1, Address(host, PORT)) for i, host in enumerate(hosts)),
        key=lambda one: one.key,
    )


@dataclass(frozen=True, slots=True)
class Generations:
    """`origins` are all lives in the order of their keys; `node[slot]` is whose life it is.

    `slots[node]` are its lives from the first generation on. `younger[slot]` is the slot of the
    next generation, -1 if there is none.
    """

    origins: list[Identity]
    node: list[int]
    slots: list[list[int]]
    younger: list[int]
    # The names that the topology gives the nodes; identities keep their own, which decide their
    # keys.
    labels: Sequence[str] = ()

    @staticmethod
    def of(
        generations: Sequence[int], about: Sequence[str] = (), labels: Sequence[str] = ()
    ) -> Generations:
        """The lives of a cluster whose node i has `generations[i]` generations, and says `about[i]`
        of itself.
        """
        first = node_identities(len(generations))
        if about:
            first = [replace(one, about=text) for one, text in zip(first, about, strict=True)]
        born = [
            (replace(one, generation=g), node)
            for node, one in enumerate(first)
            for g in range(1, generations[node] + 1)
        ]
        born.sort(key=lambda pair: pair[0].key)
        slots: list[list[int]] = [[] for _ in first]
        younger = [-1] * len(born)
        for slot, _ in sorted(enumerate(born), key=lambda entry: entry[1][0].generation):
            mine = slots[born[slot][1]]
            if mine:
                younger[mine[-1]] = slot
            mine.append(slot)
        return Generations(
            [identity for identity, _ in born], [node for _, node in born], slots, younger, labels
        )

    @property
    def names(self) -> list[str]:
        """The name of every node, as scenarios and results use it."""
        return list(self.labels) or self.identity_names

    @property
    def identity_names(self) -> list[str]:
        """The name that every node has in the protocol."""
        return [self.origins[slots[0]].name for slots in self.slots]

    @property
    def has_restarts(self) -> bool:
        """Whether any node has more than one life."""
        return len(self.origins) > len(self.slots)


class Addresses:
    """Which life a node expects at each address: the youngest that it knows of. A `Directory`.

    `homes` says behind which router each node is (0: none); None if there are no routers.
    """

    def __init__(
        self, lives: Generations, replica: Replica, homes: Sequence[int] | None = None
    ) -> None:
        self._nodes = lives.node
        self._slots = lives.slots
        self._keys = replica.values.keys
        self._replica = replica
        self._homes = homes

    def key_at(self, peer: int) -> int | None:
        """See `Directory.key_at`."""
        versions, slots = self._replica.versions, self._slots[peer]
        for i in range(len(slots) - 1, -1, -1):
            slot = slots[i]
            if versions.cells[slot]:
                key: int = self._keys.cells[slot]
                return key
        return None

    def peer_of(self, key: int) -> int | None:
        """See `Directory.peer_of`."""
        slot = self._replica.known(key)
        return None if slot is None else self._nodes[slot]

    def home(self, key: int) -> int | None:
        """See `Directory.home`."""
        slot = None if self._homes is None else self._replica.values.find(key)
        return (
            None if slot is None or self._homes is None else self._homes[self._nodes[slot]] or None
        )


class Backlog(Receiver):
    """What waits for a frozen node: its timers, and as many messages as its socket holds."""

    def __init__(self) -> None:
        self.messages: list[tuple[Message, Any]] = []
        self.timers: list[Scheduled] = []
        self._size = 0

    def receive(self, message: Message, source: Any, now: int) -> None:
        """Take a message that arrives, unless the socket is full."""
        if self._size + message.size <= SOCKET_BUFFER_BYTES:
            self._size += message.size
            self.messages.append((message, source))

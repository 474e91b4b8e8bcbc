"""The nodes of a run and their generations.

A *node* is an address that datagrams are sent to. A *generation* is one process at that address,
from a start to the next stop. Each generation is a separate *origin* (a publisher of updates) and
has its own *slot* (an index into every version vector). If no node restarts, slots and node indexes
are the same.
"""

from __future__ import annotations

from collections.abc import Container, Sequence
from dataclasses import dataclass, replace
from itertools import pairwise

from priomon_core.state.identity import Identity
from priomon_core.state.replica import Replica
from priomon_sim.faults.targets import MemberNames
from priomon_sim.network.identities import node_identities


@dataclass(frozen=True, slots=True)
class Generations:
    """A table of all node generations in a run. A generation lasts from a node's start to its stop.

    The table is built before the run, and each generation keeps a fixed index, called its slot.
    """

    origins: list[Identity]  # by slot, sorted by key
    node: list[int]  # by slot: the index of the node
    slots: list[list[int]]  # by node: its slots, oldest generation first
    younger: list[int]  # by slot: the slot of the next generation, or -1
    # The node names from the topology. Keys are derived from the names in `origins`, not these.
    labels: Sequence[str] = ()

    @staticmethod
    def of(
        generations: Sequence[int], about: Sequence[str] = (), labels: Sequence[str] = ()
    ) -> Generations:
        """Build the table for a run in which node i starts `generations[i]` times.

        `about[i]` is the metadata string that node i publishes about itself.
        """
        entries = []
        for node, first in enumerate(node_identities(len(generations))):
            description = about[node] if about else first.about
            for generation in range(1, generations[node] + 1):
                entries.append((replace(first, generation=generation, about=description), node))
        entries.sort(key=lambda entry: entry[0].key)

        slots = [[0] * count for count in generations]
        for slot, (identity, node) in enumerate(entries):
            slots[node][identity.generation - 1] = slot
        younger = [-1] * len(entries)
        for node_slots in slots:
            for slot, successor in pairwise(node_slots):
                younger[slot] = successor

        origins = [identity for identity, _ in entries]
        nodes = [node for _, node in entries]
        return Generations(origins, nodes, slots, younger, labels)

    @property
    def names(self) -> list[str]:
        """The nodes' names in scenarios and results."""
        if isinstance(self.labels, MemberNames):  # selectors need its groups
            return self.labels
        return list(self.labels) or self.identity_names

    @property
    def identity_names(self) -> list[str]:
        """The names that the nodes use in gossip messages, which may differ from `names`."""
        return [self.origins[slots[0]].name for slots in self.slots]

    @property
    def has_restarts(self) -> bool:
        """Whether any node starts more than once during the run."""
        return len(self.origins) > len(self.slots)


class Addresses:
    """A simulated node's address book, which maps between peer addresses and node keys (IDs).

    A node gets a new key when it restarts, and an address maps to the newest known key.

    `nat_groups[i]` is the NAT router that node i is behind, or 0 for a public node. `nat_groups` is
    None in a network without NAT.
    """

    def __init__(
        self, generations: Generations, replica: Replica, nat_groups: Sequence[int] | None = None
    ) -> None:
        self._nodes = generations.node
        self._slots = generations.slots
        self._keys = replica.values.keys
        self._replica = replica
        self._nat_groups = nat_groups

    def key_at(self, peer: int) -> int | None:
        """Return the newest known key (ID) of the node at the address `peer`, or None."""
        versions = self._replica.versions
        slots = self._slots[peer]
        for i in range(len(slots) - 1, -1, -1):
            slot = slots[i]
            if versions.cells[slot]:
                key: int = self._keys.cells[slot]
                return key
        return None

    def select(
        self, peers: Sequence[int], strangers: Container[int], removed: Container[int]
    ) -> list[int]:
        """Return the peers, without unknown `strangers` and the nodes whose keys are `removed`."""
        selected = []
        for peer in peers:
            key = self.key_at(peer)
            is_left_out = peer in strangers if key is None else key in removed
            if not is_left_out:
                selected.append(peer)
        return selected

    def peer_of(self, key: int) -> int | None:
        """Return the index of the node with this key, or None if the key is unknown."""
        slot = self._replica.known(key)
        return None if slot is None else self._nodes[slot]

    def home(self, key: int) -> int | None:
        """Return the NAT group of the node with this key, or None if it is not behind NAT."""
        if self._nat_groups is None:
            return None
        slot = self._replica.values.find(key)
        if slot is None:
            return None
        return self._nat_groups[self._nodes[slot]] or None

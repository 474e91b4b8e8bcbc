"""The peer list of a simulated node that does not have all its neighbours' addresses at first."""

from collections.abc import Container, Iterator, Sequence, Set
from dataclasses import dataclass, field
from typing import Any

from priomon_core.state.replica import Replica
from priomon_sim.engine.generations import Addresses


@dataclass(eq=False, repr=False)
class LearnedPeers(Sequence[int]):
    """A node's `neighbours`, without those of the `strangers` that its replica does not have.

    An agent likewise learns an address from the identity that a node publishes. The nodes whose
    keys are in `removed` are left out too.
    """

    neighbours: Sequence[int]
    strangers: Set[int]
    replica: Replica
    book: Addresses
    removed: Container[int]
    _roster: int | None = None  # the checksum for which `_peers` is valid
    _peers: list[int] = field(default_factory=list)

    def _list_peers(self) -> list[int]:
        if self._roster != self.replica.roster_checksum:
            self._roster = self.replica.roster_checksum
            self._peers = self.book.select(self.neighbours, self.strangers, self.removed)
        return self._peers

    def __len__(self) -> int:
        return len(self._list_peers())

    def __iter__(self) -> Iterator[int]:
        return iter(self._list_peers())

    def __getitem__(self, index: Any) -> Any:
        return self._list_peers()[index]

"""A `CoreCluster` whose nodes keep member registries."""

from __future__ import annotations

from priomon_core.cluster.members import (
    Member,
    MemberRegistry,
)
from priomon_core.config import SECOND
from tests.support.core_cluster import CoreCluster

NOON = 1_800_000_000  # the Unix time at which each cluster starts


class MemberCluster:
    """A cluster in which each node has a member registry.

    `stored` (members) and `entries` (shared stores) stand in for the state on disk.
    """

    def __init__(self, names: int, **settings: object) -> None:
        self.cluster = CoreCluster(names, **settings)
        self.registries = {
            name: MemberRegistry(self.cluster.members[name].node) for name in self.cluster.members
        }
        self.stored: dict[str, list[Member]] = {}
        self.entries: dict[str, dict] = {}

    def run(self, seconds: int) -> None:
        for _ in range(seconds):
            self.cluster.run(1)
            for name in self.cluster.live():
                self.registries[name].update(self.cluster.now, self.clock)
                self.stored[name] = self.registries[name].snapshot(self.clock)
                stores, now = self.cluster.members[name].node.stores, self.cluster.now
                self.entries[name] = stores.snapshot(now)

    @property
    def clock(self) -> int:
        return NOON + self.cluster.now // SECOND

    def start(self, name: str, generation: int = 1, without_state: bool = False) -> None:
        member = self.cluster.start(name, generation)
        self.registries[name] = MemberRegistry(
            member.node, () if without_state else self.stored.get(name, ())
        )
        if name in self.entries and not without_state:
            member.node.stores.restore(self.entries[name], self.cluster.now, 0)

    def known(self) -> dict[str, list[str]]:
        """Return the members that each running node knows."""
        return {name: sorted(self.registries[name].members) for name in self.cluster.live()}

    def agree(self, *names: str) -> bool:
        return all(known == sorted(names) for known in self.known().values())

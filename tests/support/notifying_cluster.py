"""Runs a `Notifier` on every node of a `CoreCluster`, and collects the notifications."""

from __future__ import annotations

from collections.abc import Callable

from priomon_core.cluster.members import MemberRegistry
from priomon_core.cluster.notifier import (
    Change,
    Notifier,
)
from priomon_core.cluster.outages import Outages
from tests.support.core_cluster import CoreCluster, CoreMember

Evaluations = dict[str, bool | None]


class Inbox:
    """Runs each node's notifier once a second, and records (seconds, sender, changes).

    `rules` returns a node's evaluations in addition to its outages. `channel` returns whether a
    node's message is delivered, or None if the attempt never ends. `registry` returns a node's
    member registry, if it has one.
    """

    def __init__(self, cluster: CoreCluster) -> None:
        self.cluster = cluster
        self.received: list[tuple[float, str, list[Change]]] = []
        self.rules: Callable[[str], Evaluations] = lambda name: {}
        self.channel: Callable[[str], bool | None] = lambda name: True
        self._notifiers: dict[int, tuple[Outages, Notifier]] = {}
        self.registry: Callable[[str], MemberRegistry | None] = lambda name: None

    def run(self, seconds: int) -> None:
        """Advance the time."""
        for _ in range(seconds):
            self.cluster.run(1)
            self.ask()

    def ask(self) -> None:
        """Run the notifiers of all live nodes once."""
        for name in self.cluster.live():
            self._ask(name, self.cluster.members[name])

    def _ask(self, name: str, member: CoreMember) -> None:
        now = self.cluster.now
        if id(member) not in self._notifiers:
            outages = Outages(member.node, self.registry(name))
            self._notifiers[id(member)] = outages, Notifier(member.node, outages)
        outages, notifier = self._notifiers[id(member)]
        changes = notifier.due_changes(outages.evaluate(now) | self.rules(name), now)
        if not changes:
            return
        arrives = self.channel(name)
        if arrives:
            self.received.append((now / 1e9, name, changes))
            notifier.mark_sent(changes, now)
        elif arrives is not None:
            notifier.mark_failed(changes, now)

    @property
    def changes(self) -> list[Change]:
        """All changes that were delivered."""
        return [change for _, _, changes in self.received for change in changes]


def settled(count: int, seed: int = 1, loss: float = 0.1) -> Inbox:
    """Return the empty inbox of a cluster in which all nodes know each other."""
    cluster = CoreCluster(count, seed, loss=loss)
    cluster.until(cluster.well, 60)
    inbox = Inbox(cluster)
    inbox.run(12)
    assert not inbox.received
    return inbox

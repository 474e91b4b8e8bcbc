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
    """Runs each node's notifier every second, and records (seconds, sender, changes) per message.

    Tests can replace three callbacks, each of which takes a node's name. `rules` returns the node's
    alert rule results, which are added to the outages that it detects. `channel` returns whether
    the node's notification is delivered, or None if the attempt hangs. `registry` returns the
    node's member registry, or None.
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
        """All alert state changes that were delivered."""
        return [change for _, _, changes in self.received for change in changes]


def settled(count: int, seed: int = 1, loss: float = 0.1) -> Inbox:
    """Start a cluster, wait until all nodes know each other, and return its empty `Inbox`."""
    cluster = CoreCluster(count, seed, loss=loss)
    cluster.until(cluster.well, 60)
    inbox = Inbox(cluster)
    inbox.run(12)
    assert not inbox.received
    return inbox

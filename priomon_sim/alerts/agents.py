"""The alerting of one simulated node: what an agent does each second, and what it saves.

A simulated node has no rules. It reports machines that are down, its own loss of the majority, and
each published value that is beyond its metric's `alarm`.
"""

from collections.abc import Mapping, Sequence
from types import MappingProxyType
from typing import NamedTuple

import numpy as np

from priomon_core.alerting.delivery import Notification
from priomon_core.alerting.episodes import Evidence
from priomon_core.alerting.outage_alerts import OutageAlerts
from priomon_core.cluster.live_nodes import live_keys
from priomon_core.cluster.members import Member, MemberRegistry
from priomon_core.config import SECOND
from priomon_core.shared.entry import Entry
from priomon_core.shared.replication import STARTUP_COMPARISONS
from priomon_sim.engine.driver import Driver

START_UNIX_TIME = 1_800_000_000
ALARM_SUFFIX = "_alarm"  # after a metric's name, in the name of its rule


class SavedState(NamedTuple):
    """The members and shared stores that a node saved to disk at the time `now` (ns)."""

    members: Sequence[Member] = ()
    stores: Mapping[str, Sequence[Entry]] = MappingProxyType({})
    now: int = 0


class AlertingAgent:
    """The alerting of the generation of node `index` that has just started with `saved`."""

    def __init__(
        self, driver: Driver, index: int, saved: SavedState, reports_cut_off: bool
    ) -> None:
        self.index = index
        self.started_at = driver.now
        self._driver = driver
        self._node = node = driver.nodes[index]
        self._registry = MemberRegistry(node, saved.members)
        node.stores.start(STARTUP_COMPARISONS)
        node.stores.restore(saved.stores, self.now, (driver.now - saved.now) // SECOND)
        self.alerts = OutageAlerts(node, self._registry, self.now, reports_cut_off)

    @property
    def now(self) -> int:
        """The time (ns) on the node's own clock."""
        return self._driver.clocks.to_local(self.index, self._driver.now)

    @property
    def is_running(self) -> bool:
        """Whether this generation has not stopped. It may be paused."""
        driver = self._driver
        return driver.running[self.index] and driver.nodes[self.index] is self._node

    @property
    def _unix_now(self) -> int:
        return START_UNIX_TIME + self._driver.now // SECOND

    def poll(self) -> list[Notification]:
        """Return the message to send now, if any. Call this once a second."""
        now = self.now
        self._registry.update(now, self._unix_now, not self.alerts.outages.lacks_majority)
        self._node.stores.replicator.tick(now)
        return self.alerts.poll(now, self._unix_now, *self._observe_alarms())

    def save(self) -> SavedState:
        """Return what the next generation will find on its disk."""
        members = self._registry.snapshot(self._unix_now)
        return SavedState(members, self._node.stores.snapshot(self.now), self._driver.now)

    def retire(self) -> None:
        """Remove this machine from the cluster, just before it leaves for good."""
        self._registry.catch_up(self.now, self._unix_now)
        self._registry.remove(self._node.stores.status.own_name(), self.now)
        self._driver.flush(self.index)

    def _observe_alarms(self) -> tuple[dict[str, bool], dict[str, Evidence]]:
        """Return whether the live nodes' alarms fire, and the versions that say so."""
        log, versions = self._driver.publications, self._node.replica.versions
        states: dict[str, bool] = {}
        evidence: dict[str, Evidence] = {}
        if not log.has_crossed:
            return states, evidence
        found = map(log.find, live_keys(self._node))
        slots = [slot for slot in found if slot is not None and versions[slot]]
        levels = log.levels[slots, np.array([versions[slot] for slot in slots], np.intp)]
        for metric, column in zip(log.declared, levels.T.tolist(), strict=True):
            if metric.alarm is None:
                continue
            for slot, level in zip(slots, column, strict=True):
                identity = log.identities[slot]
                incident = f"{metric.name}{ALARM_SUFFIX} {identity.name}"
                if metric.is_above(level) or incident in self.alerts.ledger.firing:
                    states[incident] = metric.is_above(level)
                    series = START_UNIX_TIME + identity.generation  # as long as an agent's
                    evidence[incident] = Evidence(series, versions[slot])
        return states, evidence

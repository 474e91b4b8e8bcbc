"""Publishes an agent's status to the shared stores, saves them, and warns when they fill up."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Collection, Container, Iterable, Iterator, Mapping
from typing import Any

from priomon_core.config import SECOND
from priomon_core.metrics import STORAGE
from priomon_core.shared.checks import LocalCheck, publish_check_failures, publish_local_checks
from priomon_core.shared.filesystems import (
    FileSystem,
    get_filesystems,
    publish_filesystem_errors,
    publish_filesystems,
)
from priomon_core.shared.status import StatusItem
from priomon_node.agent import Agent
from priomon_node.cluster.encrypted_table import EncryptedEntries
from priomon_node.cluster.persistence import store_file
from priomon_node.measure import storage
from priomon_node.measure.checks import LocalCheckRunner
from priomon_node.runtime.concurrency import sleep_until_tick
from priomon_node.state.directory import StateDirectory

PUBLISH_INTERVAL_NS = 5 * SECOND
SAVE_INTERVAL_SECONDS = 1.0
WARNING_PERCENT = 80
STATELESS_TOPIC = "stateless"  # in the status store, of agents without a state directory

# For each store: what it holds, and how to make room.
_ADVICE = {
    "config": (
        "rules, channels, silences and checks",
        "New ones are refused at 100%; remove those that you no longer need.",
    ),
    "members": ("missing machines", "Remove retired machines with `priomon forget`."),
    "incidents": (
        "open alerts",
        "New alerts are not sent at 100%; fix their causes, or narrow the rules that fire.",
    ),
    "status": (
        "this machine's status, such as its file systems",
        "The least important entries are left out at 100%.",
    ),
}


class SharedState:
    """Publishes this machine's status to the cluster, and saves replicated data to disk."""

    def __init__(self, agent: Agent, state: StateDirectory) -> None:
        self.encrypted: list[EncryptedEntries[Any]] = []
        """The kinds of encrypted entries. Those that the agent cannot read are reported."""
        self.storage_thresholds: Callable[[], Collection[float]] = tuple
        """Returns the percentages at which alerts about file systems begin or end."""
        self._agent = agent
        self._state = state
        self._stores = stores = agent.node.stores
        self._publish_at = 0
        self._pings = [store_file(agent, stores.pings)]
        self._edited_by_users = [
            *self._pings,
            store_file(agent, stores.config),
            store_file(agent, stores.members),
        ]
        self._incidents = [store_file(agent, stores.incidents)]

    def publish_statelessness(self) -> None:
        """Tell the peers if this agent has no state directory."""
        items = {"agent": StatusItem("1", importance=100)} if self._state.folder is None else {}
        self._stores.status.publish(STATELESS_TOPIC, items, self._agent.now_ns())

    def is_kept(self) -> bool:
        """Return whether any member is known to keep the configuration across a restart."""
        status = self._stores.status
        stateless = {self._agent.identity.name, *status.machines_with(STATELESS_TOPIC)}
        return self._state.folder is not None or bool(status.machines() - stateless)

    async def commit(self) -> str | None:
        """Save changes made by users. Return None on success, or else an error message."""
        return await self._state.commit(self._edited_by_users)

    async def commit_pings(self) -> str | None:
        """Save the pings of heartbeats. Return None on success, or else an error message."""
        return await self._state.commit(self._pings)

    async def save_incidents(self) -> None:
        """Save incidents within a second, so that a power cut does not repeat notifications."""
        while True:
            await sleep_until_tick(SAVE_INTERVAL_SECONDS)
            if self._state.failure is None:  # otherwise the regular save retries
                await self._state.save(self._incidents)

    def publish(self, measured: Iterable[storage.FileSystem], unreadable: Container[str]) -> None:
        """Publish this machine's file systems, at most once per `PUBLISH_INTERVAL_NS`.

        File systems whose mount points are in `unreadable` keep their last published values.
        """
        now = self._agent.now_ns()
        if now < self._publish_at:
            return
        status = self._stores.status
        metric_names = {metric.name for metric in self._agent.metrics}
        published = get_filesystems(status, self._agent.identity.name)
        filesystems = [entry for entry in published if entry.mount in unreadable]
        for disk in measured:
            metric = storage.storage_metric_name(disk.path)
            if metric not in metric_names:
                metric = ""
            filesystems.append(
                FileSystem(
                    disk.path, disk.size, disk.used, disk.percent, disk.inodes_percent, metric
                )
            )
        # Before the first sample, keep what the previous run published.
        replica = self._agent.replica
        if filesystems or self._publish_at or replica.versions[replica.own]:
            publish_filesystems(status, filesystems, now, self.storage_thresholds())
            self._publish_at = now + PUBLISH_INTERVAL_NS

    def publish_storage_errors(self, missing: Mapping[str, str]) -> None:
        """Publish why storage metrics have no value. `missing` has the errors of all collectors."""
        errors = {
            metric.name: missing[metric.name]
            for metric in self._agent.metrics
            if metric.name in missing and metric.name.startswith(STORAGE.name)
        }
        publish_filesystem_errors(self._stores.status, errors, self._agent.now_ns())

    def publish_checks(self, checks: Mapping[str, LocalCheckRunner]) -> None:
        """Publish the descriptions of this machine's own checks, and why any of them fail."""
        status, now = self._stores.status, self._agent.now_ns()
        reasons = {name: check.failure for name, check in checks.items() if check.failure}
        publish_check_failures(status, reasons, now)
        summaries = {name: self._redate(check.summary) for name, check in checks.items()}
        publish_local_checks(status, summaries, now)

    def _redate(self, check: LocalCheck) -> LocalCheck:
        if check.changed_at is None:
            return check
        return check._replace(changed_at=check.changed_at + self._agent.clock_correction_seconds)

    def counters(self) -> dict[str, int]:
        """Return the numbers of state files and configuration entries that cannot be read."""
        return {
            "unreadable_files": self._state.unreadable_count,
            "unreadable_entries": sum(len(entries.unreadable()) for entries in self.encrypted),
        }

    def discard_unreadable(self) -> int:
        """Remove the entries that this agent cannot read from the cluster. Return their number."""
        count = self.counters()["unreadable_entries"]
        for entries in self.encrypted:
            entries.remove(entries.unreadable())
        return count

    def describe_unreadable(self) -> Iterator[str]:
        """Yield a warning for each kind of entry that this agent cannot read."""
        for entries in self.encrypted:
            if not (unreadable := entries.unreadable()):
                continue
            for why, count in Counter(unreadable.values()).items():
                yield (
                    f"This agent cannot read {count} of the cluster's {entries.description}, "
                    f"because {why.reason}. {why.advice}, or remove such entries from all "
                    "machines with `priomon doctor --discard-unreadable`."
                )

    def warnings(self) -> Iterator[str]:
        """Yield a warning for unreadable entries, and for each store that is full or nearly so."""
        yield from self.describe_unreadable()
        dropped = self._stores.status.dropped(self._agent.identity.name)
        if dropped:
            yield (
                "This machine's status is over its limit, so other machines do not see its "
                f"{dropped} least important entries."
            )
        for usage in self._stores.usage():
            content, advice = _ADVICE[usage.store]
            if usage.percent >= WARNING_PERCENT and not (usage.store == "status" and dropped):
                yield f"The cluster's space for {content} is {usage.percent:.0f}% full. {advice}"

"""Reconstructs the history of a live run from the agents' snapshots, to check invariants.

A *probe* is a snapshot that every agent takes of its own state at a scheduled time. The check runs
at the end of the run, when all published updates are known. Agents report less than the simulator
can see, so uncertain cases are not counted as violations:

- Probes on different nodes are a few milliseconds apart, so an observer may hold a version that the
  origin published just after its own probe. That version is treated as the one that the origin
  reported.
- A killed process loses the end of its trace. Any version of its state that another node holds
  counts as published.
- A node that misses probes without an injected fault is absent: it started late, or its process
  died. Until its next probe the cluster is not considered fault-free, and other nodes' views of
  that node are ignored.
"""

from bisect import bisect_right
from collections import Counter
from collections.abc import Collection, Sequence
from dataclasses import dataclass
from typing import Any

import numpy as np
from numpy.typing import NDArray

from priomon_sim.engine.publications import PublicationLog
from priomon_sim.faults.actions import TimedAction
from priomon_sim.invariants.check import CHECKERS, CheckResult, InvariantMonitor
from priomon_sim.invariants.history import (
    UNKNOWN,
    ClusterInfo,
    FaultState,
    SentMessage,
    Snapshot,
    TableSizes,
    member_states,
)
from priomon_sim.invariants.rules import NobodyBuriedAlive

# A busy machine can miss a snapshot, so a node counts as absent only after missing several.
MISSED_PROBES_UNTIL_ABSENT = 3
LIVE_CHECKERS = tuple(kind for kind in CHECKERS if kind is not NobodyBuriedAlive)
"""All invariant checkers except the one that reports healthy nodes being declared dead.

Real machines stall and lose datagrams without an injected fault, so brief false positives are
allowed.
"""
type Rows = NDArray[np.int64]


@dataclass(frozen=True, slots=True)
class _Probe:
    """The state that all agents reported for one scheduled snapshot time, `now` (ns).

    A slot is the index of one generation of a node. `probed` is a bool array that marks the slots
    that reported. `sent` counts the messages since the previous snapshot by (slot, predicted size,
    actual size). The other fields are as in `Snapshot`, and come from each generation's latest
    snapshot.
    """

    now: int
    probed: NDArray[np.bool_]
    versions: NDArray[np.unsignedinteger]
    states: NDArray[np.int8]
    bytes_sent: Sequence[int]
    table_sizes: Sequence[TableSizes | None]
    sent: Counter[tuple[int, int, int]]


class History:
    """The recorded state of a live `cluster`, with one snapshot of all agents per `interval` (ns).

    Each snapshot takes 2 to 5 bytes per pair of node generations.
    """

    def __init__(self, cluster: ClusterInfo, actions: Sequence[TimedAction], interval: int) -> None:
        self._cluster = cluster
        self._actions = actions
        self._interval = interval
        self._slots = {
            identity.key: slot for slot, identity in enumerate(cluster.generations.origins)
        }
        self._probes: list[_Probe] = []
        self._sent: Counter[tuple[int, int, int]] = Counter()  # since the start

    def record(
        self, now: int, probed: Collection[int], snapshots: Sequence[dict[str, Any]]
    ) -> None:
        """Add the agents' snapshots for the time `now` (ns) to the history.

        `probed` has the indexes of the node generations that reported at this time. `snapshots` has
        the latest `TracedAgent.snapshot` of every generation.
        """
        slot_count = len(snapshots)
        versions = np.zeros((slot_count, slot_count), np.uint32)
        states = np.full((slot_count, slot_count), UNKNOWN, np.int8)
        table_sizes: list[TableSizes | None] = [None] * slot_count
        sent: Counter[tuple[int, int, int]] = Counter()
        for slot, snapshot in enumerate(snapshots):
            for key, version in zip(snapshot["held"][::2], snapshot["held"][1::2], strict=True):
                if key in self._slots:
                    versions[slot, self._slots[key]] = version
            peer_states = zip(
                map(self._slots.get, snapshot["beliefs"][::2]),
                snapshot["beliefs"][1::2],
                strict=True,
            )
            states[slot], unknown_members = member_states(versions[slot] > 0, peer_states)
            if snapshot["kept"] is not None:
                table_sizes[slot] = TableSizes(unknown_members, *snapshot["kept"])
            for predicted, actual, count in snapshot["sendings"]:
                sent[slot, predicted, actual] = count
        probed_mask: NDArray[np.bool_] = np.zeros(slot_count, np.bool_)
        probed_mask[list(probed)] = True
        # The checker adds up a node's own messages, without the cost of relaying.
        own_bytes = [each["bytes_sent"] - each.get("relay_bytes", 0) for each in snapshots]
        bytes_sent = [
            sum(own_bytes[slot] for slot in slots) for slots in self._cluster.generations.slots
        ]
        compact = versions.astype(np.min_scalar_type(versions.max(initial=0)))
        self._probes.append(
            _Probe(now, probed_mask, compact, states, bytes_sent, table_sizes, sent - self._sent)
        )
        self._sent = sent

    def check_invariants(self, publications: PublicationLog, ended: Collection[int]) -> CheckResult:
        """Check the history against all invariants that apply to live runs.

        `ended` has the indexes of the node generations whose trace is complete.
        """
        monitor = InvariantMonitor(self._cluster, LIVE_CHECKERS)
        faults = FaultState(self._actions, self._cluster.generations)
        attendance = np.array([probe.probed for probe in self._probes]).reshape(
            len(self._probes), len(publications.newest)
        )
        # For each generation, the index of the probe after its last one.
        silent_from = (attendance * np.arange(1, len(attendance) + 1)[:, None]).max(
            axis=0, initial=0
        )
        silent_from[list(ended)] = len(attendance)
        for number, probe in enumerate(self._probes):
            faults.advance_to(probe.now)
            faults.mark_missing(self._absent_nodes(attendance[: number + 1]), probe.now)
            for (slot, predicted, actual), count in probe.sent.items():
                node = self._cluster.generations.node[slot]
                for _ in range(count):
                    monitor.check_message(SentMessage(probe.now, node, predicted, actual))
            newest, versions = self._align_versions(probe, publications, silent_from <= number)
            monitor.check_snapshot(
                Snapshot(
                    now=probe.now,
                    running=faults.running.copy(),
                    started=faults.started,
                    newest=newest,
                    versions=versions,
                    states=probe.states,
                    healthy_since=faults.healthy_since,
                    fault_free_since=faults.fault_free_since,
                    bytes_sent=probe.bytes_sent,
                    table_sizes=probe.table_sizes,
                )
            )
        return monitor.result()

    def _absent_nodes(self, attendance: NDArray[np.bool_]) -> list[int]:
        """Return the nodes that reported none of the last few scheduled snapshots."""
        recent = {*np.flatnonzero(attendance[-MISSED_PROBES_UNTIL_ABSENT:].any(axis=0)).tolist()}
        return [
            node
            for node, slots in enumerate(self._cluster.generations.slots)
            if recent.isdisjoint(slots)
        ]

    def _align_versions(
        self, probe: _Probe, publications: PublicationLog, silent: NDArray[np.bool_]
    ) -> tuple[Rows, Rows]:
        """Return the versions that nodes have published, and those that they have received.

        Agents take their snapshots at slightly different times, so a node can report a version that
        was published just after the scheduled time. Such a version counts as published if its
        publisher reports it too. Otherwise it is lowered to the latest published version.
        """
        versions = probe.versions.astype(np.int64)
        own_versions = versions.diagonal()
        counts = (count_published(publications, probe.now + lag) for lag in (0, self._interval))
        by_now, by_next_probe = (
            np.where(silent, np.maximum(count, versions.max(axis=0)), count) for count in counts
        )
        newest = np.where(
            probe.probed, np.maximum(by_now, np.minimum(own_versions, by_next_probe)), by_now
        )
        versions = np.where(versions <= by_next_probe, np.minimum(versions, newest), versions)
        skipped = np.flatnonzero(~probe.probed)
        versions[skipped, skipped] = newest[skipped]  # a node always has its own updates
        return newest, versions


def count_published(publications: PublicationLog, now: int) -> Rows:
    """Return the number of updates that each generation had published by `now` (ns)."""
    rows = zip(publications.times, publications.newest.tolist(), strict=True)
    return np.array([bisect_right(times, now, 1, newest + 1) - 1 for times, newest in rows])

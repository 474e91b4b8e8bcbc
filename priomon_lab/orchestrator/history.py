"""Builds the history of a live run for the checkers, from what its agents recorded at each probe.

The checkers examine it after the run, when every publication is known. Agents cannot record all
that a simulator knows, and what is unknown counts as right:

- Nodes look some ms apart. If an observer has a version that the origin published after its own
  look but before the next probe, it counts as the version of the origin's look.
- A killed process takes its last publications with it. If a trace has no end, whatever others have
  of that life counts as published.
- A node that misses probes without a fault is absent: it started late, or its process is gone.
  Until its next look the cluster does not count as calm, and what others believe of it is not
  judged.
"""

from __future__ import annotations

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

# Missed probes until a node counts as absent; a busy machine misses single ones.
MISSED_PROBES_UNTIL_ABSENT = 3
LIVE_CHECKERS = tuple(kind for kind in CHECKERS if kind is not NobodyBuriedAlive)
"""Real machines stand still and lose datagrams though no fault says so, and then others may hold
them dead for a moment.
"""
Rows = NDArray[np.int64]


@dataclass(frozen=True, slots=True)
class _Probe:
    """What was told of a probe at `now` (ns). `looked` bool [lives]; the other fields are as in
    `Snapshot`, and of the last look of each.

    `sent` are the messages since the probe before: (life, claimed size, true size), and how many.
    """

    now: int
    looked: NDArray[np.bool_]
    versions: NDArray[np.uint16]
    held: NDArray[np.int8]
    bytes_sent: Sequence[int]
    kept: Sequence[TableSizes | None]
    sent: Counter[tuple[int, int, int]]


class History:
    """The history of `cluster`, with a probe every `every` ns.

    It takes 3 B for each probe and pair of lives.
    """

    def __init__(self, cluster: ClusterInfo, actions: Sequence[TimedAction], every: int) -> None:
        self._cluster = cluster
        self._actions = actions
        self._every = every
        self._slots = {
            identity.key: slot for slot, identity in enumerate(cluster.generations.origins)
        }
        self._probes: list[_Probe] = []
        self._sent: Counter[tuple[int, int, int]] = Counter()  # since the start

    def record(
        self, now: int, looked: Collection[int], snapshots: Sequence[dict[str, Any]]
    ) -> None:
        """Add a probe: the lives that looked, and the last snapshot of each life (see
        `TracedAgent.snapshot`).
        """
        lives = len(snapshots)
        versions, held = (
            np.zeros((lives, lives), np.uint16),
            np.full((lives, lives), UNKNOWN, np.int8),
        )
        kept: list[TableSizes | None] = [None] * lives
        sent: Counter[tuple[int, int, int]] = Counter()
        for slot, said in enumerate(snapshots):
            for key, version in zip(said["held"][::2], said["held"][1::2], strict=True):
                if key in self._slots:
                    versions[slot, self._slots[key]] = version
            beliefs = zip(
                map(self._slots.get, said["beliefs"][::2]), said["beliefs"][1::2], strict=True
            )
            held[slot], strays = member_states(versions[slot] > 0, beliefs)
            if said["kept"] is not None:
                kept[slot] = TableSizes(strays, *said["kept"])
            sent.update({(slot, claim, true): count for claim, true, count in said["sendings"]})
        seen: NDArray[np.bool_] = np.zeros(lives, np.bool_)
        seen[list(looked)] = True
        bytes_sent = [
            sum(snapshots[slot]["bytes_sent"] for slot in slots)
            for slots in self._cluster.generations.slots
        ]
        self._probes.append(_Probe(now, seen, versions, held, bytes_sent, kept, sent - self._sent))
        self._sent = sent

    def check_invariants(self, ledger: PublicationLog, ended: Collection[int]) -> CheckResult:
        """Show the history to all checkers.

        `ledger` has the publications; `ended` are the lives whose trace has an end.
        """
        examiner, weather = (
            InvariantMonitor(self._cluster, LIVE_CHECKERS),
            FaultState(self._actions, self._cluster.generations),
        )
        looks = np.array([probe.looked for probe in self._probes]).reshape(
            len(self._probes), len(ledger.newest)
        )
        # The probe after its last look.
        silent_from = (looks * np.arange(1, len(looks) + 1)[:, None]).max(axis=0, initial=0)
        silent_from[list(ended)] = len(looks)
        for number, probe in enumerate(self._probes):
            weather.advance_to(probe.now)
            weather.mark_missing(self._absent(looks[: number + 1]), probe.now)
            for (slot, claim, true), count in probe.sent.items():
                for _ in range(count):
                    examiner.check_message(
                        SentMessage(probe.now, self._cluster.generations.node[slot], claim, true)
                    )
            newest, versions = self._corrected(probe, ledger, silent_from <= number)
            examiner.check_snapshot(
                Snapshot(
                    now=probe.now,
                    running=weather.running.copy(),
                    started=weather.started,
                    newest=newest,
                    versions=versions,
                    states=probe.held,
                    healthy_since=weather.healthy_since,
                    fault_free_since=weather.fault_free_since,
                    bytes_sent=probe.bytes_sent,
                    table_sizes=probe.kept,
                )
            )
        return examiner.result()

    def _absent(self, looks: NDArray[np.bool_]) -> list[int]:
        """The nodes that have missed the last probes."""
        lately = {*np.flatnonzero(looks[-MISSED_PROBES_UNTIL_ABSENT:].any(axis=0)).tolist()}
        return [
            node
            for node, slots in enumerate(self._cluster.generations.slots)
            if lately.isdisjoint(slots)
        ]

    def _corrected(
        self, probe: _Probe, ledger: PublicationLog, silent: NDArray[np.bool_]
    ) -> tuple[Rows, Rows]:
        """How often each life had published at its own look, and what others hold, as if all looks
        were at one time.
        """
        versions = probe.versions.astype(np.int64)
        itself = versions.diagonal()
        by_now, soon = (
            count_published(ledger, probe.now),
            count_published(ledger, probe.now + self._every),
        )
        by_now, soon = (
            np.where(silent, np.maximum(times, versions.max(axis=0)), times)
            for times in (by_now, soon)
        )
        newest = np.where(probe.looked, np.maximum(by_now, np.minimum(itself, soon)), by_now)
        versions = np.where(versions <= soon, np.minimum(versions, newest), versions)
        others = np.flatnonzero(~probe.looked)
        versions[others, others] = newest[others]  # whatever a node published, it has
        return newest, versions


def count_published(ledger: PublicationLog, now: int) -> Rows:
    """How often each life had published by `now` (ns): int64 [lives]."""
    numbers = np.arange(1, ledger.depth)
    told: Rows = ((numbers <= np.array(ledger.newest)[:, None]) & (ledger.times[:, 1:] <= now)).sum(
        axis=1
    )
    return told

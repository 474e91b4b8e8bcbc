"""Merges the traces of all agents of a run and shows the observer one instant after another, as the
simulator does.

An instant is complete when every node has recorded it or a later one, or is silent. A node that
recorded a later instant but not this one was not running.

Nodes look some ms after an instant, not all at once. What an origin had published at its own look
counts as published, and an observer that looked later and has more counts as having that.

The observer sees the latest life of each node; counters are summed over all lives.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Sequence
from typing import Any

import numpy as np
from numpy.typing import NDArray

from priomon_core.metrics import Metric
from priomon_lab.experiment.json_fields import from_json
from priomon_lab.experiment.participant import LATE_NS
from priomon_lab.orchestrator.history import History, count_published
from priomon_node.logs import EVENT_TYPES
from priomon_results.measure.observer import ClusterSnapshot, Observer
from priomon_results.measure.staleness import Publications
from priomon_results.measure.warmup import SampleCounts, Traffic
from priomon_results.recording import Recorder
from priomon_sim.engine.driver import MembershipEvent
from priomon_sim.engine.generations import Generations
from priomon_sim.engine.publications import PublicationLog
from priomon_sim.invariants.check import CheckResult
from priomon_sim.runner.events import EventDispatcher
from priomon_sim.runner.replay import publications_of

EMPTY_SNAPSHOT: dict[str, Any] = {
    **{
        "bytes_sent": 0,
        "unsent": 0,
        "datagrams_sent": 0,
        "bytes_received": 0,
        "delivered": 0,
        "lost": {},
    },
    **{"held": [], "beliefs": [], "kept": None, "sendings": []},
}


class TraceMerger:
    """The traces of the nodes in `lives`, with looks every `follow_every` and `probe_every` ns.

    `chronicle` gets the events that nodes noticed, `history` their snapshots, `recorder` what they
    hold.
    """

    def __init__(
        self,
        lives: Generations,
        metrics: Sequence[Metric],
        follow_every: int,
        probe_every: int,
        sample_every: int,
        chronicle: EventDispatcher,
        history: History,
        recorder: Recorder,
    ) -> None:
        nodes, origins = len(lives.slots), len(lives.origins)
        self._lives = lives
        self._ledger = PublicationLog(lives.origins, metrics)
        self._metrics = metrics
        self._slot = {identity.key: slot for slot, identity in enumerate(lives.origins)}
        self._follow_every, self._probe_every = follow_every, probe_every
        self._sample_every = sample_every
        self._chronicle = chronicle
        self._history = history
        self._recorder = recorder
        self._writing = [slots[0] for slots in lives.slots]  # which life each node is in
        self._present = np.array(self._writing)  # whose life each node was seen in last
        # Instant -> slot, what was recorded.
        self._looks: list[dict[int, tuple[int, Any]]] = [{} for _ in range(nodes)]
        self._until = [0] * nodes  # the last instant that a node told of
        # A line and a column for each life.
        self._versions: NDArray[np.int64] = np.zeros((origins, origins), np.int64)
        self._believed: NDArray[np.int64] | None = None
        self._newest: NDArray[np.int64] = np.zeros(origins, np.int64)
        self._truth: NDArray[np.float64] = np.full((nodes, len(metrics)), np.nan)
        blank = {**EMPTY_SNAPSHOT, "published": [0] * len(metrics), "filtered": [0] * len(metrics)}
        self._snapshots: list[dict[str, Any]] = [blank] * origins
        # Of lives that are over, and when.
        self._last_snapshots: dict[int, tuple[int, dict[str, Any]]] = {}
        # What nodes that rest told at their end, and in which life.
        self.endings: dict[int, tuple[int, dict[str, Any] | None]] = {}
        self.merged_until = 0
        self._looks_taken = 0
        self._looks_late = 0
        self._longest_delay = 0  # ns
        # Whether all that nodes recorded was shown, so that their endings count.
        self._is_over = False
        self._noticed: list[MembershipEvent] = []
        self._sampled: list[list[list[float]]] = [[] for _ in range(nodes)]

    def add_entries(self, node: int, entries: Sequence[Sequence[Any]]) -> None:
        """Add the next entries of a node's trace."""
        slot = self._writing[node]
        for kind, *content in entries:
            match kind:
                case "born":
                    generation, now = content
                    slot = self._writing[node] = self._lives.slots[node][generation - 1]
                    self._skip_samples(node, now // self._sample_every)
                case "published":
                    version, now, changes = content
                    self._ledger.publish(
                        slot, version, [(metric, level) for metric, level in changes], now
                    )
                case "noticed":
                    now, event, values = content
                    self._noticed.append((now, slot, from_json(event, values, EVENT_TYPES[event])))
                case "sampled":
                    self._sampled[node].append(
                        [np.nan if value is None else value for value in content[0]]
                    )
                case "over":
                    self._last_snapshots[slot] = content[0], content[1]
                case "ending":
                    self.endings[node] = slot, content[1]
                case "late":
                    self._looks_late += 1
                    self._longest_delay = max(self._longest_delay, content[1])
                case "look":
                    self._looks_taken += 1
                    instant, said = content
                    self._until[node] = instant
                    # A node that was silent may come back with what nobody waited for.
                    if instant > self.merged_until:
                        self._looks[node][instant] = slot, said

    def _skip_samples(self, node: int, taken: int) -> None:
        """Fill the samples up to number `taken` with NaN: the node measured nothing while it was
        down.
        """
        rows = self._sampled[node]
        rows += [[np.nan] * len(self._metrics)] * (taken - len(rows))

    def feed_observer(self, observer: Observer, silent: Collection[int]) -> None:
        """Show all complete instants to the observer, without waiting for the nodes in `silent`."""
        self._is_over = False
        while True:
            due = min(
                self.merged_until // every * every + every
                for every in (self._follow_every, self._probe_every)
            )
            if not any(until >= due for until in self._until):
                self._is_over = True
                return
            if any(
                until < due and node not in self.endings and node not in silent
                for node, until in enumerate(self._until)
            ):
                return
            live = self._see(due)
            look = self._look(due, live)
            self._recorder.record_versions(
                due, self._versions[np.ix_(self._present, self._recorder.tracks)]
            )
            if due % self._follow_every == 0:
                observer.track_updates(look)
            if due % self._probe_every == 0:
                self._tell(due)
                observer.probe(look, self._truth, self.traffic())
                self._recorder.record_snapshot(look, self._truth)
                self._history.record(due, self._present[live].tolist(), self._snapshots)
            self.merged_until = due

    def _see(self, instant: int) -> NDArray[np.bool_]:
        """Read what nodes recorded at an instant; returns which of them ran then."""
        live = np.zeros(len(self._looks), np.bool_)
        for node, looks in enumerate(self._looks):
            slot, said = looks.pop(instant, (0, None))
            if said is None:
                continue
            live[node] = True
            self._present[node] = slot
            if instant % self._probe_every == 0:
                self._snapshots[slot] = said
                self._truth[node] = [np.nan if value is None else value for value in said["truth"]]
                self._believe(node, said["believed"])
            row = self._versions[slot]
            row[:] = 0
            for key, version in zip(said["held"][::2], said["held"][1::2], strict=True):
                if key in self._slot:
                    row[self._slot[key]] = version
        for slot, (ended, snapshots) in self._last_snapshots.items():
            if ended <= instant:
                self._snapshots[slot] = snapshots
        return live

    def _believe(self, node: int, live: int | None) -> None:
        """Note how many nodes a node considers alive, itself included; None without failure
        detection.
        """
        if live is not None:
            if self._believed is None:
                self._believed = np.ones(len(self._looks), np.int64)
            self._believed[node] = live

    def _tell(self, now: int) -> None:
        """Tell the chronicle what nodes noticed up to an instant."""
        noticed, self._noticed = self._noticed, []
        self._chronicle.dispatch_until(
            now, noticed, lambda life: np.flatnonzero(self._versions[:, life]).tolist()
        )

    def _look(self, instant: int, live: NDArray[np.bool_]) -> ClusterSnapshot:
        """The knowledge in the cluster, of the latest life of each node."""
        ledger, present = self._ledger, self._present
        told = count_published(ledger, instant)
        versions = self._versions[np.ix_(present, present)]
        told[present] = np.where(live, versions.diagonal(), told[present])
        self._newest = np.maximum(self._newest, told)
        # A publication between the instant and the look has no age.
        times = np.minimum(ledger.times, instant)
        publications = Publications(self._newest, times, ledger.last_change, ledger.levels).select(
            present
        )
        lives = present.copy() if self._lives.has_restarts else None
        return ClusterSnapshot(
            instant,
            np.minimum(versions, publications.newest),
            publications,
            live,
            lives,
            self._believed,
        )

    def traffic(self) -> Traffic:
        """The traffic and samples that all nodes have recorded."""
        given, unsent, datagrams, received = map(
            self._by_node, ("bytes_sent", "unsent", "datagrams_sent", "bytes_received")
        )
        sent = [bytes_given - left for bytes_given, left in zip(given, unsent, strict=True)]
        totals = np.array(self.samples()).sum(axis=0).tolist()
        samples = {
            metric.name: (published, filtered)
            for metric, (published, filtered) in zip(self._metrics, totals, strict=True)
        }
        published, delivered = int(self._newest.sum()), sum(self._by_node("delivered"))
        lost = self.lost()
        return Traffic(
            sent,
            datagrams,
            received,
            sum(datagrams),
            published,
            delivered,
            samples,
            sum(lost.values()),
            lost.get("queue", 0),
        )

    def timers(self) -> dict[str, float]:
        """Return how late the agents ran.

        A very late look is skipped, so there can be more late looks than recorded ones.
        """
        looks = max(1, self._looks_taken, self._looks_late)
        return {
            "late_after_seconds": LATE_NS / 1e9,
            "late_share": self._looks_late / looks,
            "longest_delay_seconds": self._longest_delay / 1e9,
        }

    def check_invariants(self) -> CheckResult:
        """What all checkers say of the run."""
        ended = {
            *self._last_snapshots,
            *(slot for slot, ending in self.endings.values() if ending is not None),
        }
        return self._history.check_invariants(self._ledger, ended)

    def _latest(self) -> list[dict[str, Any]]:
        """The last counters of every life."""
        latest = list(self._snapshots)
        for slot, ending in self.endings.values() if self._is_over else ():
            latest[slot] = ending or latest[slot]
        return latest

    def _by_node(self, name: str) -> list[int]:
        """The sum of a counter over all lives of each node."""
        latest = self._latest()
        return [sum(latest[slot][name] for slot in slots) for slots in self._lives.slots]

    def samples(self) -> list[list[SampleCounts]]:
        """What became of every node's samples, by metric."""
        told = [[snapshot[of] for of in ("published", "filtered")] for snapshot in self._latest()]
        counts = [np.sum([told[slot] for slot in slots], axis=0) for slots in self._lives.slots]
        return [list(map(tuple, count.T.tolist())) for count in counts]

    def published(self) -> list[tuple[Any, Any]]:
        """What the lives that are recorded have published, as `Recorder.finish` takes it."""
        return publications_of(self._ledger, self._recorder.tracks)

    def measured_series(self) -> list[NDArray[np.float64]]:
        """What every node measured of its machine: float64 [samples, metrics] each, one row of NaN
        if there is nothing.
        """
        nothing = [[np.nan] * len(self._metrics)]
        return [np.array(rows or nothing) for rows in self._sampled]

    def lost(self) -> dict[str, int]:
        """Datagrams that the modelled links lost, by cause."""
        total: Counter[str] = Counter()
        for snapshot in self._latest():
            total.update(snapshot["lost"])
        return dict(total)

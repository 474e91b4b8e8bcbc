"""What must never happen: a class for each rule.

What nodes know grows, is true, and never returns from the dead. The living refute what is said of
them, and after calm everybody agrees with the truth. Bytes are counted as they are sent, datagrams
fit, and memory stays bounded.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator

import numpy as np
from numpy.typing import NDArray

from priomon_core.claims import MAX_CLAIMS
from priomon_core.config import DetectionSettings, GossipSettings
from priomon_core.liveness import MAX_DEPARTED, MAX_FLAP_PENALTY
from priomon_core.messages import State
from priomon_core.suspicion import MAX_CONFIRMATIONS
from priomon_core.swim import MAX_AWARENESS_SCORE
from priomon_sim.invariants.history import UNKNOWN, Checker, ClusterInfo, SentMessage, Snapshot
from priomon_sim.runner.events import max_suspicion_time


class VersionsGrow(Checker):
    """Versions never go back at an observer, except that it drops whom a younger generation
    replaced, or who departed and is forgotten.
    """

    def __init__(self, cluster: ClusterInfo) -> None:
        super().__init__(cluster)
        self._younger = np.array(cluster.generations.younger)
        self._before: Snapshot | None = None

    def check_snapshot(self, moment: Snapshot) -> Iterator[str]:
        before, self._before = self._before, moment
        if before is None:
            return
        fell = moment.versions < before.versions
        fell[~(moment.running & before.running)] = False
        if not fell.any():
            return
        replaced = (self._younger >= 0) & moment.started[self._younger]
        fell &= (moment.versions > 0) | ~(replaced | (before.states >= State.DEAD))
        for observer, origin in np.argwhere(fell).tolist():
            was, now = before.versions[observer, origin], moment.versions[observer, origin]
            yield (
                f"at {self.cluster.name(observer)} the version of {self.cluster.name(origin)} "
                f"went back from {was} to {now}"
            )


class HeldWasPublished(Checker):
    """What is held was once published: no version beyond the newest one, none of a life that has
    not begun, all of one's own.
    """

    def check_snapshot(self, moment: Snapshot) -> Iterator[str]:
        name, unborn = self.cluster.name, ~moment.started
        for slot in np.flatnonzero(unborn & (moment.newest > 0)).tolist():
            yield f"{name(slot)} has published before it lived"
        for slot in np.flatnonzero(unborn & (moment.versions > 0).any(axis=1)).tolist():
            yield f"{name(slot)} knows something before it lives"
        for observer, origin in np.argwhere(moment.versions > moment.newest).tolist():
            held, newest = moment.versions[observer, origin], moment.newest[origin]
            yield (
                f"{name(observer)} holds version {held} of {name(origin)}, "
                f"which has published {newest}"
            )
        for slot in np.flatnonzero(
            moment.running & (moment.versions.diagonal() < moment.newest)
        ).tolist():
            yield f"{name(slot)} lacks publications of its own"


class NoResurrection(Checker):
    """Who has known a generation of a node never knows an older one again."""

    def __init__(self, cluster: ClusterInfo) -> None:
        super().__init__(cluster)
        self._generations = np.array(
            [identity.generation for identity in cluster.generations.origins], np.int64
        )
        # That each life has known.
        self._youngest: NDArray[np.int64] = np.zeros(
            (len(self._generations), cluster.nodes), np.int64
        )

    def check_snapshot(self, moment: Snapshot) -> Iterator[str]:
        known = np.where(moment.versions > 0, self._generations, 0)
        for node, slots in enumerate(self.cluster.generations.slots):
            self._youngest[:, node] = np.maximum(
                self._youngest[:, node], known[:, slots].max(axis=1)
            )
        older = (moment.versions > 0) & (
            self._generations < self._youngest[:, self.cluster.generations.node]
        )
        older[~moment.running] = False
        for observer, origin in np.argwhere(older).tolist():
            known = self._youngest[observer, self.cluster.generations.node[origin]]
            yield (
                f"{self.cluster.name(observer)} holds {self.cluster.name(origin)}, "
                f"and has known generation {known} already"
            )


TAIL_FACTOR = 15  # times the mean of a random wait: longer ones happen three times in ten million
SKEW_FACTOR = 2  # a skewed node may take so much longer for all that it does


def refutation_time(
    nodes: int, gossip: GossipSettings, detection: DetectionSettings, loss: float
) -> int:
    """How long (ns) a live and reachable node may be held dead in a cluster of `nodes` that loses a
    share `loss` of all datagrams.

    Whoever holds it dead alone tries it once in as many `reconnect` times as there are nodes, and
    is told off if neither the ping nor the answer is lost.
    """
    attempt = nodes * max(detection.reconnect, gossip.period)
    return round(SKEW_FACTOR * TAIL_FACTOR * attempt / (1 - loss) ** 2)


def convergence_time(
    nodes: int, gossip: GossipSettings, detection: DetectionSettings, loss: float
) -> int:
    """How long (ns) after the end of all faults a cluster may take until everybody knows and holds
    everybody for what he is.

    Every node has its turn to be probed, by a prober of the worst health; suspicions last as long
    as they may; then everybody has to hear of it, and who was held dead refutes.
    """
    turns = 2 * nodes * gossip.period
    judged = (
        max(gossip.period, 2 * detection.probe_timeout) * (1 + MAX_AWARENESS_SCORE)
        + detection.failures * turns
        + 4 * detection.heartbeat
    )
    suspected = max_suspicion_time(detection, nodes, gossip.period) * (1 + MAX_FLAP_PENALTY)
    alone = refutation_time(nodes, gossip, detection, loss)
    return round(SKEW_FACTOR * (turns / (1 - loss) ** 2 + judged + suspected)) + alone


class DeathsRefuted(Checker):
    """A live and reachable node is not held dead for longer than its refutation takes; and nobody
    says goodbye in its name.
    """

    def __init__(self, cluster: ClusterInfo) -> None:
        super().__init__(cluster)
        self._limit = refutation_time(
            cluster.nodes, cluster.gossip, cluster.detection, cluster.loss
        )
        lives = len(cluster.generations.origins)
        self._wronged: NDArray[np.bool_] = np.zeros((lives, lives), np.bool_)
        # When a pair was first seen to be wronged.
        self._since: NDArray[np.int64] = np.zeros((lives, lives), np.int64)

    def check_snapshot(self, moment: Snapshot) -> Iterator[str]:
        node, name = self.cluster.generations.node, self.cluster.name
        both = moment.running[:, None] & moment.running
        for observer, origin in np.argwhere(both & (moment.states == State.LEFT)).tolist():
            yield f"{name(observer)} holds {name(origin)} for gone, which has not said goodbye"
        wronged = both & (moment.states == State.DEAD)
        self._since[wronged & ~self._wronged] = moment.now
        self._wronged = wronged
        if wronged.any():
            waited = moment.now - np.maximum(self._since, moment.healthy_since[np.ix_(node, node)])
            for observer, origin in np.argwhere(wronged & (waited > self._limit)).tolist():
                seconds = waited[observer, origin] / 1e9
                yield (
                    f"{name(observer)} has held {name(origin)} dead for {seconds:.1f} s in which "
                    "it lived and could be reached"
                )


class NobodyBuriedAlive(Checker):
    """Who comes back from a partition makes nobody hold others dead that nothing was wrong with.

    That may happen where datagrams are lost by chance, or after a fault that was over before all
    had made up their minds. So this looks at clusters that lose none, and not for a while after a
    short fault.
    """

    def __init__(self, cluster: ClusterInfo) -> None:
        super().__init__(cluster)
        self._is_sure = not cluster.loss and cluster.detection.detector == "swim"
        suspected = max_suspicion_time(cluster.detection, cluster.nodes, cluster.gossip.period)
        self._settled = 2 * (suspected + 2 * cluster.nodes * cluster.gossip.period)
        # The fault of each pair, -1 for none.
        self._began: NDArray[np.int64] = np.full((cluster.nodes, cluster.nodes), -1, np.int64)
        self._silent_until = 0
        self._dead: NDArray[np.bool_] | None = None  # who held whom dead at the moment before

    def check_snapshot(self, moment: Snapshot) -> Iterator[str]:
        if not self._is_sure:
            return
        before, self._dead = self._dead, moment.states == State.DEAD
        now, node, name = moment.now, self.cluster.generations.node, self.cluster.name
        disturbed = (
            moment.healthy_since == now if now else np.zeros_like(moment.healthy_since, np.bool_)
        )
        over = ~disturbed & (self._began >= 0)
        if (now - self._began[over] < self._settled).any():
            self._silent_until = now + self._settled
        self._began[~disturbed] = -1
        self._began[disturbed & (self._began < 0)] = now
        if moment.fault_free_since is None or now < self._silent_until:
            return
        undisturbed = moment.healthy_since[np.ix_(node, node)]
        wronged = self._dead & moment.running[:, None] & moment.running
        if before is not None:
            wronged &= ~before  # others see to it that verdicts of earlier faults are refuted
        wronged &= (undisturbed == 0) | (now - undisturbed > self._settled)
        for observer, origin in np.argwhere(wronged).tolist():
            yield f"{name(observer)} holds {name(origin)} dead, and nothing was wrong between them"


class SlowIsNotDead(Checker):
    """No running node is ever declared dead if slow lines are the network's only problem.

    Crashes may happen as well. Recovery is checked by `Converges`.
    """

    def check_snapshot(self, moment: Snapshot) -> Iterator[str]:
        if not self.cluster.is_only_slow:
            return
        name = self.cluster.name
        both_running = moment.running[:, None] & moment.running
        for observer, origin in np.argwhere(both_running & (moment.states == State.DEAD)).tolist():
            yield f"{name(observer)} declared {name(origin)} dead, although its line is only slow"


class Converges(Checker):
    """After calm, the living that a path of living neighbours joins know and hold each other alive,
    and the dead are not held alive.

    `converged_at` (ns) is when that was first so in the present calm, None before.
    """

    def __init__(self, cluster: ClusterInfo) -> None:
        super().__init__(cluster)
        self._limit = convergence_time(
            cluster.nodes, cluster.gossip, cluster.detection, cluster.loss
        )
        self._node = np.array(cluster.generations.node)
        self._adjacent: NDArray[np.bool_] = np.zeros((cluster.nodes, cluster.nodes), np.bool_)
        for node, peers in enumerate(cluster.peers):
            self._adjacent[node, list(peers)] = True
        self._calm_since: int | None = None
        self._published: NDArray[np.int64] = np.zeros(len(cluster.generations.origins), np.int64)
        self.converged_at: int | None = None

    @property
    def convergence_seconds(self) -> float | None:
        """Seconds from the beginning of the calm to convergence, None if it is not there yet."""
        return (
            None
            if self.converged_at is None or self._calm_since is None
            else (self.converged_at - self._calm_since) / 1e9
        )

    def check_snapshot(self, moment: Snapshot) -> Iterator[str]:
        if moment.fault_free_since is None or moment.fault_free_since != self._calm_since:
            self._calm_since, self._published, self.converged_at = (
                moment.fault_free_since,
                moment.newest,
                None,
            )
        if self._calm_since is None or self.converged_at is not None:
            return
        wrong = self._wrong(moment)
        if not wrong.any():
            self.converged_at = moment.now
        elif moment.now - self._calm_since > self._limit:
            yield (
                f"{(moment.now - self._calm_since) / 1e9:.1f} s after the last fault "
                f"{self._told(moment, wrong)}"
            )

    def _told(self, moment: Snapshot, wrong: NDArray[np.bool_]) -> str:
        """The first of the wrong pairs in words, and how many there are."""
        pairs, name = np.argwhere(wrong).tolist(), self.cluster.name
        observer, origin = pairs[0]
        held, version = moment.states[observer, origin], moment.versions[observer, origin]
        what = (
            "does not know"
            if held == UNKNOWN
            else f"holds {State(held).name.lower()}, at version {version},"
        )
        truth = (
            f"lives and had published {self._published[origin]} times by then"
            if moment.running[origin]
            else "is dead"
        )
        return (
            f"{name(observer)} {what} {name(origin)}, which {truth} ({len(pairs)} pairs of lives "
            "are wrong)"
        )

    def _wrong(self, moment: Snapshot) -> NDArray[np.bool_]:
        """Pairs in which the observer does not hold the origin for what it is, and could."""
        node, present = self._node, moment.running
        running = np.bincount(node[present], minlength=self.cluster.nodes) > 0
        part = _parts(self._adjacent, running)
        joined = part[node][:, None] == part[node]
        lacks = (moment.versions < self._published) | (moment.versions == 0)
        wrong: NDArray[np.bool_] = present & joined & (lacks | (moment.states != State.ALIVE))
        np.fill_diagonal(wrong, False)
        if self.cluster.has_detector:
            # Somebody in the observer's part must have been a neighbour of the dead node, or nobody
            # there could notice.
            together = (part[:, None] == part).astype(np.float32)
            near: NDArray[np.bool_] = (together @ self._adjacent > 0)[node][:, node]
            wrong |= (
                ~present
                & near
                & ((moment.states == State.ALIVE) | (moment.states == State.SUSPECT))
            )
        wrong[~present] = False
        return wrong


def _parts(adjacent: NDArray[np.bool_], running: NDArray[np.bool_]) -> NDArray[np.int64]:
    """A number per node, equal for those that a path of running nodes joins; those that do not run
    are parts of their own below -1.
    """
    part = np.where(running, np.arange(len(running)), -2 - np.arange(len(running)))
    joined = adjacent & running & running[:, None]
    while True:
        wider = np.maximum(part, np.where(joined, part, -len(running) - 2).max(axis=1))
        if (wider == part).all():
            return part
        part = wider


class BytesCounted(Checker):
    """What a node counts as sent is what its datagrams weigh, by their encoding.

    Nodes that speak over streams are left out.
    """

    def __init__(self, cluster: ClusterInfo) -> None:
        super().__init__(cluster)
        self._sent: Counter[int] = Counter()
        self._streaming: set[int] = set()

    def check_message(self, sending: SentMessage) -> Iterator[str]:
        if sending.encoded is None:
            self._streaming.add(sending.source)
        else:
            self._sent[sending.source] += sending.encoded + self.cluster.overhead
        return iter(())

    def check_snapshot(self, moment: Snapshot) -> Iterator[str]:
        for node, counted in enumerate(moment.bytes_sent):
            if node not in self._streaming and counted != self._sent[node]:
                name = self.cluster.name(self.cluster.generations.slots[node][0])
                yield f"{name} has sent {self._sent[node]:,} B and counted {counted:,} B"


class DatagramsFit(Checker):
    """A datagram is as long as it claims, and no longer than the limit."""

    def check_message(self, sending: SentMessage) -> Iterator[str]:
        limit = self.cluster.gossip.datagram_limit
        name = self.cluster.name(self.cluster.generations.slots[sending.source][0])
        if sending.encoded is None:
            return
        if sending.encoded != sending.size:
            yield f"{name} sent a datagram of {sending.encoded} B that claims {sending.size} B"
        if sending.encoded > limit:
            yield f"{name} sent a datagram of {sending.encoded} B, the limit is {limit} B"


class MemoryBounded(Checker):
    """What a node keeps for detection is bounded by the lives that it knows, and by the limits of
    `Membership` and `Claims`.
    """

    def check_snapshot(self, moment: Snapshot) -> Iterator[str]:
        known = np.count_nonzero(moment.versions, axis=1).tolist()
        begun = int(np.count_nonzero(moment.newest))
        for slot in np.flatnonzero(moment.running).tolist():
            kept = moment.table_sizes[slot]
            if kept is None:
                continue
            bounds = {
                "beliefs about strangers": (kept.unknown_members, 0),
                "claims": (
                    kept.claims,
                    min(MAX_CLAIMS, (1 + MAX_CONFIRMATIONS) * (known[slot] + 1)),
                ),
                "tombstones": (kept.tombstones, min(MAX_DEPARTED, known[slot])),
                "refusals": (kept.refusals, min(MAX_DEPARTED, begun)),
            }
            for what, (found, most) in bounds.items():
                if found > most:
                    yield (
                        f"{self.cluster.name(slot)} keeps {found} {what}, "
                        f"expected at most {most} for the {known[slot]} lives it knows"
                    )

"""Rumour mongering with "feedback, counter" against tables 1 and 3 of Demers et al. (1987).

Every node starts its own rumour, so a run gives one sample per node. Those samples share their
contacts, so the standard error is taken over runs. As in the paper, contacts see the state at the
start of their cycle, and anti-entropy is off. The paper does not say how many rumours its means
cover; these tests assume 100.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import replace
from math import hypot, sqrt
from typing import Any

import numpy as np
import pytest

from priomon_core.baselines.rumor import Rumor, reset_counters
from priomon_core.config import GossipSettings
from priomon_core.metrics import Priority
from priomon_core.state.messages import Feedback, Push, Summary
from priomon_core.state.replica import Replica
from priomon_core.state.table import Row, copy_versions, row_of
from priomon_core.strategy import Peer
from priomon_sim.engine.driver import Driver

NODES = 1000
RUNS = 3
PAPER_RUMOURS = 100
MAX_CYCLES = 60


class Pushing(Rumor):
    """Push rumour mongering on the state at the start of each cycle.

    `entries` counts sent updates.
    """

    state: Row
    entries = 0

    def round(self, peers: Sequence[Peer], now: int) -> None:
        """Push the hot updates and nothing else."""
        self._begin_cycle()
        self._push_periodic(Priority.LOW, peers, now)

    def _begin_cycle(self) -> None:
        self.state = Row(len(self.replica.versions))
        copy_versions(self.replica.versions, self.state)

    def _state(self) -> Row:
        return self.state

    def _push(self, lowest: Priority, peers: Sequence[Peer], now: int) -> None:
        before = len(self.outbox)
        super()._push(lowest, peers, now)
        self.entries += sum(
            message.entries.count
            for _, message in self.outbox[before:]
            if isinstance(message, Push)
        )


class Pulling(Pushing):
    """Pull rumour mongering: each node asks a peer for the updates that were hot when the cycle
    began.

    If several nodes ask in one cycle, an update's counter is reset if any of them needed it, and
    otherwise raised by one.
    """

    heard: list[Feedback]
    since: int
    asked: int

    def round(self, peers: Sequence[Peer], now: int) -> None:
        """Apply the feedback of the last cycle, and ask each peer."""
        for number, reply in self._merged():
            self._pending_pushes[number] = reply[0]
            super()._receive_feedback(reply[1])
        self._pending_pushes.clear()
        self.heard = []
        self._begin_cycle()
        self.since, self.asked = self._flow.number, 0
        self.hot = self._flow.pending(self._hot_log, Priority.LOW, now, keyed=True)
        self.before: Row | None = None
        self.deadline = now + self._interval
        self.outbox += [(peer, Summary(self.replica.key, None)) for peer in peers]

    def receive(self, message: Any, source: Peer, now: int) -> None:
        """Collect feedback, apply a push, or answer a pull."""
        if isinstance(message, Feedback):
            self.heard.append(message)
        elif isinstance(message, Push):
            self._receive_push(message, source, now)
        else:
            self._answer_pull(source)

    def _answer_pull(self, peer: Peer) -> None:
        flow = self._flow
        for push in flow.build_pushes(self.hot, -1, self.since):
            self.asked += 1
            if self.before is None:
                self.before = Row(push.entries.count)
                reset_counters(push.entries, self._counters, self.before)
            self._pending_pushes[push.number] = push, self.before
            self.entries += push.entries.count
            self.outbox.append((peer, push))

    def _merged(self) -> list[tuple[int, tuple[tuple[Push, Row], Feedback]]]:
        """Merge the cycle's feedback. An update is unneeded only if no node needed it."""
        if not self._pending_pushes:
            return []
        number, (push, before) = next(iter(self._pending_pushes.items()))
        unneeded = np.full(push.entries.count, len(self.heard) == self.asked, np.int32)
        for feedback in self.heard:
            unneeded &= list(feedback.marks)
        return [
            (
                number,
                (
                    (push, before),
                    Feedback(0, number, row_of(unneeded.tolist()), push.entries.count),
                ),
            )
        ]


def spread(cluster: Callable[..., Driver], rule: type[Pushing], hot: int, seed: int) -> list[float]:
    """Return the mean residue, traffic per node and cycle of the last delivery over a run's
    rumours.

    The standard deviations of the residue and of the last delivery follow.
    """

    def strategy(replica: Replica, settings: GossipSettings) -> Pushing:
        return rule(replica, replace(settings, hot=hot, flushes=1))

    driver = cluster(strategy, NODES, seed, together=True)
    # Version 1; the rumour is version 2, which all publish in the first cycle.
    driver.introduce_all()
    last = np.zeros(NODES)
    reached = driver.versions == 2
    for cycle in range(1, MAX_CYCLES):
        driver.clock.run_to(cycle * driver.settings.period + driver.settings.period // 2)
        now = driver.versions == 2
        last[(now != reached).any(axis=0)] = cycle
        if (now == reached).all() and cycle > 3:
            break
        reached = now
    entries = sum(node.strategy.entries for node in driver.nodes)  # type: ignore[attr-defined]
    residue = 1 - reached.mean(axis=0)
    return [residue.mean(), entries / NODES**2, last.mean(), residue.std(), last.std()]


@pytest.mark.reference("demers_1987.csv", sample=0)
def test_rumor_residue_traffic_and_delay_match_demers_et_al(
    row: dict[str, str], cluster: Callable[..., Driver]
) -> None:
    rule = Pulling if row["variant"].startswith("pull") else Pushing
    runs = np.array([spread(cluster, rule, int(row["k"]), seed) for seed in range(RUNS)])
    deviations = {"residue": runs[:, 3].mean(), "traffic": 0.0, "t_last": runs[:, 4].mean()}
    for name, found in zip(deviations, runs.T[:3], strict=True):
        published = row[name]
        rounding = 0.5 * 10.0 ** -len(published.partition(".")[2])
        error = hypot(np.std(found, ddof=1) / sqrt(RUNS), deviations[name] / sqrt(PAPER_RUMOURS))
        print(
            (
                f"\n{row['variant']:22} k={row['k']} {name:8}: {found.mean():.6f} +-{error:.6f}, "
                f"published {published}"
            ),
            end="",
        )
        assert found.mean() == pytest.approx(float(published), abs=3 * error + rounding)

"""Rumour mongering as in Demers et al. (1987), tables 1 and 3: what the rule "feedback, counter"
leaves, costs and takes.

Every node starts a rumour of its own, so a run gives as many samples as it has nodes; they share
their contacts, so the standard error is taken over runs. Contacts are judged on the state at the
start of their cycle, as in the paper; the strategy itself judges on what it finds. Repair by
comparison rests. The paper does not say over how many rumours its figures are means; they are taken
for a hundred.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import replace
from math import hypot, sqrt
from typing import Any

import numpy as np
import pytest

from priomon_core.config import GossipSettings
from priomon_core.messages import Feedback, Push, Summary
from priomon_core.metrics import Priority
from priomon_core.replica import Replica
from priomon_core.strategy import Peer
from priomon_core.table import Row, copy_versions, row_of
from priomon_sim.engine.driver import Driver
from priomon_sim.strategies.rumor import Rumor, reset_counters

NODES = 1000
RUNS = 3
THEIR_RUMOURS = 100
MOST_CYCLES = 60


class Pushing(Rumor):
    """Rumour mongering, with every contact judged on the state at the start of its cycle.

    `told_of` counts the updates in its pushes.
    """

    state: Row
    entries = 0

    def round(self, peers: Sequence[Peer], now: int) -> None:
        """Push what is hot, and nothing else."""
        self._begin_cycle()
        self._spread(Priority.LOW, peers, now)

    def _begin_cycle(self) -> None:
        self.state = Row(len(self.replica.versions))
        copy_versions(self.replica.versions, self.state)

    def _state(self) -> Row:
        return self.state

    def _push(self, worst: Priority, peers: Sequence[Peer], now: int) -> None:
        before = len(self.outbox)
        super()._push(worst, peers, now)
        self.entries += sum(
            message.entries.count
            for _, message in self.outbox[before:]
            if isinstance(message, Push)
        )


class Pulling(Pushing):
    """The same rule for pull: each node asks another for what is hot there at the start of the
    cycle.

    Where several ask in one cycle, the counter of an update is reset if any of them needed it, else
    raised by one.
    """

    heard: list[Feedback]
    since: int
    asked: int

    def round(self, peers: Sequence[Peer], now: int) -> None:
        """Take the feedback of the cycle that is over, and ask each peer."""
        for number, reply in self._merged():
            self._awaiting[number] = reply[0]
            super()._judge(reply[1])
        self._awaiting.clear()
        self.heard = []
        self._begin_cycle()
        self.since, self.asked = self._flow.number, 0
        self.hot = self._flow.pending(self._flow.children, Priority.LOW, now, keyed=True)
        self.before: Row | None = None
        self.deadline = now + self._interval
        self.outbox += [(peer, Summary(self.replica.key, None)) for peer in peers]

    def receive(self, message: Any, source: Peer, now: int) -> None:
        """Tell who asks what was hot at the start of the cycle."""
        if isinstance(message, Feedback):
            self.heard.append(message)
        elif isinstance(message, Push):
            self._take(message, source, now)
        else:
            self._tell(source)

    def _tell(self, peer: Peer) -> None:
        flow = self._flow
        for push in flow.build_pushes(self.hot, -1, self.since):
            self.asked += 1
            if self.before is None:
                self.before = Row(push.entries.count)
                reset_counters(push.entries, self._counters, self.before)
            self._awaiting[push.number] = push, self.before
            self.entries += push.entries.count
            self.outbox.append((peer, push))

    def _merged(self) -> list[tuple[int, tuple[tuple[Push, Row], Feedback]]]:
        """One feedback for all who asked: in vain is what no one of them needed."""
        if not self._awaiting:
            return []
        number, (push, before) = next(iter(self._awaiting.items()))
        in_vain = np.full(push.entries.count, len(self.heard) == self.asked, np.int32)
        for feedback in self.heard:
            in_vain &= list(feedback.marks)
        return [
            (
                number,
                ((push, before), Feedback(0, number, row_of(in_vain.tolist()), push.entries.count)),
            )
        ]


def spread(cluster: Callable[..., Driver], rule: type[Pushing], hot: int, seed: int) -> list[float]:
    """Residue, traffic (updates sent per node) and cycle of the last delivery: means over the
    rumours of a run.

    Then the standard deviations of residue and last delivery over its rumours.
    """

    def strategy(replica: Replica, settings: GossipSettings) -> Pushing:
        return rule(replica, replace(settings, hot=hot, flushes=1))

    driver = cluster(strategy, NODES, seed, together=True)
    # Version 1; the rumour is version 2, which all publish in the first cycle.
    driver.introduce_all()
    last = np.zeros(NODES)
    held = driver.versions == 2
    for cycle in range(1, MOST_CYCLES):
        driver.clock.run_to(cycle * driver.settings.period + driver.settings.period // 2)
        now = driver.versions == 2
        last[(now != held).any(axis=0)] = cycle
        if (now == held).all() and cycle > 3:
            break
        held = now
    entries = sum(node.strategy.entries for node in driver.nodes)  # type: ignore[attr-defined]
    residue = 1 - held.mean(axis=0)
    return [residue.mean(), entries / NODES**2, last.mean(), residue.std(), last.std()]


@pytest.mark.reference("demers_1987.csv", sample=0)
def test_the_rule_does_what_the_paper_says(
    row: dict[str, str], cluster: Callable[..., Driver]
) -> None:
    rule = Pulling if row["variant"].startswith("pull") else Pushing
    runs = np.array([spread(cluster, rule, int(row["k"]), seed) for seed in range(RUNS)])
    deviations = {"residue": runs[:, 3].mean(), "traffic": 0.0, "t_last": runs[:, 4].mean()}
    for name, found in zip(deviations, runs.T[:3], strict=True):
        published = row[name]
        rounding = 0.5 * 10.0 ** -len(published.partition(".")[2])
        error = hypot(np.std(found, ddof=1) / sqrt(RUNS), deviations[name] / sqrt(THEIR_RUMOURS))
        print(
            (
                f"\n{row['variant']:22} k={row['k']} {name:8}: {found.mean():.6f} +-{error:.6f}, "
                f"published {published}"
            ),
            end="",
        )
        assert found.mean() == pytest.approx(float(published), abs=3 * error + rounding)

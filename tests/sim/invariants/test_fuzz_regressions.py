"""Minimal regression tests for the bugs that the fuzzer has found."""

from __future__ import annotations

from collections.abc import Callable
from typing import ClassVar

import numpy as np
import pytest

from priomon_core.config import SECOND
from priomon_core.events import Died
from priomon_core.metrics import BUILT_IN, Priority
from priomon_core.state.messages import Ask, Call, Delta, Digest, Message
from priomon_core.state.replica import Replica
from priomon_core.state.table import Row, row_of
from priomon_core.strategy import Peer
from priomon_core.tree import Tree
from priomon_core.tree.links import Flow
from priomon_sim.engine.generations import Generations, node_identities
from priomon_sim.engine.publications import PublicationLog
from priomon_sim.faults.actions import PauseNode, ResumeNode, TimedAction
from priomon_sim.network.links import LinkModel
from priomon_sim.planning.timeline import Timeline
from priomon_sim.runner.building.replicas import build_simulation
from priomon_sim.scenario.document import Scenario
from priomon_sim.scenario.faults import Fault, Pause
from tests.support.delays import constant


def test_restarted_node_rejects_its_old_generation_before_it_publishes(
    scenario: Callable[..., Scenario],
) -> None:
    driver = build_simulation(
        scenario("faults=[{kind: crash, at: 3 s, nodes: node0, back_after: 1 s}]")
    ).driver
    index = driver.generations.names.index("node0")
    old, new = driver.generations.slots[index]
    driver.clock.run_to(4 * SECOND - 1)
    driver.start(index, 2)
    replica = driver.nodes[index].replica
    assert (replica.own, driver.versions[new, new]) == (new, 0)
    everything = row_of(driver.publications.newest.tolist())
    count, others = len(everything), np.count_nonzero(driver.publications.newest) - 1
    delta = Delta(
        driver.publications.keys[old],
        replica.key,
        0,
        count,
        everything,
        Row(count),
        others,
        0,
        0,
        900,
    )
    replica.learn(delta, driver.now)
    assert driver.versions[new, old] == 0
    assert np.count_nonzero(driver.versions[new]) == others == 7


def test_ping_from_an_unknown_node_starts_an_exchange(scenario: Callable[..., Scenario]) -> None:
    """Both nodes may have restarted during a partition, and have no other peer."""
    fault = "faults=[{kind: crash, at: 3 s, nodes: node0, back_after: 1 s}]"
    driver = build_simulation(
        scenario("nodes=2", "gossip.strategy=scuttlebutt", "detection.detector=swim", fault)
    ).driver
    driver.clock.run_to(4 * SECOND)
    index = driver.generations.names.index("node0")
    caller, node = driver.nodes[1 - index].replica, driver.nodes[index]
    node.receive(Call(caller.key, Ask.PING), 1 - index, driver.now)
    assert [(peer, type(message)) for peer, message in node.outbox] == [
        (1 - index, Call),
        (1 - index, Digest),
    ]
    node.outbox.clear()
    driver.clock.run_to(6 * SECOND)
    assert node.replica.known(caller.key) is not None
    node.receive(Call(caller.key, Ask.PING), 1 - index, driver.now)
    assert [type(message) for _, message in node.outbox] == [Call]


def test_forgetting_a_generation_does_not_admit_an_older_one() -> None:
    """A new node may learn that generation 2 has departed, and then receive generation 1."""
    generations = Generations.of([3, 1])
    publications = PublicationLog(generations.origins, BUILT_IN, generations.younger)
    first, second, third = generations.slots[0]
    assert (publications.older[first], publications.older[second], publications.older[third]) == (
        -1,
        first,
        second,
    )
    replica = Replica(publications, Row(4), generations.slots[1][0])

    def accepts(slot: int) -> bool:
        row = Row(4)
        row[slot] = 2
        replica.learn(Delta(0, replica.key, 0, 4, row, Row(4), 1, 0, 0, 50), 0)
        return bool(replica.versions[slot])

    replica.forget(publications.keys[second])
    assert not accepts(first) and not accepts(second)
    replica.admit(publications.keys[second])
    assert not accepts(first) and accepts(second) and accepts(third)


@pytest.mark.parametrize("strategy", ["scuttlebutt", "rumor", "tree", "demon"])
def test_new_nodes_never_learn_of_long_dead_ones(
    scenario: Callable[..., Scenario], strategy: str
) -> None:
    """A datagram full of introductions has no room to say which of them are dead."""
    faults = (
        "faults=[{kind: crash, at: 2 s, nodes: 'node0*'}, {kind: crash, at: 40 s, nodes: "
        "'node1[0-4]', back_after: 1 s}]"
    )
    gossip = f"gossip={{strategy: {strategy}, datagram_limit: 300 B}}"
    driver = build_simulation(
        scenario(
            "nodes=25", "duration=50 s", "start=known", "detection.detector=swim", gossip, faults
        )
    ).driver
    dead = [
        driver.generations.slots[node][0]
        for node, name in enumerate(driver.generations.names)
        if name < "node10"
    ]
    restarted = [slots[1] for slots in driver.generations.slots if len(slots) > 1]
    assert (len(dead), len(restarted)) == (10, 5)
    for second in range(39, 51):
        driver.clock.run_to(second * SECOND)
        assert not driver.versions[np.ix_(restarted, dead)].any()
    assert driver.versions[np.ix_(driver.slots, dead)].any()
    assert all(driver.versions[np.ix_(restarted, restarted)].all(axis=1))


def test_node_that_left_is_pinged_in_case_it_restarts(scenario: Callable[..., Scenario]) -> None:
    fault = "faults=[{kind: leave, at: 3 s, nodes: node0}]"
    driver = build_simulation(
        scenario("nodes=3", "duration=60 s", "detection={detector: swim, reconnect: 2 s}", fault)
    ).driver
    index = driver.generations.names.index("node0")
    driver.clock.run_to(10 * SECOND)
    tried = driver.traffic.bytes_received[index]
    driver.clock.run_to(60 * SECOND)
    # A ping of some 40 B each 2 s.
    assert 10 * 36 < driver.traffic.bytes_received[index] - tried < 50 * 60


@pytest.mark.verify
@pytest.mark.parametrize("seed", range(1, 13))
def test_isolated_node_does_not_declare_restarted_nodes_dead(
    scenario: Callable[..., Scenario], seed: int
) -> None:
    leave = "{kind: leave, at: 10 s, nodes: 'node[1-3]', back_after: 25 s}"
    cut = "{kind: partition, at: 20 s, nodes: node0, lasts: 40 s, direction: out}"
    detection = (
        "detection={detector: swim, probe_timeout: 100 ms, suspicion: 5, longest_suspicion: 1, "
        "reconnect: 2 s}"
    )
    gossip = "gossip={strategy: scuttlebutt, period: 200 ms}"
    driver = build_simulation(
        scenario(
            f"seed={seed}",
            "nodes=6",
            "duration=62 s",
            gossip,
            detection,
            f"faults=[{leave}, {cut}]",
        )
    ).driver
    driver.clock.run_to(59 * SECOND)
    driver.take_membership_events()
    driver.clock.run_to(62 * SECOND)
    assert {
        event.name for _, _, event in driver.take_membership_events() if isinstance(event, Died)
    } <= {"node0"}


def test_publication_log_accepts_heartbeats_without_changes() -> None:
    publications = PublicationLog(node_identities(2), BUILT_IN)
    publications.publish(0, 1, [(0, 7), (3, 9)], SECOND)
    publications.publish(0, 2, [], 2 * SECOND)
    assert publications.changes(0, 0, 2) == ((0, 7), (3, 9))
    assert publications.changes(0, 1, 2) == ()
    assert publications.age(0, 2, 5 * SECOND) == 3 * SECOND


@pytest.mark.parametrize(
    ("spans", "expected"),
    [
        # The shorter one ends first.
        ([(10, 20), (12, 8)], [(10, PauseNode(0)), (30, ResumeNode(0))]),
        ([(10, 10), (15, 5)], [(10, PauseNode(0)), (20, ResumeNode(0))]),  # both end together
        # One begins as the other ends.
        ([(10, 10), (20, 5)], [(10, PauseNode(0)), (25, ResumeNode(0))]),
        (
            [(10, 5), (20, 5)],
            [(10, PauseNode(0)), (15, ResumeNode(0)), (20, PauseNode(0)), (25, ResumeNode(0))],
        ),
        ([(0, 5), (0, 7)], [(0, PauseNode(0)), (7, ResumeNode(0))]),
    ],
)
def test_overlapping_pauses_are_merged(
    spans: list[tuple[int, int]], expected: list[TimedAction]
) -> None:
    faults: list[Fault] = [
        Pause(kind="pause", at=f"{at} s", lasts=f"{lasts} s", nodes="node0") for at, lasts in spans
    ]  # type: ignore[arg-type]
    timeline = Timeline(
        faults, ["node0", "node1"], 1, 60 * SECOND, lambda conditions: LinkModel(constant(1))
    )
    assert [(when // SECOND, action) for when, action in timeline.actions] == expected


class RecordingTree(Tree):
    """A tree that records the length of its outbox whenever a message arrives."""

    unsent: ClassVar[list[int]] = []

    def receive(self, message: Message, source: Peer, now: int) -> None:
        self.unsent.append(len(self.outbox))
        super().receive(message, source, now)


def test_resumed_node_sends_each_reply_before_it_handles_the_next_buffered_message(
    scenario: Callable[..., Scenario],
) -> None:
    """Otherwise the ranks in an answer could refer to other origins when it is encoded."""
    driver = build_simulation(
        scenario(f"gossip.strategy={__name__}:RecordingTree", "detection.detector=swim")
    ).driver
    driver.clock.run_to(3 * SECOND)
    driver.pause(0)
    driver.clock.run_to(6 * SECOND)
    sent = driver.traffic.datagrams_sent[0]
    RecordingTree.unsent.clear()
    driver.resume(0)
    assert len(RecordingTree.unsent) > 5 and driver.traffic.datagrams_sent[0] > sent
    assert not any(RecordingTree.unsent)


def test_demon_strategy_indexes_records_by_slot_not_by_node_number(
    scenario: Callable[..., Scenario],
) -> None:
    """After a restart, slots and node numbers differ."""
    fault = "faults=[{kind: crash, at: 2 s, nodes: 4, back_after: 1 s}]"
    simulation = build_simulation(scenario("gossip.strategy=demon", "duration=8 s", fault))
    driver = simulation.driver
    driver.clock.run_to(8 * SECOND)
    assert len(driver.generations.origins) == 12
    assert (driver.versions <= np.array(driver.publications.newest)).all()
    assert (driver.versions[np.ix_(driver.slots, driver.slots)] > 0).all()


def test_replaced_generation_is_not_retransmitted(
    scenario: Callable[..., Scenario],
) -> None:
    """Its version is reset to 0, for which there are no values."""
    fault = "faults=[{kind: crash, at: 6 s, nodes: node0, back_after: 1 s}]"
    driver = build_simulation(scenario("gossip.strategy=tree", "duration=12 s", fault)).driver
    old_slot, _ = driver.generations.slots[driver.generations.names.index("node0")]
    driver.clock.run_to(6 * SECOND)
    flow = Flow(driver.nodes[-1].replica, driver.settings)
    children, count = flow.start_child_log(), len(driver.nodes)
    for slot in driver.slots:
        children.log_published(slot, 0)
    flow.mark_sent(flow.pending(children, Priority.LOW, driver.now, keyed=False), children)
    assert children.unacked.count == count
    driver.clock.run_to(12 * SECOND)
    listed = [
        slot
        for part in flow.retransmission(children, 0, 0, flow.number, keyed=False)
        for slot, *_ in part
    ]
    assert driver.versions[driver.slots[-1], old_slot] == 0
    assert old_slot not in listed and len(listed) == count - 1

"""What the fuzz has found, each as small as it gets."""

from __future__ import annotations

from collections.abc import Callable
from typing import ClassVar

import numpy as np
import pytest

from priomon_core.config import SECOND
from priomon_core.events import Died
from priomon_core.links import Flow
from priomon_core.messages import Ask, Call, Delta, Digest, Message
from priomon_core.metrics import BUILT_IN, Priority
from priomon_core.replica import Replica
from priomon_core.strategy import Peer
from priomon_core.table import Row, row_of
from priomon_core.tree import Tree
from priomon_sim.engine.generations import Generations, node_identities
from priomon_sim.engine.publications import PublicationLog
from priomon_sim.faults.actions import PauseNode, ResumeNode, TimedAction
from priomon_sim.network.links import LinkModel
from priomon_sim.runner.build import build_simulation
from priomon_sim.scenario.document import Scenario
from priomon_sim.scenario.faults import Fault, Pause
from priomon_sim.scenario.timeline import Timeline
from tests.delays import constant


def test_who_hears_of_its_former_life_before_it_speaks_refuses_it(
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
    told = Delta(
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
    replica.learn(told, driver.now)
    assert driver.versions[new, old] == 0
    assert np.count_nonzero(driver.versions[new]) == others == 7


def test_a_call_from_a_stranger_begins_an_exchange(scenario: Callable[..., Scenario]) -> None:
    """Both may have restarted while they were apart, and each be nobody's peer but the other's."""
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


def test_who_forgets_a_generation_does_not_take_an_older_one_for_new() -> None:
    """A newcomer is told of the second one together with its departure, and then of the first by
    somebody who has not heard.
    """
    lives = Generations.of([3, 1])
    ledger = PublicationLog(lives.origins, BUILT_IN, lives.younger)
    first, second, third = lives.slots[0]
    assert (ledger.older[first], ledger.older[second], ledger.older[third]) == (-1, first, second)
    replica = Replica(ledger, Row(4), lives.slots[1][0])

    def hear_of(slot: int) -> bool:
        row = Row(4)
        row[slot] = 2
        replica.learn(Delta(0, replica.key, 0, 4, row, Row(4), 1, 0, 0, 50), 0)
        return bool(replica.versions[slot])

    replica.forget(ledger.keys[second])
    assert not hear_of(first) and not hear_of(second)
    replica.admit(ledger.keys[second])
    assert not hear_of(first) and hear_of(second) and hear_of(third)


@pytest.mark.parametrize("strategy", ["scuttlebutt", "rumor", "tree", "demon"])
def test_newcomers_never_hear_of_those_who_are_long_dead(
    scenario: Callable[..., Scenario], strategy: str
) -> None:
    """Full datagrams of introductions once left no room to say who of the introduced was dead."""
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
    reborn = [slots[1] for slots in driver.generations.slots if len(slots) > 1]
    assert (len(dead), len(reborn)) == (10, 5)
    for second in range(39, 51):
        driver.clock.run_to(second * SECOND)
        assert not driver.versions[np.ix_(reborn, dead)].any()
    assert driver.versions[np.ix_(driver.slots, dead)].any()
    assert all(driver.versions[np.ix_(reborn, reborn)].all(axis=1))


def test_who_left_is_tried_for_its_next_life(scenario: Callable[..., Scenario]) -> None:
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


@pytest.mark.parametrize("seed", range(1, 13))
def test_who_was_cut_off_buries_nobody_among_those_who_started_meanwhile(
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


def test_a_ledger_takes_heartbeats_that_change_nothing() -> None:
    ledger = PublicationLog(node_identities(2), BUILT_IN)
    ledger.publish(0, 1, [(0, 7), (3, 9)], SECOND)
    ledger.publish(0, 2, [], 2 * SECOND)
    assert ledger.changes(0, 0, 2) == ((0, 7), (3, 9))
    assert ledger.changes(0, 1, 2) == ()
    assert ledger.age(0, 2, 5 * SECOND) == 3 * SECOND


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
def test_pauses_that_meet_are_one(
    spans: list[tuple[int, int]], expected: list[TimedAction]
) -> None:
    faults: list[Fault] = [
        Pause(kind="pause", at=f"{at} s", lasts=f"{lasts} s", nodes="node0") for at, lasts in spans
    ]  # type: ignore[arg-type]
    timeline = Timeline(
        faults, ["node0", "node1"], 1, 60 * SECOND, lambda conditions: LinkModel(constant(1))
    )
    assert [(when // SECOND, action) for when, action in timeline.actions] == expected


class Attentive(Tree):
    """Notes how many messages wait to be sent whenever it hears something."""

    unsent: ClassVar[list[int]] = []

    def receive(self, message: Message, source: Peer, now: int) -> None:
        self.unsent.append(len(self.outbox))
        super().receive(message, source, now)


def test_who_stood_still_sends_each_answer_before_it_hears_more(
    scenario: Callable[..., Scenario],
) -> None:
    """What an answer names by order would else mean others by the time it is encoded."""
    driver = build_simulation(
        scenario(f"gossip.strategy={__name__}:Attentive", "detection.detector=swim")
    ).driver
    driver.clock.run_to(3 * SECOND)
    driver.pause(0)
    driver.clock.run_to(6 * SECOND)
    sent = driver.traffic.datagrams_sent[0]
    Attentive.unsent.clear()
    driver.resume(0)
    assert len(Attentive.unsent) > 5 and driver.traffic.datagrams_sent[0] > sent
    assert not any(Attentive.unsent)


def test_demon_takes_the_record_of_a_life_not_of_the_place_with_that_number(
    scenario: Callable[..., Scenario],
) -> None:
    """With several lives per node the slots of origins are not the numbers of nodes."""
    fault = "faults=[{kind: crash, at: 2 s, nodes: 4, back_after: 1 s}]"
    world = build_simulation(scenario("gossip.strategy=demon", "duration=8 s", fault))
    driver = world.driver
    driver.clock.run_to(8 * SECOND)
    assert len(driver.generations.origins) == 12
    assert (driver.versions <= np.array(driver.publications.newest)).all()
    assert (driver.versions[np.ix_(driver.slots, driver.slots)] > 0).all()


def test_what_was_told_of_a_former_life_is_not_told_again(
    scenario: Callable[..., Scenario],
) -> None:
    """Its version is 0 from then on, and there are no values of that."""
    fault = "faults=[{kind: crash, at: 6 s, nodes: node0, back_after: 1 s}]"
    driver = build_simulation(scenario("gossip.strategy=tree", "duration=12 s", fault)).driver
    former, _ = driver.generations.slots[driver.generations.names.index("node0")]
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
    assert driver.versions[driver.slots[-1], former] == 0
    assert former not in listed and len(listed) == count - 1

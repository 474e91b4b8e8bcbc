"""Participants of experiments in virtual time, joined by wires without sockets: what they do is
what the simulator does.
"""

from __future__ import annotations

import asyncio
import math
import signal
from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from itertools import pairwise
from types import SimpleNamespace
from typing import Any

import numpy as np
import pytest
from pydantic import TypeAdapter

from priomon_core.config import SECOND, UDP_IPV4_HEADERS, DetectionSettings, GossipSettings
from priomon_core.identity import Address
from priomon_core.liveness import Died, Left
from priomon_core.messages import State
from priomon_core.metrics import CPU, MEMORY, STORAGE, Metric, Priority
from priomon_core.strategy import create_strategy
from priomon_lab.experiment.assignment import Assignment
from priomon_lab.experiment.participant import Participant, block_process
from priomon_node.agent import Agent
from priomon_sim.engine.clock import Clock
from priomon_sim.engine.driver import Driver
from priomon_sim.engine.generations import Generations, node_identities
from priomon_sim.faults.actions import (
    Action,
    PauseNode,
    ResumeNode,
    SkewClock,
    StopNode,
    TimedAction,
)
from priomon_sim.network.links import LinkModel, Links, Loss
from priomon_sim.runner.build import schedule_faults
from priomon_sim.scenario.faults import Faults
from priomon_sim.scenario.timeline import Timeline
from tests.delays import constant, uniform

METRICS = (CPU, MEMORY)
PERIOD = SECOND // 10
DURATION = 3 * SECOND
# Unix time of the run's start; the machine's monotonic clock has a zero of its own.
START = 5 * SECOND
MONOTONIC = 77 * SECOND
NODES = 5
# Nearly equal, so that no two datagrams arrive in one nanosecond.
PERFECT = LinkModel(uniform(1_000_000, 1_100_000))
POOR = LinkModel(uniform(5_000_000, 50_000_000), Loss(0.2), duplicate=0.1)
NARROW = LinkModel(
    uniform(5_000_000, 50_000_000), Loss(0.05, 0.2, SECOND, SECOND), bandwidth=40_000, queue=200
)


def assignments(
    nodes: int = NODES,
    model: LinkModel = PERFECT,
    metrics: tuple[Metric, ...] = METRICS,
    seed: int = 1,
    **changes: Any,
) -> list[Assignment]:
    """The assignments of all nodes, everybody gossiping with everybody."""
    own = node_identities(nodes)
    random = np.random.default_rng(seed)
    made = [
        Assignment(
            run="test",
            start=START,
            duration=DURATION,
            patience=SECOND,
            seed=seed,
            name=identity.name,
            node=index,
            nodes=tuple(other.address for other in own),
            peers=tuple(peer for peer in range(nodes) if peer != index),
            metrics=metrics,
            gossip=GossipSettings(period=PERIOD),
            detection=DetectionSettings(detector="none"),
            sealed=False,
            sample_every=PERIOD,
            samples=tuple(map(tuple, random.uniform(0, 100, (7, len(metrics))).tolist())),
            follow_every=SECOND // 10,
            probe_every=SECOND,
            link=model,
            links={},
            lines={},
            hops=None,
            actions=(),
        )
        for index, identity in enumerate(own)
    ]
    return [replace(each, **changes) for each in made]


class Wire(asyncio.DatagramTransport):
    """Carries what one node sends to the others, at once, and keeps count."""

    def __init__(
        self, loop: asyncio.AbstractEventLoop, source: Address, wires: dict[Address, Wire]
    ) -> None:
        super().__init__()
        self.sent: list[bytes] = []
        self.protocol = asyncio.DatagramProtocol()
        self._loop, self._source, self._wires = loop, source, wires

    def sendto(self, data: Any, addr: Any = None) -> None:
        self.sent.append(bytes(data))
        self._loop.call_soon(self._wires[addr].deliver, data, self._source)

    def deliver(self, data: bytes, source: Address) -> None:
        self.protocol.datagram_received(data, source)

    def set_protocol(self, protocol: Any) -> None:
        self.protocol = protocol


def never(seconds: float) -> None:
    raise AssertionError("nobody stands still here")


class Cluster:
    """The participants of a run, in one loop that starts 1 s before the run does."""

    def __init__(
        self,
        loop: Any,
        assigned: Sequence[Assignment],
        measure: Callable[[int], Sequence[float]] = lambda now: (),
        sleep: Callable[[float], None] = never,
    ) -> None:
        self.loop = loop
        self._sleep = sleep
        self.reports: list[str] = []
        self.unix_error = 0
        self.participants: list[Participant] = []
        self._assignments = assigned
        self._measure = measure
        by_address: dict[Address, Wire] = {}
        by_address |= {one.address: Wire(loop, one.address, by_address) for one in assigned}
        self.wires = [*by_address.values()]

    def _participant(self, assignment: Assignment, wire: Wire) -> Participant:
        log = SimpleNamespace(report=lambda kind, **fields: self.reports.append(kind))
        program: Any = SimpleNamespace(agent=wire.protocol, transport=wire, seal=None, log=log)
        return Participant(
            assignment,
            program,
            self._measure,
            lambda: MONOTONIC + self.loop.nanoseconds(),
            lambda: START - SECOND + self.loop.nanoseconds() + self.unix_error,
            self._sleep,
        )

    @property
    def agents(self) -> list[Agent]:
        """The present or last life of every node."""
        return [
            participant.current.agent
            for participant in self.participants
            if participant.current is not None
        ]

    def run(
        self,
        seconds: float = 1 + DURATION / SECOND + 0.01,
        meanwhile: Callable[[], None] = lambda: None,
    ) -> Cluster:
        """Let time pass; `meanwhile` is called in the middle of the run, 1.55 s after its start."""

        async def story() -> None:
            self.loop.call_later(2.55, meanwhile)
            self.participants = [
                self._participant(one, wire)
                for one, wire in zip(self._assignments, self.wires, strict=True)
            ]
            await asyncio.sleep(seconds)

        self.loop.run_until_complete(story())
        return self


def simulated(assigned: Sequence[Assignment]) -> Driver:
    """The same run in the simulator, at its end."""
    (first, *_), count = assigned, len(assigned)
    series = [np.array(one.samples) for one in assigned]
    peers = [[peer for peer in range(count) if peer != node] for node in range(count)]
    links = Links(count, first.seed, first.link)
    twin = Driver(
        Clock(),
        first.metrics,
        first.gossip,
        create_strategy,
        peers,
        links,
        series,
        first.sample_every,
        1,
    )
    twin.clock.run_to(first.duration)
    return twin


def entries(participant: Participant, kind: str) -> list[list[Any]]:
    return [entry[1:] for entry in participant.trace if entry[0] == kind]


def looks(participant: Participant) -> list[int]:
    """The numbers of the intervals after which it looked."""
    return [now // participant.assignment.follow_every for now, _ in entries(participant, "look")]


def probes(participant: Participant) -> list[int]:
    """The same of the looks at which it also recorded what it had done."""
    return [
        now // participant.assignment.probe_every
        for now, said in entries(participant, "look")
        if "truth" in said
    ]


@pytest.mark.parametrize("model", [PERFECT, POOR], ids=["perfect", "poor"])
@pytest.mark.parametrize(
    "sample_every", [PERIOD, PERIOD // 3], ids=["sampling each round", "sampling more often"]
)
@pytest.mark.parametrize("metrics", [(CPU,), METRICS], ids=["one metric", "two metrics"])
# In rumor, feedback that comes while slots move is dropped by agents.
@pytest.mark.parametrize("strategy", ["scuttlebutt", "tree"])
def test_agents_do_what_the_simulator_does(
    virtual_loop: Any,
    model: LinkModel,
    sample_every: int,
    metrics: tuple[Metric, ...],
    strategy: str,
) -> None:
    assigned = assignments(
        model=model,
        metrics=metrics,
        sample_every=sample_every,
        gossip=GossipSettings(strategy=strategy, period=PERIOD),
    )
    twin, played = simulated(assigned), Cluster(virtual_loop, assigned).run().participants
    endings = [entries(participant, "ending")[0][1] for participant in played]
    assert [ending["datagrams_sent"] for ending in endings] == twin.traffic.datagrams_sent
    # An agent knows of a relayed metric when it came, not when it changed, and so repeats one now
    # and then.
    for ending, sent, received in zip(
        endings, twin.traffic.bytes_sent, twin.traffic.bytes_received, strict=True
    ):
        assert sent <= ending["bytes_sent"] <= sent * (1.005 if len(metrics) > 1 else 1)
        assert received <= ending["bytes_received"] <= received * (1.005 if len(metrics) > 1 else 1)
    delivered = sum(ending["delivered"] for ending in endings)
    if strategy == "scuttlebutt":
        assert delivered == twin.updates_delivered() > 0
    else:
        # Whoever introduces all it knows to a new neighbour also tells it of itself, which agents
        # do not count.
        assert 0.99 * twin.updates_delivered() <= delivered <= twin.updates_delivered()
    assert {
        cause: sum(ending["lost"][cause] for ending in endings) for cause in twin.links.lost
    } == twin.links.lost
    assert (twin.links.lost["loss"] > 0) == (model is POOR)
    assert [ending["truth"] for ending in endings] == twin.true_values().tolist()
    for node, (participant, ending, publisher) in enumerate(
        zip(played, endings, [node.publisher for node in twin.nodes], strict=True)
    ):
        assert dict(zip(ending["held"][::2], ending["held"][1::2], strict=True)) == dict(
            zip(twin.publications.keys, twin.versions[node].tolist(), strict=True)
        )
        assert (ending["published"], ending["filtered"]) == (
            publisher.published,
            publisher.filtered,
        )
        told = entries(participant, "published")
        assert [version for version, *_ in told] == list(
            range(1, twin.publications.newest[node] + 1)
        )
        times = twin.publications.times[node, 1 : len(told) + 1]
        # Ns: the loop counts in seconds.
        assert np.abs(np.array([now for _, now, _ in told]) - times).max() <= 2
        assert [tuple(map(tuple, changes)) for *_, changes in told] == [
            twin.publications.changes(node, version - 1, version) for version, *_ in told
        ]


def test_datagrams_wait_for_the_lines_of_agents_as_they_do_in_the_simulator(
    virtual_loop: Any,
) -> None:
    assigned = assignments(
        model=NARROW, metrics=(CPU,), gossip=GossipSettings(strategy="scuttlebutt", period=PERIOD)
    )
    twin, played = simulated(assigned), Cluster(virtual_loop, assigned).run().participants
    endings = [entries(participant, "ending")[0][1] for participant in played]
    for name in ("datagrams_sent", "bytes_sent", "bytes_received"):
        assert [ending[name] for ending in endings] == getattr(twin.traffic, name)
    assert [ending["unsent"] for ending in endings] == [
        twin.links.unsent_bytes(node, DURATION) for node in range(NODES)
    ]
    assert {
        cause: sum(ending["lost"][cause] for ending in endings) for cause in twin.links.lost
    } == twin.links.lost
    assert twin.links.lost["queue"] > 0 < twin.links.lost["loss"]


@pytest.mark.parametrize(("strategy", "most"), [("tree", 0.003), ("scuttlebutt", 0.01)])
def test_after_losses_agents_pass_on_little_more_than_has_changed(
    virtual_loop: Any, strategy: str, most: float
) -> None:
    """Metrics that change now and then, so that most news tell of some of them only."""
    # All leave at the same time.
    metrics = tuple(replace(metric, priority=Priority.MEDIUM) for metric in (CPU, MEMORY, STORAGE))
    nodes, seconds, gossip = 10, 60, GossipSettings(strategy=strategy)
    # In bounds.
    walks = np.random.default_rng(1).normal(0, 0.4, (nodes, seconds, len(metrics))).cumsum(axis=1)
    values = 50 + walks * [metric.bound for metric in metrics]
    assigned = assignments(
        nodes,
        POOR,
        metrics,
        gossip=gossip,
        sample_every=gossip.period,
        duration=seconds * SECOND,
        patience=99 * SECOND,
    )
    assigned = [
        replace(one, samples=tuple(map(tuple, rows)))
        for one, rows in zip(assigned, values.tolist(), strict=True)
    ]
    twin, played = (
        simulated(assigned),
        Cluster(virtual_loop, assigned).run(seconds + 1.01).participants,
    )
    endings = [entries(participant, "ending")[0][1] for participant in played]
    assert [ending["datagrams_sent"] for ending in endings] == twin.traffic.datagrams_sent
    assert sum(ending["bytes_sent"] for ending in endings) == pytest.approx(
        sum(twin.traffic.bytes_sent), rel=most
    )


def test_samples_are_the_given_rows_used_again_from_the_first(virtual_loop: Any) -> None:
    (one,) = assignments(1, samples=((10.0, 1.0), (math.nan, 2.0), (90.0, 3.0)), probe_every=PERIOD)
    (played,) = Cluster(virtual_loop, [one]).run(1.95).participants
    truths = [said["truth"] for _, said in entries(played, "look")]
    # The first was measured and told at once.
    assert truths[:7] == ([[10.0, 1.0], [None, 2.0], [90.0, 3.0]] * 3)[1:8]
    assert entries(played, "sampled") == []


def test_without_samples_it_measures_its_machine_and_tells_what(virtual_loop: Any) -> None:
    times: list[int] = []

    def measure(now: int) -> list[float]:
        times.append(now)
        if len(times) == 2:
            raise OSError("the disk is gone")
        return [math.nan, 10.0 * len(times)]

    (one,) = assignments(1, samples=None)
    cluster = Cluster(virtual_loop, [one], measure).run(1.5)
    (played,) = cluster.participants
    assert entries(played, "sampled") == [
        [[None, 10.0]],
        *([[None, 10.0 * count]] for count in (3, 4, 5, 6)),
    ]
    assert cluster.reports == ["sample failed"]
    assert times[0] >= MONOTONIC + SECOND  # the machine's clock, which rates are measured by
    assert times[1] - times[0] <= PERIOD  # it measures at once, and then in the periods of its own
    assert np.diff(times[1:]).tolist() == pytest.approx([PERIOD] * 4, abs=2)


def test_the_trace_has_a_look_at_every_instant_and_the_end(virtual_loop: Any) -> None:
    (one, *_) = assigned = assignments(duration=SECOND + SECOND // 4, probe_every=SECOND // 2)
    cluster = Cluster(virtual_loop, assigned).run(5)
    played, agent = cluster.participants[0], cluster.agents[0]
    assert looks(played) == list(range(1, 13))
    assert probes(played) == [1, 2]
    assert [entry[0] for entry in played.trace].count("ending") == 1
    assert played.trace[-1][:2] == ["ending", one.duration + 1]
    held = [
        dict(zip(said["held"][::2], said["held"][1::2], strict=True))
        for _, said in entries(played, "look")
    ]
    assert len(held[-1]) == NODES
    for before, after in pairwise(held):
        assert all(after[key] >= version for key, version in before.items())
    own = {version: now for version, now, _ in entries(played, "published")}
    for instant, row in enumerate(held, 1):
        published = [version for version, now in own.items() if now <= instant * one.follow_every]
        assert row.get(agent.identity.key, 0) == max(published, default=0)


def test_after_its_end_it_rests(virtual_loop: Any) -> None:
    cluster = Cluster(virtual_loop, assignments(model=LinkModel(constant(PERIOD)), duration=SECOND))
    sent: list[int] = []
    # The middle of DURATION is after their end.
    cluster.run(5, lambda: sent.extend(len(wire.sent) for wire in cluster.wires))
    assert [len(wire.sent) for wire in cluster.wires] == sent
    for participant, count in zip(cluster.participants, sent, strict=True):
        ((_, ending),) = entries(participant, "ending")
        # What the links still held is not delivered to the next run.
        assert 0 < count < ending["datagrams_sent"]
        assert participant.trace[-1][0] == "ending"


@pytest.mark.parametrize(
    ("stall", "missed", "missed_probes"),
    [(0.04, set(), set()), (0.73, set(range(16, 22)), {2}), (1.2, set(range(16, 27)), {2})],
)
def test_looks_that_a_stall_made_late_are_left_out(
    virtual_loop: Any, stall: float, missed: set[int], missed_probes: set[int]
) -> None:
    def pause() -> None:
        virtual_loop.now += stall

    cluster = Cluster(virtual_loop, assignments(1)).run(meanwhile=pause)
    ((participant,), (agent,)) = cluster.participants, cluster.agents
    assert set(looks(participant)) == set(range(1, 31)) - missed
    assert set(probes(participant)) == {1, 2, 3} - missed_probes
    # The past is not made up for.
    assert agent.counters["samples"] <= DURATION / PERIOD - math.floor(stall * SECOND / PERIOD) + 1


def test_a_wall_clock_that_jumps_does_not_matter(virtual_loop: Any) -> None:
    def jump() -> None:
        cluster.unix_error = 3600 * SECOND

    cluster = Cluster(virtual_loop, assignments(2))
    cluster.run(meanwhile=jump)
    for participant in cluster.participants:
        assert looks(participant) == list(range(1, 31))


def test_nothing_leaves_for_an_address_outside_the_run(virtual_loop: Any) -> None:
    cluster = Cluster(virtual_loop, assignments(2)).run(1.9)
    first, second = cluster.agents
    before = dict(second.counters)
    digest = cluster.wires[0].sent[0]

    async def hear() -> None:
        second.datagram_received(digest, ("10.9.9.9", 7946))

    virtual_loop.run_until_complete(hear())
    assert second.counters["datagrams_received"] == before["datagrams_received"] + 1
    assert second.counters["datagrams_sent"] == before["datagrams_sent"]
    assert first.counters["datagrams_sent"] > 0


def test_datagrams_of_another_run_are_not_understood(virtual_loop: Any) -> None:
    assigned = assignments(2)
    cluster = Cluster(virtual_loop, [assigned[0], replace(assigned[1], run="another")]).run()
    for participant in cluster.participants:
        ((_, ending),) = entries(participant, "ending")
        assert ending["dropped"]["dropped_other_cluster"] > 0
        assert len(ending["held"]) == 2  # itself


def test_a_signal_ends_a_standstill() -> None:
    heard: list[int] = []
    usual = signal.signal(signal.SIGTERM, lambda number, frame: heard.append(number))
    signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
    try:
        signal.raise_signal(signal.SIGTERM)  # it comes when somebody waits for it
        block_process(3600)
    finally:
        signal.pthread_sigmask(signal.SIG_UNBLOCK, [signal.SIGTERM])
        signal.signal(signal.SIGTERM, usual)
    assert heard == [signal.SIGTERM], "and is still heard by who ends the agent"


FAULTS = TypeAdapter(Faults).validate_python(
    [
        {"kind": "skew", "at": "1 s", "nodes": "node4", "rate": 1.2},
        {"kind": "crash", "at": "2 s", "nodes": "node1", "back_after": "4 s"},
        {"kind": "partition", "at": "3 s", "nodes": "node0", "lasts": "1 s"},
        {"kind": "leave", "at": "4 s", "nodes": "node2", "back_after": "2 s"},
        {"kind": "degrade", "at": "7 s", "nodes": "node3", "lasts": "1 s", "conditions": {}},
        {"kind": "crash", "at": "8 s", "nodes": "node0, node2"},
    ]
)
# So that verdicts and rounds do not fall into one nanosecond.
WATCHFUL = DetectionSettings(probe_timeout=53_000_000)


def concerning(node: int, actions: Sequence[TimedAction]) -> tuple[TimedAction, ...]:
    """What the orchestrator tells a node's agent: what happens to others, it learns as any node
    does.
    """
    return tuple(planned for planned in actions if getattr(planned[1], "node", node) == node)


@pytest.mark.parametrize(
    ("ends", "seconds"),
    [
        ((2.0, ResumeNode(0)), 1.5),
        ((1.5, StopNode(0)), 1.0),
        ((9.0, ResumeNode(0)), 2.0),
        ((1.0, SkewClock(0, 2.0)), 2.5),
    ],
)
def test_a_pause_lasts_until_the_node_goes_on_or_stops_or_the_run_ends(
    virtual_loop: Any, ends: tuple[float, Action], seconds: float
) -> None:
    slept: list[float] = []
    actions = ((SECOND // 2, PauseNode(0)), (round(ends[0] * SECOND), ends[1]))
    (one,) = assignments(1, actions=actions, patience=2 * SECOND if seconds == 2.0 else 9 * SECOND)
    Cluster(virtual_loop, [one], sleep=slept.append).run()
    assert slept == [pytest.approx(seconds)]


def test_faults_happen_to_agents_as_they_do_in_the_simulator(virtual_loop: Any) -> None:
    duration = 12 * SECOND
    timeline = Timeline(
        FAULTS, [one.name for one in node_identities(NODES)], 1, duration, lambda conditions: POOR
    )
    lives = Generations.of(timeline.generations)
    # A tree depends on who of two was heard first, which no two clocks agree upon to the
    # nanosecond.
    gossip = GossipSettings(strategy="scuttlebutt", period=PERIOD)
    plain = assignments(
        model=LinkModel(constant(3_000_000)), duration=duration, gossip=gossip, detection=WATCHFUL
    )
    told = [replace(one, actions=concerning(one.node, timeline.actions)) for one in plain]
    peers = [[peer for peer in range(NODES) if peer != node] for node in range(NODES)]
    twin = Driver(
        Clock(),
        METRICS,
        plain[0].gossip,
        create_strategy,
        peers,
        Links(NODES, 1, plain[0].link),
        [np.array(one.samples) for one in plain],
        PERIOD,
        1,
        detection=WATCHFUL,
        generations=timeline.generations,
    )
    schedule_faults(twin, timeline)
    twin.clock.run_to(duration)
    participants = Cluster(virtual_loop, told).run(1 + duration / SECOND + 0.01).participants
    for node, participant in enumerate(participants):
        assert [generation for generation, _ in entries(participant, "born")] == list(
            range(1, timeline.generations[node] + 1)
        )
        snapshots = [
            snapshot
            for _, snapshot in entries(participant, "over") + entries(participant, "ending")
            if snapshot is not None
        ]
        assert sum(snapshot["datagrams_sent"] for snapshot in snapshots) == pytest.approx(
            twin.traffic.datagrams_sent[node], rel=0.02
        )
        assert sum(snapshot["bytes_sent"] for snapshot in snapshots) == pytest.approx(
            twin.traffic.bytes_sent[node], rel=0.02
        )
        for snapshot in snapshots:
            assert all(claim == true for claim, true, _ in snapshot["sendings"])
            assert sum(count for *_, count in snapshot["sendings"]) == snapshot["datagrams_sent"]
            assert (
                sum((true + UDP_IPV4_HEADERS) * count for _, true, count in snapshot["sendings"])
                == snapshot["bytes_sent"]
            )
    # Those that run at the end.
    for node in (lives.names.index(name) for name in ("node1", "node3", "node4")):
        ((_, ending),) = entries(participants[node], "ending")
        watch = twin.nodes[node].detection
        assert watch is not None
        beliefs = dict(zip(ending["beliefs"][::2], ending["beliefs"][1::2], strict=True))
        assert beliefs == {
            key: belief.state for key, belief in watch.membership.peer_states.items()
        }
        assert {State.DEAD} <= {*beliefs.values()}
        assert ending["kept"] == [
            watch.membership.claims.count,
            len(watch.membership.departed),
            len(watch.membership.refused),
        ]
    ends = {
        lives.names[node]: len(entries(participant, "over"))
        for node, participant in enumerate(participants)
    }
    assert ends == {"node0": 1, "node1": 1, "node2": 2, "node3": 0, "node4": 0}
    seen = sorted(
        (at, type(event).__name__.lower(), event.name, observer)
        for at, observer, event in twin.take_membership_events()
        if isinstance(event, Died | Left)
    )
    found = sorted(
        (at, event["event"], event["name"], lives.slots[node][born - 1])
        for node, participant in enumerate(participants)
        for born, at, event in noticed(participant)
        if event["event"] in ("died", "left")
    )
    assert len(seen) > 10
    assert [one[1:] for one in found] == [one[1:] for one in seen]
    assert (
        np.abs(np.array([one[0] for one in found]) - [one[0] for one in seen]).max() < PERIOD / 10
    )


def noticed(participant: Participant) -> Iterator[tuple[int, int, Any]]:
    """In which generation, when and what a node noticed."""
    generation = 0
    for kind, *content in participant.trace:
        if kind == "born":
            generation = content[0]
        elif kind == "noticed":
            yield generation, content[0], content[2] | {"event": content[1]}


@pytest.mark.parametrize(("stall", "is_late"), [(0.0, False), (0.73, True)])
def test_a_late_timer_is_recorded(virtual_loop, stall, is_late):
    def pause():
        virtual_loop.now += stall

    (participant,) = Cluster(virtual_loop, assignments(1)).run(meanwhile=pause).participants
    delays = [delay / SECOND for _, delay in entries(participant, "late")]
    assert bool(delays) is is_late
    assert max(delays, default=0.0) == pytest.approx(stall, abs=0.1)

"""Tests that participants, connected in memory and in virtual time, match the simulator."""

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
from priomon_core.events import Died, Left
from priomon_core.metrics import CPU, MEMORY, STORAGE, Metric, Priority
from priomon_core.state.identity import Address
from priomon_core.state.messages import State
from priomon_core.strategy import create_strategy
from priomon_lab.experiment.assignment import Assignment
from priomon_lab.experiment.participant import Participant, block_process
from priomon_node.agent import Agent
from priomon_sim.engine.clock import Clock
from priomon_sim.engine.driver import Driver
from priomon_sim.engine.generations import Generations, node_identities
from priomon_sim.engine.node_facts import NodeFacts
from priomon_sim.engine.true_values import TrueValues
from priomon_sim.faults.actions import (
    Action,
    PauseNode,
    ResumeNode,
    SkewClock,
    StopNode,
    TimedAction,
)
from priomon_sim.inputs.row_means import Averaging
from priomon_sim.network.links import LinkModel, Links, Loss
from priomon_sim.planning.timeline import Timeline
from priomon_sim.runner.building.replicas import schedule_faults
from priomon_sim.scenario.faults import Faults
from tests.support.delays import constant, uniform

METRICS = (CPU, MEMORY)
PERIOD = SECOND // 10
DURATION = 3 * SECOND
# The start of the run in Unix time. The monotonic clock has a different origin.
START = 5 * SECOND
MONOTONIC = 77 * SECOND
NODES = 5
# The latency varies slightly, so that no two datagrams arrive in the same nanosecond.
PERFECT = LinkModel(uniform(1_000_000, 1_100_000))
LOSSY = LinkModel(uniform(5_000_000, 50_000_000), Loss(0.2), duplicate=0.1)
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
    """Return the assignments of a fully connected cluster."""
    own = node_identities(nodes)
    random = np.random.default_rng(seed)
    result = [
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
    return [replace(each, **changes) for each in result]


class Wire(asyncio.DatagramTransport):
    """A transport that records datagrams and delivers them immediately."""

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


def fail_on_pause(seconds: float) -> None:
    raise AssertionError("unexpected pause")


class Cluster:
    """The participants of a run, in an event loop that starts 1 s before the run."""

    def __init__(
        self,
        loop: Any,
        assigned: Sequence[Assignment],
        measure: Callable[[int], Sequence[float]] = lambda now: (),
        sleep: Callable[[float], None] = fail_on_pause,
    ) -> None:
        self.loop = loop
        self._sleep = sleep
        self.reports: list[str] = []
        self.unix_error = 0
        self.participants: list[Participant] = []
        self._assignments = assigned
        self._measure = measure
        by_address: dict[Address, Wire] = {}
        by_address |= {item.address: Wire(loop, item.address, by_address) for item in assigned}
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
        """The latest agent of every node."""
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
        """Advance time by `seconds`, and call `meanwhile` 1.55 s into the run."""

        async def scenario() -> None:
            self.loop.call_later(2.55, meanwhile)
            self.participants = [
                self._participant(item, wire)
                for item, wire in zip(self._assignments, self.wires, strict=True)
            ]
            await asyncio.sleep(seconds)

        self.loop.run_until_complete(scenario())
        return self


def simulated(assigned: Sequence[Assignment]) -> Driver:
    """Simulate the same run to its end."""
    (first, *_), count = assigned, len(assigned)
    series = [np.array(item.samples) for item in assigned]
    peers = [[peer for peer in range(count) if peer != node] for node in range(count)]
    links = Links(count, first.seed, first.link)
    driver = Driver(
        Clock(),
        first.metrics,
        first.gossip,
        create_strategy,
        peers,
        links,
        TrueValues(series, first.step or first.sample_every, averaging=first.averaging),
        first.sample_every,
        1,
        alarm_every=first.alarm_every,
    )
    driver.clock.run_to(first.duration)
    return driver


def entries(participant: Participant, kind: str) -> list[list[Any]]:
    return [entry[1:] for entry in participant.trace if entry[0] == kind]


def probe_numbers(participant: Participant) -> list[int]:
    """Return the interval numbers of all probes."""
    return [now // participant.assignment.follow_every for now, _ in entries(participant, "look")]


def snapshot_numbers(participant: Participant) -> list[int]:
    """Return the interval numbers of the probes that have a full snapshot."""
    return [
        now // participant.assignment.probe_every
        for now, state in entries(participant, "look")
        if "truth" in state
    ]


@pytest.mark.verify
@pytest.mark.parametrize("model", [PERFECT, LOSSY], ids=["perfect", "poor"])
@pytest.mark.parametrize(
    "sample_every", [PERIOD, PERIOD // 3], ids=["sampling each round", "sampling more often"]
)
@pytest.mark.parametrize("metrics", [(CPU,), METRICS], ids=["one metric", "two metrics"])
# Rumor is excluded, because agents drop feedback that arrives while slots are being moved.
@pytest.mark.parametrize("strategy", ["scuttlebutt", "tree"])
def test_agents_match_the_simulator(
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
    driver, live = simulated(assigned), Cluster(virtual_loop, assigned).run().participants
    endings = [entries(participant, "ending")[0][1] for participant in live]
    assert [ending["datagrams_sent"] for ending in endings] == driver.traffic.datagrams_sent
    # An agent only knows when a relayed metric arrived, so it sometimes resends an unchanged one.
    for ending, sent, received in zip(
        endings, driver.traffic.bytes_sent, driver.traffic.bytes_received, strict=True
    ):
        assert sent <= ending["bytes_sent"] <= sent * (1.005 if len(metrics) > 1 else 1)
        assert received <= ending["bytes_received"] <= received * (1.005 if len(metrics) > 1 else 1)
    delivered = sum(ending["delivered"] for ending in endings)
    if strategy == "scuttlebutt":
        assert delivered == driver.updates_delivered() > 0
    else:
        # A full sync with a new neighbour includes that neighbour's own state, which agents do not
        # count.
        assert 0.99 * driver.updates_delivered() <= delivered <= driver.updates_delivered()
    assert {
        cause: sum(ending["lost"][cause] for ending in endings) for cause in driver.links.lost
    } == driver.links.lost
    assert (driver.links.lost["loss"] > 0) == (model is LOSSY)
    assert [ending["truth"] for ending in endings] == driver.true_values().tolist()
    for node, (participant, ending, publisher) in enumerate(
        zip(live, endings, [node.publisher for node in driver.nodes], strict=True)
    ):
        assert dict(zip(ending["held"][::2], ending["held"][1::2], strict=True)) == dict(
            zip(driver.publications.keys, driver.versions[node].tolist(), strict=True)
        )
        assert (ending["published"], ending["filtered"]) == (
            publisher.published,
            publisher.filtered,
        )
        updates = entries(participant, "published")
        assert [version for version, *_ in updates] == list(
            range(1, driver.publications.newest[node] + 1)
        )
        times = driver.publications.times[node, 1 : len(updates) + 1]
        # Allow 2 ns, because the event loop measures time in float seconds.
        assert np.abs(np.array([now for _, now, _ in updates]) - times).max() <= 2
        assert [tuple(map(tuple, changes)) for *_, changes in updates] == [
            driver.publications.changes(node, version - 1, version) for version, *_ in updates
        ]


def test_bandwidth_limits_match_the_simulator(
    virtual_loop: Any,
) -> None:
    assigned = assignments(
        model=NARROW, metrics=(CPU,), gossip=GossipSettings(strategy="scuttlebutt", period=PERIOD)
    )
    driver, live = simulated(assigned), Cluster(virtual_loop, assigned).run().participants
    endings = [entries(participant, "ending")[0][1] for participant in live]
    for name in ("datagrams_sent", "bytes_sent", "bytes_received"):
        assert [ending[name] for ending in endings] == getattr(driver.traffic, name)
    assert [ending["unsent"] for ending in endings] == [
        driver.links.unsent_bytes(node, DURATION) for node in range(NODES)
    ]
    assert {
        cause: sum(ending["lost"][cause] for ending in endings) for cause in driver.links.lost
    } == driver.links.lost
    assert driver.links.lost["queue"] > 0 < driver.links.lost["loss"]


@pytest.mark.verify
@pytest.mark.parametrize(("strategy", "tolerance"), [("tree", 0.003), ("scuttlebutt", 0.01)])
def test_traffic_under_loss_is_close_to_the_simulator(
    virtual_loop: Any, strategy: str, tolerance: float
) -> None:
    """Use metrics that rarely change, so that most updates contain only some of them."""
    # With equal priorities, all metrics are published together.
    metrics = tuple(replace(metric, priority=Priority.MEDIUM) for metric in (CPU, MEMORY, STORAGE))
    nodes, seconds, gossip = 10, 60, GossipSettings(strategy=strategy)
    # Random walks in units of each metric's error bound.
    walks = np.random.default_rng(1).normal(0, 0.4, (nodes, seconds, len(metrics))).cumsum(axis=1)
    values = 50 + walks * [metric.bound for metric in metrics]
    assigned = assignments(
        nodes,
        LOSSY,
        metrics,
        gossip=gossip,
        sample_every=gossip.period,
        duration=seconds * SECOND,
        patience=99 * SECOND,
    )
    assigned = [
        replace(item, samples=tuple(map(tuple, rows)))
        for item, rows in zip(assigned, values.tolist(), strict=True)
    ]
    driver, live = (
        simulated(assigned),
        Cluster(virtual_loop, assigned).run(seconds + 1.01).participants,
    )
    endings = [entries(participant, "ending")[0][1] for participant in live]
    assert [ending["datagrams_sent"] for ending in endings] == driver.traffic.datagrams_sent
    assert sum(ending["bytes_sent"] for ending in endings) == pytest.approx(
        sum(driver.traffic.bytes_sent), rel=tolerance
    )


def test_given_samples_are_replayed_in_a_loop(virtual_loop: Any) -> None:
    (item,) = assignments(
        1, samples=((10.0, 1.0), (math.nan, 2.0), (90.0, 3.0)), probe_every=PERIOD
    )
    (live,) = Cluster(virtual_loop, [item]).run(1.95).participants
    truths = [state["truth"] for _, state in entries(live, "look")]
    # The first row is sampled at the start, before any probe.
    assert truths[:7] == ([[10.0, 1.0], [None, 2.0], [90.0, 3.0]] * 3)[1:8]
    assert entries(live, "sampled") == []


def test_agents_check_and_average_as_the_simulator_does(virtual_loop: Any) -> None:
    assigned = assignments(
        nodes=2,
        metrics=(replace(CPU, alarm=50.0),),
        gossip=GossipSettings(period=2 * SECOND),
        duration=12 * SECOND,
        sample_every=2 * SECOND,
        alarm_every=SECOND // 4,
        step=SECOND // 2,
        averaging=Averaging((0,), check_rows=2),
    )
    driver, live = simulated(assigned), Cluster(virtual_loop, assigned).run(13.01).participants
    for node, participant in enumerate(live):
        log, slot = driver.publications, driver.slots[node]
        levels = [changes[0][1] for _, _, changes in entries(participant, "published")]
        assert levels == log.levels[slot, 1 : log.newest[slot] + 1, 0].tolist()
        checked, offered = entries(participant, "checked"), entries(participant, "offered")
        assert checked and len(checked) + len(offered) == driver.samples[node]


def test_machine_is_sampled_if_no_samples_are_given(virtual_loop: Any) -> None:
    times: list[int] = []

    def measure(now: int) -> list[float]:
        times.append(now)
        if len(times) == 2:
            raise OSError("the disk is gone")
        return [math.nan, 10.0 * len(times)]

    (item,) = assignments(1, samples=None)
    cluster = Cluster(virtual_loop, [item], measure).run(1.5)
    (live,) = cluster.participants
    assert entries(live, "sampled") == [
        [[None, 10.0]],
        *([[None, 10.0 * count]] for count in (3, 4, 5, 6)),
    ]
    assert cluster.reports == ["sample failed"]
    assert times[0] >= MONOTONIC + SECOND  # rates are based on the monotonic clock
    assert times[1] - times[0] <= PERIOD  # the first sample is taken at the start
    assert np.diff(times[1:]).tolist() == pytest.approx([PERIOD] * 4, abs=2)


def test_trace_has_every_probe_and_a_final_snapshot(virtual_loop: Any) -> None:
    (item, *_) = assigned = assignments(duration=SECOND + SECOND // 4, probe_every=SECOND // 2)
    cluster = Cluster(virtual_loop, assigned).run(5)
    live, agent = cluster.participants[0], cluster.agents[0]
    assert probe_numbers(live) == list(range(1, 13))
    assert snapshot_numbers(live) == [1, 2]
    assert [entry[0] for entry in live.trace].count("ending") == 1
    assert live.trace[-1][:2] == ["ending", item.duration + 1]
    held = [
        dict(zip(state["held"][::2], state["held"][1::2], strict=True))
        for _, state in entries(live, "look")
    ]
    assert len(held[-1]) == NODES
    for before, after in pairwise(held):
        assert all(after[key] >= version for key, version in before.items())
    own = {version: now for version, now, _ in entries(live, "published")}
    for instant, row in enumerate(held, 1):
        published = [version for version, now in own.items() if now <= instant * item.follow_every]
        assert row.get(agent.identity.key, 0) == max(published, default=0)


def test_nothing_is_sent_after_the_end(virtual_loop: Any) -> None:
    cluster = Cluster(virtual_loop, assignments(model=LinkModel(constant(PERIOD)), duration=SECOND))
    sent: list[int] = []
    # The callback runs after the end of the run.
    cluster.run(5, lambda: sent.extend(len(wire.sent) for wire in cluster.wires))
    assert [len(wire.sent) for wire in cluster.wires] == sent
    for participant, count in zip(cluster.participants, sent, strict=True):
        ((_, ending),) = entries(participant, "ending")
        # Datagrams still in flight at the end are dropped.
        assert 0 < count < ending["datagrams_sent"]
        assert participant.trace[-1][0] == "ending"


@pytest.mark.parametrize(
    ("stall", "missed", "missed_probes"),
    [(0.04, set(), set()), (0.73, set(range(16, 22)), {2}), (1.2, set(range(16, 27)), {2})],
)
def test_probes_missed_during_a_stall_are_skipped(
    virtual_loop: Any, stall: float, missed: set[int], missed_probes: set[int]
) -> None:
    def pause() -> None:
        virtual_loop.now += stall

    cluster = Cluster(virtual_loop, assignments(1)).run(meanwhile=pause)
    ((participant,), (agent,)) = cluster.participants, cluster.agents
    assert set(probe_numbers(participant)) == set(range(1, 31)) - missed
    assert set(snapshot_numbers(participant)) == {1, 2, 3} - missed_probes
    # Missed samples are not taken later.
    assert agent.counters["samples"] <= DURATION / PERIOD - math.floor(stall * SECOND / PERIOD) + 1


def test_wall_clock_jump_has_no_effect(virtual_loop: Any) -> None:
    def jump() -> None:
        cluster.unix_error = 3600 * SECOND

    cluster = Cluster(virtual_loop, assignments(2))
    cluster.run(meanwhile=jump)
    for participant in cluster.participants:
        assert probe_numbers(participant) == list(range(1, 31))


def test_nothing_is_sent_to_addresses_outside_the_run(virtual_loop: Any) -> None:
    cluster = Cluster(virtual_loop, assignments(2)).run(1.9)
    first, second = cluster.agents
    before = dict(second.counters)
    digest = cluster.wires[0].sent[0]

    async def receive() -> None:
        second.datagram_received(digest, ("10.9.9.9", 7946))

    virtual_loop.run_until_complete(receive())
    assert second.counters["datagrams_received"] == before["datagrams_received"] + 1
    assert second.counters["datagrams_sent"] == before["datagrams_sent"]
    assert first.counters["datagrams_sent"] > 0


def test_datagrams_from_another_run_are_dropped(virtual_loop: Any) -> None:
    assigned = assignments(2)
    cluster = Cluster(virtual_loop, [assigned[0], replace(assigned[1], run="another")]).run()
    for participant in cluster.participants:
        ((_, ending),) = entries(participant, "ending")
        assert ending["dropped"]["dropped_other_cluster"] > 0
        assert len(ending["held"]) == 2  # only its own key and version


def test_signal_ends_an_injected_process_pause_and_still_reaches_its_handler(monkeypatch) -> None:
    received: list[int] = []
    previous_handler = signal.signal(signal.SIGTERM, lambda number, frame: received.append(number))
    monkeypatch.delattr(signal, "sigtimedwait", raising=False)  # macOS lacks it
    steps = iter([lambda: None, lambda: signal.raise_signal(signal.SIGTERM)])
    clock = SimpleNamespace(monotonic=lambda: 0, sleep=lambda _: next(steps)())
    monkeypatch.setattr("priomon_lab.experiment.participant.time", clock)
    try:
        block_process(3600)
    finally:
        signal.signal(signal.SIGTERM, previous_handler)
    assert received == [signal.SIGTERM], "the regular handler must still run"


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
# An odd timeout keeps failure detection and gossip rounds out of the same nanosecond.
DETECTION = DetectionSettings(probe_timeout=53_000_000)


def actions_for(node: int, actions: Sequence[TimedAction]) -> tuple[TimedAction, ...]:
    """Return the actions that the orchestrator would send to `node`."""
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
def test_pause_lasts_until_resume_stop_or_end_of_run(
    virtual_loop: Any, ends: tuple[float, Action], seconds: float
) -> None:
    slept: list[float] = []
    actions = ((SECOND // 2, PauseNode(0)), (round(ends[0] * SECOND), ends[1]))
    (item,) = assignments(1, actions=actions, patience=2 * SECOND if seconds == 2.0 else 9 * SECOND)
    Cluster(virtual_loop, [item], sleep=slept.append).run()
    assert slept == [pytest.approx(seconds)]


def test_faults_match_the_simulator(virtual_loop: Any) -> None:
    duration = 12 * SECOND
    timeline = Timeline(
        FAULTS,
        [item.name for item in node_identities(NODES)],
        1,
        duration,
        lambda conditions: LOSSY,
    )
    generations = Generations.of(timeline.generations)
    # A tree's shape depends on message order, which differs by nanoseconds between the clocks.
    gossip = GossipSettings(strategy="scuttlebutt", period=PERIOD)
    plain = assignments(
        model=LinkModel(constant(3_000_000)), duration=duration, gossip=gossip, detection=DETECTION
    )
    with_faults = [
        replace(item, actions=actions_for(item.node, timeline.actions)) for item in plain
    ]
    peers = [[peer for peer in range(NODES) if peer != node] for node in range(NODES)]
    driver = Driver(
        Clock(),
        METRICS,
        plain[0].gossip,
        create_strategy,
        peers,
        Links(NODES, 1, plain[0].link),
        TrueValues([np.array(item.samples) for item in plain], PERIOD),
        PERIOD,
        1,
        detection=DETECTION,
        facts=NodeFacts(generations=timeline.generations),
    )
    schedule_faults(driver, timeline)
    driver.clock.run_to(duration)
    participants = Cluster(virtual_loop, with_faults).run(1 + duration / SECOND + 0.01).participants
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
            driver.traffic.datagrams_sent[node], rel=0.02
        )
        assert sum(snapshot["bytes_sent"] for snapshot in snapshots) == pytest.approx(
            driver.traffic.bytes_sent[node], rel=0.02
        )
        for snapshot in snapshots:
            assert all(predicted == actual for predicted, actual, _ in snapshot["sendings"])
            assert sum(count for *_, count in snapshot["sendings"]) == snapshot["datagrams_sent"]
            assert (
                sum(
                    (actual + UDP_IPV4_HEADERS) * count for _, actual, count in snapshot["sendings"]
                )
                == snapshot["bytes_sent"]
            )
    # These nodes are running at the end.
    for node in (generations.names.index(name) for name in ("node1", "node3", "node4")):
        ((_, ending),) = entries(participants[node], "ending")
        detection = driver.nodes[node].detection
        assert detection is not None
        states = dict(zip(ending["beliefs"][::2], ending["beliefs"][1::2], strict=True))
        assert states == {
            key: member.state for key, member in detection.membership.peer_states.items()
        }
        assert {State.DEAD} <= {*states.values()}
        assert ending["kept"] == [
            detection.membership.claims.count,
            len(detection.membership.departed),
            len(detection.membership.refused),
        ]
    ends = {
        generations.names[node]: len(entries(participant, "over"))
        for node, participant in enumerate(participants)
    }
    assert ends == {"node0": 1, "node1": 1, "node2": 2, "node3": 0, "node4": 0}
    expected = sorted(
        (at, type(event).__name__.lower(), event.name, observer)
        for at, observer, event in driver.take_membership_events()
        if isinstance(event, Died | Left)
    )
    found = sorted(
        (at, event["event"], event["name"], generations.slots[node][generation - 1])
        for node, participant in enumerate(participants)
        for generation, at, event in membership_events(participant)
        if event["event"] in ("died", "left")
    )
    assert len(expected) > 10
    assert [item[1:] for item in found] == [item[1:] for item in expected]
    assert (
        np.abs(np.array([item[0] for item in found]) - [item[0] for item in expected]).max()
        < PERIOD / 10
    )


def membership_events(participant: Participant) -> Iterator[tuple[int, int, Any]]:
    """Yield the generation, time and content of each membership event."""
    generation = 0
    for kind, *content in participant.trace:
        if kind == "born":
            generation = content[0]
        elif kind == "noticed":
            yield generation, content[0], content[2] | {"event": content[1]}


@pytest.mark.parametrize(("stall", "is_late"), [(0.0, False), (0.73, True)])
def test_measurement_delayed_by_a_stall_is_recorded_as_late(virtual_loop, stall, is_late):
    def pause():
        virtual_loop.now += stall

    (participant,) = Cluster(virtual_loop, assignments(1)).run(meanwhile=pause).participants
    delays = [delay / SECOND for _, delay in entries(participant, "late")]
    assert bool(delays) is is_late
    assert max(delays, default=0.0) == pytest.approx(stall, abs=0.1)


def test_no_datagram_is_faster_than_its_link_if_timers_are_rounded_up(virtual_loop):
    exact, delay = virtual_loop.call_later, 1_000_000
    virtual_loop.call_later = lambda seconds, *call: exact(
        math.ceil(seconds * 1000) / 1000 + 0.0003, *call
    )
    sender, receiver = (
        Cluster(virtual_loop, assignments(2, LinkModel(constant(delay)))).run().participants
    )
    key = sender.assignment.create_identity(1).key
    published = {version: at for version, at, _ in entries(sender, "published")}
    latencies = [
        at - published[version]
        for at, versions, _ in entries(receiver, "arrived")
        for origin, version in versions
        if origin == key and version
    ]
    assert len(latencies) > 5 and min(latencies) >= delay
    assert min(sender._processing.sending) >= 0

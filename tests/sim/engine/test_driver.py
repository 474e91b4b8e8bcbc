"""The driver: sampling, round timing, message delivery and byte accounting."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

import numpy as np
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from priomon_core.config import SECOND, UDP_IPV4_HEADERS, GossipSettings
from priomon_core.metrics import CPU, MEMORY
from priomon_core.repair import Scuttlebutt
from priomon_core.state.messages import Message
from priomon_core.state.replica import Replica
from priomon_core.strategy import Peer, Strategy
from priomon_sim.engine.clock import Clock
from priomon_sim.engine.driver import Driver, StrategyFactory
from priomon_sim.engine.traffic import Traffic
from priomon_sim.engine.true_values import TrueValues
from priomon_sim.network.identities import node_identities
from priomon_sim.network.links import MAX_NODES, LinkModel, Links, Loss
from priomon_sim.strategies.demon import Demon
from tests.support.delays import constant, uniform

MILLISECOND = 1_000_000
SERIES = np.array([[10.0, 20.0], [30.0, 20.0], [50.0, 80.0]])


class Ping(Message):
    """An empty message of 100 bytes."""

    def __init__(self) -> None:
        super().__init__(sender=0, size=100)


class StreamPing(Ping):
    """An empty message that is sent over TCP."""

    stream = True


class Pinger(Strategy):
    """A strategy that pings its peers and records the (time, source) of each ping it receives."""

    note = Ping

    def __init__(self, replica: Replica, settings: GossipSettings) -> None:
        super().__init__(replica, settings)
        self.rounds: list[int] = []
        self.received: list[tuple[int, int]] = []

    def round(self, peers: Sequence[Peer], now: int) -> None:
        self.rounds.append(now)
        self.outbox += [(peer, self.note()) for peer in peers]

    def receive(self, message: Any, source: Peer, now: int) -> None:
        self.received.append((now, source))


class StreamPinger(Pinger):
    """A `Pinger` that uses TCP."""

    note = StreamPing


class CountingLinks(Links):
    """Links that count the bytes sent, and record the time and size of each arrival."""

    def __init__(self, *arguments: Any) -> None:
        super().__init__(*arguments)
        self.given = 0
        self.arriving: list[tuple[int, int]] = []

    def simple_delay(self, source, target, number, size):
        delay = super().simple_delay(source, target, number, size)
        self.given += size
        if delay >= 0:
            self.arriving.append((self.clock.now + delay, size))
        return delay

    def cross(self, source, target, number, position, size, now):
        steps = super().cross(source, target, number, position, size, now)
        self.given += size
        self.arriving += [(at, size) for at, _ in steps]
        return steps

    def stream_arrival(self, source: int, target: int, size: int, now: int) -> tuple[int, int]:
        arrival, retransmitted = super().stream_arrival(source, target, size, now)
        self.given += size + retransmitted
        self.arriving += [(arrival, size)]
        return arrival, retransmitted


def make_driver(
    strategy: StrategyFactory = Pinger,
    nodes: int = 4,
    model: LinkModel | None = None,
    **changes: Any,
) -> Driver:
    arguments: dict[str, Any] = {
        "metrics": (CPU, MEMORY),
        "settings": GossipSettings(),
        "peers": [[peer for peer in range(nodes) if peer != node] for node in range(nodes)],
        "links": Links(nodes, 1, model or LinkModel(constant(MILLISECOND))),
        "workload": TrueValues([np.roll(SERIES, 1, axis=0)] * nodes, SECOND),  # row 0 at 1 s
        "sample_every": SECOND,
        "seed": 1,
    }
    return Driver(Clock(), strategy=strategy, **arguments | changes)


def pingers(cluster: Driver) -> list[Any]:
    return [node.strategy for node in cluster.nodes]


@pytest.mark.parametrize("count", [2, 11, 1000])
def test_node_identities_are_distinct_and_sorted_by_key(count: int) -> None:
    found = node_identities(count)
    keys = [identity.key for identity in found]
    assert keys == sorted(set(keys))
    assert (
        len({identity.name for identity in found})
        == len({identity.address for identity in found})
        == count
    )
    assert len({len(identity.name) for identity in found}) == 1


def test_each_node_runs_one_round_per_period_at_its_own_phase() -> None:
    driver = make_driver(nodes=20)
    driver.clock.run_to(10 * SECOND - 1)
    assert {pinger.rounds[0] for pinger in pingers(driver)} == {0}
    phases = [pinger.rounds[1] for pinger in pingers(driver)]
    assert len(set(phases)) == 20
    assert SECOND / 2 <= min(phases) < max(phases) < SECOND * 3 / 2
    for pinger in pingers(driver):
        assert set(np.diff(pinger.rounds[1:])) == {SECOND}


def test_round_phases_depend_on_the_seed() -> None:
    def second_rounds(seed: int) -> list[int]:
        driver = make_driver(seed=seed)
        driver.clock.run_to(2 * SECOND)
        return [pinger.rounds[1] for pinger in pingers(driver)]

    assert second_rounds(1) == second_rounds(1) != second_rounds(2)


def test_together_setting_synchronises_the_rounds_of_all_nodes() -> None:
    driver = make_driver(together=True)
    driver.clock.run_to(3 * SECOND)
    assert [pinger.rounds for pinger in pingers(driver)] == [[SECOND, 2 * SECOND, 3 * SECOND]] * 4


def test_round_contacts_fanout_peers_and_receivers_see_the_sender() -> None:
    driver = make_driver(settings=GossipSettings(fanout=3), together=True)
    driver.clock.run_to(SECOND + MILLISECOND)
    for index, pinger in enumerate(pingers(driver)):
        assert sorted(pinger.received) == [
            (SECOND + MILLISECOND, peer) for peer in range(4) if peer != index
        ]


def test_sampling_can_be_faster_than_rounds() -> None:
    driver = make_driver(sample_every=SECOND // 4, together=True)
    driver.clock.run_to(2 * SECOND)
    assert driver.samples == [5] * 4
    assert [len(pinger.rounds) for pinger in pingers(driver)] == [2] * 4


def test_ground_truth_values_follow_the_workload_series_and_wrap_around() -> None:
    driver = make_driver(together=True)
    assert np.isnan(driver.true_values()).all()
    for second in range(1, 8):
        driver.clock.run_to(second * SECOND)
        assert (driver.true_values() == SERIES[(second - 1) % 3]).all()


def test_filter_decides_which_samples_are_published() -> None:
    driver = make_driver(together=True)
    driver.clock.run_to(3 * SECOND)
    # cpu changes by 20 points in each sample. Memory is constant at first, and then jumps.
    assert driver.publications.newest.tolist() == [3] * 4
    assert driver.publications.changes(0, 0, 3) == ((0, CPU.level(50.0)), (1, MEMORY.level(80.0)))
    assert driver.publications.changes(0, 1, 2) == ((0, CPU.level(30.0)),)
    assert [node.publisher.filtered for node in driver.nodes] == [[0, 1]] * 4
    assert driver.versions.diagonal().tolist() == [3] * 4


def test_introduce_all_gives_every_node_the_first_version_of_every_other_node() -> None:
    driver = make_driver(Scuttlebutt)
    driver.introduce_all()
    assert (driver.versions == 1).all()
    assert len({node.replica.roster for node in driver.nodes}) == 1
    assert driver.nodes[0].replica.roster_size == 4


def test_lost_message_counts_as_sent_but_not_received() -> None:
    driver = make_driver(model=LinkModel(constant(MILLISECOND), Loss(1.0)), together=True)
    driver.clock.run_to(5 * SECOND)
    assert (
        sum(driver.traffic.datagrams_sent)
        == driver.traffic.messages_sent
        == driver.links.lost["loss"]
        == 20
    )
    assert driver.traffic.bytes_received == [0] * 4
    assert all(not pinger.received for pinger in pingers(driver))


def test_duplicated_message_counts_as_sent_once_and_arrives_twice() -> None:
    driver = make_driver(model=LinkModel(constant(MILLISECOND), duplicate=1.0), together=True)
    driver.clock.run_to(SECOND + MILLISECOND)
    assert driver.traffic.messages_sent == 4
    assert sum(len(pinger.received) for pinger in pingers(driver)) == 8


def test_header_overhead_is_added_to_datagrams_but_not_to_streams() -> None:
    for strategy, headers in ((Pinger, UDP_IPV4_HEADERS), (StreamPinger, 0)):
        driver = make_driver(strategy, together=True)
        driver.clock.run_to(SECOND + MILLISECOND)
        assert driver.traffic.bytes_sent == [100 + headers] * 4
        assert sum(driver.traffic.datagrams_sent) == (4 if headers else 0)


def test_datagram_overhead_counts_in_traffic_and_transmission_time() -> None:
    bandwidth = 8 * (UDP_IPV4_HEADERS + 133)  # one ping with this overhead per second
    driver = make_driver(
        overhead=UDP_IPV4_HEADERS + 33,
        model=LinkModel(constant(MILLISECOND), bandwidth=bandwidth),
        together=True,
    )
    driver.clock.run_to(3 * SECOND + MILLISECOND - 1)
    assert driver.traffic.bytes_sent == [3 * (133 + UDP_IPV4_HEADERS)] * 4
    assert sum(driver.traffic.bytes_received) == 0
    # It takes one second on the sender's uplink and one on the receiver's downlink.
    driver.clock.run_to(3 * SECOND + MILLISECOND)
    assert sum(driver.traffic.bytes_received) >= 133 + UDP_IPV4_HEADERS


def test_stream_messages_arrive_despite_50_percent_loss() -> None:
    driver = make_driver(
        StreamPinger, model=LinkModel(constant(MILLISECOND), Loss(0.5)), together=True
    )
    driver.clock.run_to(300 * SECOND)
    assert driver.traffic.messages_sent == 4 * 300
    # The rest are still in flight.
    assert (
        sum(len(pinger.received) for pinger in pingers(driver))
        > 0.95 * driver.traffic.messages_sent
    )
    # Lost segments are retransmitted with their own headers.
    assert sum(driver.traffic.bytes_sent) > 1.9 * 100 * driver.traffic.messages_sent


@settings(max_examples=25)
@given(
    st.sampled_from([Scuttlebutt, Demon]),
    st.floats(0, 0.6),
    st.floats(0, 0.3),
    st.integers(0, 2**63 - 1),
)
def test_traffic_counters_match_the_bytes_on_the_links(
    strategy: StrategyFactory, loss: float, duplicate: float, seed: int
) -> None:
    links = CountingLinks(
        6, seed, LinkModel(uniform(MILLISECOND, SECOND), Loss(loss), duplicate=duplicate)
    )
    driver = make_driver(
        strategy, nodes=6, links=links, seed=seed, settings=GossipSettings(fanout=2)
    )
    links.clock = driver.clock
    driver.clock.run_to(8 * SECOND)
    assert sum(driver.traffic.bytes_sent) == links.given
    assert sum(driver.traffic.bytes_received) == sum(
        size for at, size in links.arriving if 0 <= at <= driver.now
    )
    assert links.sent == driver.traffic.messages_sent


def test_trace_hash_does_not_depend_on_when_it_is_read() -> None:
    whole, parts = make_driver(Scuttlebutt), make_driver(Scuttlebutt)
    empty = whole.traffic.trace_hash()
    whole.clock.run_to(6 * SECOND)
    for second in range(7):
        parts.clock.run_to(second * SECOND)
        parts.traffic.trace_hash()
    assert whole.traffic.trace_hash() == parts.traffic.trace_hash() != empty


def test_trace_hash_distinguishes_senders_and_receivers_up_to_the_maximum_node_index() -> None:
    hashes = set()
    for source, target in ((0, 1), (MAX_NODES - 1, 1), (0, MAX_NODES - 1)):
        traffic = Traffic([0] * MAX_NODES)
        traffic.trace_delivery(0, source, target, 100)
        hashes.add(traffic.trace_hash())
    assert len(hashes) == 3

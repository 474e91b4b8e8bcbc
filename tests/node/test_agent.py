"""Tests for `Agent`, mostly on real loopback sockets."""

from __future__ import annotations

import asyncio
import socket
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from contextlib import asynccontextmanager
from itertools import cycle
from random import Random
from typing import Any

import pytest

from priomon_core.config import SECOND, STRATEGIES, DetectionSettings, GossipSettings
from priomon_core.metrics import BUILT_IN
from priomon_core.state.identity import Address, Identity
from priomon_core.state.messages import Ask, Call, State
from priomon_core.strategy import Strategy
from priomon_core.wire import Codec, cluster_tag
from priomon_node.agent import Agent
from priomon_node.cluster.diagnosis import stuck_reason
from priomon_node.cluster.views import describe_nodes
from priomon_node.network.keys import Key, Keyring
from priomon_node.network.peers import Peers
from priomon_node.network.seal import Seal
from priomon_node.network.udp import UdpTransport
from tests.support.ports import free_port
from tests.support.virtual_cluster import VirtualCluster
from tests.support.waiting import WAIT_SECONDS

PERIOD = SECOND // 20

Sealing = Callable[[int], Seal | None]


class SignallingAgent(Agent):
    """An agent that sets `happened` after every datagram."""

    happened: asyncio.Event

    def datagram_received(self, data: bytes, addr: tuple[Any, ...]) -> None:
        super().datagram_received(data, addr)
        self.happened.set()


async def resolve_literal(seed: Address) -> Sequence[Address]:
    """Resolve a seed that is already an address."""
    return [seed]


class Cluster:
    """Agents in one event loop. The first one is the seed of all others."""

    def __init__(self, sealing: Sealing) -> None:
        self.agents: list[SignallingAgent] = []
        self.happened = asyncio.Event()
        self.reports: list[tuple[str, dict[str, Any]]] = []
        self._sealing = sealing
        self._transports: list[asyncio.BaseTransport] = []

    async def start(
        self,
        name: str,
        generation: int = 1,
        host: str = "127.0.0.1",
        values: Sequence[float] = (12.0, 40.0, 2e5, 70.0),
        strategy: str = GossipSettings().strategy,
    ) -> SignallingAgent:
        """Start an agent on a free port."""
        family = socket.AF_INET6 if ":" in host else socket.AF_INET
        bound = socket.socket(family, socket.SOCK_DGRAM)
        # Port 0 could yield the port of a stopped agent, to which its peers still send.
        bound.bind((host, free_port()))
        address = Address(*bound.getsockname()[:2])
        peers = Peers([address], [agent.identity.address for agent in self.agents[:1]])
        await peers.resolve(resolve_literal)
        agent = SignallingAgent(
            Identity(name, generation, address),
            BUILT_IN,
            GossipSettings(strategy=strategy, period=PERIOD),
            DetectionSettings(),
            "test",
            peers,
            lambda _: values,
            PERIOD,
            self._sealing(len(self.agents)),
            lambda kind, **fields: self.reports.append((kind, fields)),
            Random(name),
            Random(f"{name} watch"),
        )
        agent.happened = self.happened
        self.agents.append(agent)
        self._transports.append(UdpTransport(bound, agent))
        return agent

    async def until(self, condition: Callable[[], bool]) -> None:
        """Wait until `condition` is true, checking it after every datagram."""
        async with asyncio.timeout(WAIT_SECONDS):
            while not condition():
                self.happened.clear()
                await self.happened.wait()

    def stop(self, agent: SignallingAgent) -> None:
        """Stop an agent without announcing it, as in a crash."""
        self._transports[self.agents.index(agent)].close()

    def close(self) -> None:
        for transport in self._transports:
            transport.close()


def values_of(agent: Agent, name: str) -> dict[str, float] | None:
    """Return the values that an agent has for a node, or None if it has none yet."""
    replica_store = agent.replica.latest
    identity = replica_store.current(name)
    slot = None if identity is None else replica_store.find(identity.key)
    if slot is None or not agent.replica.versions[slot]:
        return None
    levels = dict(replica_store.changes(slot, 0, agent.replica.versions[slot]))
    return {
        metric.name: round(metric.value(levels[index]), 6)
        for index, metric in enumerate(BUILT_IN)
        if index in levels
    }


def knows_all(agent: Agent, names: Sequence[str]) -> bool:
    return all(values_of(agent, name) is not None for name in names)


@asynccontextmanager
async def cluster(sealing: Sealing) -> AsyncIterator[Cluster]:
    agents = Cluster(sealing)
    try:
        yield agents
    finally:
        agents.close()


def run(scenario: Callable[[Cluster], Awaitable[None]], sealing: Sealing = lambda _: None) -> None:
    async def main() -> None:
        async with cluster(sealing) as agents:
            await scenario(agents)

    asyncio.run(main())


@pytest.mark.parametrize("host", ["127.0.0.1", "::1"])
def test_agents_find_each_other_through_one_seed(host: str) -> None:
    async def scenario(cluster: Cluster) -> None:
        names = [f"node{i}" for i in range(6)]
        for index, name in enumerate(names):
            await cluster.start(name, host=host, values=(float(10 * index), 40.0, 2e5, 70.0))
        await cluster.until(lambda: all(knows_all(agent, names) for agent in cluster.agents))
        for agent in cluster.agents:
            assert [values_of(agent, name)["cpu"] for name in names] == [
                0.0,
                10.0,
                20.0,
                30.0,
                40.0,
                50.0,
            ]  # type: ignore[index]
            assert sorted(agent.peers.list) == sorted(
                other.identity.address for other in cluster.agents if other is not agent
            )

    run(scenario)


@pytest.mark.parametrize("strategy", [*STRATEGIES.built_in, "examples.eager:Eager"])
def test_every_strategy_spreads_changes_and_departures(strategy: str) -> None:
    async def scenario(cluster: Cluster) -> None:
        samples = [[float(10 * index), 40.0, 2e5, 70.0] for index in range(5)]
        for index, values in enumerate(samples):
            await cluster.start(f"node{index}", values=values, strategy=strategy)
        names = [f"node{index}" for index in range(5)]
        await cluster.until(lambda: all(knows_all(agent, names) for agent in cluster.agents))
        for values in samples:
            values[0] += 50.0
        changed = [50.0, 60.0, 70.0, 80.0, 90.0]
        await cluster.until(
            lambda: all(
                [(values_of(agent, name) or {})["cpu"] for name in names] == changed
                for agent in cluster.agents
            )
        )
        cluster.agents[0].leave()
        key = cluster.agents[0].identity.key
        stay = cluster.agents[1:]
        await cluster.until(
            lambda: all(
                agent.detection is not None and agent.detection.membership.state(key) == State.LEFT
                for agent in stay
            )
        )
        samples[4][0] = 3.0
        await cluster.until(
            lambda: all((values_of(agent, "node4") or {})["cpu"] == 3.0 for agent in stay)
        )
        assert not any(
            "dropped" in name or name == "peers_of_other_strategies"
            for agent in stay
            for name in agent.counters
        )

    run(scenario, sealed(ring(1)))


@pytest.mark.parametrize("seed", range(8))
def test_agents_that_join_one_by_one_report_no_other_strategy(virtual_loop, seed) -> None:
    cluster, rng = VirtualCluster(virtual_loop, gossip=GossipSettings()), Random(seed)
    for name in ("n0", "n1", "n2"):
        cluster.start(name, generation=seed + 1)
        cluster.wait(rng.uniform(0, 7))
    cluster.until(cluster.all_alive, 10)
    assert cluster.find_reports("peer has another strategy") == []


@pytest.mark.verify
def test_different_strategies_interoperate_and_are_reported_once() -> None:
    async def scenario(cluster: Cluster) -> None:
        values = list(VALUES)
        for name in STRATEGIES.built_in:
            await cluster.start(name, values=values, strategy=name)
        await cluster.until(
            lambda: all(knows_all(agent, [*STRATEGIES.built_in]) for agent in cluster.agents)
        )

        def have_all_reported() -> bool:
            # Keep the values changing: `rumor` is recognizable only while it exchanges updates.
            values[0] = 10.0 * (cluster.agents[0].counters["samples"] % 10)
            return all(agent.counters["peers_of_other_strategies"] == 2 for agent in cluster.agents)

        await cluster.until(have_all_reported)
        heard = sum(agent.counters["datagrams_received"] for agent in cluster.agents)
        await cluster.until(
            lambda: (
                sum(agent.counters["datagrams_received"] for agent in cluster.agents) > heard + 100
            )
        )
        reported = [
            (fields["ours"], fields["source"])
            for kind, fields in cluster.reports
            if kind == "peer has another strategy"
        ]
        assert len(reported) == len(set(reported)) == 6
        assert ("tree", "scuttlebutt") in {
            (f["ours"], f["theirs"])
            for kind, f in cluster.reports
            if kind == "peer has another strategy"
        }

    run(scenario)


def test_restarted_agent_replaces_its_old_generation_and_address() -> None:
    async def scenario(cluster: Cluster) -> None:
        names = ["seed", "other", "moved"]
        for name in names:
            await cluster.start(name)
        await cluster.until(lambda: all(knows_all(agent, names) for agent in cluster.agents))
        old = cluster.agents[2]
        cluster.stop(old)
        new = await cluster.start("moved", generation=2, values=(99.0, 1.0, 0.0, 1.0))
        rest = [cluster.agents[0], cluster.agents[1], new]
        await cluster.until(
            lambda: all(
                (values_of(agent, "moved") or {}).get("cpu") == 99.0 and knows_all(agent, names)
                for agent in rest
            )
        )
        for agent in rest:
            assert old.identity not in agent.replica.latest.identities()
        assert new.identity.address in cluster.agents[0].peers.list
        assert old.identity.address not in cluster.agents[0].peers.list

    run(scenario)


def future_message() -> bytes:
    """Return a message of a kind that this release does not know."""
    return b"\x11" + cluster_tag("test").to_bytes(2) + bytes(4)


def test_malformed_datagrams_are_counted_and_ignored() -> None:
    async def scenario(cluster: Cluster) -> None:
        agent, other = await cluster.start("a"), await cluster.start("b")
        with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as stranger:
            for garbage in (
                b"",
                b"\x41",
                b"\x41" + b"x" * 2000,
                b"\x11" * 50,
                future_message(),
                b"\xe1" * 50,
            ):
                stranger.sendto(garbage, agent.identity.address)
            await cluster.until(
                lambda: (
                    sum(
                        count
                        for name, count in agent.counters.items()
                        if name.startswith("dropped")
                    )
                    == 6
                )
            )
            causes = {"malformed": 3, "other cluster": 1, "other release": 1, "sealed": 1}
            assert {
                f"dropped_{cause.replace(' ', '_')}": count for cause, count in causes.items()
            }.items() <= agent.counters.items()
        await cluster.until(lambda: knows_all(agent, ["a", "b"]) and knows_all(other, ["a", "b"]))
        sources = {
            fields["source"] for kind, fields in cluster.reports if kind == "datagram dropped"
        }
        assert sources == {f"127.0.0.1:{stranger_port(cluster)}"}

    def stranger_port(cluster: Cluster) -> int:
        (port,) = {
            fields["source"].rpartition(":")[2]
            for kind, fields in cluster.reports
            if kind == "datagram dropped"
        }
        return int(port)

    run(scenario)


def test_undecryptable_datagrams_are_counted_by_cause() -> None:
    def seal(cluster: str = "test") -> Seal:
        return Seal(ring(1), cluster)

    async def scenario(cluster: Cluster) -> None:
        agent, _ = await cluster.start("a"), await cluster.start("b")
        whole = seal().close(future_message())
        wrong_key = Seal(ring(9), "test").close(b"")
        with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as stranger:
            for data in (
                whole,
                whole,
                whole[:-1],
                whole[:12],
                whole + bytes(60_000),
                seal("other").close(b""),
                wrong_key,
                bytes(40),
            ):
                stranger.sendto(data, agent.identity.address)
            await cluster.until(
                lambda: (
                    sum(
                        count
                        for name, count in agent.counters.items()
                        if name.startswith("dropped")
                    )
                    == 8
                )
            )
        causes = {
            "other_release": 1,
            "replayed": 1,
            "forged": 3,
            "short": 1,
            "unknown_key": 1,
            "plain": 1,
        }
        assert {
            f"dropped_{cause}": count for cause, count in causes.items()
        }.items() <= agent.counters.items()
        (why,) = [
            fields["reason"]
            for kind, fields in cluster.reports
            if fields.get("cause") == "other release"
        ]
        assert why == "unknown message kind 0x11; the sender runs another release"
        await cluster.until(lambda: all(knows_all(each, "ab") for each in cluster.agents))

    run(scenario, sealed(ring(1)))


def test_wall_clock_jumps_do_not_affect_the_age_of_data(monkeypatch: pytest.MonkeyPatch) -> None:
    async def scenario(cluster: Cluster) -> None:
        for name in "abc":
            await cluster.start(name)
        await cluster.until(lambda: all(knows_all(agent, "abc") for agent in cluster.agents))
        ages = [node["age_seconds"] for agent in cluster.agents for node in describe_nodes(agent)]
        assert len(ages) == 9
        assert max(ages) < WAIT_SECONDS

    jumps = cycle([0.0, 1e9, 4e9])
    monkeypatch.setattr(time, "time", lambda: next(jumps))
    monkeypatch.setattr(time, "time_ns", lambda: int(next(jumps) * 1e9))
    run(scenario)


class NullTransport(asyncio.DatagramTransport):
    """A transport that discards datagrams."""

    def sendto(self, data: Any, addr: Any = None) -> None:
        pass


HOME, PEER = Address("127.0.0.1", 7946), Address("127.0.0.1", 7947)
VALUES = (12.0, 40.0, 2e5, 70.0)


def make_lone_agent(
    clock: Callable[[], int],
    sample: Callable[[int], Sequence[float]] = lambda _: VALUES,
    seal: Seal | None = None,
    detection: DetectionSettings | None = None,
    strategy: str = GossipSettings().strategy,
) -> Agent:
    """Return an agent with a period of one second and one peer address."""
    peers, rounds = Peers([HOME], [PEER]), GossipSettings(strategy=strategy, period=SECOND)
    agent = Agent(
        Identity("a", 1, HOME),
        BUILT_IN,
        rounds,
        detection or DetectionSettings(),
        "test",
        peers,
        sample,
        SECOND,
        seal,
        lambda *_, **__: None,
        Random(1),
        Random(2),
        clock,
    )
    agent.node.peers = [PEER]
    return agent


def test_agent_catches_up_with_only_one_sample_and_one_gossip_round_after_a_30_s_pause(
    virtual_loop: Any,
) -> None:
    agent = make_lone_agent(virtual_loop.nanoseconds, detection=DetectionSettings(detector="none"))

    async def scenario() -> None:
        agent.connection_made(NullTransport())
        await asyncio.sleep(10.5)
        before = dict(agent.counters)
        virtual_loop.now += 30
        await asyncio.sleep(0)
        await asyncio.sleep(0)
        assert agent.counters["samples"] == before["samples"] + 1
        assert agent.counters["datagrams_sent"] == before["datagrams_sent"] + 1
        await asyncio.sleep(10.5)
        assert agent.counters["samples"] == before["samples"] + 11
        assert agent.counters["datagrams_sent"] == before["datagrams_sent"] + 11
        agent.connection_lost(None)

    virtual_loop.run_until_complete(scenario())


class RecordingTransport(asyncio.DatagramTransport):
    """A transport that records the datagrams that are sent."""

    def __init__(self) -> None:
        super().__init__()
        self.sent: list[bytes] = []

    def sendto(self, data: Any, addr: Any = None) -> None:
        self.sent.append(data)


def test_agent_uses_a_new_sender_id_after_its_process_was_paused(
    virtual_loop: Any,
) -> None:
    clock = virtual_loop.nanoseconds
    agent = make_lone_agent(clock, seal=Seal(ring(1), "test", clock=clock, wall=clock))
    ping = Seal(ring(1), "test").close(Codec("test").encode(Call(7, Ask.PING), agent.replica, 0))
    wire = RecordingTransport()

    async def scenario() -> None:
        agent.connection_made(wire)
        await asyncio.sleep(10.5)
        before = len(wire.sent)
        virtual_loop.now += 30
        # A datagram may arrive before the agent's timer fires.
        agent.datagram_received(ping, tuple(PEER))
        await asyncio.sleep(10)
        agent.connection_lost(None)
        senders = [
            {data[5:13] for data in sent} for sent in (wire.sent[:before], wire.sent[before:])
        ]
        assert (len(senders[0]), senders[0] & senders[1]) == (1, set())

    virtual_loop.run_until_complete(scenario())


@pytest.mark.linux(reason="other systems have no such clock")
def test_agent_clock_includes_suspended_time(monkeypatch: pytest.MonkeyPatch) -> None:
    home = Address("127.0.0.1", 7946)
    monkeypatch.setattr(time, "clock_gettime_ns", {time.CLOCK_BOOTTIME: 7}.get)
    agent = Agent(
        Identity("a", 1, home),
        BUILT_IN,
        GossipSettings(),
        DetectionSettings(),
        "test",
        Peers([home], []),
        lambda _: (),
        SECOND,
        None,
        lambda *_, **__: None,
        Random(1),
        Random(2),
    )
    assert agent.now_ns() == 7


class FailingStrategy(Strategy):
    """A strategy that raises in every round."""

    def round(self, peers: Sequence[Address], now: int) -> None:
        raise ValueError("a fault")


@pytest.mark.parametrize(
    ("sensor", "strategy"),
    [
        (OSError("no /proc"), "tree"),
        (ZeroDivisionError(), "tree"),
        (None, f"{__name__}:FailingStrategy"),
    ],
)
def test_failing_sensor_or_strategy_is_retried_once_per_period(
    virtual_loop: Any, sensor: Exception | None, strategy: str
) -> None:
    tried = []

    def sample(now: int) -> Sequence[float]:
        tried.append(now)
        if sensor is not None:
            raise sensor
        return VALUES

    agent = make_lone_agent(virtual_loop.nanoseconds, sample, strategy=strategy)

    async def scenario() -> None:
        asyncio.get_running_loop().set_exception_handler(lambda loop, context: None)
        virtual_loop.call_soon(agent.connection_made, NullTransport())
        await asyncio.sleep(30.5)
        assert (stuck_reason(agent) is None) == (strategy == "tree")
        agent.connection_lost(None)

    virtual_loop.run_until_complete(scenario())
    assert 30 <= len(tried) <= 32


def test_former_address_of_the_agent_can_be_used_by_a_peer(virtual_loop: Any) -> None:
    agent, moved = make_lone_agent(virtual_loop.nanoseconds), Address("127.0.0.2", 7946)

    async def scenario() -> None:
        agent.connection_made(NullTransport())
        agent.set_address(moved)
        assert HOME not in agent.peers.list  # it is not known elsewhere yet
        await asyncio.sleep(2)

    virtual_loop.run_until_complete(scenario())
    agent.peers.set_known([HOME, moved])
    assert agent.peers.list == [HOME]


def test_invalid_peer_address_affects_only_datagrams_to_that_peer() -> None:
    async def scenario(cluster: Cluster) -> None:
        agent, _ = await cluster.start("a"), await cluster.start("b")
        await cluster.until(lambda: knows_all(agent, "ab"))
        agent.node.peers = [Address("\0", 7946), *agent.node.peers]
        await cluster.until(lambda: agent.counters["unsent_TypeError"] >= 2)
        heard = agent.counters["datagrams_received"]
        await cluster.until(lambda: agent.counters["datagrams_received"] > heard + 5)
        assert (
            "send failed",
            {"peer": "\0:7946", "reason": "host name must not contain null character"},
        ) in cluster.reports

    run(scenario)


def test_failed_sample_is_reported_and_gossip_continues() -> None:
    async def scenario(cluster: Cluster) -> None:
        healthy = await cluster.start("healthy")
        broken = await cluster.start("broken", values=(-1.0, 40.0, 2e5, 70.0))
        await cluster.until(
            lambda: knows_all(broken, ["healthy"]) and broken.counters["samples_failed"] > 2
        )
        assert values_of(healthy, "broken") is None
        assert (
            "sample failed",
            {
                "reason": (
                    "metric 'cpu': -1.0 % is below 0; declare it with `signed: true` to publish it"
                )
            },
        ) in cluster.reports

    run(scenario)


def ring(*seeds: int) -> Keyring:
    return Keyring(tuple(Key(bytes([seed]) * 32) for seed in seeds))


def sealed(*rings: Keyring) -> Sealing:
    """Return a factory that gives agent i the i-th keyring, or the last one if there are fewer."""
    return lambda index: Seal(rings[min(index, len(rings) - 1)], "test")


def test_agents_communicate_during_key_rotation() -> None:
    async def scenario(cluster: Cluster) -> None:
        for name in "abc":
            await cluster.start(name)
        await cluster.until(lambda: all(knows_all(agent, "abc") for agent in cluster.agents))
        assert not any(
            cause.startswith("dropped") for agent in cluster.agents for cause in agent.counters
        )

    run(scenario, sealed(ring(1, 2), ring(2, 1), ring(2, 1)))


def test_agent_with_another_key_is_ignored() -> None:
    async def scenario(cluster: Cluster) -> None:
        for name in "abc":
            await cluster.start(name)
        ours, stranger, other = cluster.agents
        await cluster.until(
            lambda: (
                knows_all(ours, "ac")
                and knows_all(other, "ac")
                and ours.counters["dropped_unknown_key"] > 3
            )
        )
        assert values_of(ours, "b") is None
        assert values_of(stranger, "a") is None

    run(scenario, sealed(ring(1), ring(9), ring(1)))


def test_agent_without_a_key_is_ignored() -> None:
    async def scenario(cluster: Cluster) -> None:
        ours, _ = await cluster.start("ours"), await cluster.start("plain")
        await cluster.until(lambda: ours.counters["dropped_plain"] > 3)
        assert values_of(ours, "plain") is None

    run(scenario, lambda index: None if index else Seal(ring(1), "test"))


def test_rescheduling_leaves_only_one_timer(virtual_loop, monkeypatch) -> None:
    cluster = VirtualCluster(virtual_loop)
    cluster.start("n0")
    agent, timers = cluster.agents["n0"], []
    call_later = virtual_loop.call_later

    def record_timer(*arguments):
        timers.append(call_later(*arguments))
        return timers[-1]

    async def reschedule() -> None:
        with monkeypatch.context() as patch:
            patch.setattr(virtual_loop, "call_later", record_timer)
            for _ in range(3):
                agent.schedule()

    virtual_loop.run_until_complete(reschedule())
    assert [timer.cancelled() for timer in timers[:2]] == [True, True]

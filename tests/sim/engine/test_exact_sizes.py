"""Bytes in the simulator are the bytes of the network: every simulated message is built and
weighed.
"""

from collections import Counter
from dataclasses import replace
from typing import Any

import numpy as np
import pytest

from priomon_core.config import SECOND, GossipSettings
from priomon_core.echoes import Echo
from priomon_core.messages import Delta, Digest
from priomon_core.repair import Scuttlebutt
from priomon_sim.engine.clock import Clock
from priomon_sim.engine.driver import Driver
from priomon_sim.network.links import LinkModel, Links, Loss
from tests.delays import constant
from tests.support.encoding_strategies import weighed
from tests.support.lossy_network import METRICS

LINK = LinkModel(constant(SECOND // 20), Loss(0.2), duplicate=0.1)


def part(message: Digest | Delta | Echo, origins: int) -> str:
    """What a message is, and whether of the whole roster."""
    if isinstance(message, Echo):
        return "echo"
    whole = "whole" if message.count == origins else "part"
    return (
        f"{whole} "
        f"{'delta' if isinstance(message, Delta) else 'explicit' if message.roster is None else 'positional'}"
    )


def driver(count: int, gossip: GossipSettings, filter_name: Any, links: Links) -> Driver:
    random = np.random.default_rng(count)
    metrics = [replace(metric, filter=filter_name) for metric in METRICS]
    walk = np.cumsum(random.normal(0, [3, 1, 30_000, 0.2, 2], (count, 8, len(METRICS))), axis=1)
    values = np.abs(np.add(walk, [50, 40, 100_000, 60, 0])) * [1, 1, 1, 1, -1]
    peers = [
        [int(peer) for peer in random.choice(count, 8, replace=False) if peer != i]
        for i in range(count)
    ]
    return Driver(
        Clock(),
        metrics,
        gossip,
        weighed(Scuttlebutt, part),
        peers,
        links,
        list(values),
        SECOND,
        seed=1,
    )


def counts(run: Driver) -> Counter[str]:
    strategy: Any = run.nodes[0].strategy
    found: Counter[str] = strategy.counts
    return found


@pytest.mark.parametrize("filter_name", ["none", "bounded"])
@pytest.mark.parametrize("warm", [False, True])
def test_sixty_nodes(filter_name: str, warm: bool) -> None:
    run = driver(60, GossipSettings(), filter_name, Links(60, 1, LINK))
    if warm:
        run.introduce_all()
    run.clock.run_to(20 * SECOND)
    found = counts(run)
    assert found["whole positional"] > 100 and found["whole delta"] > 100
    assert warm or found["whole explicit"] > 100


def test_publications_that_are_all_alike() -> None:
    """The ledger then spares the look at every value: see `Values.uniform`."""
    run = driver(60, GossipSettings(datagram_limit=600), "none", Links(60, 1, LINK))
    for series in run.series:
        series[:] = [[10, 10, 1e5, 10, 1], [11, 9, 2e5, 12, 2]] * 4
    run.clock.run_to(10 * SECOND)
    assert run.publications.uniform is not None
    found = counts(run)
    assert found["whole delta"] > 100 and found["part delta"] > 10


@pytest.mark.parametrize("filter_name", ["none", "bounded"])
def test_sixty_nodes_through_small_datagrams(filter_name: str) -> None:
    run = driver(60, GossipSettings(datagram_limit=256, burst=3), filter_name, Links(60, 1, LINK))
    run.clock.run_to(20 * SECOND)
    found = counts(run)
    assert (
        min(
            found["part explicit"],
            found["part delta"],
            found["whole delta"],
            found["whole positional"],
        )
        > 10
    )


@pytest.mark.parametrize("filter_name", ["none", "bounded"])
@pytest.mark.parametrize("missing", [1.0, 0.5, 0.02, 0.0])
def test_two_thousand_nodes(
    two_thousand: dict[str, Driver], filter_name: str, missing: float
) -> None:
    """An exchange between a node that knows all and one that lacks a share of the origins, and some
    versions of the rest.
    """
    run = two_thousand[filter_name]
    count = len(run.nodes)
    random = np.random.default_rng(3)
    newest = run.versions.diagonal().copy()
    a, b = run.nodes[10], run.nodes[1000]
    run.versions[10] = newest
    run.versions[1000] = np.where(
        random.random(count) < missing, 0, np.maximum(newest - (random.random(count) < 0.2), 1)
    )
    run.versions[1000, 1000] = newest[1000]
    now = 9 * SECOND
    for beginner, other in ((a, b), (b, a)) * 2:  # rosters count as stable from the second round on
        for node in (a, b):
            node.replica.survey()
        beginner.strategy.round([other.replica.own], now)
        for source, target in ((beginner, other), (other, beginner)) * 2:
            sent = list(source.outbox)
            source.outbox.clear()
            for _, message in sent:
                target.receive(message, source.replica.own, now)
    assert np.count_nonzero(run.versions[1000] < newest) < count * (missing + 0.25)
    found = counts(run)
    assert found["part delta"] and found["part explicit"] and not found["whole explicit"]
    assert missing or found["part positional"]


@pytest.fixture(scope="module")
def two_thousand() -> dict[str, Driver]:
    """Clusters in which every node has sampled eight times; nobody has said anything yet."""
    runs = {}
    for name in ("none", "bounded"):
        run = driver(2000, GossipSettings(settling=1), name, Links(2000, 1, LINK))
        for index, node in enumerate(run.nodes):
            for taken, values in enumerate(run.series[index].tolist()):
                node.sample(values, taken * SECOND)
        runs[name] = run
    return runs

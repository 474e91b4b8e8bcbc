"""The size of every simulated message equals the length of its real encoding."""

from collections import Counter
from dataclasses import replace
from typing import Any

import numpy as np
import pytest

from priomon_core.config import SECOND, GossipSettings
from priomon_core.congestion.echoes import Echo
from priomon_core.repair import Scuttlebutt
from priomon_core.state.messages import Delta, Digest
from priomon_sim.engine.clock import Clock
from priomon_sim.engine.driver import Driver
from priomon_sim.engine.true_values import TrueValues
from priomon_sim.network.links import LinkModel, Links, Loss
from tests.support.delays import constant
from tests.support.encoding_strategies import with_encoding_checks
from tests.support.lossy_network import METRICS

pytestmark = pytest.mark.verify

LINK = LinkModel(constant(SECOND // 20), Loss(0.2), duplicate=0.1)
FILTERS = ["bounded", "none"]


def message_kind(message: Digest | Delta | Echo, origins: int) -> str:
    """Classify a message by its type, and by whether it covers all origins or only a part."""
    if isinstance(message, Echo):
        return "echo"
    extent = "whole" if message.count == origins else "part"
    if isinstance(message, Delta):
        return f"{extent} delta"
    return f"{extent} explicit" if message.roster is None else f"{extent} positional"


def make_driver(count: int, gossip: GossipSettings, filter_name: Any, links: Links) -> Driver:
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
        with_encoding_checks(Scuttlebutt, message_kind),
        peers,
        links,
        TrueValues(list(values), SECOND),
        SECOND,
        seed=1,
    )


def counts(run: Driver) -> Counter[str]:
    strategy: Any = run.nodes[0].strategy
    found: Counter[str] = strategy.counts
    return found


@pytest.mark.parametrize("filter_name", FILTERS)
@pytest.mark.parametrize("warm", [False, True])
def test_simulated_message_sizes_match_the_encoding_with_60_nodes(
    filter_name: str, warm: bool
) -> None:
    run = make_driver(60, GossipSettings(), filter_name, Links(60, 1, LINK))
    if warm:
        run.introduce_all()
    run.clock.run_to(20 * SECOND)
    found = counts(run)
    assert found["whole positional"] > 100 and found["whole delta"] > 100
    assert warm or found["whole explicit"] > 100


def test_simulated_message_sizes_match_the_encoding_when_all_updates_have_one_size() -> None:
    """This takes the fast path that skips the individual values; see `Values.uniform`."""
    run = make_driver(60, GossipSettings(datagram_limit=600), "none", Links(60, 1, LINK))
    for series in run.workload.series:
        series[:] = [[10, 10, 1e5, 10, 1], [11, 9, 2e5, 12, 2]] * 4
    run.clock.run_to(10 * SECOND)
    assert run.publications.uniform is not None
    found = counts(run)
    assert found["whole delta"] > 100 and found["part delta"] > 10


@pytest.mark.parametrize("filter_name", FILTERS)
def test_simulated_message_sizes_match_the_encoding_when_messages_are_split(
    filter_name: str,
) -> None:
    run = make_driver(
        60, GossipSettings(datagram_limit=256, burst=3), filter_name, Links(60, 1, LINK)
    )
    run.clock.run_to(20 * SECOND)
    found = counts(run)
    for kind in ("part explicit", "part delta", "whole delta", "whole positional"):
        assert found[kind] > 10, kind


@pytest.mark.parametrize("filter_name", ["none", "bounded"])
@pytest.mark.parametrize("missing", [1.0, 0.5, 0.02, 0.0])
def test_simulated_message_sizes_match_the_encoding_with_2000_nodes(
    large_clusters: dict[str, Driver], filter_name: str, missing: float
) -> None:
    """One node is up to date. The other lacks `missing` of the origins, and some versions."""
    run = large_clusters[filter_name]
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
    # Rosters count as stable from the second round on.
    for initiator, other in ((a, b), (b, a)) * 2:
        for node in (a, b):
            node.replica.survey()
        initiator.strategy.round([other.replica.own], now)
        for source, target in ((initiator, other), (other, initiator)) * 2:
            sent = list(source.outbox)
            source.outbox.clear()
            for _, message in sent:
                target.receive(message, source.replica.own, now)
    assert np.count_nonzero(run.versions[1000] < newest) < count * (missing + 0.25)
    found = counts(run)
    assert found["part delta"] and found["part explicit"] and not found["whole explicit"]
    assert missing or found["part positional"]


@pytest.fixture(scope="module")
def large_clusters() -> dict[str, Driver]:
    """Return clusters in which every node has sampled eight times and sent nothing."""
    runs = {}
    for name in ("none", "bounded"):
        run = make_driver(2000, GossipSettings(settling=1), name, Links(2000, 1, LINK))
        for index, node in enumerate(run.nodes):
            for taken, values in enumerate(run.workload.series[index].tolist()):
                node.sample(values, taken * SECOND)
        runs[name] = run
    return runs

"""Tests of the simulator against formulas and small independent models.

They cover queues, loss, latency, epidemics and steady states, with fixed seeds. A mean passes if it
is within four standard errors of the theory, which chance alone exceeds once in 16,000 checks.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Sequence
from heapq import heapify, heappop, heappush
from pathlib import Path
from random import Random
from statistics import NormalDist, fmean, stdev
from typing import Any

import numpy as np
import pytest

import priomon_sim as sim
from priomon_results.stats.quantiles import median, quantile
from priomon_sim.network.links import LinkModel, Links, Loss
from priomon_sim.network.route_table import RouteTable
from priomon_sim.network.topology import Graph
from tests.support import bare
from tests.support.delays import constant, lognormal, normal, uniform

ROOT = Path(__file__).parents[2]
SECOND = 1_000_000_000
SLOW = LinkModel(constant(0), bandwidth=80_000, queue=10**9)  # 1,000 B take 100 ms
FREE = LinkModel(constant(0))

pytestmark = pytest.mark.verify


def assert_mean_matches(theory: float, values: Sequence[float]) -> None:
    """Check a mean against theory."""
    error = stdev(values) / math.sqrt(len(values))
    assert abs(fmean(values) - theory) <= 4 * error, (
        f"{fmean(values):.5g} +- {error:.2g}, theory {theory:.5g}"
    )


def delays(
    links: Links, load: float, route: Callable[[Random], tuple[int, int]], count: int, seed: int
) -> list[float]:
    """Return the latencies (s) of the delivered datagrams in a Poisson stream of 1,000 B each."""
    random, now, events = Random(seed), 0.0, []
    for index in range(count):
        now += random.expovariate(load / 0.1)
        source, target = route(random)
        events.append((int(now * SECOND), index, source, source, target, int(now * SECOND)))
    heapify(events)
    latencies = []
    while events:
        at, index, position, source, target, sent = heappop(events)
        if position == target:
            latencies.append((at - sent) / 1e9)
            continue
        for then, onward in links.cross(source, target, index, position, 1000, at):
            heappush(events, (then, index, onward, source, target, sent))
    return latencies


def cable() -> Links:
    """Return six nodes in a row, with a slow cable in the middle."""
    graph = Graph.from_edges(6, [(node, node + 1) for node in range(5)])
    own = {(2, 3): SLOW}
    return Links(6, 1, FREE, own, table=RouteTable(graph.neighbours, FREE, own))


ROUTES: dict[str, tuple[Callable[[], Links], Callable[[Random], tuple[int, int]]]] = {
    "out of a node": (
        lambda: Links(12, 1, FREE, lines={0: SLOW}),
        lambda random: (0, random.randrange(1, 12)),
    ),
    "into a node": (
        lambda: Links(12, 1, FREE, lines={~0: SLOW}),
        lambda random: (random.randrange(1, 12), 0),
    ),
    "over a cable": (cable, lambda random: (random.randrange(3), random.randrange(3, 6))),
}


@pytest.mark.parametrize("load", [0.5, 0.8])
@pytest.mark.parametrize("line", ROUTES)
def test_queueing_delay_on_a_shared_link_matches_an_m_d_1_queue(line: str, load: float) -> None:
    make, route = ROUTES[line]
    waits = [fmean(delays(make(), load, route, 5_000, seed)[500:]) - 0.1 for seed in range(10)]
    assert_mean_matches(load * 0.1 / (2 * (1 - load)), waits)  # Pollaczek and Khinchine


def drop_probability(load: float, room: int) -> float:
    """Return the drop probability of an M/D/1/K queue, from its embedded Markov chain."""
    arrivals = [math.exp(-load) * load**count / math.factorial(count) for count in range(room)]
    transitions = np.zeros((room, room))
    for left in range(room):
        for after in range(max(left - 1, 0), room - 1):
            transitions[left, after] = arrivals[after - max(left - 1, 0)]
        transitions[left, room - 1] = 1 - transitions[left].sum()
    shares = np.linalg.lstsq(
        np.vstack([transitions.T - np.eye(room), np.ones(room)]),
        np.append(np.zeros(room), 1),
        rcond=None,
    )[0]
    return float(1 - 1 / (shares[0] + load))


def test_full_queue_drops_as_much_as_an_m_d_1_k_queue() -> None:
    tight = LinkModel(constant(0), bandwidth=80_000, queue=5_000)
    arrived = [
        len(
            delays(
                Links(12, 1, FREE, lines={0: tight}), 0.9, ROUTES["out of a node"][1], 5_000, seed
            )
        )
        for seed in range(10)
    ]
    assert_mean_matches(drop_probability(0.9, 5), [1 - count / 5_000 for count in arrived])


@pytest.mark.parametrize(("of", "lines"), [("link", 1), ("node", 2)])
def test_burst_loss_has_the_configured_loss_rate_and_burst_length(of: Any, lines: int) -> None:
    step, model = SECOND // 50, Loss(lasts=SECOND // 2, apart=9 * SECOND // 2, of=of)
    lost, good = [], []
    for seed in range(20):
        links = Links(3, seed, LinkModel(constant(0), model))
        is_lost = np.array([not links.arrivals(0, 1, 100, now * step) for now in range(15_000)])
        lost.append(float(is_lost.mean()))
        good.append(
            float(
                (~is_lost).sum() / max(1, np.count_nonzero(np.diff(is_lost.astype(int)) == 1)) / 50
            )
        )
    assert_mean_matches(1 - 0.9**lines, lost)
    # The chance that a good line stays good.
    stays = 0.9 + 0.1 * math.exp(-(1 / 0.5 + 1 / 4.5) / 50)
    assert_mean_matches(1 / 50 / (1 - stays**lines), good)


NORMAL = NormalDist()


@pytest.mark.parametrize(
    ("row", "inverse", "density"),
    [
        (uniform(10, 40 * 10**6), lambda u: 40e6 * u, lambda x: 1 / 40e6),
        (
            normal(50 * 10**6, 10**7, 1),
            lambda u: 5e7 + 1e7 * NORMAL.inv_cdf(u),
            lambda x: NORMAL.pdf((x - 5e7) / 1e7) / 1e7,
        ),
        (
            lognormal(4 * 10**7, 0.5),
            lambda u: 4e7 * math.exp(0.5 * NORMAL.inv_cdf(u)),
            lambda x: NORMAL.pdf(math.log(x / 4e7) / 0.5) / (0.5 * x),
        ),
    ],
)
def test_delays_have_the_quantiles_of_their_distribution(
    row: Any, inverse: Any, density: Any
) -> None:
    links = Links(2, 7, LinkModel(row))
    drawn = [links.arrivals(0, 1, 100, 0)[0] for _ in range(100_000)]
    for share in (0.5, 0.99, 0.999):
        error = math.sqrt(share * (1 - share) / len(drawn)) / density(inverse(share))
        assert abs(quantile(drawn, share) - inverse(share)) <= 4 * error


# One rumour per node: a value that never changes.
RUMOURS: dict[str, Any] = {
    "metrics": {"cpu": {"silence": "9999 h"}}
    | {name: {"enabled": False} for name in ("memory", "network", "storage")},
    "workload": {"kind": "synthetic", "cpu": {"model": "constant", "value": 20}},
    "quiet": True,
}


class InfectAndDie(sim.Protocol):
    """A protocol that forwards each new update once, to `fanout` random peers."""

    fanout = 2

    def begin(self, peers: Sequence[int]) -> None:
        """Do nothing in rounds."""

    def published(self, now: int) -> None:
        """Forward the node's own update."""
        self.pushed(self.me, (), [self.me], None)

    def pushed(self, peer: int, nodes: Sequence[int], news: Sequence[int], note: Any) -> None:
        """Forward the updates that were new."""
        for other in self.random.sample(self.neighbours, self.fanout) if news else ():
            self.push(other, news)


class Three(InfectAndDie):
    """The same protocol with a fan-out of three."""

    fanout = 3


class Flood(InfectAndDie):
    """A protocol that forwards to both neighbours in a ring."""

    fanout = 2


@pytest.mark.parametrize("protocol", [InfectAndDie, Three])
def test_epidemic_matches_the_final_size_equation(
    protocol: type[InfectAndDie],
) -> None:
    left = 0.1
    for _ in range(1_000):
        left = math.exp(-protocol.fanout * (1 - left))
    runs = [
        bare.run(nodes=120, duration="5 s", seed=seed, gossip={"strategy": protocol}, **RUMOURS)
        for seed in range(8)
    ]
    assert_mean_matches(left, [1 - run.coverage_final for run in runs])


def test_flood_takes_one_delay_per_hop() -> None:
    run = bare.run(
        nodes=61,
        duration="5 s",
        topology={"kind": "ring"},
        network={"latency": "50 ms"},
        gossip={"strategy": Flood},
        **RUMOURS,
    )
    assert run.table("update_spread")["t100"] == pytest.approx([30 * 0.05] * 32)


class PushPull(sim.Protocol):
    """A protocol in which both sides send what the other lacks."""

    def begin(self, peers: Sequence[int]) -> None:
        """Ask each peer."""
        for peer in peers:
            self.ask(peer)

    def asked(self, peer: int, known: Any) -> None:
        """Send and fetch the differences."""
        self.tell(peer, known)
        self.fetch(peer, known)


def rumour(nodes: int, loss: float, random: Random) -> tuple[float, float]:
    """Return when half of the nodes and all of them know a rumour under push-pull.

    Rounds last 1 s, each node has its own phase, and datagrams take 20 ms.
    """
    knows, learned_at, numbers = [False] * nodes, [], iter(range(10**9))
    events: list[tuple[float, int, str, int, int, bool]] = [
        (random.random(), next(numbers), "round", node, 0, False) for node in range(nodes)
    ]
    events[0] = (0.0, *events[0][1:])  # the origin publishes as its round begins
    knows[0] = True
    heapify(events)

    def send(kind: str, source: int, target: int, has_rumour: bool) -> None:
        if random.random() >= loss:
            heappush(events, (now + 0.02, next(numbers), kind, source, target, has_rumour))

    while len(learned_at) < nodes - 1:
        now, _, kind, one, other, has_rumour = heappop(events)
        if kind == "round":
            other = (one + random.randrange(1, nodes)) % nodes
            send("digest", one, other, knows[one])
            heappush(events, (now + 1, next(numbers), "round", one, 0, False))
        elif kind == "digest" and has_rumour != knows[other]:
            send("fetch" if has_rumour else "news", other, one, not has_rumour)
        elif kind == "fetch" and knows[other]:
            send("news", other, one, True)
        elif kind == "news" and not knows[other]:
            knows[other] = True
            learned_at.append(now)
    return learned_at[math.ceil((nodes - 1) / 2) - 1], learned_at[-1]


@pytest.mark.parametrize("loss", [0.0, 0.2])
def test_push_pull_matches_an_independent_model(loss: float) -> None:
    random = Random(5)
    theory = np.array([rumour(100, loss, random) for _ in range(400)])
    again = RUMOURS | {"metrics": RUMOURS["metrics"] | {"cpu": {"silence": "30 s"}}}
    seen = []
    for seed in range(4):  # each node publishes the same value anew every 30 s, at a round
        network = {"latency": "20 ms", "loss": loss}
        run = bare.run(
            nodes=100,
            duration="50 s",
            start="known",
            seed=seed,
            network=network,
            gossip={"strategy": PushPull},
            **again,
        )
        rows = {
            name: np.array(run.table("update_spread")[name], float)
            for name in ("version", "t50", "t100")
        }
        late = (rows["version"] > 1) & ~np.isnan(rows["t100"])
        seen.append((rows["t50"][late].mean(), rows["t100"][late].mean()))
    for index, found in enumerate(np.array(seen).T):
        error = math.hypot(
            found.std(ddof=1) / math.sqrt(len(found)),
            theory[:, index].std() / math.sqrt(len(theory)),
        )
        assert abs(found.mean() - theory[:, index].mean()) <= 4 * error


def test_short_and_long_runs_have_the_same_lag_and_traffic() -> None:
    def medians(duration: str) -> tuple[float, float]:
        runs = [
            sim.run(ROOT / "scenarios/quick.yaml", duration=duration, seed=seed, quiet=True)
            for seed in range(1, 21)
        ]
        return median([run.bytes_per_node_per_second for run in runs]), median(
            [run.lag_seconds["p99"] for run in runs]
        )

    assert medians("20 s") == pytest.approx(medians("300 s"), rel=0.1)

"""The simulator against formulas and small programs that share no code with it: queues, losses,
delays, epidemics, and steady states.

Every seed is fixed. A mean passes if it lies within four standard errors of the theory, which
chance alone exceeds once in 16,000 checks.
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
from priomon_sim.network.topology import Graph, hop_counts
from tests.delays import constant, lognormal, normal, uniform

ROOT = Path(__file__).parents[2]
SECOND = 1_000_000_000
SLOW = LinkModel(constant(0), bandwidth=80_000, queue=10**9)  # 1,000 B take 100 ms
FREE = LinkModel(constant(0))

pytestmark = pytest.mark.verify


def holds(theory: float, values: Sequence[float]) -> None:
    """Check a mean against theory."""
    error = stdev(values) / math.sqrt(len(values))
    assert abs(fmean(values) - theory) <= 4 * error, (
        f"{fmean(values):.5g} +- {error:.2g}, theory {theory:.5g}"
    )


def delays(
    links: Links, load: float, way: Callable[[Random], tuple[int, int]], count: int, seed: int
) -> list[float]:
    """What datagrams of 1,000 B take (s) that come at random moments and take `way`; those that
    arrive.
    """
    random, now, agenda = Random(seed), 0.0, []
    for index in range(count):
        now += random.expovariate(load / 0.1)
        source, target = way(random)
        agenda.append((int(now * SECOND), index, source, source, target, int(now * SECOND)))
    heapify(agenda)
    taken = []
    while agenda:
        at, index, place, source, target, sent = heappop(agenda)
        if place == target:
            taken.append((at - sent) / 1e9)
            continue
        for then, onward in links.cross(source, target, index, place, 1000, at):
            heappush(agenda, (then, index, onward, source, target, sent))
    return taken


def cable() -> Links:
    """Six nodes in a row, where the cable in the middle is slow."""
    graph = Graph.from_edges(6, [(node, node + 1) for node in range(5)])
    return Links(6, 1, FREE, {(2, 3): SLOW}, hop_counts(graph).item, neighbours=graph.neighbours)


WAYS: dict[str, tuple[Callable[[], Links], Callable[[Random], tuple[int, int]]]] = {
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
@pytest.mark.parametrize("line", WAYS)
def test_datagrams_wait_for_a_shared_line_as_in_an_m_d_1_queue(line: str, load: float) -> None:
    make, way = WAYS[line]
    waits = [fmean(delays(make(), load, way, 5_000, seed)[500:]) - 0.1 for seed in range(10)]
    holds(load * 0.1 / (2 * (1 - load)), waits)  # Pollaczek and Khinchine


def blocked(load: float, room: int) -> float:
    """The share that an M/D/1 queue with room for so many drops, from the chain that is left behind
    by those who leave.
    """
    come = [math.exp(-load) * load**count / math.factorial(count) for count in range(room)]
    moves = np.zeros((room, room))
    for left in range(room):
        for after in range(max(left - 1, 0), room - 1):
            moves[left, after] = come[after - max(left - 1, 0)]
        moves[left, room - 1] = 1 - moves[left].sum()
    shares = np.linalg.lstsq(
        np.vstack([moves.T - np.eye(room), np.ones(room)]), np.append(np.zeros(room), 1), rcond=None
    )[0]
    return float(1 - 1 / (shares[0] + load))


def test_a_full_queue_drops_the_share_of_an_m_d_1_k_queue() -> None:
    tight = LinkModel(constant(0), bandwidth=80_000, queue=5_000)
    arrived = [
        len(
            delays(Links(12, 1, FREE, lines={0: tight}), 0.9, WAYS["out of a node"][1], 5_000, seed)
        )
        for seed in range(10)
    ]
    holds(blocked(0.9, 5), [1 - count / 5_000 for count in arrived])


@pytest.mark.parametrize(("of", "lines"), [("link", 1), ("node", 2)])
def test_bursts_lose_their_share_in_spells_of_their_length(of: Any, lines: int) -> None:
    step, model = SECOND // 50, Loss(lasts=SECOND // 2, apart=9 * SECOND // 2, of=of)
    lost, good = [], []
    for seed in range(20):
        links = Links(3, seed, LinkModel(constant(0), model))
        fates = np.array([not links.arrivals(0, 1, 100, now * step) for now in range(15_000)])
        lost.append(float(fates.mean()))
        good.append(
            float((~fates).sum() / max(1, np.count_nonzero(np.diff(fates.astype(int)) == 1)) / 50)
        )
    holds(1 - 0.9**lines, lost)
    stays = 0.9 + 0.1 * math.exp(-(1 / 0.5 + 1 / 4.5) / 50)  # of a line that was well a look ago
    holds(1 / 50 / (1 - stays**lines), good)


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
    """Tells `fanout` others of what is new, once."""

    fanout = 2

    def begin(self, peers: Sequence[int]) -> None:
        """Nothing happens in rounds."""

    def published(self, now: int) -> None:
        """Tell what is new here."""
        self.pushed(self.me, (), [self.me], None)

    def pushed(self, peer: int, nodes: Sequence[int], news: Sequence[int], note: Any) -> None:
        """Tell what was new."""
        for other in self.random.sample(self.neighbours, self.fanout) if news else ():
            self.push(other, news)


class Three(InfectAndDie):
    """With three others."""

    fanout = 3


class Flood(InfectAndDie):
    """Tells all neighbours."""

    fanout = 2


@pytest.mark.parametrize("protocol", [InfectAndDie, Three])
def test_an_epidemic_leaves_out_the_share_of_its_final_size_equation(
    protocol: type[InfectAndDie],
) -> None:
    left = 0.1
    for _ in range(1_000):
        left = math.exp(-protocol.fanout * (1 - left))
    runs = [
        sim.run(nodes=120, duration="5 s", seed=seed, gossip={"strategy": protocol}, **RUMOURS)
        for seed in range(8)
    ]
    holds(left, [1 - run.coverage_final for run in runs])


def test_a_flood_takes_one_delay_per_hop() -> None:
    run = sim.run(
        nodes=61,
        duration="5 s",
        topology={"kind": "ring"},
        network={"latency": "50 ms"},
        gossip={"strategy": Flood},
        **RUMOURS,
    )
    assert run.table("update_spread")["t100"] == pytest.approx([30 * 0.05] * 32)


class PushPull(sim.Protocol):
    """Both sides tell what is new."""

    def begin(self, peers: Sequence[int]) -> None:
        """Ask."""
        for peer in peers:
            self.ask(peer)

    def asked(self, peer: int, known: Any) -> None:
        """Answer."""
        self.tell(peer, known)
        self.fetch(peer, known)


def rumour(nodes: int, loss: float, random: Random) -> tuple[float, float]:
    """When half of the nodes and all know a rumour under push-pull, in rounds of 1 s with phases of
    their own and delays of 20 ms.
    """
    knows, heard, numbers = [False] * nodes, [], iter(range(10**9))
    agenda: list[tuple[float, int, str, int, int, bool]] = [
        (random.random(), next(numbers), "round", node, 0, False) for node in range(nodes)
    ]
    agenda[0] = (0.0, *agenda[0][1:])  # the origin publishes as its round begins
    knows[0] = True
    heapify(agenda)

    def send(kind: str, source: int, target: int, told: bool) -> None:
        if random.random() >= loss:
            heappush(agenda, (now + 0.02, next(numbers), kind, source, target, told))

    while len(heard) < nodes - 1:
        now, _, kind, one, other, told = heappop(agenda)
        if kind == "round":
            other = (one + random.randrange(1, nodes)) % nodes
            send("digest", one, other, knows[one])
            heappush(agenda, (now + 1, next(numbers), "round", one, 0, False))
        elif kind == "digest" and told != knows[other]:
            send("fetch" if told else "news", other, one, not told)
        elif kind == "fetch" and knows[other]:
            send("news", other, one, True)
        elif kind == "news" and not knows[other]:
            knows[other] = True
            heard.append(now)
    return heard[math.ceil((nodes - 1) / 2) - 1], heard[-1]


@pytest.mark.parametrize("loss", [0.0, 0.2])
def test_push_pull_spreads_as_a_small_program_says(loss: float) -> None:
    random = Random(5)
    theory = np.array([rumour(100, loss, random) for _ in range(400)])
    again = RUMOURS | {"metrics": RUMOURS["metrics"] | {"cpu": {"silence": "30 s"}}}
    seen = []
    for seed in range(4):  # each node publishes the same value anew every 30 s, at a round
        network = {"latency": "20 ms", "loss": loss}
        run = sim.run(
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


def test_a_short_run_and_a_long_one_have_the_same_lag_and_bytes() -> None:
    def medians(duration: str) -> tuple[float, float]:
        runs = [
            sim.run(ROOT / "scenarios/quick.yaml", duration=duration, seed=seed, quiet=True)
            for seed in range(1, 21)
        ]
        return median([run.bytes_per_node_per_second for run in runs]), median(
            [run.lag_seconds["p99"] for run in runs]
        )

    assert medians("20 s") == pytest.approx(medians("300 s"), rel=0.1)

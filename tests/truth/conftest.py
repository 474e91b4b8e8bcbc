"""Fixtures for checks against theory: reference tables, textbook strategies and clusters."""

from __future__ import annotations

import csv
import gc
from collections.abc import Callable, Iterator, Sequence
from functools import cache
from pathlib import Path
from random import Random

import numpy as np
import pytest

from priomon_core.config import NO_LIMIT, SECOND, GossipSettings
from priomon_core.metrics import Metric
from priomon_core.node import GossipNode
from priomon_core.repair import Scuttlebutt
from priomon_core.state.messages import Delta, Digest
from priomon_core.state.replica import Replica
from priomon_core.state.table import Row, copy_versions
from priomon_core.strategy import Peer, Strategy
from priomon_sim.engine.clock import Clock
from priomon_sim.engine.driver import Driver, StrategyFactory
from priomon_sim.engine.true_values import TrueValues
from priomon_sim.network.links import LinkModel, Links, Loss
from tests.support.delays import constant

REFERENCE = Path(__file__).parents[2] / "results" / "reference"
# Long enough for any answer to arrive before the next round, even after TCP retransmissions.
PERIOD = 1_000 * SECOND
# So long that each node publishes only once, which is its rumour.
SAMPLE_INTERVAL = 1_000_000 * SECOND
HEADER_BYTES = 20

Cluster = Callable[..., Driver]
Strategies = dict[str, StrategyFactory]


def pytest_configure(config: pytest.Config) -> None:
    config.addinivalue_line(
        "markers",
        (
            "reference(file, sample): run the test for each `row` of a table; "
            "after `sample` rows as `verify`"
        ),
    )


def pytest_generate_tests(metafunc: pytest.Metafunc) -> None:
    for marker in metafunc.definition.iter_markers("reference"):
        with (REFERENCE / marker.args[0]).open(newline="") as file:
            rows = list(csv.DictReader(file))
        sample = marker.kwargs.get("sample", len(rows))
        marks = [() if number < sample else pytest.mark.verify for number in range(len(rows))]
        metafunc.parametrize(
            "row",
            [
                pytest.param(row, marks=mark, id="-".join(list(row.values())[:2]))
                for row, mark in zip(rows, marks, strict=True)
            ],
        )


class Answer(Delta):
    """A delta over TCP, so that only the first datagram of a contact can be lost."""

    stream = True


class Textbook(Strategy):
    """A gossip strategy whose contacts see the state at the start of the round."""

    pulls = False
    pushes = False

    def __init__(self, replica: Replica, settings: GossipSettings) -> None:
        super().__init__(replica, settings)
        self.state = Row(len(replica.versions))

    def round(self, peers: Sequence[Peer], now: int) -> None:
        """Contact each peer."""
        self.freeze_state()
        contact = (
            self.full_delta(Delta)
            if self.pushes
            else Digest(self.replica.key, 0, len(self.state), None, None, HEADER_BYTES)
        )
        self.outbox += [(peer, contact) for peer in peers]

    def receive(self, message: Digest | Delta, source: Peer, now: int) -> None:
        """Apply a delta, and answer a pull."""
        if isinstance(message, Delta):
            self.replica.learn(message, now)
        if self.pulls and not message.stream:
            self.outbox.append((source, self.full_delta(Answer)))

    def freeze_state(self) -> None:
        """Freeze the current versions as the state that contacts see."""
        self.state = Row(len(self.replica.versions))
        copy_versions(self.replica.versions, self.state)

    def full_delta(self, kind: type[Delta]) -> Delta:
        """Return a delta with the whole frozen state."""
        count = len(self.state)
        return kind(
            self.replica.key, 0, 0, count, self.state, self.state, 0, count, 0, HEADER_BYTES + count
        )


class Push(Textbook):
    pushes = True


class Pull(Textbook):
    pulls = True


class PushPull(Textbook):
    pulls = pushes = True


class InTurn(PushPull):
    """Push-pull with one peer after another, each seeing the result of the earlier contacts."""

    waiting: Sequence[Peer] = ()

    def round(self, peers: Sequence[Peer], now: int) -> None:
        """Contact the first peer. Its answer triggers the next contact."""
        self.waiting = peers[1:]
        super().round(peers[:1], now)

    def receive(self, message: Digest | Delta, source: Peer, now: int) -> None:
        """Handle a contact with the current state."""
        self.freeze_state()
        super().receive(message, source, now)
        if message.stream and self.waiting:
            self.round(self.waiting, now)


@pytest.fixture
def strategies() -> Strategies:
    return {
        "push": Push,
        "pull": Pull,
        "pushpull": PushPull,
        "in turn": InTurn,
        "scuttlebutt": Scuttlebutt,
    }


class RandomPhaseDriver(Driver):
    """A driver that gives each node a random phase, as the theory assumes."""

    phases = Random()  # seeded anew for each cluster

    def _create_node(self, index: int, slot: int, phase: int | None = None) -> GossipNode:
        return super()._create_node(
            index, slot, int(self.phases.random() * PERIOD) if phase is None else phase
        )


@cache
def complete_graph(nodes: int) -> list[list[int]]:
    return [[peer for peer in range(nodes) if peer != node] for node in range(nodes)]


@pytest.fixture
def cluster() -> Iterator[Cluster]:
    """Return a factory for fully connected clusters in which each node knows only its own rumour.

    With `together`, rounds are synchronous and a datagram takes 1 ms. Otherwise nodes act one after
    another and datagrams take no time.
    """

    def build(
        strategy: StrategyFactory,
        nodes: int,
        seed: int,
        together: bool,
        fanout: int = 1,
        loss: float = 0.0,
    ) -> Driver:
        RandomPhaseDriver.phases.seed(seed)
        driver = RandomPhaseDriver(
            Clock(),
            [Metric("rumour", "", 1.0)],
            GossipSettings(period=PERIOD, fanout=fanout, datagram_limit=NO_LIMIT),
            strategy,
            complete_graph(nodes),
            Links(nodes, seed, LinkModel(constant(1_000_000 if together else 0), Loss(loss))),
            TrueValues([np.zeros((1, 1))] * nodes, SAMPLE_INTERVAL),
            SAMPLE_INTERVAL,
            seed,
            together,
        )
        for node in driver.nodes:
            node.sample([0.0], 0)
        return driver

    # A simulation creates no cycles, and searching for them would take a third of the time.
    gc.disable()
    yield build
    gc.enable()

"""Protocols and plug-ins as users write them, one for each base class."""

import random

import numpy as np

import priomon_sim as sim
from priomon.plugins import Filter, Scuttlebutt

SIMILAR_NAMES = ["μ", "λ", "lost", "lost %", "delay < 1 s", "delay > 1 s"]


class Ping(sim.Protocol):
    has_replica = False

    def begin(self, peers):
        self.send(peers[0], self.now, 100)

    def received(self, peer, sent):
        self.record_value("delay", (self.now - sent) / 1e6, "ms")
        self.set_timer("300 ms", self.count_event, "timers")


class Transfer(Ping):
    def begin(self, peers):
        self.send(peers[0], self.now, 20_000, reliable=True)


class Constants(sim.Protocol):
    has_replica = False

    def begin(self, peers):
        for value, name in enumerate(SIMILAR_NAMES):
            self.record_value(name, value)


class Dice(sim.Protocol):
    has_replica = False
    generator = np.random.default_rng(42)

    def begin(self, peers):
        self.record_value("own draw", self.generator.random())
        self.record_value("global draw", random.random())


class PushPull(sim.Protocol):
    def begin(self, peers):
        for peer in peers:
            self.ask(peer)

    def asked(self, peer, known):
        self.tell(peer, known)
        self.fetch(peer, known)


class Rumour(sim.ArrayProtocol):
    def setup(self):
        self.informed = np.arange(self.size) == 0

    def begin(self, nodes, peers):
        knows = self.informed[nodes]
        self.send(nodes[knows], peers[knows], size=16)

    def received(self, nodes, peers):
        self.informed[nodes] = True

    def measure(self):
        self.record_value("informed", 100 * self.informed.mean(), "%")


class Inherited(Scuttlebutt):
    pass


class Coarse(Filter):
    def worth(self, position, held, now):
        return abs(position - held) >= 2

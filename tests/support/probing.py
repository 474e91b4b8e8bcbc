"""A protocol that sends a list of messages through a scenario's network, and logs the arrivals."""

from typing import NamedTuple
from unittest.mock import patch

import priomon_sim as sim
from tests.support import bare


class Send(NamedTuple):
    at: float  # s
    source: int
    target: int
    size: int = 972  # 1,000 B with the headers
    reliable: bool = False


class Probe(sim.Protocol):
    has_replica = False
    sends = ()
    arrivals = ()

    @sim.hook
    def setup(self):
        for number, send in enumerate(self.sends):
            if send.source == self.me and not self.now:
                self.set_timer(
                    round(send.at, 9), self.send, send.target, number, send.size, send.reliable
                )

    def begin(self, peers):
        pass

    def received(self, peer, number):
        self.arrivals.append((number, self.now / 1e9 - self.sends[number].at))


class ReplicaProbe(Probe):
    has_replica = True


# The snapshots for a replay would take far longer than the messages.
@patch("priomon_sim.runner.observers.replay.snapshot_interval", lambda duration, *_: duration)
def probe(sends, protocol=Probe, nodes=6, duration=60, **settings):
    """Return the run, and the number and the delay (s) of each message in the order of arrival."""
    Probe.sends, Probe.arrivals = sends, []
    gossip = {"strategy": protocol, "period": duration}
    run = bare.run(
        nodes=nodes,
        duration=duration,
        gossip=gossip,
        measure={"every": duration},
        quiet=True,
        **settings,
    )
    return run, Probe.arrivals


def measure_delays(sends, *arguments, **settings):
    """Return the delays (s) of the messages that arrive, in the order in which they are listed."""
    return [delay for _, delay in sorted(probe(sends, *arguments, **settings)[1])]


class InTurn(sim.Protocol):
    """Each even node sends to the next node, with a pause after each message has arrived."""

    has_replica = False
    size, pauses, senders = 0, (), ()

    @sim.hook
    def setup(self):
        if self.me % 2 == 0:
            self.senders.append(self)
            self.delays = []
            self.set_timer(self.pauses[0], self.send_next)

    def begin(self, peers):
        pass

    def send_next(self):
        self.send(self.me + 1, (self, self.now), self.size, reliable=True)

    def received(self, peer, message):
        sender, sent = message
        sender.delays.append((self.now - sent) / 1e9)
        if len(sender.delays) < len(self.pauses):
            sender.set_timer(self.pauses[len(sender.delays)], sender.send_next)


def time_messages_in_turn(size, pauses, connections, network):
    """Return the delay (s) of each message, by connection. `pauses` has one item per message."""
    InTurn.size, InTurn.pauses, InTurn.senders = size, pauses, []
    probe([], InTurn, nodes=2 * connections, duration=1000, network=network)
    return [sender.delays for sender in InTurn.senders]

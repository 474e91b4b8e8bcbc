"""The interface of a strategy: how knowledge travels between nodes.

And the strategies by their names.
"""

from __future__ import annotations

from collections.abc import Callable, Container, Iterable, Sequence
from typing import Any

from priomon_core.config import NEVER, STRATEGIES, GossipSettings
from priomon_core.congestion import Congestion
from priomon_core.messages import Buckets, Digest, Feedback, Message, Push, Selection, Summary
from priomon_core.replica import Replica

Peer = Any  # where a driver sends to: the index of a simulated node, or a network address
Outbox = list[tuple[Peer, Message]]


def no_peers() -> Sequence[Peer]:
    """No peers: what `Strategy.choose` returns until the node sets it."""
    return ()


class Receiver:
    """Takes messages that arrive."""

    def receive(self, message: Message, source: Peer, now: int) -> None:
        """Handle a message that arrived from `source` at `now` (ns)."""
        raise NotImplementedError


class Strategy(Receiver):
    """Decides what to say to whom: it appends (peer, message) to `outbox`, changes `replica`, and
    nothing else.

    A strategy must define `round` and `receive`; one that works only in rounds and answers needs
    nothing else. A round must begin with one message to each of its peers: the failure detector
    uses it as a probe.

    The node sets `choose`, which returns the peers for one more contact, and `departed`, the keys
    of nodes that are dead or have left. `guests` is from behind how many NATs this node was called
    lately; those nodes may have no other way into the cluster. `silent` holds the keys of nodes
    from which too little was heard; the node finds out whether they live. `deadline` is when
    `flush` has something to do (ns); the node reads it after each `wake`, not after a message.

    A node that is ahead of its data budget sends news with every `thrift`-th pulse only; its driver
    sets that, see `pace.throttle_factor`.

    A node makes its strategy as `Mine(replica, settings)`. One that needs connections (TCP) instead
    of datagrams sets `streams = True`; only the simulator runs it.

    A strategy that sets `adapts_rate = True` takes part in congestion control. It reports lost or
    late datagrams to `congestion` and asks it how much to send, and the node drops its digests and
    deltas while the line is full. Other strategies send whatever they like.
    """

    streams = False
    adapts_rate = False

    def __init__(self, replica: Replica, settings: GossipSettings) -> None:
        self.replica = replica
        self.settings = settings
        self.outbox: Outbox = []
        self.deadline = NEVER
        self.choose: Callable[[], Sequence[Peer]] = no_peers
        self.departed: Container[int] = ()
        self.silent: list[int] = []
        self.guests = 0
        self.thrift = 1
        self.congestion = Congestion(replica)

    def seeks(self, now: int) -> bool:
        """Whether to contact peers in this round, even if no node is in doubt."""
        return True

    def step(self, due: int) -> int:
        """When the round that is due then (ns) should begin, at most half a period sooner or later."""
        return due

    def round(self, peers: Sequence[Peer], now: int) -> None:
        """Begin a round with the peers chosen for it, at `now` (ns)."""
        raise NotImplementedError

    def greet(self, peer: Peer, now: int) -> None:
        """Begin an exchange with a node that has just become known.

        Override it if a round does more than begin exchanges.
        """
        self.round((peer,), now)

    def request(self, slots: Iterable[int], peer: Peer, key: int, now: int) -> None:
        """Ask the node `key` at `peer` for everything about the origins in `slots` that it knows
        and this node does not.

        A strategy that tells everything in each exchange can ignore it.
        """

    def flush(self, now: int) -> None:
        """Do what is due between rounds; called once `deadline` has passed."""

    def gathers(self) -> bool:
        """Whether to batch: news is under way in a quiet cluster, so values that must be
        republished soon should go with it.
        """
        return False

    def published(self, now: int) -> None:
        """Called when the node itself has published."""

    def assume_told(self) -> None:
        """Assume that everybody knows what this node knows now."""


def create_strategy(replica: Replica, settings: GossipSettings) -> Strategy:
    """The strategy of a node, as its settings name it.

    Raises `SettingError` if it cannot be loaded.
    """
    strategy: Strategy = STRATEGIES.load(settings.strategy)(replica, settings)
    return strategy


def needs_streams(name: str) -> bool:
    """Whether a strategy needs TCP (`streams = True`), which agents do not speak.

    Raises `SettingError`.
    """
    strategy: type[Strategy] = STRATEGIES.load(name)
    return strategy.streams


def strategies_that_send(message: Any) -> tuple[str, ...]:
    """The built-in strategies whose nodes may send this message; empty if the message does not
    tell.

    All strategies send deltas. A digest belongs to scuttlebutt only if it begins an exchange, which
    it does as a probe.
    """
    match message:
        case Push(begin=begin, prune=prune, pulse=pulse, got=got) if (
            begin or prune or pulse is not None or got
        ):
            return ("tree",)
        case Summary(pulse=pulse) if pulse is not None:
            return ("tree",)
        case Feedback() | Summary(checksum=None):
            return ("rumor",)
        case Push() | Summary() | Buckets() | Selection():
            return ("rumor", "tree")
        case Digest(probe=True):
            return ("scuttlebutt",)
    return ()

"""Strategies that build everything they say, so that a simulated message weighs what it would in a
network.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Sequence
from typing import Any, ClassVar

from priomon_core.identity import Address, Identity
from priomon_core.replica import AgentReplica
from priomon_core.strategy import Peer
from tests.support.lossy_network import CODEC, METRICS

STRANGER = Identity("stranger", 1, Address("10.9.9.9", 7946))


def weighed(
    strategy: type[Any],
    kind: Callable[[Any, int], str] = lambda message, origins: type(message).__name__,
) -> Any:
    """A strategy whose messages are encoded and decoded.

    `counts` are of all its nodes, by `kind` of message and number of origins.
    """

    class Weighed(strategy):  # type: ignore[misc]
        counts: ClassVar[Counter[str]] = Counter()

        def round(self, peers: Sequence[Peer], now: int) -> None:
            super().round(peers, now)
            self.weigh(now)

        def flush(self, now: int) -> None:
            super().flush(now)
            self.weigh(now)

        def receive(self, message: Any, source: Peer, now: int) -> None:
            super().receive(message, source, now)
            self.weigh(now)

        def weigh(self, now: int) -> None:
            for _, message in self.outbox:
                data = CODEC.encode(message, self.replica, now)
                assert len(data) == message.size <= self.settings.datagram_limit
                assert type(CODEC.decode(data, AgentReplica(STRANGER, METRICS))) is type(message)
                self.counts[kind(message, len(self.replica.versions))] += 1

    return Weighed

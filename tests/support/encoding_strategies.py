"""Wraps a strategy to check that each simulated message has the size of its real encoding."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Sequence
from typing import Any, ClassVar

from priomon_core.state.identity import Address, Identity
from priomon_core.state.replica import AgentReplica
from priomon_core.strategy import Peer
from tests.support.lossy_network import CODEC, METRICS

RECEIVER = AgentReplica(Identity("stranger", 1, Address("10.9.9.9", 7946)), METRICS)


def with_encoding_checks(
    strategy: type[Any],
    kind: Callable[[Any, int], str] = lambda message, origins: type(message).__name__,
) -> Any:
    """Return a subclass of `strategy` that encodes and decodes every message that it sends.

    The subclass's `counts` attribute counts the messages that all nodes send, keyed by
    `kind(message, number of origins)`.
    """

    class CheckedStrategy(strategy):  # type: ignore[misc]
        counts: ClassVar[Counter[str]] = Counter()

        def round(self, peers: Sequence[Peer], now: int) -> None:
            super().round(peers, now)
            self.check_outbox(now)

        def flush(self, now: int) -> None:
            super().flush(now)
            self.check_outbox(now)

        def receive(self, message: Any, source: Peer, now: int) -> None:
            super().receive(message, source, now)
            self.check_outbox(now)

        def check_outbox(self, now: int) -> None:
            for _, message in self.outbox:
                data = CODEC.encode(message, self.replica, now)
                assert len(data) == message.size <= self.settings.datagram_limit
                assert type(CODEC.decode(data, RECEIVER)) is type(message)
                self.counts[kind(message, len(self.replica.versions))] += 1

    return CheckedStrategy

"""Reports peers that use a different gossip strategy, which adds delay or traffic."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable

from priomon_core.config import STRATEGIES
from priomon_core.state.identity import Address
from priomon_core.state.messages import Message
from priomon_core.strategy import strategies_that_send

MAX_MISMATCHED_PEERS = 1024  # further peers are not reported


class OtherStrategies:
    """Compares the messages of peers with the name of this agent's `strategy`."""

    def __init__(self, strategy: str, counters: Counter[str], report: Callable[..., None]) -> None:
        self._strategy = strategy
        self._counters = counters
        self._report = report
        self._reported: set[Address] = set()

    def check(self, message: Message, peer: Address) -> None:
        """Report `peer`, once, if only other strategies send such a message."""
        theirs = strategies_that_send(message)
        if not theirs or self._strategy in theirs:
            return
        if self._strategy not in STRATEGIES.built_in or peer in self._reported:
            return
        if len(self._reported) >= MAX_MISMATCHED_PEERS:
            return
        self._reported.add(peer)
        self._counters["peers_of_other_strategies"] += 1
        self._report(
            "peer has another strategy",
            source=str(peer),
            theirs=" or ".join(theirs),
            ours=self._strategy,
        )

"""Calls the optional hooks of a user's strategy, which may use their names for something else."""

from __future__ import annotations

import warnings

from priomon_core.congestion import Congestion
from priomon_core.strategy import Strategy
from priomon_core.subclassing import call_override, is_built_in


class GuardedHooks(Strategy):
    """Forwards each optional hook to a user's strategy with `call_override`."""

    def __init__(self, strategy: Strategy) -> None:
        self._strategy = strategy
        self._node_outbox = strategy.outbox

    def needs_peers(self, now: int) -> bool:
        """See `Strategy.needs_peers`. Each round starts here, so this also checks the outbox."""
        if self._strategy.outbox is not self._node_outbox:
            warnings.warn(
                f"{type(self._strategy).__name__}.outbox was replaced, but the node sends only the "
                "messages in the original list; assign to self.outbox[:] instead",
                RuntimeWarning,
                stacklevel=1,
            )
        return bool(call_override(self._strategy, "needs_peers", now))

    def batches_updates(self) -> bool:
        """See `Strategy.batches_updates`."""
        return bool(call_override(self._strategy, "batches_updates"))

    def sees_loss(self, now: int) -> bool:
        """See `Strategy.sees_loss`."""
        return bool(call_override(self._strategy, "sees_loss", now))

    def assume_synchronized(self) -> None:
        """See `Strategy.assume_synchronized`."""
        call_override(self._strategy, "assume_synchronized")


def guard_hooks(strategy: Strategy) -> Strategy:
    """Return the object on which a node calls the hooks that `GuardedHooks` lists.

    If a user's strategy has assigned a controller to `congestion_control`, as one that wraps
    another strategy does, that controller becomes the node's.
    """
    if is_built_in(type(strategy)):
        return strategy
    assigned = getattr(strategy, "__dict__", {}).get("congestion_control")
    if isinstance(assigned, Congestion):
        strategy._core_congestion = assigned
    return GuardedHooks(strategy)

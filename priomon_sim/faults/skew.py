"""Clocks of nodes, which may run at another rate than the simulation's."""

from __future__ import annotations


class SkewedClock:
    """A clock that shows `local` when the simulation's shows `now` (ns), and runs on from there,
    `rate` times as fast.

    Only a node's timers notice: the protocol compares no times of different nodes, and ages travel
    as durations.
    """

    def __init__(self, rate: float, now: int, local: int) -> None:
        self.rate = rate
        self._since = now
        self._local_since = local

    def to_local(self, now: int) -> int:
        """What the node's clock shows when the simulation's shows `now`."""
        return self._local_since + int((now - self._since) * self.rate)

    def to_global(self, local: int) -> int:
        """When the node's clock shows `local` or more, first."""
        now = self._since + int((local - self._local_since) / self.rate)
        return now if self.to_local(now) >= local else now + 1


class NodeClocks:
    """The clocks of all nodes: a `SkewedClock` each, or None for one that shows the time of the
    simulation.
    """

    def __init__(self, count: int) -> None:
        self.skews: list[SkewedClock | None] = [None] * count

    def to_local(self, node: int, now: int) -> int:
        """What the clock of a node shows when the simulation's shows `now`."""
        skew = self.skews[node]
        return now if skew is None else skew.to_local(now)

    def to_global(self, node: int, local: int) -> int:
        """The time of the simulation (ns) at which the clock of a node shows `local`."""
        skew = self.skews[node]
        return local if skew is None else skew.to_global(local)

    def rate(self, node: int) -> float:
        """How fast the clock of a node runs."""
        skew = self.skews[node]
        return 1.0 if skew is None else skew.rate

    def set_rate(self, node: int, rate: float, now: int) -> None:
        """Let the clock of a node run at another rate from now on."""
        self.skews[node] = SkewedClock(rate, now, self.to_local(node, now))

    def resync(self, node: int, now: int) -> None:
        """Set the clock of a node by the simulation's. Its rate stays as it is."""
        skew = self.skews[node]
        self.skews[node] = None if skew is None else SkewedClock(skew.rate, now, now)

"""Clock skew: node clocks that run faster or slower than the simulation's."""


class SkewedClock:
    """A node's clock that runs `rate` times as fast as simulation time.

    The clock reads `local` at the simulation time `now` (ns). Skew affects only a node's timers:
    the protocol never compares timestamps of different nodes, and sends ages as durations.
    """

    def __init__(self, rate: float, now: int, local: int) -> None:
        self.rate = rate
        self._since = now
        self._local_since = local

    def to_local(self, now: int) -> int:
        """Convert simulation time to this clock's time."""
        return self._local_since + int((now - self._since) * self.rate)

    def to_global(self, local: int) -> int:
        """Return the earliest simulation time at which this clock reads at least `local`."""
        now = self._since + int((local - self._local_since) / self.rate)
        return now if self.to_local(now) >= local else now + 1


class NodeClocks:
    """The clocks of all nodes. `skews[i]` is None while node i's clock has no skew."""

    def __init__(self, count: int) -> None:
        self.skews: list[SkewedClock | None] = [None] * count

    def to_local(self, node: int, now: int) -> int:
        """Convert simulation time to a node's time."""
        skew = self.skews[node]
        return now if skew is None else skew.to_local(now)

    def to_global(self, node: int, local: int) -> int:
        """Convert a node's time to simulation time."""
        skew = self.skews[node]
        return local if skew is None else skew.to_global(local)

    def rate(self, node: int) -> float:
        """Return the rate of a node's clock, where 1.0 means no skew."""
        skew = self.skews[node]
        return 1.0 if skew is None else skew.rate

    def set_rate(self, node: int, rate: float, now: int) -> None:
        """Change the rate of a node's clock from `now` on, without a jump."""
        self.skews[node] = SkewedClock(rate, now, self.to_local(node, now))

    def resync(self, node: int, now: int) -> None:
        """Set a node's clock to the simulation time, and keep its rate."""
        skew = self.skews[node]
        if skew is not None:
            self.skews[node] = SkewedClock(skew.rate, now, now)

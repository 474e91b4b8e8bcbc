"""A custom strategy: exchange changes up to four times per period, and stay quiet otherwise.

    python -m priomon_sim scenarios/quick.yaml --set gossip.strategy=examples.eager:Eager

Scuttlebutt starts one exchange per period, in which each side sends what the other lacks. This
strategy starts an extra exchange soon after the node has published or received an update.
"""

from priomon.plugins import GossipSettings, Replica, Scuttlebutt


class Eager(Scuttlebutt):
    """Scuttlebutt with extra exchanges after a change."""

    def __init__(self, replica: Replica, settings: GossipSettings) -> None:
        super().__init__(replica, settings)
        self.deadline = 0  # the node calls `flush` at this time
        self._last_state = (0, 0)

    def flush(self, now: int) -> None:
        """Start an exchange if anything has changed since the last call."""
        self.deadline = now + self.settings.period // 4
        replica = self.replica
        # The number of updates received, and the node's own version.
        state = replica.useful, replica.versions[replica.own]
        if state != self._last_state:
            self._last_state = state
            self.send_digest(self.choose())

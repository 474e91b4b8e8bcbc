"""A strategy of one's own: nodes exchange what changed up to four times a period, and rest while
nothing does.

python -m priomon_sim scenarios/quick.yaml --set gossip.strategy=examples.eager:Eager

Scuttlebutt begins an exchange once a period: both sides tell what the other lacks. This strategy
begins another one soon after the node has published or learnt something.
"""

from priomon_core.config import GossipSettings
from priomon_core.repair import Scuttlebutt
from priomon_core.replica import Replica


class Eager(Scuttlebutt):
    """See the top of this file."""

    def __init__(self, replica: Replica, settings: GossipSettings) -> None:
        super().__init__(replica, settings)
        self.deadline = 0  # the node calls `flush` when this time has come
        self._told = (0, 0)

    def flush(self, now: int) -> None:
        """Begin an exchange if there is something to tell."""
        self.deadline = now + self.settings.period // 4
        replica = self.replica
        # How much the node has learnt and published.
        news = replica.useful, replica.versions[replica.own]
        if news != self._told:
            self._told = news
            self.send_digest(self.choose())

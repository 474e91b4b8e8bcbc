"""A filter of one's own: a change is published once two samples in a row show it, so that a short
spike costs nothing.

python -m priomon_sim scenarios/quick.yaml --set filter=examples.steady:Steady
"""

from priomon_core.metrics import Metric


class Steady:
    """See the top of this file. Each metric of each node has its own."""

    def __init__(self, metric: Metric) -> None:
        self._moved = False

    def worth(self, position: float, held: float, now: int) -> bool:
        """Whether this sample and the one before are a bound or more away from what observers hold."""
        before, self._moved = self._moved, abs(position - held) >= 1
        return before and self._moved

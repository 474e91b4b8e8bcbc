"""A custom filter: publish a change only when two consecutive samples show it.

A short spike then costs no traffic.

    python -m priomon_sim scenarios/quick.yaml --set filter=examples.steady:Steady
"""

from priomon.plugins import Metric


class Steady:
    """A filter that ignores one-sample spikes. Each metric of each node has its own instance."""

    def __init__(self, metric: Metric) -> None:
        self._moved = False

    def worth(self, position: float, held: float, now: int) -> bool:
        """Return whether this sample and the previous one both differ from the published value.

        `position` (the sample) and `held` (the published value) are in units of the error bound.
        """
        moved_before = self._moved
        self._moved = abs(position - held) >= 1
        return moved_before and self._moved

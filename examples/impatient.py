"""A detector of one's own: it suspects a node that has not answered within two periods, and asks
nobody else.

python -m priomon_sim scenarios/failures.yaml --set detection.detector=examples.impatient:Impatient
"""

from priomon_core.config import NEVER, DetectionSettings
from priomon_core.swim import Means


class Impatient:
    """See the top of this file."""

    probes = True  # whoever is contacted must answer

    def __init__(self, means: Means, settings: DetectionSettings, period: int) -> None:
        self._means = means
        self._patience = 2 * period
        self._due: dict[int, int] = {}  # when the answer of a node is late, by its key
        self.deadline = NEVER

    def contacted(self, key: int, now: int) -> None:
        """An exchange with a node has begun."""
        self._due.setdefault(key, now + self._patience)

    def heard(self, key: int, now: int) -> None:
        """A node lives."""
        self._due.pop(key, None)

    def wake(self, now: int) -> None:
        """Called once a round, and at the deadline if there is one."""
        for key in [key for key, due in self._due.items() if due <= now]:
            del self._due[key]
            self._means.accuse(key, now, "it did not answer within two periods")

    def stalled(self, late: int) -> None:
        """This node did not run: answers may have come and gone."""
        self._due.clear()

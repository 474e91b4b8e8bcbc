"""A custom failure detector: suspect a node after two periods without an answer.

Unlike SWIM, it does not ask other nodes to probe first.

    python -m priomon_sim scenarios/failures.yaml \\
        --set detection.detector=examples.impatient:Impatient
"""

from priomon.plugins import NEVER, DetectionSettings, DetectorActions, parameter


class Impatient:
    """A detector with a fixed timeout and no indirect probes."""

    probes = True  # every contacted node must answer
    periods: int = parameter(2, ge=1)

    def __init__(self, actions: DetectorActions, settings: DetectionSettings, period: int) -> None:
        self._actions = actions
        self._timeout = self.periods * period
        self._due: dict[int, int] = {}  # by node key: the deadline for its answer
        self.deadline = NEVER

    def contacted(self, key: int, now: int) -> None:
        """Start the timeout when an exchange with a node begins."""
        self._due.setdefault(key, now + self._timeout)

    def heard(self, key: int, now: int) -> None:
        """Cancel the timeout when a message from the node arrives."""
        self._due.pop(key, None)

    def wake(self, now: int) -> None:
        """Suspect the nodes that have timed out.

        This is called once per round and at `deadline`.
        """
        for key in [key for key, due in self._due.items() if due <= now]:
            del self._due[key]
            self._actions.accuse(key, now, f"it did not answer within {self.periods} periods")

    def stalled(self, late: int) -> None:
        """Cancel all timeouts, because this node was paused and may have missed the answers."""
        self._due.clear()

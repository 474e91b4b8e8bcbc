"""Keeps the samples that agents take of their machines, for the simulations to replay."""

from collections.abc import Sequence

import numpy as np
from numpy.typing import NDArray

from priomon_lab.orchestrator.agents import Member
from priomon_sim.engine.workload import SPARE_ROWS

MEASURED_NOTE = (
    "there is no workload: the agents measure their machines, "
    "and the simulations replay those samples"
)


class MachineSamples:
    """One agent's samples of `metrics` values. Row i is the sample at about i times `step` ns."""

    def __init__(self, metrics: int, step: int) -> None:
        self._missing = [np.nan] * metrics
        self._step = step
        self._rows: list[list[float]] = []

    def add(self, values: Sequence[float | None]) -> None:
        """Append a sample. A trace gives its time only in a later entry."""
        self._rows.append([np.nan if value is None else value for value in values])

    def place_latest(self, now: int) -> None:
        """Move the latest sample to the row of the time at which it was taken."""
        if not (rows := self._rows):
            return
        ahead = (now + self._step // 2) // self._step - (len(rows) - 1)
        if ahead > 0:  # the node was paused or late, so its previous sample stays valid
            rows[-1:-1] = (rows[-2:-1] or rows) * ahead
        elif ahead < -1:  # its clock is fast; mere jitter must not cost a sample
            del rows[-2]

    def note_start(self, now: int) -> None:
        """Mark the rows up to the node's start or restart as missing."""
        self._rows += [self._missing] * (now // self._step - len(self._rows))

    def to_series(self, duration: int) -> NDArray[np.float64]:
        """Return float64 [rows, metrics]. The last row is held, or a replay would start over."""
        rows = self._rows or [self._missing]
        return np.array(rows + rows[-1:] * (duration // self._step + SPARE_ROWS - len(rows)))


def note_shared_host(members: Sequence[Member]) -> str | None:
    """Return a note if all agents measure the CPU or the memory of the same machine."""
    hosts = {member.greeting and member.greeting.measured_host for member in members}
    if len(hosts) > 1 or None in hosts:
        return None
    return (
        "All agents measure the same host, so a load on one shows on all. To measure each "
        "container on Compose, add the lines AGENT_CPUS=1 and AGENT_MEMORY=512m to the file .env, "
        "and start Compose again."
    )

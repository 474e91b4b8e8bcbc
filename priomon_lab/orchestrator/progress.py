"""What a page shows of a run: the phase it is in, how far it has come, what was seen of its nodes,
and a log.

A `Progress` is written by the thread that runs and read by the one that serves. It is replaced
whole at each step and never changed, so neither waits for the other.
"""

from __future__ import annotations

import time
from collections.abc import Sequence
from dataclasses import dataclass, fields, replace
from typing import Any, Literal

Json = dict[str, Any]
Phase = Literal[
    "idle", "gathering", "live", "simulated", "reporting", "complete", "interrupted", "failed"
]
# run's time (s), coverage, bytes/s sent by a node: mean, most.
Point = tuple[float, float, float, float]

RUNNING_PHASES: frozenset[Phase] = frozenset({"gathering", "live", "simulated", "reporting"})
MAX_POINTS = 1_200  # of a curve
MAX_LOG_LINES = 200


@dataclass(frozen=True, slots=True)
class Progress:
    """One run, or none yet (`number` 0), in the fields of its JSON document.

    `t_seconds` is the run's time that the phase has come to, `since` when that began (monotonic s).
    `LiveRun` gives `nodes` and `picture`.
    """

    number: int = 0
    phase: Phase = "idle"
    scenario: str = ""
    seed: int = 0
    node_count: int = 0
    duration_seconds: float = 0.0
    t_seconds: float = 0.0
    coverage: float | None = None
    nodes: Sequence[Json] = ()
    log: Sequence[Json] = ()
    folder: str = ""
    problem: str | None = None
    inside: bool | None = None
    inconclusive: str | None = None
    picture: Json | None = None
    points: Sequence[Point] = ()
    since: float = 0.0

    @property
    def running(self) -> bool:
        """Whether the run still goes on."""
        return self.phase in RUNNING_PHASES

    def with_phase(self, phase: Phase, line: str) -> Progress:
        """The next phase begins, and the log says `line`."""
        return replace(self, phase=phase, since=time.monotonic(), t_seconds=0.0).with_log_line(line)

    def with_log_line(self, line: str) -> Progress:
        """The log gets another line."""
        return replace(
            self, log=(*self.log[1 - MAX_LOG_LINES :], {"unix_seconds": time.time(), "line": line})
        )

    def with_probe(self, now: float, coverage: float, nodes: Sequence[Json]) -> Progress:
        """What a probe at `now` (s) saw of the live nodes; their rates are those since the probe
        before.
        """
        elapsed, before = (
            now - self.t_seconds,
            self.nodes or [{"bytes_sent": 0, "bytes_per_second": 0.0}] * len(nodes),
        )
        rates = [
            (node["bytes_sent"] - then["bytes_sent"]) / elapsed
            if elapsed
            else then["bytes_per_second"]
            for node, then in zip(nodes, before, strict=True)
        ]
        rated = [node | {"bytes_per_second": rate} for node, rate in zip(nodes, rates, strict=True)]
        points = self.points
        if not points or now - points[-1][0] >= max(self.duration_seconds / MAX_POINTS, 1e-9):
            points = (*points, (now, coverage, sum(rates) / len(rates), max(rates)))
        return replace(self, t_seconds=now, coverage=coverage, nodes=rated, points=points)

    def seconds_left(self, now: float) -> float | None:
        """Seconds until the phase ends, as far as can be told at `now` (monotonic s)."""
        if self.phase == "live":
            return max(0.0, self.duration_seconds - self.t_seconds)
        if self.phase == "simulated" and self.t_seconds > 0:
            return max(0.0, (now - self.since) * (self.duration_seconds / self.t_seconds - 1))
        return None

    def document(self) -> Json:
        """Everything, as JSON."""
        told = {
            field.name: getattr(self, field.name) for field in fields(self) if field.name != "since"
        }
        point = self.points[-1] if self.points else None
        return told | {
            "running": self.running,
            "left_seconds": self.seconds_left(time.monotonic()),
            "point": point,
        }

    def update_document(self) -> Json:
        """What changes while a run goes on, as JSON: all but the picture and the points before the
        last.
        """
        return {
            name: value
            for name, value in self.document().items()
            if name not in ("picture", "points")
        }

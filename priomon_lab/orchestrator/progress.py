"""Describes the progress of a run for the web UI: its phase, time, nodes and log.

The run's thread replaces the immutable `Progress` at each step, so the server can read it
without a lock.
"""

import time
from collections.abc import Sequence
from dataclasses import dataclass, fields, replace
from typing import Literal

from priomon_node.runtime.types import Json
from priomon_sim.scenario.document import Scenario

Phase = Literal[
    "idle", "gathering", "live", "simulated", "reporting", "complete", "interrupted", "failed"
]
# Run time (s), coverage, and the mean and maximum bytes per second sent by a node.
Point = tuple[float, float, float, float]

RUNNING_PHASES: frozenset[Phase] = frozenset({"gathering", "live", "simulated", "reporting"})
MAX_POINTS = 1_200  # per chart
MAX_LOG_LINES = 200
METRIC_KEYS = ("name", "unit", "bound", "scale", "floor", "alarm")


@dataclass(frozen=True, slots=True)
class Progress:
    """The progress of the orchestrator's current run, as shown in the web UI.

    The field names are the keys of the JSON document. The field `number` is 0 before the first run.
    `t_seconds` is the run time that the current phase has reached, and `since` is when the phase
    began, in monotonic seconds. `nodes`, `priorities`, `alarms`, `stops` and `picture` (the
    topology layout) come from `LiveRun`, as do `truth`, `outages` and `host_note`. `result`
    describes the stored run, once it is complete.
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
    metrics: Sequence[Json] = ()
    detector: str = "none"
    loss: float | None = None
    priorities: Json | None = None
    alarms: Sequence[Json] = ()
    stops: Sequence[Json] = ()
    truth: Json | None = None
    workload: str | None = None
    result: Json | None = None
    slowdown: int = 1
    network: str = ""
    outages: Sequence[Json] = ()
    host_note: str | None = None

    @property
    def running(self) -> bool:
        """Whether the run is still in progress."""
        return self.phase in RUNNING_PHASES

    def with_scenario(self, scenario: Scenario) -> Progress:
        """Return a copy that describes `scenario`, and has no measurements yet."""
        loss = scenario.network.loss
        return Progress(
            number=self.number,
            phase=self.phase,
            log=self.log,
            since=self.since,
            slowdown=self.slowdown,
            network=self.network,
            scenario=scenario.name,
            folder=scenario.name,
            seed=scenario.seed,
            node_count=scenario.nodes,
            duration_seconds=scenario.duration / 1e9,
            metrics=[
                {key: getattr(metric, key) for key in METRIC_KEYS}
                | {"priority": metric.priority.name.lower()}
                for metric in scenario.enabled_metrics()
            ],
            workload=scenario.workload.kind if scenario.workload else None,
            detector=scenario.detection.detector,
            loss=loss.share if loss.kind == "bernoulli" else None,
        )

    def with_phase(self, phase: Phase, line: str) -> Progress:
        """Return a copy that is in `phase` and has `line` added to its log."""
        return replace(self, phase=phase, since=time.monotonic(), t_seconds=0.0).with_log_line(line)

    def with_log_line(self, line: str) -> Progress:
        """Return a copy with `line` added to the log."""
        return replace(
            self, log=(*self.log[1 - MAX_LOG_LINES :], {"unix_seconds": time.time(), "line": line})
        )

    def with_probe(self, now: float, coverage: float, nodes: Sequence[Json]) -> Progress:
        """Return a copy updated with the measurements at `now` (s), including traffic rates."""
        elapsed = now - self.t_seconds
        previous_nodes = self.nodes or [{"bytes_sent": 0, "bytes_per_second": 0.0}] * len(nodes)
        rates = [
            (node["bytes_sent"] - previous["bytes_sent"]) / elapsed
            if elapsed
            else previous["bytes_per_second"]
            for node, previous in zip(nodes, previous_nodes, strict=True)
        ]
        nodes_with_rates = [
            node | {"bytes_per_second": rate} for node, rate in zip(nodes, rates, strict=True)
        ]
        points = self.points
        if not points or now - points[-1][0] >= max(self.duration_seconds / MAX_POINTS, 1e-9):
            points = (*points, (now, coverage, sum(rates) / len(rates), max(rates)))
        return replace(
            self, t_seconds=now, coverage=coverage, nodes=nodes_with_rates, points=points
        )

    def seconds_left(self, now: float) -> float | None:
        """Estimate the seconds left in the phase at `now` (monotonic seconds)."""
        if self.phase == "live":
            return max(0.0, self.duration_seconds - self.t_seconds) * self.slowdown
        if self.phase == "simulated" and self.t_seconds > 0:
            return max(0.0, (now - self.since) * (self.duration_seconds / self.t_seconds - 1))
        return None

    def document(self) -> Json:
        """Return the full state as JSON."""
        values = {
            field.name: getattr(self, field.name) for field in fields(self) if field.name != "since"
        }
        return values | {
            "running": self.running,
            "left_seconds": self.seconds_left(time.monotonic()),
            "point": self.points[-1] if self.points else None,
        }

    def update_document(self) -> Json:
        """Return the state as JSON for an update event, without the layout and chart history."""
        document = self.document()
        del document["picture"], document["points"]
        return document

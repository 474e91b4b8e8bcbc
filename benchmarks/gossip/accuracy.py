"""Measure how sampling, the filter, packet loss and latency affect the accuracy.

python -m benchmarks.gossip.accuracy
"""

from pathlib import Path
from typing import Any

import priomon_sim as sim
from benchmarks.tables import format_table
from priomon.plugins import Filter


class RefreshesOnly(Filter):
    """The baseline of accuracy: it skips every change, which leaves only refreshes and alarms."""

    def worth(self, position: float, held: float, now: int) -> bool:
        """Return False."""
        return False


SCENARIO = Path(__file__).parents[2] / "scenarios/loss20-calm.yaml"
COMMON: dict[str, Any] = {
    "nodes": 200,
    "start": "known",
    "duration": "120 s",
    "measure": {"after": "60 s"},  # leaves one whole interval between refreshes
}
CASES: dict[str, dict[str, Any]] = {
    "the demo's network": {},
    "without the filter": {"filter": "none"},
    "baseline: only refreshes and alarms": {"filter": RefreshesOnly},
    "without loss": {"network": {"loss": "0%"}},
    "without loss, 1 ms of latency": {"network": {"loss": "0%", "latency": "1 ms"}},
    "sampling every 10 s": {"sample_every": "10 s"},
}

HEADINGS = (
    "Case",
    "Accuracy",
    "Lost to sampling",
    "To the filter",
    "To the network",
    "CPU accuracy",
    "CPU reaction time",
    "Sent per node",
)


def measure(case: str) -> list[str]:
    """Return the row of a case."""
    run = sim.run(SCENARIO, quiet=True, **COMMON | CASES[case])
    cpu = run.truth["metrics"]["cpu"]
    return [
        case,
        f"{run.truth['accuracy']:.1%}",
        *(f"{share:.1%}" for share in run.truth["beyond_bound"].values()),
        f"{cpu['accuracy']:.1%}",
        f"{cpu['reaction_seconds']['p50']:.2f} s, {cpu['missed'] / cpu['changes']:.0%} missed",
        f"{run.bytes_per_node_per_second:,.0f} B/s",
    ]


if __name__ == "__main__":
    print(format_table(HEADINGS, map(measure, CASES)))

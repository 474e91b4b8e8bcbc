"""Compare a critical CPU for a few machines with one priority for all, on fast and slow lines.

python -m benchmarks.gossip.group_priorities
"""

from __future__ import annotations

from collections.abc import Sequence
from itertools import product
from pathlib import Path

import priomon_sim as sim
from benchmarks.tables import format_table
from priomon_results.formatting import format_bytes, format_percent, format_seconds
from priomon_results.measure.entry import Summary
from priomon_results.stats.quantiles import finite_or_none, median

SCENARIO = Path(__file__).parents[2] / "scenarios/group-priorities.yaml"
SEEDS = (1, 2, 3)
LINES = ("100 Mbit/s", "16 kbit/s")
CASES = {
    "all critical": {"db": "critical", "kiosks": "critical"},
    "all low": {"db": "low", "kiosks": "low"},
    "only db critical": {"db": "critical", "kiosks": "low"},
}
HEADINGS = (
    "Lines",
    "Priority of the CPU",
    "Sent per node",
    "db: accuracy",
    "db: reaction time",
    "kiosks: accuracy",
    "kiosks: reaction time",
)


def measure(bandwidth: str, case: str) -> list[str]:
    """Return a row of the table, with the medians of the seeds."""
    groups = {name: {"metrics": {"cpu": {"priority": each}}} for name, each in CASES[case].items()}
    scenario = sim.load(SCENARIO, groups=groups, network={"bandwidth": bandwidth})
    runs = [sim.run(scenario, seed=seed, quiet=True).summary for seed in SEEDS]
    traffic = median([run["bytes_per_node_per_second"] for run in runs])
    cells = [cell for group in groups for cell in _describe_cpu(runs, group)]
    return [bandwidth, case, f"{format_bytes(traffic)}/s", *cells]


def _describe_cpu(runs: Sequence[Summary], group: str) -> tuple[str, str]:
    results = [run["node_groups"][group]["truth"]["metrics"]["cpu"] for run in runs]
    accuracy = median([each["accuracy"] for each in results])
    reaction = finite_or_none(median([each["reaction_seconds"]["p50"] for each in results]))
    missed = median([each["missed"] / each["changes"] for each in results])
    return format_percent(accuracy), f"{format_seconds(reaction)}, {missed:.0%} missed"


if __name__ == "__main__":
    print(format_table(HEADINGS, [measure(*row) for row in product(LINES, CASES)]))

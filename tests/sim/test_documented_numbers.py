"""The numbers that the docs state are those of the simulator."""

import pytest

from priomon_results.measure import bottleneck, custom, delivery, warmup
from priomon_results.stats import histogram
from priomon_sim.cli import tune
from priomon_sim.engine import workload
from priomon_sim.invariants import alerting
from priomon_sim.runner import build, lean_build
from priomon_sim.scenario import graph_files, sweep, timeline
from priomon_sim.sweeps import plan
from priomon_sim.tune import space
from tests.support.documented import find_missing

MB = 10**6

PHRASES = {
    "reference/measures.md": [
        f"shorter than {2 * warmup.MIN_HALF_RUN_ROUNDS} rounds",
        f"fewer than {delivery.MIN_UPDATES_PER_PRIORITY} tracked updates",
        f"at least {bottleneck.BUSY_UTILIZATION:.0%}, or",
        f"drop {bottleneck.HEAVY_QUEUE_LOSS:.0%} of the datagrams",
        f"accurate to {histogram.BIN_RATIO - 1:.0%},",
    ],
    "reference/limits.md": [
        f"about {build.SAMPLE_BYTES} bytes of memory",
        f"above {workload.LARGE_FILE_BYTES / MB:.10g} MB",
        f"first {workload.LARGE_FILE_MAX_LINES:,} lines",
        f"graph file | {graph_files.MAX_FILE_BYTES / MB:.10g} MB",
        f"{timeline.MAX_STEPS:,} scheduled actions",
        f"{plan.MAX_RUNS:,} runs, unless",
        f"at most {sweep.MAX_POINTS:,} points",
    ],
    "reference/plugins.md": [
        f"up to {custom.MAX_MEASURES} custom measures",
        f"Above {lean_build.MAX_NETWORKX_NODES:,} nodes",
        f"about {build.EDGE_BYTES / 1000:g} kB per edge",
    ],
    "guides/tuning.md": [
        f"{min(space.FACTORS):g} to {max(space.FACTORS):g} times the scenario's",
        f"exits with code {tune.EXIT_GOALS_MISSED}",
    ],
    "design/algorithm.md": [f"{alerting.NODES} nodes with {alerting.LOSS:.0%} packet loss"],
}


@pytest.mark.parametrize("page", PHRASES)
def test_page_states_the_numbers_of_the_code(page):
    assert find_missing(page, PHRASES[page]) == []

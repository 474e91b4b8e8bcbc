"""Measure what packet loss costs 20 busy machines, beside the least that a tree could send.

python -m benchmarks.gossip.busy_fleet
"""

from collections.abc import Iterator
from pathlib import Path
from typing import Any

import priomon_sim as sim
from benchmarks.tables import format_table
from priomon_core.config import SEAL_OVERHEAD, UDP_IPV4_HEADERS
from priomon_core.state.messages import Message, Push
from priomon_results.stats.quantiles import median

TRACE = Path(__file__).parents[2] / "scenarios/traces/workstation.csv.gz"
NODES = 20
SEEDS = (951, 952, 953)
WARM_UP_SECONDS = 60
MEASURED_SECONDS = 300
LOSSES = (0, 0.02, 0.05, 0.1, 0.2)
HEADINGS = ("Packet loss", "Sent per node", "Floor", "Median latency", "Lag p99", "CPU accuracy")


def simulate(loss: float, seed: int, **settings: Any) -> Any:
    """Run the fleet once."""
    latency = {"kind": "uniform", "low": "1 ms", "high": "20 ms"}
    return sim.run(
        defaults="simulator",
        nodes=NODES,
        seed=seed,
        start="known",
        duration=WARM_UP_SECONDS + MEASURED_SECONDS,
        gossip={"sealed": True},
        detection={"detector": "swim"},
        network={"latency": latency, "loss": f"{loss:.0%}"},
        workload={"kind": "trace", "path": str(TRACE), "every": "1 s"},
        measure={"after": WARM_UP_SECONDS},
        quiet=True,
        **settings,
    )


def measure_floor(seed: int) -> float:
    """Return the B/s per node of the pushes that carry updates, in a run without loss."""
    sizes = []

    def count(node: int, message: Message, now: int) -> None:
        if isinstance(message, Push) and message.entries.count:
            sizes.append(message.size + UDP_IPV4_HEADERS + SEAL_OVERHEAD)

    def watch(env: Any, cluster: Any) -> Iterator[Any]:
        yield env.timeout(WARM_UP_SECONDS)
        cluster._driver.on_send = count

    simulate(0, seed, processes=[watch], restarts=0)
    return sum(sizes) / NODES / MEASURED_SECONDS


def measure(loss: float, floor: float) -> tuple[str, ...]:
    """Return the row of a loss rate, with medians over the seeds."""
    runs = [simulate(loss, seed) for seed in SEEDS]
    return (
        f"{loss:.0%}",
        f"{median([run.bytes_per_node_per_second for run in runs]):.0f} B/s",
        f"{floor / (1 - loss):.0f} B/s",
        f"{median([run.delivery['p50'] for run in runs]):.2f} s",
        f"{median([run.lag_seconds['p99'] for run in runs]):.2f} s",
        f"{median([run.truth['metrics']['cpu']['accuracy'] for run in runs]):.1%}",
    )


def main() -> None:
    floor = median([measure_floor(seed) for seed in SEEDS])
    print(format_table(HEADINGS, [measure(loss, floor) for loss in LOSSES]))


if __name__ == "__main__":
    main()

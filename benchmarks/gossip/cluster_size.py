"""Measure the traffic of simulated agents by the size of their cluster.

python -m benchmarks.gossip.cluster_size
"""

import priomon_sim as sim
from benchmarks.tables import format_table
from priomon_core.helpers.formatting import format_quantity

SEED = 701
ROUNDS = 60
SIZES = (10, 50, 100, 500)
PERIODS = (1, 10)
HEADINGS = ("Machines", "Period", "Sent", "Sent, busiest", "A month", "A month, busiest")


def measure(machines: int, period_seconds: int) -> list[str]:
    """Return the cells of one row."""
    run = sim.run(
        groups={"all_machines": {"count": machines}},  # groups have monthly figures
        duration=ROUNDS * period_seconds,
        start="known",
        seed=SEED,
        gossip={"period": period_seconds},
        quiet=True,
    )
    monthly = run.node_groups["all_machines"]["monthly_bytes"]
    return [
        str(machines),
        f"{period_seconds} s",
        format_quantity(run.bytes_per_node_per_second, "B/s"),
        format_quantity(run.busiest_node_bytes_per_second, "B/s"),
        format_quantity(monthly["mean"], "B"),
        format_quantity(monthly["max"], "B"),
    ]


if __name__ == "__main__":
    print(format_table(HEADINGS, [measure(size, period) for period in PERIODS for size in SIZES]))

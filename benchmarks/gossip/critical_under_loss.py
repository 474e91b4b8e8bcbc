"""Measure how long rare critical updates take to reach 99% of 1,000 nodes, with and without loss.

python -m benchmarks.gossip.critical_under_loss
"""

import priomon_sim as sim
from benchmarks.tables import format_table

SEED = 2
HEADINGS = ("Packet loss", "Critical updates reach 99%", "High-priority ones", "Sent per node")


def measure(loss: str, seed: int) -> tuple[float, float, float]:
    """Return the seconds for critical and for high-priority updates, and the traffic in B/s."""
    run = sim.run(
        defaults="simulator",
        nodes=1000,
        duration="40 s",
        start="known",
        seed=seed,
        detection={"detector": "swim"},
        topology={"kind": "random-regular", "degree": 16},
        network={"latency": {"kind": "uniform", "low": "10 ms", "high": "100 ms"}, "loss": loss},
        metrics={"memory": {"bound": 1, "priority": "critical", "silence": "1 h"}},
        workload={"kind": "synthetic", "memory": {"model": "random-walk", "deviation": 0.1}},
        measure={"after": "20 s", "spread_origins": 200},
        quiet=True,
    )
    times = run.dissemination_seconds_by_class
    return times["critical"]["t99"], times["high"]["t99"], run.bytes_per_node_per_second


if __name__ == "__main__":
    rows = []
    for loss in ("0%", "20%"):
        critical, high, traffic = measure(loss, SEED)
        rows.append((loss, f"{critical:.2f} s", f"{high:.2f} s", f"{traffic / 1000:.1f} kB/s"))
    print(format_table(HEADINGS, rows))

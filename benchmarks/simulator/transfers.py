"""Compare the time of a reliable transfer with its latency plus its size over the bandwidth.

python -m benchmarks.simulator.transfers
"""

from benchmarks.tables import format_table
from tests.support.probing import Send, measure_delays

LATENCY_SECONDS = 0.05
SIZES = [10**power for power in range(3, 8)]

if __name__ == "__main__":
    rows = []
    for megabits in (1, 8, 100):
        delays = measure_delays(
            [Send(100 * turn, 0, 1, size, reliable=True) for turn, size in enumerate(SIZES)],
            duration=100 * len(SIZES),
            network={"latency": LATENCY_SECONDS, "bandwidth": f"{megabits} Mbit/s"},
        )
        calculated = [LATENCY_SECONDS + 8 * size / (megabits * 1e6) for size in SIZES]
        ratios = [f"{a / b:.3f}" for a, b in zip(delays, calculated, strict=True)]
        rows.append([f"{megabits} Mbit/s", *ratios])
    print(format_table(["Uplink and downlink", *(f"{size // 1000:,} kB" for size in SIZES)], rows))

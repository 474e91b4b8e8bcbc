"""Compare the cost of one sample, and of a whole idle agent, between checkouts. Linux only.

    python benchmarks/sample_cost.py SECONDS CHECKOUT...

The agents run at the same time, alone and on loopback, so they see the same background load.
"""

from __future__ import annotations

import os
import subprocess
import sys
import tempfile
import time
from collections.abc import Sequence
from contextlib import ExitStack
from pathlib import Path

import psutil

WARMUP_SECONDS = 15
TIMEOUT_SECONDS = 120
# The pause lets the processor's caches cool down, as they do between an agent's samples.
SAMPLE_PROGRAM = """
import time
from priomon_node.measure.samples import Machine
machine, costs = Machine("machine"), []
for _ in range(100):
    time.sleep(0.03)
    start = time.thread_time_ns()
    machine.read(time.monotonic_ns(), {"cpu", "memory", "network", "load", "swap"}, quick=True)
    costs.append(time.thread_time_ns() - start)
print(sorted(costs)[50])
"""


def sample_microseconds(checkout: str) -> float:
    """Return the median CPU time of reading the metrics that every sample reads."""
    command = [sys.executable, "-c", SAMPLE_PROGRAM]
    return int(subprocess.check_output(command, cwd=checkout, timeout=TIMEOUT_SECONDS)) / 1000


def start_agent(checkout: str, cleanup: ExitStack) -> psutil.Process:
    """Start an agent without peers, which `cleanup` kills."""
    home = cleanup.enter_context(tempfile.TemporaryDirectory())
    command = [sys.executable, "-m", "priomon", "run", "--bind=127.0.0.1:0", "--http=off"]
    environment = os.environ | {"HOME": home, "PRIOMON_STATE_DIR": home}
    agent = subprocess.Popen(command, cwd=checkout, env=environment, stderr=subprocess.DEVNULL)
    cleanup.callback(agent.wait)
    cleanup.callback(agent.kill)
    return psutil.Process(agent.pid)


def cpu_seconds(process: psutil.Process) -> float:
    """Return the CPU time of all threads. psutil's resolution of 10 ms is too coarse."""
    files = Path(f"/proc/{process.pid}/task").glob("*/schedstat")
    return sum(int(file.read_text().split()[0]) for file in files) / 1e9


def main(seconds: float, checkouts: Sequence[str]) -> None:
    """Print one line for each checkout."""
    samples = [sample_microseconds(checkout) for checkout in checkouts]
    with ExitStack() as cleanup:
        agents = [start_agent(checkout, cleanup) for checkout in checkouts]
        time.sleep(WARMUP_SECONDS)
        starts = [cpu_seconds(agent) for agent in agents]
        time.sleep(seconds)
        for checkout, sample, agent, start in zip(checkouts, samples, agents, starts, strict=True):
            percent = 100 * (cpu_seconds(agent) - start) / seconds
            memory = agent.memory_full_info()
            print(
                f"{checkout}: {sample:.0f} µs per sample; the agent uses {percent:.3f}% of a core, "
                f"{memory.rss / 1e6:.1f} MB resident, {memory.uss / 1e6:.1f} MB private"
            )


if __name__ == "__main__":
    main(float(sys.argv[1]), sys.argv[2:])

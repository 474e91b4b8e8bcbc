"""Compare the processor time of push-sum in PrioMon with that of a model in plain SimPy.

    python -m benchmarks.simulator.against_simpy [NODES...]

All versions run the same rounds on the same network, and measure the error once per round. It
starts at 25, and ends at a small value that depends on which messages were lost.

Times are the best of three, without imports.
"""

from __future__ import annotations

import gc
import sys
import time
from collections.abc import Callable, Generator
from functools import partial
from random import Random
from statistics import fmean

import simpy

import priomon_sim as sim
from benchmarks.tables import format_table
from priomon_sim.protocols.push_sum import VALUES, PushSum, PushSumNode, true_mean

ROUNDS = 20  # of one second
LOSS = 0.2
MIN_LATENCY_SECONDS, MAX_LATENCY_SECONDS = 0.01, 0.1
REPEATS = 3

Process = Generator[simpy.Event, None, None]
Message = tuple[int, float, float]  # the recipient, and shares of the total and the weight


class ProcessModel:
    """Push-sum as SimPy is usually written, with a process for each node and each message."""

    def __init__(self, nodes: int) -> None:
        self.env = simpy.Environment()
        self.random = Random(1)
        self.totals = [float(node % VALUES) for node in range(nodes)]
        self.weights = [1.0] * nodes
        for node in range(nodes):
            self.env.process(self.gossip(node))

    def gossip(self, node: int) -> Process:
        """Send half of a node's total and weight to a random peer in each round."""
        totals, weights, random = self.totals, self.weights, self.random
        yield self.env.timeout(random.random())
        while True:
            totals[node] /= 2
            weights[node] /= 2
            if random.random() >= LOSS:
                message = int(random.random() * len(totals)), totals[node], weights[node]
                self.send(message, random.uniform(MIN_LATENCY_SECONDS, MAX_LATENCY_SECONDS))
            yield self.env.timeout(1)

    def send(self, message: Message, latency: float) -> None:
        """Deliver a message after its latency."""
        self.env.process(self.travel(message, latency))

    def travel(self, message: Message, latency: float) -> Process:
        """Wait for the latency, and then deliver the message."""
        yield self.env.timeout(latency)
        self.receive(*message)

    def receive(self, node: int, total: float, weight: float) -> None:
        """Add a peer's share."""
        self.totals[node] += total
        self.weights[node] += weight

    def run(self) -> float:
        """Run all rounds, and return the final error."""
        mean = true_mean(len(self.totals))
        errors = []
        for second in range(1, ROUNDS + 1):
            self.env.run(until=second)
            shares = zip(self.totals, self.weights, strict=True)
            errors.append(fmean([abs(total / weight - mean) for total, weight in shares]))
        return errors[-1]


class CallbackModel(ProcessModel):
    """The same model, tuned for speed."""

    def send(self, message: Message, latency: float) -> None:
        """Deliver a message with one event, instead of the three of a process."""
        self.env.timeout(latency).callbacks.append(lambda _: self.receive(*message))

    def run(self) -> float:
        """Run without the garbage collector."""
        gc.disable()
        try:
            return super().run()
        finally:
            gc.enable()


def run_protocol(protocol: type, nodes: int) -> float:
    """Run a protocol of the library, and return its final error."""
    latency = {"kind": "uniform", "low": MIN_LATENCY_SECONDS, "high": MAX_LATENCY_SECONDS}
    run = sim.run(
        defaults="simulator",
        nodes=nodes,
        duration=ROUNDS,
        gossip={"strategy": protocol},
        network={"latency": latency, "loss": LOSS},
        measure={"every": 1},
        quiet=True,
    )
    query = "SELECT total / count FROM custom_sample WHERE measure = ? ORDER BY t DESC"
    return float(run.db.execute(query, ["estimate error"]).fetchone()[0])


VERSIONS: dict[str, Callable[[int], float]] = {
    "SimPy, a process per message": lambda nodes: ProcessModel(nodes).run(),
    "SimPy, tuned": lambda nodes: CallbackModel(nodes).run(),
    "`Protocol`": partial(run_protocol, PushSumNode),
    "`ArrayProtocol`": partial(run_protocol, PushSum),
}


def measure(version: Callable[[int], float], nodes: int) -> tuple[float, float]:
    """Return the processor time of one run, and its final error."""
    gc.collect()
    started = time.process_time()
    error = version(nodes)
    return time.process_time() - started, error


def compare(nodes: int) -> list[list[str]]:
    """Return a row for each version. They take turns, so a noisy machine affects all alike."""
    turns = [[measure(version, nodes) for version in VERSIONS.values()] for _ in range(REPEATS)]
    best = [min(runs) for runs in zip(*turns, strict=True)]
    baseline, _ = best[0]
    return [
        [f"{nodes:,}", name, f"{seconds:.2f} s", f"{seconds / baseline:.2f}", f"{error:.2f}"]
        for name, (seconds, error) in zip(VERSIONS, best, strict=True)
    ]


if __name__ == "__main__":
    sizes = [*map(int, sys.argv[1:])] or [100, 1000, 30_000]
    rows = [row for nodes in sizes for row in compare(nodes)]
    print(format_table(("Nodes", "Version", "CPU time", "Ratio", "Final error"), rows))

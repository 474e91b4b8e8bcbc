"""Benchmarks of the simulator: gossip exchanges, the event loop alone, and the result store.

In the exchange benchmark, every node has 16 random neighbours and contacts one per second, with a
latency of 10 to 100 ms. Every node publishes four metrics in every round, so almost every exchange
carries almost every origin. There is no datagram size limit, so a digest is always one message. A
minimal hand-written anti-entropy loop can run the same workload. The ratio between the two,
measured on the same machine, is the overhead of PrioMon's nodes.
"""

import gc
import re
import time
from dataclasses import replace
from pathlib import Path
from random import Random
from typing import Any

import numpy as np

from priomon_core.config import NO_LIMIT, SECOND, GossipSettings
from priomon_core.metrics import BUILT_IN
from priomon_core.repair import Scuttlebutt
from priomon_results.schema import RunHeader
from priomon_sim.engine.clock import Call, Clock
from priomon_sim.engine.driver import Driver
from priomon_sim.engine.true_values import TrueValues
from priomon_sim.host.garbage import gc_disabled
from priomon_sim.host.resources import peak_memory_bytes
from priomon_sim.network.latency import UNIFORM
from priomon_sim.network.links import LinkModel, Links, Loss
from priomon_sim.network.topology import OtherNodes

DEGREE = 16
MESSAGES_PER_EXCHANGE = 3
MIN_LATENCY_NS = SECOND // 100
MAX_LATENCY_NS = SECOND // 10
HEADER = RunHeader(
    mode="sim",
    scenario="bench",
    scenario_hash="",
    seed=1,
    code_version="",
    strategy="",
    nodes=2,
    parameters={},
    machine={},
)
VALUES = (20.0, 20.0, 200_000.0, 10.0)


def exchange(nodes: int, seconds: int, loss: float, seed: int = 1) -> dict[str, Any]:
    """Run the exchange benchmark and return its results. Building the cluster is not timed."""
    _build_cluster(min(nodes, 50), loss, seed).clock.run_to(5 * SECOND)  # warm-up
    driver = _build_cluster(nodes, loss, seed)
    gc.collect()
    with gc_disabled():
        started = time.perf_counter()
        driver.clock.run_to(seconds * SECOND)
        wall = time.perf_counter() - started
    return {
        "nodes": nodes,
        "seconds": seconds,
        "loss": loss,
        "wall_seconds": wall,
        "events": driver.clock.events,
        "events_per_second": driver.clock.events / wall,
        "microseconds_per_event": wall / driver.clock.events * 1e6,
        "bytes_per_node_per_second": sum(driver.traffic.bytes_sent) / nodes / seconds,
        "coverage": float(np.count_nonzero(driver.versions)) / nodes**2,
        "peak_memory_mb": peak_memory_bytes() / 2**20,
        "trace_hash": driver.traffic.trace_hash(),
    }


def clock(nodes: int, seconds: int, loss: float, seed: int = 1) -> dict[str, Any]:
    """Time the events of the exchange benchmark with empty handlers.

    Each timer starts a chain of three messages, which ends early if one is lost. This measures the
    cost of the event queue without the protocol.
    """
    random = Random(f"{seed} clock")
    bare_clock = Clock()

    def send(leg: int) -> None:
        if leg <= MESSAGES_PER_EXCHANGE and random.random() >= loss:
            delay = MIN_LATENCY_NS + int(random.random() * (MAX_LATENCY_NS - MIN_LATENCY_NS))
            bare_clock.call_at(bare_clock.event_queue.now + delay, lambda _: send(leg + 1))

    def tick(timer: Call) -> None:
        send(1)
        bare_clock.put(timer, bare_clock.event_queue.now + SECOND)

    for _ in range(nodes):
        bare_clock.call_at(int(random.random() * SECOND), tick)
    started = time.perf_counter()
    bare_clock.run_to(seconds * SECOND)
    wall = time.perf_counter() - started
    return {
        "wall_seconds": wall,
        "events": bare_clock.events,
        "microseconds_per_event": wall / bare_clock.events * 1e6,
    }


def store(nodes: int, seconds: int, folder: Path) -> dict[str, Any]:
    """Time writing one row per node per second, once in batches and once with a commit per row.

    `folder` must be empty. `bytes_written` comes from /proc/self/io, and is None without that file.
    """
    from priomon_results.store import Store  # here, so that no timing includes it

    figures: dict[str, Any] = {"rows": nodes * seconds}
    for name, batch in (("batched", nodes), ("row_by_row", 1)):
        before = _bytes_written()
        started = time.perf_counter()
        with Store(folder / f"{name}.db") as target, target.begin(HEADER) as writer:
            for t in range(seconds):
                rows = [
                    (float(t), node, t * 1000, t, t * 1000, nodes, 0.0) for node in range(nodes)
                ]
                for first in range(0, nodes, batch):
                    writer.add("node_sample", rows[first : first + batch])
                    if batch == 1:
                        writer.flush()
        after = _bytes_written()
        figures[name] = {
            "wall_seconds": time.perf_counter() - started,
            "commits": writer.commits,
            "bytes_written": None if before is None or after is None else after - before,
        }
    return figures


def _bytes_written() -> int | None:
    try:
        return int(re.findall(r"^wchar: (\d+)", Path("/proc/self/io").read_text(), re.MULTILINE)[0])
    except OSError:
        return None


def _build_cluster(nodes: int, loss: float, seed: int) -> Driver:
    random = Random(f"{seed} neighbours")
    peers = []
    for node in range(nodes):
        others = OtherNodes(nodes, node)
        peers.append([others[random.randrange(nodes - 1)] for _ in range(DEGREE)])
    latency = (UNIFORM, MIN_LATENCY_NS, MAX_LATENCY_NS - MIN_LATENCY_NS)
    links = Links(nodes, seed, LinkModel(latency, Loss(loss)))
    metrics = [replace(metric, filter="none") for metric in BUILT_IN]
    settings = GossipSettings(datagram_limit=NO_LIMIT, burst=1)
    workload = TrueValues([np.array([VALUES])] * nodes, SECOND)
    return Driver(Clock(), metrics, settings, Scuttlebutt, peers, links, workload, SECOND, seed)

"""How fast the simulator is: the exchange benchmark, its clock alone, and its store.

In an exchange every node has 16 random neighbours and contacts one of them a second, latency is 10
to 100 ms, and every node publishes four metrics in every round, so almost every exchange carries
almost every origin. The datagram limit is lifted: a whole digest travels at once. It is the
workload of hand-written lower bounds for anti-entropy, so the ratio to one, taken in the same
minute on the same machine, says how much the product's nodes cost.
"""

from __future__ import annotations

import gc
import re
import resource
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
from priomon_results.store import Store
from priomon_sim.engine.clock import Call, Clock
from priomon_sim.engine.driver import Driver
from priomon_sim.network.latency import UNIFORM
from priomon_sim.network.links import LinkModel, Links, Loss

DEGREE = 16
MESSAGES_PER_EXCHANGE = 3  # messages of a whole exchange
MIN_LATENCY_NS, MAX_LATENCY_NS = SECOND // 100, SECOND // 10  # delays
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
    """Run the benchmark; returns its figures.

    The event loop is timed, building the cluster is not.
    """
    _driver(min(nodes, 50), loss, seed).clock.run_to(5 * SECOND)
    driver = _driver(nodes, loss, seed)
    gc.collect()
    gc.disable()
    began = time.perf_counter()
    try:
        driver.clock.run_to(seconds * SECOND)
    finally:
        gc.enable()
    wall = time.perf_counter() - began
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
        "peak_memory_mb": resource.getrusage(resource.RUSAGE_SELF).ru_maxrss / 1024,
        "trace_hash": driver.traffic.trace_hash(),
    }


def clock(nodes: int, seconds: int, loss: float, seed: int = 1) -> dict[str, Any]:
    """Time the events of the exchange benchmark with nothing in them: timers, and three messages in
    a row until one is lost.

    It says what the clock costs before the first line of the protocol runs.
    """
    random = Random(f"{seed} clock")
    idle = Clock()

    def send(leg: int) -> None:
        if leg <= MESSAGES_PER_EXCHANGE and random.random() >= loss:
            delay = MIN_LATENCY_NS + int(random.random() * (MAX_LATENCY_NS - MIN_LATENCY_NS))
            idle.call_at(idle.event_queue.now + delay, lambda _: send(leg + 1))

    def tick(timer: Call) -> None:
        send(1)
        idle.put(timer, idle.event_queue.now + SECOND)

    for _ in range(nodes):
        idle.call_at(int(random.random() * SECOND), tick)
    began = time.perf_counter()
    idle.run_to(seconds * SECOND)
    wall = time.perf_counter() - began
    return {
        "wall_seconds": wall,
        "events": idle.events,
        "microseconds_per_event": wall / idle.events * 1e6,
    }


def store(nodes: int, seconds: int, folder: Path) -> dict[str, Any]:
    """Store one row per node and second, as runs do in batches and with a commit for each row;
    `folder` must be empty.

    Bytes are what the process gave to the kernel to write, from /proc/self/io; None where there is
    no such file.
    """
    figures: dict[str, Any] = {"rows": nodes * seconds}
    for name, batch in (("batched", nodes), ("row_by_row", 1)):
        before, began = _bytes_written(), time.perf_counter()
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
            "wall_seconds": time.perf_counter() - began,
            "commits": writer.commits,
            "bytes_written": None if before is None or after is None else after - before,
        }
    return figures


def _bytes_written() -> int | None:
    try:
        return int(re.findall(r"^wchar: (\d+)", Path("/proc/self/io").read_text(), re.MULTILINE)[0])
    except OSError:
        return None


def _driver(nodes: int, loss: float, seed: int) -> Driver:
    random = Random(f"{seed} neighbours")
    peers = [
        [peer + (peer >= node) for peer in (random.randrange(nodes - 1) for _ in range(DEGREE))]
        for node in range(nodes)
    ]
    links = Links(
        nodes,
        seed,
        LinkModel((UNIFORM, MIN_LATENCY_NS, MAX_LATENCY_NS - MIN_LATENCY_NS), Loss(loss)),
    )
    metrics = [replace(metric, filter="none") for metric in BUILT_IN]
    settings = GossipSettings(datagram_limit=NO_LIMIT, burst=1)
    return Driver(
        Clock(),
        metrics,
        settings,
        Scuttlebutt,
        peers,
        links,
        [np.array([VALUES])] * nodes,
        SECOND,
        seed,
    )

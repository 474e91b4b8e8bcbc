"""What the history of a day costs: `python docs/measure_history.py NODES HOURS [off]`, where `off`
measures the same without it.

One agent in virtual time hears of nodes that replay scenarios/traces/workstation.csv.gz, each from
another place on. What their sensors would say follows from that: load and temperature from cpu, and
disk from network.
"""

from __future__ import annotations

import asyncio
import csv
import gzip
import sys
import time
from pathlib import Path
from random import Random
from tempfile import TemporaryDirectory

import psutil

from priomon_core.config import SECOND, DetectionSettings, GossipSettings
from priomon_core.filter import Change, Publisher
from priomon_core.identity import Address, Identity, format_description
from priomon_core.messages import Update
from priomon_core.metrics import BUILT_IN, DISK, LOAD, SWAP, TEMPERATURE
from priomon_node.agent import Agent
from priomon_node.history.service import History
from priomon_node.logs import Log
from priomon_node.measure import SLOW_INTERVAL_NS
from priomon_node.network.peers import Peers

TRACE = Path(__file__).parent.parent / "scenarios/traces/workstation.csv.gz"
METRICS = (*BUILT_IN, LOAD, SWAP, TEMPERATURE, DISK)
START = 20_000 * 86_400 * SECOND


def publications() -> list[list[Change]]:
    """What the filter publishes of each second of the recording."""
    publisher = Publisher(METRICS)
    with gzip.open(TRACE, "rt") as rows:
        samples = [[float(cell) for cell in row] for row in [*csv.reader(rows)][1:]]
    found, further = [], (0.0, 0.0, 0.0, 0.0)
    load = chip = case = samples[0][1]  # averages of cpu over a minute, 4 s and 90 s
    for row, (at, cpu, memory, network, storage) in enumerate(samples):
        load, chip, case = (
            load + (cpu - load) / 60,
            chip + (cpu - chip) / 4,
            case + (cpu - case) / 90,
        )
        if row % (SLOW_INTERVAL_NS // SECOND) == 0:
            disk = sum(sample[3] for sample in samples[row : row + 10]) / 10
            further = load / 40, 12.5, 35 + chip / 4 + case / 4, disk
        found.append(
            publisher.select([cpu, memory, network, storage, *further], round(at * SECOND))
        )
    return found


async def main(nodes: int, hours: float, is_kept: bool) -> None:
    """Let the time pass, and print the figures."""
    now, published = 0, publications()
    me, settings, chance = (
        Identity("me", 1, Address("10.0.0.1", 7946)),
        (GossipSettings(), DetectionSettings()),
        Random(1),
    )
    peers, clock = Peers([], [], []), lambda: now
    agent = Agent(
        me,
        METRICS,
        *settings,
        "test",
        peers,
        lambda _: [],
        SECOND,
        None,
        print,
        chance,
        chance,
        clock,
    )
    replica, process, versions = agent.replica, psutil.Process(), [1] * nodes
    identities = [
        Identity(f"node-{i}", 1, Address("10.0.0.2", 1 + i), format_description(METRICS))
        for i in range(nodes)
    ]
    with TemporaryDirectory(dir=Path.cwd()) as folder:
        before = process.memory_full_info()
        history = History(Path(folder), 100, Log("text", "info"), lambda: START + now)
        if is_kept:
            history.start(agent)
        for identity in identities:
            replica.introduce(identity)
        slots = [replica.slot(identity.key) or 0 for identity in identities]
        began = time.process_time()
        for second in range(round(hours * 3600)):
            now = second * SECOND
            for i, slot in enumerate(slots):
                if changes := published[(second + 997 * i) % len(published)]:
                    replica.latest.store(slot, Update(versions[i], 0, tuple(changes)), now)
                    versions[i] += 1
            if is_kept and second % 5 == 0:
                await history.write()
        used, after = time.process_time() - began, process.memory_full_info()
        print(f"{sum(versions) / nodes / hours / 3600:.2f} publications a second and node")
        print(f"{100 * used / hours / 3600:.4f} % of a core")
        print(f"{(after.uss - before.uss) / 2**20:.1f} MiB more memory")
        if is_kept:
            size = sum(file.stat().st_size for file in Path(folder).iterdir())
            print(
                f"{size / 1e6:.1f} MB on disk, {process.io_counters().write_bytes / 1e6:.0f} MB "
                "written"
            )
            for seconds in (3600, 86_400):
                began = time.process_time()
                await history.query_node("node-1", history.now() - seconds, history.now(), 300)
                print(
                    f"{1e3 * (time.process_time() - began):.1f} ms for a chart of "
                    f"{seconds / 3600:g} h"
                )


if __name__ == "__main__":
    asyncio.run(main(int(sys.argv[1]), float(sys.argv[2]), "off" not in sys.argv))

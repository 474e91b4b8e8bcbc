"""Simulate the default protocol on every known difficult network, and print one row for each.

Usage: python -m benchmarks.networks [--seeds FIRST..LAST] [--without HEURISTIC] [NETWORK ...]

Times and traffic are medians over the seeds, in virtual seconds and in bytes per node and second.
The share of updates that arrive within 5 s is that of the worst seed, and false deaths are the
total. A bad seed has a false death, or a time of over twice the best seed's plus 1 s.
A number selects that network of the fuzzer.
"""

from __future__ import annotations

import argparse
import math
import operator
from collections.abc import Iterator, Sequence
from contextlib import ExitStack
from itertools import accumulate, pairwise
from pathlib import Path
from typing import Any, NamedTuple
from unittest.mock import patch

import yaml

import priomon_sim as sim
from priomon_core.metrics import BUILT_IN
from priomon_results.stats.quantiles import median
from priomon_sim.cli.options import parse_seed_range
from priomon_sim.invariants.bandwidth import random_network

Settings = dict[str, Any]

AGENTS: Settings = {
    "nodes": 30,
    "duration": "140 s",
    "start": "known",
    "gossip": {"sealed": True},
    "detection": {"detector": "swim"},
    "measure": {"after": "60 s", "every": "2.9 s", "spread_origins": 16},
}
RARE_CRITICAL: Settings = {
    "metrics": {"memory": {"priority": "critical", "bound": 1, "silence": "5 min"}},
    "workload": {"kind": "synthetic", "memory": {"model": "random-walk", "deviation": 0.1}},
}
FREQUENT_CRITICAL: Settings = {
    "metrics": {
        "memory": {"priority": "critical", "bound": 1},
        "storage": {"priority": "low", "bound": 1, "filter": "bounded"},
        "cpu": {"enabled": False},
        "network": {"enabled": False},
    },
    "workload": {
        "kind": "synthetic",
        "memory": {"model": "random-walk", "deviation": 0.2},
        "storage": {"model": "random-walk", "deviation": 1},
    },
}
IDLE: Settings = {
    "workload": {
        "kind": "synthetic",
        **{metric.name: {"model": "constant", "value": 10} for metric in BUILT_IN},
    },
}
BUSY_METRICS = [f"m{number}" for number in range(28)]
OVERLOAD: Settings = {
    "network": {"queue": "16 kB"},
    "metrics": {name: {"unit": "x", "bound": 0.001, "priority": "low"} for name in BUSY_METRICS},
    "workload": {
        "kind": "synthetic",
        **{name: {"model": "random-walk", "deviation": 100} for name in BUSY_METRICS},
    },
}
CURRENT_LAG_SECONDS = 10  # a cluster has recovered from an outage once lag p99 stays below this
BAD_FACTOR = 2  # a seed is bad if a time exceeds this multiple of the best seed's, plus the margin
BAD_MARGIN_SECONDS = 1
SCENARIOS = Path(__file__).parent.parent / "scenarios"
SEGMENT_BYTES = 1500


def mesh(nodes: int = 30, **network: Any) -> Settings:
    """Return nodes that each have their own line."""
    return {"nodes": nodes, "network": {"latency": "20 ms"} | network}


def idle_mesh(**network: Any) -> Settings:
    """Return 20 nodes on a local network, whose values never change."""
    return mesh(20, latency="2 ms", **network) | IDLE | {"duration": "240 s"}


def busy_mesh(bandwidth: str, nodes: int = 100, queue: str = "4 kB") -> Settings:
    """Return nodes on equal lines, with a critical metric that changes often."""
    return mesh(nodes, bandwidth=bandwidth, queue=queue) | FREQUENT_CRITICAL | {"duration": "180 s"}


def slow_nodes(*names: str, queue: str = "4 kB") -> Settings:
    """Return 50 nodes, of which the named ones have lines of 4 kbit/s."""
    ends = [pair for name in names for pair in ((name, "*"), ("*", name))]
    links = [{"from": a, "to": b, "bandwidth": "4 kbit/s", "queue": queue} for a, b in ends]
    return mesh(50, links=links)


def slow_uplinks(downlink: str) -> Settings:
    """Return 50 nodes with uplinks of 8 kbit/s."""
    uplinks = {"from": "node*", "to": "*", "bandwidth": "8 kbit/s"}
    return mesh(50, bandwidth=downlink, queue="32 kB", links=[uplinks])


def star(sizes: Sequence[int], bandwidth: str) -> Settings:
    """Return sites that each have a line to the first one."""
    remote = [{"nodes": size, "latency": "20 ms", "bandwidth": bandwidth} for size in sizes[1:]]
    return {"nodes": sum(sizes), "topology": {"kind": "sites", "remote": remote}}


def sites(sizes: Sequence[int], lines: Sequence[tuple[int, int, Settings]]) -> Settings:
    """Return sites that are joined by `lines`, each with two sites' indexes and its conditions."""
    first = [0, *accumulate(sizes)]
    edges: list[Any] = [[a, node] for a, b in pairwise(first) for node in range(a + 1, b)]
    edges += [[first[a], first[b], conditions] for a, b, conditions in lines]
    return {"nodes": sum(sizes), "topology": {"kind": "graph", "role": "underlay", "edges": edges}}


def chain(bandwidth: str) -> Settings:
    """Return six sites of eight nodes in a row."""
    line = {"latency": "30 ms", "bandwidth": bandwidth}
    return sites([8] * 6, [(a, b, line) for a, b in pairwise(range(6))])


def regions() -> Settings:
    """Return ten sites around the globe, with round trips of 60 to 300 ms between them."""
    lines = [
        (a, b, {"latency": f"{30 * min(b - a, 10 + a - b)} ms", "loss": "0.5%"})
        for b in range(10)
        for a in range(b)
    ]
    return sites([6] * 10, lines)


def faults(kind: str, *times: int, **settings: Any) -> Settings:
    """Return the same fault at each of the given times."""
    return {"faults": [{"kind": kind, "at": at, **settings} for at in times]}


def changing(speed: str, *times: int, lasts: int = 60, **conditions: Any) -> Settings:
    """Return two sites whose line gets other conditions at the given times."""
    change = faults("degrade", *times, site=1, lasts=lasts, conditions=conditions)
    return star([20, 10], speed) | change


def bursts(lasts: str, apart: str, **settings: Any) -> Settings:
    """Return nodes that lose datagrams in bursts."""
    return mesh(loss={"kind": "bursts", "lasts": lasts, "apart": apart, **settings})


def lognormal(typical: str, sigma: float) -> Settings:
    """Return a latency with a long tail."""
    return {"kind": "lognormal", "median": typical, "sigma": sigma}


def upload(env: Any, cluster: Any) -> Iterator[Any]:
    """Fill the line from node 20 to node 0 from 70 s on, with a window like that of TCP Reno."""
    driver = cluster._driver
    window, threshold = 4.0, math.inf
    round_trip = 0.04
    yield env.timeout(70)
    while True:
        has_loss = False
        pause = round_trip / window
        for _ in range(int(window)):
            steps = driver.links.cross(20, 0, 0, 20, SEGMENT_BYTES, driver.now)
            if steps:
                round_trip = (steps[0][0] - driver.now) / 1e9 + 0.02
            has_loss |= not steps
            yield env.timeout(pause)
        if has_loss:
            window = threshold = max(window / 2, 2)
        else:
            window = 2 * window if window < threshold else window + 1


def long_period(seconds: int) -> Settings:
    """Return 40 long rounds with alarms, which the tree repairs on ticks. Twelve are left out."""
    return {
        "duration": 40 * seconds,
        "start": "cold",
        "gossip": AGENTS["gossip"] | {"period": seconds},
        "measure": AGENTS["measure"] | {"after": 12 * seconds, "every": 0.9 * seconds},
        "metrics": RARE_CRITICAL["metrics"] | {"cpu": {"alarm": 60}},
    }


CRASH = faults("crash", 60, nodes="1") | {"duration": "130 s"}
UPLOAD: Settings = {"processes": [upload], "restarts": 0}
WITH_RARE_CRITICAL: dict[str, Settings] = {
    "lan": mesh(latency="1 ms"),
    "regions": regions(),
    "jitter": mesh(latency={"kind": "uniform", "low": "20 ms", "high": "600 ms"}),
    "jitter-tail": mesh(latency=lognormal("200 ms", 0.8)),
    "jitter-loss": mesh(latency=lognormal("300 ms", 1), loss="2%"),
    "jitter-line": changing("10 Mbit/s", 40, lasts=99, latency=lognormal("200 ms", 1)),
    "bursts-node": bursts("1 s", "20 s"),
    "bursts-link": bursts("2 s", "10 s", of="link"),
    "bursts-all": bursts("5 s", "20 s", heavy="70%", together=True),
    "speed-drops": changing("2 Mbit/s", 70, bandwidth="32 kbit/s"),
    "speed-swings": changing("1 Mbit/s", 60, 90, 120, lasts=15, bandwidth="24 kbit/s"),
    "longer-route": changing("10 Mbit/s", 70, latency="600 ms"),
    "latency-jump": changing("10 Mbit/s", 70, latency="1.5 s"),
    "upload-512k": star([20, 10], "512 kbit/s") | UPLOAD,
    "upload-1M": star([20, 10], "1 Mbit/s") | UPLOAD,
    "upload-5M": star([20, 10], "5 Mbit/s") | UPLOAD,
    "chain-128k": chain("128 kbit/s"),
    "chain-64k": chain("64 kbit/s"),
    "twenty-sites": star([5] + [3] * 20, "64 kbit/s"),
    "branches-critical": star([4] * 13, "32 kbit/s"),
    "churn": star([20, 10, 10], "64 kbit/s") | faults("churn", 40, per_minute=6, down="20 s"),
    "one-way": star([20, 10], "256 kbit/s")
    | faults("partition", 70, site=1, lasts=40, direction="out"),
    "deaf-nodes": mesh() | faults("partition", 70, nodes="20%", lasts=40, direction="in"),
    "cut-branches": star([10] * 3, "10 Mbit/s")
    | faults("partition", 70, nodes="node2*", peers="node1*"),
    "flapping": star([20, 10], "256 kbit/s")
    | faults("partition", *range(60, 130, 15), site=1, lasts=3),
}
NETWORKS: dict[str, Settings] = {
    "idle": idle_mesh(),
    "idle-loss-2": idle_mesh(loss="2%"),
    "idle-loss-10": idle_mesh(loss="10%"),
    "idle-crash": idle_mesh(loss="2%") | CRASH,
    "idle-sites": star([25, 25], "64 kbit/s") | IDLE | CRASH,
    "nodes-1M": busy_mesh("1 Mbit/s"),
    "nodes-32k": busy_mesh("32 kbit/s"),
    "nodes-8k": busy_mesh("8 kbit/s"),
    "short-queues": busy_mesh("32 kbit/s", nodes=50, queue="2 kB"),
    "token-buckets": yaml.safe_load((SCENARIOS / "live-priorities.yaml").read_text("utf-8")),
    "crash-1M": busy_mesh("1 Mbit/s") | CRASH,
    "crash-8k": busy_mesh("8 kbit/s") | CRASH,
    "slow-minority": slow_nodes("node03", "node17", "node31", "node40", "node44"),
    "deep-queues": slow_nodes("node03", "node17", queue="16 kB"),
    "symmetric": slow_uplinks("8 kbit/s"),
    "asymmetric": slow_uplinks("1 Mbit/s"),
    "satellite": mesh(50, latency="600 ms", loss="1%"),
    "sites-128k": star([25, 25], "128 kbit/s"),
    "sites-64k": star([25, 25], "64 kbit/s"),
    "crash-sites": star([25, 25], "64 kbit/s") | CRASH,
    "outage": star([25, 25], "64 kbit/s")
    | faults("partition", 70, site=1, lasts=30)
    | {"duration": "180 s"},
    "late-outage": star([30, 30], "32 kbit/s")
    | faults("partition", 200, site=1, lasts=30)
    | {"duration": "300 s"},
    "overloaded": star([20, 4], "16 kbit/s") | OVERLOAD,
    "crowded-start": random_network(1005),  # 51 nodes start cold on a chain of four sites
    "deep-start": random_network(4129),  # 49 nodes start cold around a queue of 64 s
    "power-cuts": random_network(177),  # sites of 10 and 15 nodes restart behind 32 kbit/s
    "new-root": random_network(2277),  # a node restarts on 8 kbit/s, with the smallest key
    "long-chain": random_network(530),  # 47 nodes start cold on a chain of 19 lines of 32 kbit/s
    "branches": star([4] * 13, "32 kbit/s"),
    **{name: network | RARE_CRITICAL for name, network in WITH_RARE_CRITICAL.items()},
    "period-10-lines": mesh(bandwidth="8 kbit/s", queue="16 kB") | long_period(10),
    "period-10-sites": star([20, 10], "64 kbit/s") | long_period(10),
    "period-60-crash": mesh(loss="10%") | faults("crash", 1200, nodes="1") | long_period(60),
}


def nothing(*_: object) -> int:
    """Replace a function with one that has no effect, and returns zero or false."""
    return 0


# For each heuristic, a name in priomon_core and the replacement that switches the heuristic off.
HEURISTICS: dict[str, tuple[str, Any]] = {
    # Limits the cluster's control traffic; see `branches`.
    "budget": ("congestion.budget.ControlBudget.note_delay", nothing),
    # Limit the catching up after an outage; see `late-outage`.
    "slow-start": ("congestion.controller.Controller.note_outage_end", nothing),
    "few-links": ("congestion.interface.PAIRS_PER_LINK", 1),
    # Nearly stops the tree links behind a long queue; see `crowded-start`.
    "draining": ("congestion.budget.ControlBudget.drain_rate", nothing),
    # Assumes a queue if many nodes are suspected at the start; see `deep-start`.
    "early-budget": ("congestion.symptoms.DetectionTimeouts._is_crowded_start", nothing),
    # Lets a restarted node look for a near parent first; see `power-cuts`.
    "local-first": ("tree.sites.NEW_ROUNDS", 0),
    # Links each site to a nearby one; see `long-chain`.
    "nearer-sites": ("tree.sites.NEARER_FACTOR", math.inf),
    # Slows the tree links that cross a queue; see `overloaded`.
    "path-limits": ("congestion.path_limits.rate_at", lambda delay: 10**9),
    # Keeps timeouts long while a queue comes and goes; see `overloaded`.
    "peak-delay": ("congestion.paths.Paths.peak_delay", nothing),
    # Finds a line's speed, and stays below it; see `symmetric`.
    "capacity": ("congestion.capacity.Capacity._downlink", 10**9),
    # Limit a nearly full line before it drops updates; see `nodes-32k`.
    "full-link": ("congestion.controller.Controller._is_full", nothing),
    "early-checks": ("congestion.controller.Controller._is_queue_likely", nothing),
    # Measures a slow uplink; see `asymmetric`.
    "trains": ("congestion.capacity.Capacity.needs_train", nothing),
    # Find the speed of a line that allows bursts; see `token-buckets`.
    "shapers": ("congestion.capacity.Capacity.note_queue", nothing),
    "harmless-rate": ("congestion.controller.HARMLESS_BYTES", 0),
    # Tells jitter from a queue; see `jitter`.
    "jitter-test": ("congestion.controller.MAX_JITTER_NS", 0),
    # Relieves a slow node; see `slow-minority`.
    "stepping-down": ("congestion.Congestion.is_slower_than_peers", nothing),
    # Keep a slow node from being declared dead; see `deep-queues`.
    "blocking": ("congestion.controller.Controller.is_jammed", nothing),
    "hearsay": ("congestion.timeouts.note_slow_suspect", nothing),
    # Stops copies that keep a queue full; see `short-queues`.
    "copy-breaker": ("tree.redundancy.CRITICAL_FAILURE_RATE", 1),
}


class Row(NamedTuple):
    """The figures of one network. A time is NaN if it does not apply, and infinite for never."""

    lag: float
    critical: float
    crash: float
    recovery: float
    on_time: float
    false_deaths: int
    traffic: float

    @property
    def times(self) -> tuple[float, ...]:
        """The figures that are in seconds."""
        return self.lag, self.critical, self.crash, self.recovery

    def __str__(self) -> str:
        times = ["" if math.isnan(time) else f"{time:.2f}" for time in self.times]
        others = [f"{self.on_time:.0%}", str(self.false_deaths), f"{self.traffic:,.0f}"]
        return " | ".join(times + others)


HEADER = (
    "| Network | Bad seeds | Lag p99 | Critical | Crash | Catching up | Within 5 s | False deaths "
    "| B/s |"
)


def scenario_of(network: str, seed: int) -> Settings:
    """Return the settings of a named network, or of the fuzzer's network with that number."""
    settings = random_network(int(network)) if network.isdigit() else AGENTS | NETWORKS[network]
    return settings | {"seed": seed}


def measure(scenario: Settings) -> Row:
    """Run a scenario once."""
    run = sim.run(quiet=True, **{"defaults": "simulator"} | scenario)
    critical = crash = recovery = math.nan
    if "memory" in scenario.get("metrics", ()):
        critical = run.dissemination_seconds_by_class["critical"]["t99"] or math.inf
    match scenario.get("faults"):
        case [{"kind": "crash"}]:
            crash = (run.detection["seconds"]["t99"] or {}).get("p50") or math.inf
        case [{"kind": "partition", "at": int(at), "lasts": int(lasts)}]:
            query = """
                SELECT min(t) FROM sample WHERE t > (SELECT max(t) FROM sample WHERE lag_p99 >= ?)
            """
            (current_at,) = run.db.execute(query, [CURRENT_LAG_SECONDS]).fetchone()
            recovery = (current_at or math.inf) - at - lasts
    false_deaths = run.detection["accused"]["death"]
    lag, on_time = run.lag_seconds["p99"], run.delivery["rate"]
    return Row(lag, critical, crash, recovery, on_time, false_deaths, run.bytes_per_node_per_second)


def summarize(rows: Sequence[Row]) -> Row:
    """Combine the rows of several seeds."""
    *times, on_time, false_deaths, traffic = zip(*rows, strict=True)
    lag, critical, crash, recovery = (
        math.nan if math.isnan(column[0]) else median(column) for column in times
    )
    return Row(lag, critical, crash, recovery, min(on_time), sum(false_deaths), median(traffic))


def count_bad_seeds(rows: Sequence[Row]) -> int:
    """Return how many rows have a false death, or a time that is far worse than the best one."""
    columns = zip(*(row.times for row in rows), strict=True)
    limits = [BAD_FACTOR * min(column) + BAD_MARGIN_SECONDS for column in columns]
    return sum(
        row.false_deaths > 0 or math.inf in row.times or any(map(operator.gt, row.times, limits))
        for row in rows
    )


def main() -> None:
    """Print the table in Markdown."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("networks", nargs="*", metavar="NETWORK", help=", ".join(NETWORKS))
    parser.add_argument("--seeds", default="101..101", metavar="FIRST..LAST")
    parser.add_argument("--without", action="append", default=[], choices=HEURISTICS)
    arguments = parser.parse_args()
    for network in arguments.networks:
        if network not in NETWORKS and not network.isdigit():
            parser.error(f"unknown network: {network}")
    seeds = parse_seed_range(arguments.seeds)
    print(HEADER, "| --- " * (len(Row._fields) + 2) + "|", sep="\n")
    with ExitStack() as patches:
        for name, replacement in map(HEURISTICS.__getitem__, arguments.without):
            patches.enter_context(patch(f"priomon_core.{name}", replacement))
        for network in arguments.networks or NETWORKS:
            rows = [measure(scenario_of(network, seed)) for seed in seeds]
            bad = f"{count_bad_seeds(rows)} of {len(rows)}"
            print(f"| `{network}` | {bad} | {summarize(rows)} |", flush=True)


if __name__ == "__main__":
    main()

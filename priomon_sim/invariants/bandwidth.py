"""Checks that a network which can carry the updates does not make the protocol collapse.

Each seed generates a network whose lines have at least ten times the capacity that one copy of
every update needs. The scenario runs twice: as it is, and with unlimited bandwidth. Latency, loss
and faults are the same in both runs, so any difference is due to queues that the protocol filled.
"""

import math
from itertools import accumulate
from random import Random
from typing import Any, NamedTuple

from priomon_results.stored_settings import FORMAT, FORMAT_KEY
from priomon_sim.api import run
from priomon_sim.invariants.fuzz import ScenarioData

START_SECONDS = 60  # lag counts from this long after the start,
RECOVERY_SECONDS = 30  # and from this long after the last fault has ended
MEASURED_SECONDS = 30
LAG_FACTOR = 2  # lag p99 may be this multiple of the unlimited run's, plus the margin
LAG_MARGIN_SECONDS = 5

MAX_SITES = 20
MAX_NODES = 60
NODE_KILOBITS = (8, 8, 16, 64)  # per second, for a line of one node
SITE_KILOBITS = (32, 32, 64, 128, 1000)


class Outcome(NamedTuple):
    """A run's lag p99 in seconds, and how many running, reachable nodes it declared dead."""

    lag: float
    false_deaths: int


class Comparison(NamedTuple):
    """The outcomes of one seed's scenario with and without its bandwidth limits."""

    seed: int
    limited: Outcome
    unlimited: Outcome

    @property
    def holds(self) -> bool:
        """Whether the bandwidth limits added little lag, and no false deaths."""
        max_lag = LAG_FACTOR * self.unlimited.lag + LAG_MARGIN_SECONDS
        is_current = math.isfinite(self.limited.lag) and self.limited.lag <= max_lag
        return is_current and self.limited.false_deaths <= self.unlimited.false_deaths

    def __str__(self) -> str:
        return (
            f"lag p99 {self.limited.lag:.1f} s and {self.limited.false_deaths} false deaths, "
            f"against {self.unlimited.lag:.1f} s and {self.unlimited.false_deaths} "
            "with unlimited bandwidth"
        )


def find_collapse(seed: int) -> Comparison | None:
    """Return the comparison of a seed's two runs if it violates the property, or else None."""
    scenario = random_network(seed)
    limited = measure(scenario)
    if Comparison(seed, limited, Outcome(0, 0)).holds:
        return None  # not even a perfect second run would change that
    comparison = Comparison(seed, limited, measure(without_limits(scenario)))
    return None if comparison.holds else comparison


def measure(scenario: ScenarioData) -> Outcome:
    """Run a scenario. The lag is infinite if some nodes never learn of each other."""
    summary = run(quiet=True, **scenario).summary
    lag = summary["lag_seconds"]["p99"]
    if lag is None or summary["coverage_final"] < 1:
        lag = math.inf
    return Outcome(lag, summary["detection"]["accused"]["death"])


def without_limits(settings: Any) -> Any:
    """Return a copy of a scenario, or of a part of one, without any bandwidth limit."""
    if isinstance(settings, list):
        return [without_limits(item) for item in settings]
    if isinstance(settings, dict):
        kept = [key for key in settings if key not in ("bandwidth", "queue")]
        return {key: without_limits(settings[key]) for key in kept}
    return settings


class _Line(NamedTuple):
    """A line, as the keys that select it in a fault, and the nodes at its far end."""

    selector: ScenarioData
    nodes: str
    kilobits: tuple[int, ...]  # the speeds that it may change to


def random_network(seed: int) -> ScenarioData:
    """Generate a scenario with the agents' default settings, 1 to 20 sites and up to two faults."""
    random = Random(f"{seed} bandwidth")
    sites = random.choice([1, random.randint(2, 4), *random.choices(range(2, MAX_SITES + 1), k=2)])
    settings, lines = _single_site(random) if sites == 1 else _several_sites(random, sites)
    settings["network"]["queue"] = f"{random.choice([4, 16, 64, 256])} kB"

    faults = []
    for line in random.sample(lines, random.choice([0, 0, 1, len(lines)])):
        noise = _random_noise(random)
        faults.append({"kind": "degrade", "at": "0 s", **line.selector, "conditions": noise})
    settled_at = START_SECONDS
    for line in random.sample(lines, min(random.randint(0, 2), len(lines))):
        at, lasts = random.randint(20, 50), random.choice([3, 10, 30])
        faults.append({"at": f"{at} s", **_random_fault(random, line, f"{lasts} s")})
        settled_at = max(settled_at, at + lasts + RECOVERY_SECONDS)
    return {
        "name": f"bandwidth-{seed}",
        "seed": seed,
        FORMAT_KEY: FORMAT,  # a random setting may have no effect
        "defaults": "simulator",
        "duration": f"{settled_at + MEASURED_SECONDS} s",
        "start": random.choice(["cold", "known"]),
        "gossip": {"sealed": True},
        "detection": {"detector": "swim"},
        "measure": {"after": f"{settled_at} s", "every": "2.9 s", "spread_origins": 1},
        "faults": faults,
        **settings,
    }


def _single_site(random: Random) -> tuple[ScenarioData, list[_Line]]:
    """Return a network with a slow line for every node or for one, or with slow uplinks."""
    nodes = random.choice([3, 5, 8, 16, 24, 30])
    names = [f"node{node:0{len(str(nodes - 1))}}" for node in random.sample(range(nodes), 3)]
    limit = _random_limit(random, NODE_KILOBITS)
    uplinks = [{"from": "node*", "to": "*", **limit}]
    one_node = [{"from": names[0], "to": "*", **limit}, {"from": "*", "to": names[0], **limit}]
    network: ScenarioData = {"latency": f"{random.choice([2, 20, 100])} ms"}
    network |= random.choice([limit, limit, {"links": uplinks}, {"links": one_node}])
    lines = [_Line({"nodes": name}, name, NODE_KILOBITS) for name in names]
    return {"nodes": nodes, "network": network}, lines


def _several_sites(random: Random, count: int) -> tuple[ScenarioData, list[_Line]]:
    """Return a star or a chain of local networks. The first node of each is also its switch."""
    sizes = [random.randint(1, MAX_NODES // count) for _ in range(count)]
    names = [f"node{node:02}" for node in range(sum(sizes))]
    sites = [names[end - size : end] for size, end in zip(sizes, accumulate(sizes), strict=True)]
    edges: list[Any] = [[switch, name] for switch, *others in sites for name in others]
    is_chain = random.random() < 0.5
    common_limit = random.choice([{}, _random_limit(random, SITE_KILOBITS)])
    lines = []
    for index, site in enumerate(sites[1:]):
        ends = [sites[index if is_chain else 0][0], site[0]]
        latency = random.choice([5, 10, 30] if is_chain else [5, 20, 20, 150])
        limit = common_limit or _random_limit(random, SITE_KILOBITS)
        edges.append([*ends, {"latency": f"{latency} ms", **limit}])
        lines.append(_Line({"edge": ends}, ", ".join(site), SITE_KILOBITS))
    topology = {"kind": "graph", "role": "underlay", "vertices": names, "edges": edges}
    return {"nodes": len(names), "topology": topology, "network": {"latency": "0.3 ms"}}, lines


def _random_limit(random: Random, kilobits: tuple[int, ...]) -> ScenarioData:
    return {"bandwidth": f"{random.choice(kilobits)} kbit/s"}


def _random_noise(random: Random) -> ScenarioData:
    """Return lasting conditions for a line: jitter, random loss or bursts of loss."""
    jitter = {"kind": "uniform", "low": "5 ms", "high": f"{random.choice([30, 100, 300])} ms"}
    bursts = {"kind": "bursts", "lasts": "500 ms", "apart": "20 s"}
    choices: list[ScenarioData] = [{"latency": jitter}, {"loss": "1%"}, {"loss": bursts}]
    return random.choice(choices)


def _random_fault(random: Random, line: _Line, lasts: str) -> ScenarioData:
    """Return a fault that cuts a line, changes its speed, or cuts the power behind it."""
    speed = _random_limit(random, line.kilobits)
    choices: list[ScenarioData] = [
        {"kind": "partition", "lasts": lasts, **line.selector},
        {"kind": "degrade", "lasts": lasts, **line.selector, "conditions": speed},
        {"kind": "crash", "back_after": lasts, "nodes": line.nodes},
    ]
    return random.choice(choices)

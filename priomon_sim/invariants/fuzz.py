"""The fuzzer: generate one random scenario per seed, check it, and shrink it if it fails.

A scenario has a random topology, network, settings and faults within what the protocol is meant to
survive, followed by a fault-free phase. The settings are drawn from compatible ranges: a probe has
time to be answered, and detectors without indirect probes get a network with little loss. A tenth
of the seeds instead combine the default settings with low-bandwidth links, and another tenth with a
wide-area network: shared or asymmetric lines, long round trips, long queues and packet loss. One
more tenth has firewalls.

Shrinking removes faults, nodes, time and settings for as long as the same checker reports a
violation.
"""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path
from random import Random
from typing import Any

from pydantic import ValidationError

from priomon_core.errors import PriomonError
from priomon_results.stored_settings import FORMAT, FORMAT_KEY
from priomon_sim.invariants.check import CheckResult, Violation, baseline_loss, check_scenario
from priomon_sim.invariants.firewalls import SHAPES, build_paths
from priomon_sim.invariants.rules import convergence_time
from priomon_sim.runner.building.replicas import plan_cluster
from priomon_sim.scenario.document import Scenario
from priomon_sim.scenario.units import DURATION

type ScenarioData = dict[str, Any]
WARMUP_SECONDS = 5.0  # before the first fault
UNPLUGGED_SECONDS = 90.0  # the length of the partition in scenarios that have no other fault
MARGIN_SECONDS = 10.0  # how long a run continues after the convergence deadline
SLOW_LINE_SHARE = 0.1  # the fraction of seeds that test low-bandwidth links
WIDE_AREA_SHARE = 0.1
FIREWALL_SHARE = 0.1
JOIN_SHARE = 0.2  # of the other seeds that have a complete topology
SLOW_LINE_SECONDS = 60.0
FAULT_KINDS = (
    "crash",
    "leave",
    "pause",
    "starve",
    "partition",
    "one-way",
    "degrade",
    "churn",
    "skew",
    "restart",
    "flap",
)
MAX_SHRINK_RUNS = 100
MAX_SHRINK_MESSAGES = 1_000_000  # total over all shrinking runs; takes a few minutes


@dataclass(frozen=True, slots=True)
class SeedResult:
    """The result of checking the random scenario that one seed generates.

    After a failure, the field `smallest` holds the smallest failing scenario and its violation.
    """

    seed: int
    result: CheckResult
    smallest: tuple[ScenarioData, Violation] | None


def check_seed(seed: int) -> SeedResult:
    """Generate and check the scenario for a seed, and shrink the scenario if it fails."""
    data = random_scenario(seed)
    result = check_scenario(parse_scenario(data))
    if result.finding is None:
        return SeedResult(seed, result, None)
    return SeedResult(seed, result, shrink(data, result.finding))


def shrink(data: ScenarioData, violation: Violation) -> tuple[ScenarioData, Violation]:
    """Simplify a failing scenario for as long as the same invariant checker still fails.

    Return the smallest failing scenario found, and the violation that occurs in that scenario.
    """
    runs = 0
    messages = 0
    candidates = _smaller_scenarios(data, violation)
    while runs < MAX_SHRINK_RUNS and messages < MAX_SHRINK_MESSAGES:
        candidate = next(candidates, None)
        if candidate is None:
            break
        scenario = runnable_scenario(candidate)
        if scenario is None:
            continue
        runs += 1
        result = check_scenario(scenario)
        messages += result.messages
        if result.finding is not None and result.finding.checker == violation.checker:
            data = candidate
            violation = result.finding
            candidates = _smaller_scenarios(data, violation)
    return data, violation


def _smaller_scenarios(data: ScenarioData, violation: Violation) -> Iterator[ScenarioData]:
    """Yield scenarios that are one step smaller, starting with the largest steps."""
    faults = data["faults"]
    nodes = data["nodes"]
    # Try removing all faults, then half of them, then one at a time.
    for size in dict.fromkeys(max(1, len(faults) // parts) for parts in (1, 2, MAX_SHRINK_RUNS)):
        for begin in range(0, len(faults), size):
            yield {**data, "faults": faults[:begin] + faults[begin + size :]}
    for fewer in dict.fromkeys((nodes // 2, nodes - 1)):
        if 2 <= fewer < nodes:
            yield {**data, "nodes": fewer}
    end = round((violation.at + 1) * 1e9)
    if end < DURATION.parse(data["duration"]):
        yield {**data, "duration": DURATION.format(end)}
    for index, fault in enumerate(faults):
        for key in ("at", "lasts", "back_after"):
            half_ms = DURATION.parse(fault[key]) // 2_000_000 if key in fault else 0
            if half_ms:
                shorter = {**fault, key: f"{half_ms} ms"}
                yield {**data, "faults": [*faults[:index], shorter, *faults[index + 1 :]]}
    if data["topology"] != {"kind": "complete"}:
        yield {**data, "topology": {"kind": "complete"}}
    # Reset settings to their defaults, but keep the detector, which decides what is checked.
    for section in ("network", "gossip", "detection"):
        keys = [key for key in data[section] if key != "detector"]
        removals = [[key] for key in keys]
        if len(keys) > 1:
            removals.insert(0, keys)
        for removed in removals:
            kept = {key: value for key, value in data[section].items() if key not in removed}
            yield {**data, section: kept}


def parse_scenario(data: Mapping[str, Any]) -> Scenario:
    """Build a scenario from plain values. Raises `ValidationError`."""
    return Scenario.model_validate(dict(data), context={"folder": Path()})


def runnable_scenario(data: Mapping[str, Any]) -> Scenario | None:
    """Build a scenario from plain values, or return None if it cannot be run."""
    try:
        scenario = parse_scenario(data)
        plan_cluster(scenario)
    except PriomonError, ValidationError:
        return None
    return scenario


def random_scenario(seed: int) -> ScenarioData:
    """Generate the scenario for a seed, as plain values that can be written as YAML."""
    kind = Random(f"{seed} kind").random()
    if kind < SLOW_LINE_SHARE:
        return _slow_line_scenario(seed)
    if kind < SLOW_LINE_SHARE + WIDE_AREA_SHARE:
        return wide_area_scenario(seed)
    if kind < SLOW_LINE_SHARE + WIDE_AREA_SHARE + FIREWALL_SHARE:
        return firewall_scenario(seed)
    random = Random(f"{seed} fuzz")
    nodes = random.choice([*range(3, 13), *range(8, 25), 32])
    period = random.choice([0.2, 0.5, 1.0, 1.0, 2.0])
    detector = random.choices(["swim", "phi", "count", "none"], [80, 8, 7, 5])[0]
    topology = _random_topology(random, nodes)
    overlay = topology.get("role") != "underlay" and topology["kind"] != "complete"
    # Latency and loss apply per hop, and an underlay has paths of roughly eight hops.
    hops = 8 if topology.get("role") == "underlay" else 1
    max_latency = random.choice([0.002, 0.02, 0.1]) * period / hops
    max_loss = (0.2 if detector in ("swim", "none") else 0.01) / hops
    fault_seconds = random.choice([20.0, 40.0, 80.0])
    faults = [_random_fault(random, fault_seconds) for _ in range(random.randint(0, 7))]
    faults.sort(key=lambda fault: fault["at"])
    data: ScenarioData = {
        "name": f"seed-{seed}",
        FORMAT_KEY: FORMAT,  # a random setting may have no effect
        "defaults": "simulator",
        "seed": seed,
        "nodes": nodes,
        "duration": _duration(WARMUP_SECONDS + fault_seconds + 1),
        "filter": random.choice(["weighted", "bounded", "none", "schedule"]),
        "start": random.choice(["cold", "cold", "known"]),
        "sample_every": _duration(max(1.0, period)),
        "alarm_every": "none",
        "workload": {"kind": "synthetic"},
        "topology": topology,
        "gossip": _random_gossip(
            random, period, 1 if overlay else min(random.choice([1, 1, 2, 3]), nodes - 1)
        ),
        "network": _random_network(random, max_latency, max_loss),
        "detection": _random_detection(random, detector, period, max_latency * hops),
        "measure": {"every": _duration(min(1.0, period))},
        "faults": [{**fault, "at": _duration(fault["at"])} for fault in faults],
    }
    # The prototype's strategy (demon) sends up to 3 Mbit/s and has no congestion control.
    if data["gossip"]["strategy"] == "demon" and "bandwidth" in data["network"]:
        data["network"]["bandwidth"] = "100 Mbit/s"
    if topology["kind"] != "complete" or random.random() < 0.5:  # or the graph may stay split
        data["faults"].append(
            {"kind": "restart", "at": _duration(WARMUP_SECONDS + fault_seconds), "nodes": "down"}
        )
    # Each feature below has its own random generator, so that it does not shift the other draws.
    is_swim_mesh = detector == "swim" and data["topology"] == {"kind": "complete"}
    if is_swim_mesh and data["gossip"]["strategy"] != "demon":
        data["network"] |= _random_routers(Random(f"{seed} routers"))
    older_random = Random(f"{seed} older")
    if older_random.random() < 0.3:
        data["older"] = older_random.choice(["1", "30%", "50%"])
    join_random = Random(f"{seed} join")
    if data["topology"] == {"kind": "complete"} and join_random.random() < JOIN_SHARE:
        at = _duration(WARMUP_SECONDS + join_random.uniform(0, fault_seconds))
        data["faults"].append({"kind": "join", "at": at, "nodes": join_random.choice(["1", "30%"])})
        data["faults"].sort(key=lambda fault: DURATION.parse(fault["at"]))
    cable_random = Random(f"{seed} cable")
    if is_swim_mesh and cable_random.random() < 0.15:
        # With no other fault, no node has a reason to declare another dead after the partition.
        fault_seconds = UNPLUGGED_SECONDS
        data["network"] = {"latency": data["network"]["latency"]}
        data["faults"] = [
            {
                "kind": "partition",
                "at": _duration(WARMUP_SECONDS),
                "lasts": _duration(UNPLUGGED_SECONDS),
                "nodes": cable_random.choice(["1", "30%"]),
            }
        ]
    data = _make_runnable(data)
    seconds = WARMUP_SECONDS + fault_seconds + recovery_seconds(parse_scenario(data))
    return {**data, "duration": _duration(seconds)}


def _slow_line_scenario(seed: int) -> ScenarioData:
    """Return a scenario with default protocol settings and network links of 4 to 64 kbit/s.

    The bandwidth limit applies to all nodes or to some, either permanently or temporarily. A node
    may crash in the meantime. No metric is critical, so critical traffic always fits within the
    limit.
    """
    random = Random(f"{seed} slow lines")
    line = {
        "bandwidth": f"{random.choice([4, 4, 8, 8, 16, 32, 64])} kbit/s",
        "queue": f"{random.choice([2, 4, 4, 8])} kB",
    }
    network = {"latency": random.choice(["2 ms", "20 ms", "100 ms"])}
    faults = []
    slow_nodes = random.choice(["always", "always", "all", "30%", "1"])
    if slow_nodes == "always":
        network |= line
    else:
        at = _duration(random.choice([0.0, WARMUP_SECONDS, 20.0]))
        fault = {
            "kind": "degrade",
            "at": at,
            "lasts": _duration(SLOW_LINE_SECONDS),
            "nodes": slow_nodes,
        }
        faults.append({**fault, "conditions": network | line})
    if random.random() < 0.5:
        at = _duration(WARMUP_SECONDS + random.random() * SLOW_LINE_SECONDS)
        faults.append({"kind": "crash", "at": at, "nodes": "1"})
    nodes = random.choice([3, 4, 5, 6, 8, 12, 16, 24, 32])
    return _with_default_protocol(seed, random, nodes=nodes, network=network, faults=faults)


def wide_area_scenario(seed: int) -> ScenarioData:
    """Return a scenario with default protocol settings on a wide-area network, and one crash.

    Either 2 to 5 sites each share a line, or every node has its own asymmetric line. No path has a
    round trip above 2 s, or more than 20% packet loss.
    """
    random = Random(f"{seed} wide area")
    path_loss = random.choice([0, 0, 0.05, 0.2])
    latencies = [0.005, 0.02, 0.02, 0.15, 0.3, 0.6, 1.0]
    crash_at = _duration(SLOW_LINE_SECONDS * (1 + random.random()) / 2)
    faults = [{"kind": "crash", "at": crash_at, "nodes": "1"}]
    if random.random() < 0.25:
        uplinks = {"from": "node*", "to": "*", "bandwidth": f"{random.choice([8, 16, 64])} kbit/s"}
        network = {
            "latency": _duration(random.choice(latencies)),
            "loss": _percent(path_loss),
            "bandwidth": random.choice(["64 kbit/s", "1 Mbit/s"]),
            "queue": f"{random.choice([4, 16, 32])} kB",
            "links": [uplinks],
        }
        nodes = random.choice([2, 3, 5, 8, 16, 24])
        return _with_default_protocol(seed, random, nodes=nodes, network=network, faults=faults)

    main_size, *sizes = (random.choice([1, 2, 3, 5, 8, 12]) for _ in range(random.randint(2, 5)))
    lines_per_path = min(len(sizes), 2)
    remote = []
    for size in sizes:
        kilobits = random.choice([32, 64, 64, 128, 1000])
        site = {
            "nodes": size,
            "latency": _duration(random.choice(latencies) / lines_per_path),
            "loss": _percent(path_loss / lines_per_path),
            "bandwidth": f"{kilobits} kbit/s",
            "upload": f"{max(kilobits // random.choice([1, 1, 8]), 16)} kbit/s",
        }
        remote.append(site)
    return _with_default_protocol(
        seed,
        random,
        nodes=main_size + sum(sizes),
        topology={"kind": "sites", "remote": remote},
        network={"latency": "1 ms", "queue": f"{random.choice([4, 16, 64, 256])} kB"},
        faults=faults,
    )


def firewall_scenario(seed: int) -> ScenarioData:
    """Return a scenario with default protocol settings, firewalls and one crash.

    The firewalls are there from the start, or close during the run. The survivors stay connected.
    """
    random = Random(f"{seed} firewalls")
    nodes, shape = random.choice([8, 9, 12, 16, 24, 32]), random.choice(list(SHAPES))
    paths = build_paths(shape, nodes)
    names = [f"node{number:0{len(str(nodes - 1))}}" for number in range(nodes)]
    random.shuffle(names)
    closes_at = _duration(random.choice([0, WARMUP_SECONDS, 30]))
    faults = []
    for node, name in enumerate(names):
        blocked = [names[peer] for peer in range(node + 1, nodes) if peer not in paths[node]]
        if blocked:
            peers = ", ".join(blocked)
            faults.append({"kind": "partition", "at": closes_at, "nodes": name, "peers": peers})
    victim = random.choice(names[1:])  # the first may be the only hub
    faults.append({"kind": "crash", "at": _duration(random.uniform(60, 110)), "nodes": victim})
    network = {
        "latency": random.choice(["2 ms", "20 ms", "50 ms"]),
        "loss": random.choice(["0%", "3%"]),
    }
    return _with_default_protocol(seed, random, nodes=nodes, network=network, faults=faults)


def _with_default_protocol(seed: int, random: Random, **settings: Any) -> ScenarioData:
    """Return a scenario with the agents' protocol settings and the given other `settings`."""
    data: ScenarioData = {
        "name": f"seed-{seed}",
        FORMAT_KEY: FORMAT,  # a random setting may have no effect
        "defaults": "simulator",
        "seed": seed,
        "duration": _duration(2 * SLOW_LINE_SECONDS),
        "filter": random.choice(["bounded", "none"]),
        "start": random.choice(["cold", "known"]),
        "workload": {"kind": "synthetic"},
        "topology": {"kind": "complete"},
        "gossip": {"strategy": random.choice(["tree", "tree", "scuttlebutt"]), "sealed": True},
        "detection": {"detector": "swim"},
        "measure": {"every": "1 s"},
        **settings,
    }
    seconds = 2 * SLOW_LINE_SECONDS + recovery_seconds(parse_scenario(data))
    return {**data, "duration": _duration(seconds)}


def recovery_seconds(scenario: Scenario) -> float:
    """Return how long a scenario must continue after its last fault to check convergence."""
    loss = baseline_loss(plan_cluster(scenario))
    limit = convergence_time(
        scenario.nodes, scenario.gossip.settings(), scenario.detection.settings(), loss
    )
    return limit / 1e9 + MARGIN_SECONDS


def _make_runnable(data: ScenarioData) -> ScenarioData:
    """Replace a disconnected graph with a complete one, and remove impossible faults.

    An example of an impossible fault is a crash of three nodes while only two are running.
    """
    if runnable_scenario({**data, "faults": []}) is None:
        data = {**data, "topology": {"kind": "complete"}}
    if runnable_scenario(data) is None:
        possible: list[ScenarioData] = []
        for fault in data["faults"]:
            if runnable_scenario({**data, "faults": [*possible, fault]}) is not None:
                possible.append(fault)
        data = {**data, "faults": possible}
    return data


def _random_topology(random: Random, nodes: int) -> ScenarioData:
    kind = random.choice(
        ["complete"] * 6
        + ["underlay"] * 2
        + ["random-regular", "watts-strogatz", "barabasi-albert", "star", "ring"]
    )
    degree = min(4, (nodes - 1) // 2 * 2)
    match kind:
        case "underlay":
            return {"kind": random.choice(["ring", "star", "grid"]), "role": "underlay"}
        case "random-regular" | "watts-strogatz":
            return {"kind": kind, "degree": degree}
        case "barabasi-albert":
            return {"kind": kind, "attach": random.choice([1, 2])}
    return {"kind": kind}


def _random_gossip(random: Random, period: float, fanout: int) -> ScenarioData:
    return {
        "strategy": random.choices(["scuttlebutt", "rumor", "tree", "demon"], [55, 20, 20, 5])[0],
        "period": _duration(period),
        "fanout": fanout,
        "sealed": random.random() < 0.3,
        "datagram_limit": random.choice(["300 B", "400 B", "600 B", "1200 B", "1200 B", "none"]),
        "burst": random.choice([1, 2, 8]),
        "settling": random.choice([0, 1, 2, 4]),
        "ageing": _duration(random.choice([0.5, 5.0, 60.0])),
        "flushes": random.choice([1, 2, 2, 5]),
        "repair": random.choice([1, 10, 10, 30]),
        "hot": random.choice([1, 2, 4]),
        "degree": random.choice([2, 3, 8]),
    }


def _random_detection(
    random: Random, detector: str, period: float, max_latency: float
) -> ScenarioData:
    return {
        "detector": detector,
        "probe_timeout": _duration(max(period * random.choice([0.25, 0.5]), 4 * max_latency)),
        "indirect_probes": random.choice([0, 1, 3, 3]),
        "suspicion": random.choice([2, 3, 5]),
        "longest_suspicion": random.choice([1, 3, 6]),
        "retransmissions": random.choice([2, 4, 4, 6]),
        "reconnect": _duration(random.choice([1.0, 2.0, 4.0])),
        "tombstone": random.choice(["20 s", "60 s", "24 h", "24 h"]),
        "heartbeat": _duration(5 * period),
    }


def _random_network(random: Random, max_latency: float, max_loss: float) -> ScenarioData:
    latency: Any = random.choice(
        [
            _duration(max_latency),
            {"kind": "uniform", "low": "0 s", "high": _duration(max_latency)},
            {"kind": "lognormal", "median": _duration(max_latency / 4), "sigma": 0.5},
        ]
    )
    loss: Any = _percent(random.choice([0, 0, 0.25, 0.5, 1]) * max_loss)
    if random.random() < 0.15:
        loss = {
            "kind": "bursts",
            "apart": "10 s",
            "lasts": "500 ms",
            "heavy": _percent(4 * max_loss),
        }
    network = {
        "latency": latency,
        "loss": loss,
        "duplicate": _percent(random.choice([0, 0, 0.05, 0.3])),
    }
    if random.random() < 0.3:
        network["reorder"] = {"share": "10%", "extra": _duration(max(0.001, 2 * max_latency))}
    if random.random() < 0.1:
        network |= {"bandwidth": "512 kbit/s", "queue": "16 kB"}
    return network


def _random_routers(random: Random) -> ScenarioData:
    """Return network settings that put nodes behind NAT, for 40% of the seeds.

    At least a third of the nodes stay public.
    """
    if random.random() < 0.6:
        return {}
    return {"routers": random.choice([["50%"], ["30%", "30%"], ["1", "20%", "20%"]])}


def _random_fault(random: Random, fault_seconds: float) -> ScenarioData:
    """Return a random fault that ends within the fault phase. Its `at` key is in seconds."""
    kind = random.choice(FAULT_KINDS)
    at = WARMUP_SECONDS + random.random() * fault_seconds * 0.9
    remaining = WARMUP_SECONDS + fault_seconds - at
    lasts = _duration(random.choice([0.02, 0.2, 0.5, 1.0]) * remaining)
    fault: ScenarioData = {
        "kind": kind,
        "at": at,
        "nodes": random.choice(["1", "2", "20%", "50%"]),
    }
    match kind:
        case "crash" | "leave":
            return fault | (
                {"back_after": _duration(random.random() * remaining)}
                if random.random() < 0.7
                else {}
            )
        case "flap":
            return fault | {"kind": "starve", "lasts": lasts, "blocked": "12 s", "running": "6 s"}
        case "starve":
            return fault | {
                "lasts": lasts,
                "blocked": _duration(random.choice([0.3, 2.0, 8.0])),
                "running": _duration(random.choice([0.3, 2.0])),
            }
        case "pause" | "partition":
            return fault | {"lasts": lasts}
        case "one-way":
            return fault | {
                "kind": "partition",
                "lasts": lasts,
                "direction": random.choice(["in", "out"]),
            }
        case "degrade":
            conditions = {
                "latency": random.choice(["5 ms", "800 ms"]),
                "loss": random.choice(["30%", "60%", "100%"]),
            }
            return fault | {"lasts": lasts, "conditions": conditions}
        case "churn":
            churn = {
                "nodes": "all",
                "per_minute": random.choice([6, 30, 120]),
                "leave": random.choice(["0%", "50%"]),
                "steady": False,
            }
            return (
                fault | churn | {"lasts": lasts, "down": _duration(random.choice([1.0, 5.0, 15.0]))}
            )
        case "skew":
            return fault | {"rate": random.choice([0.8, 0.99, 1.01, 1.2])}
    return fault | {"nodes": "down"}


def _duration(seconds: float) -> str:
    return f"{max(1, round(seconds * 1000))} ms"


def _percent(share: float) -> str:
    return f"{share * 100:g}%"

"""Random scenarios, one per seed: drawn, examined, and shrunk where a checker objects.

A scenario has any topology, network, settings and faults that the protocol claims to stand, a phase
of chaos, and then calm. Settings are drawn from ranges that go together: a probe must have time to
be answered, lines must carry what the strategy sends in calm times, and detectors that ask nobody
else get a network that loses little. What fails is made smaller as long as the same checker
objects: fewer faults and nodes, less time, plainer settings.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from random import Random
from typing import Any

from pydantic import ValidationError

from priomon_core.errors import PriomonError
from priomon_sim.invariants.check import CheckResult, Violation, baseline_loss, check_scenario
from priomon_sim.invariants.rules import convergence_time
from priomon_sim.runner.build import plan_cluster
from priomon_sim.runner.pools import compute_all
from priomon_sim.scenario.document import Scenario
from priomon_sim.scenario.units import DURATION

ScenarioData = dict[str, Any]
WARMUP_SECONDS = 5.0  # seconds before the first fault
# Seconds for which the cable of one machine or of a switch is out, in some scenarios.
UNPLUGGED_SECONDS = 90.0
MARGIN_SECONDS = 10.0  # seconds of calm beyond the time in which a cluster must converge
SLOW_LINE_SHARE = 0.1  # of the seeds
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
MAX_SHRINK_RUNS = 100  # to shrink a scenario
MAX_SHRINK_MESSAGES = 1_000_000  # in all these runs: some minutes


@dataclass(frozen=True, slots=True)
class SeedResult:
    """What became of a seed: its scenario examined, and if it fails the `smallest` one that fails
    alike, with what is found there.
    """

    seed: int
    result: CheckResult
    smallest: tuple[ScenarioData, Violation] | None


def check_seed(seed: int) -> SeedResult:
    """Examine the scenario of a seed, and shrink it if it fails."""
    data = random_scenario(seed)
    examination = check_scenario(parse_scenario(data))
    finding = examination.finding
    return SeedResult(seed, examination, None if finding is None else shrink(data, finding))


def fuzz(
    seeds: Sequence[int], jobs: int, job: Callable[[int], SeedResult] = check_seed
) -> Iterator[SeedResult]:
    """Examine seeds, `jobs` at a time; outcomes come as they are there.

    Raises `WorkerDiedError`.
    """
    return compute_all(job, seeds, jobs)


def shrink(data: ScenarioData, finding: Violation) -> tuple[ScenarioData, Violation]:
    """The smallest scenario that was found in so many runs or messages, and what is found in it."""
    runs = messages = 0
    candidates = _smaller(data, finding)
    while (
        (candidate := next(candidates, None)) is not None
        and runs < MAX_SHRINK_RUNS
        and messages < MAX_SHRINK_MESSAGES
    ):
        scenario = runnable_scenario(candidate)
        if scenario is None:
            continue
        runs += 1
        examination = check_scenario(scenario)
        messages += examination.messages
        found = examination.finding
        if found is not None and found.checker == finding.checker:
            data, finding = candidate, found
            candidates = _smaller(data, finding)
    return data, finding


def _smaller(data: ScenarioData, finding: Violation) -> Iterator[ScenarioData]:
    """Scenarios that are a step smaller, the boldest steps first."""
    faults, nodes = data["faults"], data["nodes"]
    for size in dict.fromkeys(max(1, len(faults) // parts) for parts in (1, 2, MAX_SHRINK_RUNS)):
        for begin in range(0, len(faults), size):
            yield {**data, "faults": faults[:begin] + faults[begin + size :]}
    for fewer in dict.fromkeys((nodes // 2, nodes - 1)):
        if 2 <= fewer < nodes:
            yield {**data, "nodes": fewer}
    end = round((finding.at + 1) * 1e9)
    if end < DURATION.parse(data["duration"]):
        yield {**data, "duration": DURATION.format(end)}
    for i, fault in enumerate(faults):
        for key in ("at", "lasts", "back_after"):
            if key in fault and (half := DURATION.parse(fault[key]) // 2_000_000):
                yield {
                    **data,
                    "faults": [*faults[:i], {**fault, key: f"{half} ms"}, *faults[i + 1 :]],
                }
    if data["topology"] != {"kind": "complete"}:
        yield {**data, "topology": {"kind": "complete"}}
    for name in ("network", "gossip", "detection"):  # settings may each fall back to their defaults
        keys = [key for key in data[name] if key != "detector"]  # which says what is examined
        for gone in ([keys] if len(keys) > 1 else []) + [[key] for key in keys]:
            yield {
                **data,
                name: {key: value for key, value in data[name].items() if key not in gone},
            }


def parse_scenario(data: Mapping[str, Any]) -> Scenario:
    """A scenario from plain values, in which only the built-in traces and no other files are named.

    Raises `ValidationError`.
    """
    return Scenario.model_validate(dict(data), context={"folder": Path()})


def runnable_scenario(data: Mapping[str, Any]) -> Scenario | None:
    """The scenario of plain values, None if it cannot be run."""
    try:
        scenario = parse_scenario(data)
        plan_cluster(scenario)
    except (PriomonError, ValidationError):
        return None
    return scenario


def random_scenario(seed: int) -> ScenarioData:
    """The scenario of a seed, as plain values that can be written as YAML."""
    if Random(f"{seed} kind").random() < SLOW_LINE_SHARE:
        return _slow_line_scenario(seed)
    random = Random(f"{seed} fuzz")
    nodes = random.choice([*range(3, 13), *range(8, 25), 32])
    period = random.choice([0.2, 0.5, 1.0, 1.0, 2.0])
    detector = random.choices(["swim", "phi", "count", "none"], [80, 8, 7, 5])[0]
    topology = _topology(random, nodes)
    overlay = topology.get("role") != "underlay" and topology["kind"] != "complete"
    # Or thereabouts; delay and loss are those of one.
    hops = 8 if topology.get("role") == "underlay" else 1
    slowest = random.choice([0.002, 0.02, 0.1]) * period / hops
    most_loss = (0.2 if detector in ("swim", "none") else 0.01) / hops
    chaos = random.choice([20.0, 40.0, 80.0])
    faults = [_fault(random, chaos) for _ in range(random.randint(0, 7))]
    faults.sort(key=lambda fault: fault["at"])
    data: ScenarioData = {
        "name": f"seed-{seed}",
        "seed": seed,
        "nodes": nodes,
        "duration": _s(WARMUP_SECONDS + chaos + 1),
        "filter": random.choice(["bounded", "bounded", "none", "schedule"]),
        "start": random.choice(["cold", "cold", "known"]),
        "sample_every": _s(max(1.0, period)),
        "workload": {"kind": "synthetic"},
        "topology": topology,
        "gossip": _gossip(
            random, period, 1 if overlay else min(random.choice([1, 1, 2, 3]), nodes - 1)
        ),
        "network": _network(random, slowest, most_loss),
        "detection": _detection(random, detector, period, slowest * hops),
        "measure": {"every": _s(min(1.0, period))},
        "faults": [{**fault, "at": _s(fault["at"])} for fault in faults],
    }
    # It sends up to 3 Mbit/s, and never backs off.
    if data["gossip"]["strategy"] == "demon" and "bandwidth" in data["network"]:
        data["network"]["bandwidth"] = "100 Mbit/s"
    if overlay or random.random() < 0.5:  # else a graph may stay in pieces
        data["faults"].append(
            {"kind": "restart", "at": _s(WARMUP_SECONDS + chaos), "nodes": "down"}
        )
    if (
        detector == "swim"
        and data["topology"] == {"kind": "complete"}
        and data["gossip"]["strategy"] != "demon"
    ):
        data["network"] |= _routers(Random(f"{seed} routers"))
    if (chance := Random(f"{seed} older")).random() < 0.3:
        data["older"] = chance.choice(["1", "30 %", "50 %"])
    if (
        detector == "swim"
        and data["topology"] == {"kind": "complete"}
        and (chance := Random(f"{seed} cable")).random() < 0.15
    ):
        # Nothing else goes wrong, so that nobody has a reason to hold others dead once it is back.
        chaos = UNPLUGGED_SECONDS
        data["network"] = {"latency": data["network"]["latency"]}
        data["faults"] = [
            {
                "kind": "partition",
                "at": _s(WARMUP_SECONDS),
                "lasts": _s(UNPLUGGED_SECONDS),
                "nodes": chance.choice(["1", "30 %"]),
            }
        ]
    data = _without_impossible(data)
    return {**data, "duration": _s(WARMUP_SECONDS + chaos + recovery_seconds(parse_scenario(data)))}


def _slow_line_scenario(seed: int) -> ScenarioData:
    """Return a scenario with default protocol settings and lines of 4 to 64 kbit/s.

    The lines are slow for all nodes or for some, and from the start or for a while. A node may
    crash meanwhile. No metric is critical, so the critical traffic always fits.
    """
    random = Random(f"{seed} slow lines")
    line = {
        "bandwidth": f"{random.choice([4, 4, 8, 8, 16, 32, 64])} kbit/s",
        "queue": f"{random.choice([2, 4, 4, 8])} kB",
    }
    network = {"latency": random.choice(["2 ms", "20 ms", "100 ms"])}
    faults = []
    slow_nodes = random.choice(["always", "always", "all", "30 %", "1"])
    if slow_nodes == "always":
        network |= line
    else:
        at = _s(random.choice([0.0, WARMUP_SECONDS, 20.0]))
        fault = {"kind": "degrade", "at": at, "lasts": _s(SLOW_LINE_SECONDS), "nodes": slow_nodes}
        faults.append({**fault, "conditions": line})
    if random.random() < 0.5:
        at = _s(WARMUP_SECONDS + random.random() * SLOW_LINE_SECONDS)
        faults.append({"kind": "crash", "at": at, "nodes": "1"})
    data: ScenarioData = {
        "name": f"seed-{seed}",
        "seed": seed,
        "nodes": random.choice([3, 4, 5, 6, 8, 12, 16, 24, 32]),
        "duration": _s(2 * SLOW_LINE_SECONDS),
        "filter": random.choice(["bounded", "none"]),
        "start": random.choice(["cold", "known"]),
        "workload": {"kind": "synthetic"},
        "topology": {"kind": "complete"},
        "gossip": {"strategy": random.choice(["tree", "tree", "scuttlebutt"]), "sealed": True},
        "network": network,
        "detection": {"detector": "swim"},
        "measure": {"every": "1 s"},
        "faults": faults,
    }
    return {**data, "duration": _s(2 * SLOW_LINE_SECONDS + recovery_seconds(parse_scenario(data)))}


def recovery_seconds(scenario: Scenario) -> float:
    """Seconds without faults after which its cluster must have converged."""
    loss = baseline_loss(plan_cluster(scenario))
    limit = convergence_time(
        scenario.nodes, scenario.gossip.settings(), scenario.detection.settings(), loss
    )
    return limit / 1e9 + MARGIN_SECONDS


def _without_impossible(data: ScenarioData) -> ScenarioData:
    """The same without faults that cannot happen, such as a crash of three when two run, and
    without a graph that falls into pieces.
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


def _topology(random: Random, nodes: int) -> ScenarioData:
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


def _gossip(random: Random, period: float, fanout: int) -> ScenarioData:
    return {
        "strategy": random.choices(["scuttlebutt", "rumor", "tree", "demon"], [55, 20, 20, 5])[0],
        "period": _s(period),
        "fanout": fanout,
        "sealed": random.random() < 0.3,
        "datagram_limit": random.choice(["300 B", "400 B", "600 B", "1200 B", "1200 B", "none"]),
        "burst": random.choice([1, 2, 8]),
        "settling": random.choice([0, 1, 2, 4]),
        "ageing": _s(random.choice([0.5, 5.0, 60.0])),
        "flushes": random.choice([1, 2, 2, 5]),
        "repair": random.choice([1, 10, 10, 30]),
        "hot": random.choice([1, 2, 4]),
        "degree": random.choice([2, 3, 8]),
    }


def _detection(random: Random, detector: str, period: float, slowest: float) -> ScenarioData:
    return {
        "detector": detector,
        "probe_timeout": _s(max(period * random.choice([0.25, 0.5]), 4 * slowest)),
        "indirect_probes": random.choice([0, 1, 3, 3]),
        "suspicion": random.choice([2, 3, 5]),
        "longest_suspicion": random.choice([1, 3, 6]),
        "retransmissions": random.choice([2, 4, 4, 6]),
        "reconnect": _s(random.choice([1.0, 2.0, 4.0])),
        "tombstone": random.choice(["20 s", "60 s", "24 h", "24 h"]),
        "heartbeat": _s(5 * period),
    }


def _network(random: Random, slowest: float, most_loss: float) -> ScenarioData:
    latency: Any = random.choice(
        [
            _s(slowest),
            {"kind": "uniform", "low": "0 s", "high": _s(slowest)},
            {"kind": "lognormal", "median": _s(slowest / 4), "sigma": 0.5},
        ]
    )
    loss: Any = _share(random.choice([0, 0, 0.25, 0.5, 1]) * most_loss)
    if random.random() < 0.15:
        loss = {
            "kind": "bursts",
            "apart": "10 s",
            "lasts": "500 ms",
            "heavy": _share(4 * most_loss),
        }
    network = {
        "latency": latency,
        "loss": loss,
        "duplicate": _share(random.choice([0, 0, 0.05, 0.3])),
    }
    if random.random() < 0.3:
        network["reorder"] = {"share": "10 %", "extra": _s(max(0.001, 2 * slowest))}
    if random.random() < 0.1:
        network |= {"bandwidth": "512 kbit/s", "queue": "16 kB"}
    return network


def _routers(random: Random) -> ScenarioData:
    """Nodes that can only call out, in some clusters; at least a third can be reached."""
    return (
        {}
        if random.random() < 0.6
        else {"routers": random.choice([["50 %"], ["30 %", "30 %"], ["1", "20 %", "20 %"]])}
    )


def _fault(random: Random, chaos: float) -> ScenarioData:
    """A fault that is over by the end of the chaos; `at` in seconds."""
    kind = random.choice(FAULT_KINDS)
    at = WARMUP_SECONDS + random.random() * chaos * 0.9
    left = WARMUP_SECONDS + chaos - at
    lasts = _s(random.choice([0.02, 0.2, 0.5, 1.0]) * left)
    fault: ScenarioData = {
        "kind": kind,
        "at": at,
        "nodes": random.choice(["1", "2", "20 %", "50 %"]),
    }
    match kind:
        case "crash" | "leave":
            return fault | (
                {"back_after": _s(random.random() * left)} if random.random() < 0.7 else {}
            )
        case "flap":
            return fault | {"kind": "starve", "lasts": lasts, "blocked": "12 s", "running": "6 s"}
        case "starve":
            return fault | {
                "lasts": lasts,
                "blocked": _s(random.choice([0.3, 2.0, 8.0])),
                "running": _s(random.choice([0.3, 2.0])),
            }
        case "pause":
            return fault | {"lasts": lasts}
        case "partition":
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
                "loss": random.choice(["30 %", "60 %", "100 %"]),
            }
            return fault | {"lasts": lasts, "conditions": conditions}
        case "churn":
            churn = {
                "nodes": "all",
                "per_minute": random.choice([6, 30, 120]),
                "leave": random.choice(["0 %", "50 %"]),
            }
            return fault | churn | {"lasts": lasts, "down": _s(random.choice([1.0, 5.0, 15.0]))}
        case "skew":
            return fault | {"rate": random.choice([0.8, 0.99, 1.01, 1.2])}
    return fault | {"nodes": "down"}


def _s(seconds: float) -> str:
    return f"{max(1, round(seconds * 1000))} ms"


def _share(share: float) -> str:
    return f"{share * 100:g} %"

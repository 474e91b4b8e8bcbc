"""The part that measures the README's first screen: its picture, its claims and the protocol."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import priomon_sim as sim
from benchmarks.figures.commands import VERDICTS, run_python, simulate
from benchmarks.figures.pages import ROOT, publish_picture
from benchmarks.tables import format_table
from priomon_results.formatting import format_bytes
from priomon_results.measure.overload import is_overloaded
from priomon_results.measure.summary import Summary
from priomon_results.measure.traffic_cut import read_cut
from priomon_results.stats.quantiles import median

PICTURE = "simulated-against-live"
SEEDS = range(1, 7)
CLUSTER: dict[str, Any] = {
    "nodes": 20,
    "duration": "60 s",
    "network": {"latency": "20 ms"},
    "quiet": True,
}


def first_screen(folder: Path) -> str:
    """Return the picture of the priorities, the table of claims, and what the tree costs."""
    live = run_compose_scenario(folder)
    small, large = (
        json.loads(simulate(f"scenarios/{name}.yaml --measure-filter --json", folder))
        for name in ("demo", "loss20")
    )
    detection = live["detection"]["seconds"]["t100"]["max"]
    rows = [
        ["Alarms arrive first", describe_priorities(live), "`docker compose up`"],
        ["Low priority trades accuracy for bytes", describe_low_priority(), "`docker compose up`"],
        ["The filter cuts traffic", f"{describe_cut(small)}; {describe_cut(large)}", "`make demo`"],
        ["Means hide a weak side", describe_weak_side(large), "`make demo`"],
        [
            "Crashes are detected",
            f"by every agent, after {detection:.2g} s in one run",
            "`docker compose up`",
        ],
    ]
    return (
        "![Reaction time by priority, on ten real agents and in their simulation]"
        f"(docs/pictures/{PICTURE}.png)\n\n"
        f"{format_table(['Claim', 'Measured', 'Try it'], rows)}\n\n{describe_protocol()}"
    )


def run_compose_scenario(folder: Path) -> Summary:
    """Run Compose's scenario on local agents, publish its picture, and return the summary."""
    command = "-m priomon_lab cluster scenarios/live-alarms.yaml --strict --json -o live"
    [run] = json.loads(run_python(command, folder, VERDICTS))["runs"]
    live: Summary = run["live"]
    if is_overloaded(live["timers"]):
        raise RuntimeError("the host was too busy for the agents; repeat this on an idle machine")
    publish_picture(folder / "live/compare/reaction.png", PICTURE)
    return live


def describe_priorities(summary: Summary) -> str:
    """Return the median reaction times of alarms and of routine changes."""
    truth = summary["truth"]
    alarms, medium = (
        each["reaction_seconds"]["p50"] for each in (truth["alarms"], truth["priorities"]["medium"])
    )
    return f"in {alarms:.2g} s at 30% packet loss; medium priority takes {medium:.2g} s"


def describe_low_priority() -> str:
    """Simulate Compose's scenario with two priorities of the temperature, and return the trade."""
    traffic, accuracy = [], []
    for priority in ("low", "medium"):
        metrics = {"temperature": {"priority": priority}}
        runs = [
            sim.run(ROOT / "scenarios/live-alarms.yaml", seed=seed, metrics=metrics, quiet=True)
            for seed in SEEDS
        ]
        traffic.append(median([run.bytes_per_node_per_second for run in runs]))
        accuracy.append(median([run.truth["metrics"]["temperature"]["accuracy"] for run in runs]))
    return (
        f"a fluctuating temperature saves {1 - traffic[0] / traffic[1]:.0%} of all traffic, and is "
        f"accurate {accuracy[0]:.0%} of the time instead of {accuracy[1]:.0%} (simulated)"
    )


def describe_weak_side(summary: Summary) -> str:
    """Return a run's least accurate metric, and the traffic of its busiest node."""
    metrics = summary["truth"]["metrics"]
    accuracy, name = min((each["accuracy"], name) for name, each in metrics.items())
    busiest, mean = (
        format_bytes(summary[key])
        for key in ("busiest_node_bytes_per_second", "bytes_per_node_per_second")
    )
    return (
        f"among those {summary['nodes']:,}, `{name}` is accurate only {accuracy:.0%} of the time, "
        f"and the busiest node sends {busiest}/s against a mean of {mean}/s"
    )


def describe_cut(summary: Summary) -> str:
    """Return what differs between a run and its twin without the filter."""
    if (cut := read_cut(summary)) is None:
        raise RuntimeError(f"the traffic cut of {summary['scenario']} was not measured")
    return (
        f"{cut.factor:.1f}x among {summary['nodes']:,} simulated nodes (accuracy "
        f"{cut.with_filter.accuracy:.0%}, or {cut.without_filter.accuracy:.0%} unfiltered)"
    )


def describe_protocol() -> str:
    """Return the paragraph about the tree, with medians of several seeds."""
    tree = [sim.run(seed=seed, **CLUSTER).summary for seed in SEEDS]
    plain = [
        sim.run(seed=seed, gossip={"strategy": "scuttlebutt"}, **CLUSTER).summary for seed in SEEDS
    ]
    wait = median([measure_lag_without_root(summary) for summary in tree])
    quick, slow = (
        median([summary["truth"]["reaction_seconds"]["p50"] for summary in summaries])
        for summaries in (tree, plain)
    )
    return (
        "The nodes gossip to build a tree, which carries each update to each node once. "
        "Anti-entropy repairs what it misses, and SWIM detects crashes.\n"
        f"Any node can be the root. If the root of {CLUSTER['nodes']} nodes crashes, routine "
        f"updates wait about {wait:.0f} s for a new one, but alarms go ahead as rumours.\n"
        "For plain gossip without a root, set `gossip: {strategy: scuttlebutt}`; "
        f"a change then takes {slow:.1f} s instead of {quick:.1f} s."
    )


def measure_lag_without_root(summary: Summary) -> float:
    """Repeat a run with a crash of its root, and return the longest lag (s)."""
    crash = {"kind": "crash", "at": "30 s", "nodes": summary["tree"]["root"]}
    run = sim.run(seed=summary["seed"], faults=[crash], **CLUSTER)
    return float(run.summary["lag_seconds"]["max"])

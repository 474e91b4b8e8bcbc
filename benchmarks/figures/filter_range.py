"""The parts that publish the filter's factor with a longer `silence`, and on a recorded fleet."""

from __future__ import annotations

from itertools import product
from pathlib import Path
from typing import Any

import yaml

import priomon_sim as sim
from benchmarks.figures.filters import NEZHA_DAY, find_nezha
from benchmarks.figures.pages import ROOT
from benchmarks.gossip.accuracy import RefreshesOnly
from benchmarks.tables import format_table
from priomon_results.formatting import format_factor, format_number, format_percent
from priomon_results.measure.entry import Summary

HEADINGS = ("Case", "Sent without the filter", "Sent with it", "Factor", "Accuracy", "CPU error")
WARM_UP_ROUNDS = 20
LONG_SILENCE_SECONDS = 300
NEZHA_DAYS = ("2022-08-22", NEZHA_DAY)
NEZHA_CASES = ((46, 1, 60), (46, 60, 60), (46, 60, 3600))  # nodes, period, silence
Settings = dict[str, Any]


def long_silence(_: Path) -> str:
    """Tabulate the best case of filter-factor.yaml with rare refreshes, over their second cycle."""
    file = ROOT / "scenarios/filter-factor.yaml"
    idle = yaml.safe_load(file.read_text("utf-8"))["sweep"]["list"][0]
    scenario = sim.load(file, nodes=1000, **idle)
    plain = _run(scenario, filter="none", duration=WARM_UP_ROUNDS + 10)
    after = WARM_UP_ROUNDS + LONG_SILENCE_SECONDS
    span = {"duration": after + LONG_SILENCE_SECONDS, "measure": {"after": after}}
    filtered = _run(scenario, metrics=_with_silence(scenario, LONG_SILENCE_SECONDS), **span)
    case = f"`silence: {LONG_SILENCE_SECONDS // 60} min`"
    return format_table(HEADINGS, [_describe(case, plain, filtered)])


def nezha(_: Path) -> str | None:
    """Tabulate Nezha's pods with one row in each round, at periods of a second and a minute."""
    paths = {day: find_nezha(day) for day in NEZHA_DAYS}
    if not all(paths.values()):
        return None
    rows = []
    for (day, path), (nodes, period, silence) in product(paths.items(), NEZHA_CASES):
        scenario = sim.load(
            ROOT / "scenarios/traces/nezha.yaml",
            nodes=nodes,
            duration=200 * period,
            topology={"kind": "complete"},
            gossip={"period": period, "sealed": True},
            detection={"detector": "swim"},
            network={"latency": "20 ms", "loss": 0},
            workload={"path": path, "every": period},
            measure={"after": 80 * period, "every": 7 * period},
        )
        case = f"{nodes} nodes, period {period} s, `silence` {silence // 60} min"
        metrics = _with_silence(scenario, silence)
        cells = _describe(case, _run(scenario, filter="none"), _run(scenario, metrics=metrics))
        baseline = _run(scenario, metrics=metrics, filter=RefreshesOnly)
        rows.append((day, *cells, format_percent(baseline["truth"]["accuracy"])))
    return format_table(("Day", *HEADINGS, "Accuracy of refreshes alone"), rows)


def _with_silence(scenario: sim.Scenario, seconds: int) -> Settings:
    return {metric.name: {"silence": seconds} for metric in scenario.enabled_metrics()}


def _run(scenario: sim.Scenario, **settings: Any) -> Summary:
    return sim.run(scenario, quiet=True, **settings).summary


def _describe(case: str, plain: Summary, filtered: Summary) -> tuple[str, ...]:
    before, after = (each["bytes_per_node_per_second"] for each in (plain, filtered))
    truth = filtered["truth"]
    return (
        case,
        f"{format_number(before)} B/s",
        f"{format_number(after)} B/s",
        format_factor(before / after),
        format_percent(truth["accuracy"]),
        f"{truth['metrics']['cpu']['error']['mean']:.2f} points",
    )

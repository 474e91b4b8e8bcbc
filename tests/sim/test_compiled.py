"""Compiled and plain Python modules produce identical runs."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path

import pytest

from priomon_core import IS_COMPILED
from priomon_sim.runner.building.replicas import build_simulation
from priomon_sim.scenario.document import load

FAULTS = (
    "{kind: crash, at: 3 s, nodes: 2, back_after: 4 s}",
    "{kind: pause, at: 4 s, lasts: 3 s, nodes: 2}",
    "{kind: skew, at: 2 s, nodes: 2, rate: 1.2}",
    "{kind: partition, at: 5 s, lasts: 3 s, nodes: 50%}",
    "{kind: leave, at: 9 s, nodes: 1}",
)
LATE_FAULTS = (
    "{kind: crash, at: 150 s, nodes: 3, back_after: 90 s}",
    "{kind: pause, at: 190 s, lasts: 9 s, nodes: 2}",
    "{kind: partition, at: 280 s, lasts: 50 s, nodes: 25%}",
)
CONDITIONS = (
    "nodes=16",
    "duration=16 s",
    "network={latency: {kind: lognormal, median: 20 ms, sigma: 0.5}, loss: 10%, duplicate: 5%}",
    "queries={rate: 5, level: majority}",
    f"faults=[{', '.join(FAULTS)}]",
)
RUNS = {
    "scuttlebutt": ("detection.detector=swim",),
    "scuttlebutt in small datagrams": (
        "detection.detector=count",
        "gossip.datagram_limit=256 B",
        "gossip.burst=1",
    ),
    "rumor": ("detection.detector=phi",),
    "tree": ("detection.detector=swim", "gossip.repair=2"),
    "tree with ticks": (
        "detection={detector: swim, suspicion_unit: 4 s}",
        "gossip.period=20 s",
        "duration=450 s",
        "metrics.cpu.alarm=35",
        "queries.rate=0.1",
        f"faults=[{', '.join(LATE_FAULTS)}]",
    ),
    "demon": ("network.duplicate=0%",),  # over TCP
}


def run_trace(path: Path, name: str) -> tuple[bool, str]:
    """Run a scenario, and return whether the modules were compiled and the trace hash."""
    settings = (*CONDITIONS, f"gossip.strategy={name.split()[0]}", *RUNS[name])
    scenario = load(
        path, [(key, value) for key, _, value in (setting.partition("=") for setting in settings)]
    )
    driver = build_simulation(scenario).driver
    driver.clock.run_to(scenario.duration)
    return IS_COMPILED, driver.traffic.trace_hash()


@pytest.mark.verify
@pytest.mark.parametrize("name", RUNS)
def test_compiled_and_plain_runs_have_the_same_trace_hash(
    small: Path, in_plain_python: Callable[..., tuple[bool, str]], name: str
) -> None:
    is_compiled, trace = run_trace(small, name)
    assert is_compiled, (
        "the core runs as plain Python, so there is nothing to compare: unset PRIOMON_PURE, "
        "and run `make compile`"
    )
    assert in_plain_python(run_trace, small, name) == (False, trace)

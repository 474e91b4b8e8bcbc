"""Puts the workloads of a scenario's groups together.

A member's values depend on its name, and not on the node index that the seed has dealt it. Groups
are independent of each other, except that those without a workload of their own divide the
scenario's recording among them, so that they do not all replay its first machines. So do groups
with equal workloads whose machines are named after groups, which keeps them on one clock.
"""

from collections.abc import Sequence
from typing import Any, NamedTuple

from priomon_core.metrics import Metric
from priomon_sim.engine.recorded_machines import find_group_machines
from priomon_sim.engine.recordings import load_trace
from priomon_sim.engine.true_values import draw_phases
from priomon_sim.engine.workload import create_rows
from priomon_sim.scenario.groups import derive_seed
from priomon_sim.scenario.model import Scenario
from priomon_sim.scenario.workload import Series, Workload

SHARED = ""  # in place of a group's name: the groups that share the scenario's recording


class FleetRows(NamedTuple):
    """The `WorkloadRows` of all groups, whose rows may differ in length."""

    series: list[Series]
    row_lengths: list[int]  # by node, in ns
    notes: list[str]
    summary: dict[str, Any]


def create_fleet_rows(
    scenario: Scenario, default: Workload, metrics: Sequence[Metric], every: int
) -> FleetRows:
    """Return the rows of all nodes, with or without groups. Raises `PriomonError`."""
    if not scenario.groups:
        rows = create_rows(scenario, default, metrics, every)
        return FleetRows(rows.series, [rows.step] * scenario.nodes, rows.notes, rows.summary)
    names = scenario.node_names()
    series: dict[int, Series] = {}
    lengths = [0] * scenario.nodes
    notes: list[str] = []
    machines: dict[str, str] = {}
    for name, groups in _join_groups(scenario, default).items():
        own = None if name == SHARED else scenario.groups[name].workload
        seed = derive_seed(scenario.effective_workload_seed, name)
        nodes = [node for members in groups.values() for node in members]
        rows = create_rows(
            scenario, own or default, metrics, every, [names[n] for n in nodes], seed
        )
        for node, values in zip(nodes, rows.series, strict=True):
            series[node], lengths[node] = values, rows.step
        notes += [f"{', '.join(groups)}: {note}" if own else note for note in rows.notes]
        machines |= rows.summary.get("replayed_machines", {})
    summary = {"replayed_machines": machines} if machines else {}
    return FleetRows([series[node] for node in range(scenario.nodes)], lengths, notes, summary)


def _join_groups(scenario: Scenario, default: Workload) -> dict[str, dict[str, list[int]]]:
    """Return the groups whose rows are created together, by the first one's name or `SHARED`."""
    workloads = {SHARED: default} | {name: each.workload for name, each in scenario.groups.items()}
    parts: dict[str, dict[str, list[int]]] = {}
    for name, nodes in scenario.group_members().items():
        if not nodes:
            continue
        own, part = workloads[name], name
        if own is None:
            part = SHARED if default.kind == "trace" else name
        elif _assigns_by_group(scenario, own):
            part = next(other for other, workload in workloads.items() if workload == own)
        parts.setdefault(part, {})[name] = nodes
    return parts


def _assigns_by_group(scenario: Scenario, workload: Workload) -> bool:
    if workload.kind != "trace" or workload.random_window:
        return False
    return bool(find_group_machines(load_trace(scenario, workload), scenario.groups))


def draw_fleet_phases(scenario: Scenario, row_lengths: Sequence[int]) -> list[int]:
    """Return the phases of all nodes, with or without groups; see `draw_phases`."""
    seed = scenario.effective_workload_seed
    if not scenario.groups:
        return draw_phases(scenario.nodes, row_lengths[0], seed)
    phases: dict[int, int] = {}
    for name, nodes in scenario.group_members().items():
        if nodes:
            drawn = draw_phases(len(nodes), row_lengths[nodes[0]], derive_seed(seed, name))
            phases.update(zip(nodes, drawn, strict=True))
    return [phases[node] for node in range(scenario.nodes)]

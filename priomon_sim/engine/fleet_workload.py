"""Puts the workloads of a scenario's groups together.

A member's values depend on its name, and not on the node index that the seed has dealt it. Groups
are independent of each other, except that those without a workload of their own divide the
scenario's recording among them, so that they do not all replay its first machines.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Sequence

from priomon_core.errors import SettingError
from priomon_core.metrics import Metric
from priomon_sim.engine.true_values import draw_phases
from priomon_sim.engine.workload import WorkloadRows, create_rows
from priomon_sim.scenario.groups import derive_seed
from priomon_sim.scenario.model import Scenario
from priomon_sim.scenario.units import DURATION
from priomon_sim.scenario.workload import Series, Workload

SHARED = ""  # in place of a group's name: the groups that share the scenario's recording


def create_fleet_rows(
    scenario: Scenario, default: Workload, metrics: Sequence[Metric], every: int
) -> WorkloadRows:
    """Return the rows of all nodes, with or without groups. Raises `PriomonError`."""
    if not scenario.groups:
        return create_rows(scenario, default, metrics, every)
    names = scenario.node_names()
    series: dict[int, Series] = {}
    steps: dict[str, int] = {}  # by setting
    notes: list[str] = []
    machines: dict[str, str] = {}
    for name, nodes in _divide_nodes(scenario, default).items():
        own = None if name == SHARED else scenario.groups[name].workload
        seed = derive_seed(scenario.effective_workload_seed, name)
        members = [names[node] for node in nodes]
        rows = create_rows(scenario, own or default, metrics, every, members, seed)
        series.update(zip(nodes, rows.series, strict=True))
        steps[f"groups.{name}.workload" if own else "workload"] = rows.step
        notes += [f"{name}: {note}" if own else note for note in rows.notes]
        machines |= rows.summary.get("replayed_machines", {})

    step = min(steps.values())
    if step != max(steps.values()):
        found = ", ".join(f"{DURATION.format(each)} in {path}" for path, each in steps.items())
        raise SettingError(
            f"the rows of all workloads must be equally long, but they last {found}; "
            "give each workload the same `every`"
        )
    summary = {"replayed_machines": machines} if machines else {}
    return WorkloadRows([series[node] for node in range(scenario.nodes)], step, notes, summary)


def _divide_nodes(scenario: Scenario, default: Workload) -> dict[str, list[int]]:
    """Return the nodes whose rows are created together, by their group's name or `SHARED`."""
    parts: dict[str, list[int]] = defaultdict(list)
    for name, nodes in scenario.group_members().items():
        is_shared = default.kind == "trace" and scenario.groups[name].workload is None
        if nodes:
            parts[SHARED if is_shared else name] += nodes
    return parts


def draw_fleet_phases(scenario: Scenario, step: int) -> list[int]:
    """Return the phases of all nodes, with or without groups; see `draw_phases`."""
    seed = scenario.effective_workload_seed
    if not scenario.groups:
        return draw_phases(scenario.nodes, step, seed)
    phases: dict[int, int] = {}
    for name, nodes in scenario.group_members().items():
        drawn = draw_phases(len(nodes), step, derive_seed(seed, name))
        phases.update(zip(nodes, drawn, strict=True))
    return [phases[node] for node in range(scenario.nodes)]

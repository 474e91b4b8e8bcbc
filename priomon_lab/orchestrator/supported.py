"""Refuses the scenarios that only the simulator can run."""

from __future__ import annotations

from priomon_core.config import SECOND
from priomon_core.errors import SettingError
from priomon_core.strategy import needs_streams
from priomon_lab.experiment.assignment import MAX_DURATION_NS
from priomon_sim.planning.plan import create_plan
from priomon_sim.scenario.document import Scenario
from priomon_sim.scenario.levels import LEVEL_NAMES

OTHER_WAYS_TO_RUN = {
    "lean": "run it on real sockets with `python -m priomon_lab cluster`",
    "array": "simulate it with `python -m priomon_sim`",
}


def check_live_scenario(scenario: Scenario, kernel: bool = False, real: bool = False) -> None:
    """Raise `SettingError` if agents cannot run the scenario on their kind of network."""
    if scenario.level != "replica":
        raise SettingError(
            f"gossip.strategy: found {LEVEL_NAMES[scenario.level]}, which agents cannot run; "
            + OTHER_WAYS_TO_RUN[scenario.level]
        )
    if needs_streams(scenario.gossip.settings().strategy):
        raise SettingError(
            f"gossip.strategy: found {scenario.gossip.strategy}, which agents do not support; "
            "expected another, such as tree"
        )
    if scenario.gossip.parameters:
        raise SettingError(
            "gossip.parameters: real agents use the defaults of the class; "
            "set the values in a subclass instead"
        )
    if scenario.start != "cold":
        raise SettingError(
            f"start: found {scenario.start}, but real agents start with no state; set it to cold"
        )
    if scenario.together:
        raise SettingError(
            "together: found true, but real agents do not synchronise their rounds; set it to false"
        )
    if scenario.older is not None:
        raise SettingError(
            f"older: found {scenario.older}, but real agents run the installed release; "
            "remove this setting"
        )
    if real and _has_physical_topology(scenario):
        raise SettingError(
            "topology: found the lines of a physical network, but --network real measures those; "
            "remove this section, or use an overlay without conditions"
        )
    if scenario.network.routers:
        raise SettingError(
            "network.routers: real agents cannot emulate routers; remove this setting"
        )
    is_emulated_underlay = scenario.topology.role == "underlay" and not kernel
    if is_emulated_underlay and scenario.network.bandwidth is not None:
        raise SettingError(
            "network.bandwidth: real agents cannot emulate shared underlay links; "
            "use `cluster --network kernel`, or set topology.role to overlay"
        )
    if scenario.duration > MAX_DURATION_NS:
        raise SettingError(
            f"duration: found {scenario.duration / SECOND:g} s, "
            f"expected at most {MAX_DURATION_NS // SECOND} s with real agents"
        )
    if is_emulated_underlay and create_plan(scenario).graph.conditions:
        raise SettingError(
            "topology: real agents cannot emulate lines with their own conditions; "
            "use `cluster --network kernel`, or set topology.role to overlay"
        )


def _has_physical_topology(scenario: Scenario) -> bool:
    graph = create_plan(scenario).graph
    return scenario.topology.role == "underlay" or bool(graph.conditions or graph.line_rates)

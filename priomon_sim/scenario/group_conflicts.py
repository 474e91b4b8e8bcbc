"""Finds the settings that conflict with a scenario's groups, and names the alternatives."""

from collections.abc import Iterator, Mapping

from priomon_core.helpers.formatting import join_words
from priomon_sim.scenario.errors import unknown_name_message
from priomon_sim.scenario.groups import NodeGroup, are_connected
from priomon_sim.scenario.model import Scenario
from priomon_sim.scenario.yaml_source import YamlPath

type Conflicts = Iterator[tuple[YamlPath, str]]
# The settings of `network` that also divide the nodes, and the keys of a group that replace them.
REPLACED_SETTINGS = {"groups": "bandwidth", "regions": "latency", "routers": "nat"}


def find_group_conflicts(scenario: Scenario) -> Conflicts:
    """Yield the path and the message of each conflict in a scenario that has groups."""
    yield from _check_other_sections(scenario)
    for name, group in scenario.groups.items():
        for key, message in _check_group(scenario, group):
            yield ("groups", name, key), message
    yield from _check_firewalls(scenario)


def _check_other_sections(scenario: Scenario) -> Conflicts:
    written = scenario.source().data.get("nodes", scenario.nodes)
    if written != scenario.nodes:
        advice = f"remove it, and change a count, such as groups.{[*scenario.groups][-1]}.count"
        yield ("nodes",), f"found {written}, but the groups have {scenario.nodes} members; {advice}"
    for setting, key in REPLACED_SETTINGS.items():
        if getattr(scenario.network, setting):
            yield ("network", setting), f"cannot be used with groups; set each group's {key}"
    if scenario.topology.kind in ("sites", "file", "graph"):
        advice = "use a generated one, and describe a site as a group with line: shared"
        yield ("topology", "kind"), f"this topology places its own nodes; with groups, {advice}"
    elif scenario.topology.role == "underlay":
        yield ("topology", "role"), "groups have their own lines; use role: overlay"


def _check_group(scenario: Scenario, group: NodeGroup) -> Iterator[tuple[str, str]]:
    if group.latency and scenario.network.latency.kind == "lognormal":
        advice = "use another distribution there, or set both in network.links"
        yield "latency", f"cannot be added to a lognormal network.latency; {advice}"
    for key in ("bandwidth", "upload"):
        if getattr(group, key) and group.line == "shared":
            advice = "use line: each, or topology.kind: sites instead of groups"
            yield key, f"the members of a group cannot share a bandwidth; {advice}"
    if group.data and scenario.data:
        yield "data", "the scenario sets data too; remove that, and give each group its budget"
    if group.reaches and scenario.topology.kind != "complete":
        advice = "remove the topology, or cut links with a partition that has peers"
        yield "reaches", f"needs topology: complete; {advice}"


def _check_firewalls(scenario: Scenario) -> Conflicts:
    groups = scenario.groups
    limited = {name: group.reaches for name, group in groups.items() if group.reaches}
    unknown = [(name, other) for name in limited for other in limited[name] if other not in groups]
    for name, other in unknown:
        yield ("groups", name, "reaches"), unknown_name_message("group", other, [*groups])
    if unknown or scenario.topology.allow_disconnected:
        return
    inhabited = {name: group for name, group in groups.items() if group.count}
    if first := next((name for name in limited if name in inhabited), None):
        reached = _find_reached(inhabited, first)
        if cut_off := [name for name in inhabited if name not in reached]:
            others = join_words([name for name in cut_off if name != first]) or "each other"
            yield (
                ("groups", first, "reaches"),
                f"the members of {first} have no path to {others}, even through other groups; "
                "both sides must allow a connection, or set topology.allow_disconnected: true",
            )


def _find_reached(groups: Mapping[str, NodeGroup], start: str) -> set[str]:
    """Return the groups that a member of `start` reaches in one or more steps."""
    reached: set[str] = set()
    pending = [start]
    while pending:
        name = pending.pop()
        found = {other for other in groups.keys() - reached if are_connected(groups, name, other)}
        reached |= found
        pending += found
    return reached

"""Expands a scenario's groups into the regions, lines and firewalls of the network model.

Nothing here is stored by pair of nodes, so a large fleet is planned as quickly as a uniform one.
"""

from collections.abc import Iterator, Mapping
from dataclasses import replace

from priomon_sim.network.conditions import LinkModel, RegionMap
from priomon_sim.network.latency import add_delay
from priomon_sim.scenario.errors import Idle
from priomon_sim.scenario.groups import NodeGroup, are_connected
from priomon_sim.scenario.model import Scenario

type Firewall = tuple[
    frozenset[int], frozenset[int]
]  # no packet passes from the first to the second


class FleetNetwork:
    """The part of the network that a scenario's groups describe. There may be no groups."""

    def __init__(self, scenario: Scenario) -> None:
        self._groups: Mapping[str, NodeGroup] = scenario.groups
        self._members = scenario.group_members()

    def plan_regions(self, default: LinkModel) -> RegionMap | None:
        """Return one region per group, or None if no group has a latency or a loss."""
        if not any(group.latency or group.loss for group in self._groups.values()):
            return None
        numbered = enumerate(self._members.values())
        of_node = {node: region for region, nodes in numbered for node in nodes}
        models = [[self._model_path(default, a, b) for b in self._groups] for a in self._groups]
        return RegionMap([of_node[node] for node in range(len(of_node))], models)

    def _model_path(self, default: LinkModel, source: str, target: str) -> LinkModel:
        near, far = self._groups[source], self._groups[target]
        if source == target and near.line == "shared":
            return default
        loss = default.loss
        if near.loss or far.loss:
            loss = replace(loss, usual=1 - (1 - loss.usual) * ((1 - near.loss) * (1 - far.loss)))
        latency = add_delay(default.latency, near.latency + far.latency)
        return replace(default, latency=tuple(map(float, latency)), loss=loss)  # floats are faster

    def plan_lines(self, default: LinkModel) -> dict[int, LinkModel]:
        """Return the uplinks (`node`) and downlinks (`~node`) that have a group's bandwidth."""
        lines: dict[int, LinkModel] = {}
        for name, group in self._groups.items():
            nodes = self._members[name]
            upload = group.bandwidth if group.upload is None else group.upload
            for ids, rate in ((nodes, upload), ([~node for node in nodes], group.bandwidth)):
                if rate is not None:
                    bandwidth = round(rate * 8) if rate else None
                    lines |= dict.fromkeys(ids, replace(default, bandwidth=bandwidth))
        return lines

    def plan_firewalls(self) -> list[Firewall]:
        """Return, for each group that cannot reach all nodes, its members and those nodes."""
        firewalls = []
        for name, nodes in self._members.items():
            closed = [each for each in self._groups if not are_connected(self._groups, name, each)]
            blocked = frozenset(node for each in closed for node in self._members[each])
            if nodes and blocked:
                firewalls.append((frozenset(nodes), blocked))
        return firewalls

    def find_notes(self) -> Iterator[Idle | str]:
        """Yield notes on the groups and the keys that have no effect."""
        for name, group in self._groups.items():
            if not group.count:
                yield f"the group {name} has no members, so its name selects no node"
            for other in group.reaches or ():
                if not are_connected(self._groups, name, other):
                    reason = f"cannot include {other}, because groups.{other}.reaches omits {name}"
                    yield Idle(f"groups.{name}.reaches", reason)

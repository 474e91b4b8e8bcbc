"""Describes an underlay to real agents, which then apply each edge's conditions when they send."""

from collections.abc import Mapping
from dataclasses import dataclass

from priomon_lab.experiment.json_fields import reject_value
from priomon_sim.network.conditions import LinkChange, LinkModel
from priomon_sim.network.links import Links
lazy from priomon_sim.network.route_table import RouteTable


@dataclass(frozen=True, slots=True)
class Underlay:
    """A graph, the conditions of some of its edges, and end-to-end rules; see `Links`."""

    edges: tuple[tuple[int, int], ...]
    overrides: Mapping[tuple[int, int], LinkModel]
    paths: Mapping[tuple[int, int], LinkChange]

    def create_links(self, nodes: int, seed: int, default: LinkModel) -> Links:
        """Create the emulated network. Raises `SettingError`."""
        if not all(0 <= node < nodes for edge in self.edges for node in edge):
            reject_value("underlay.edges", self.edges, "pairs of node indexes")
        neighbours: list[list[int]] = [[] for _ in range(nodes)]
        for a, b in sorted({*self.edges, *((b, a) for a, b in self.edges)}):
            neighbours[a].append(b)
        table = RouteTable(neighbours, default, self.overrides)
        table.hops(0, 0)  # searches the routes now, and not when the first datagram leaves
        return Links(nodes, seed, default, self.overrides, table=table, paths=self.paths)

"""Notes joins by share that leave nodes running from the start."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Sequence

from priomon_sim.faults.targets import parse_targets
from priomon_sim.planning.timeline import Timeline
from priomon_sim.scenario.faults import Join
from priomon_sim.scenario.model import Scenario


def note_leftover_nodes(
    scenario: Scenario, names: Sequence[str], timeline: Timeline
) -> Iterator[str]:
    """Yield a note for each set of nodes from which several joins draw, the later ones by share.

    Each share refers to the nodes that the joins above it have left, so four quarters are not all.
    """
    draws = defaultdict(list)  # by the nodes to draw from
    for fault in scenario.faults:
        if isinstance(fault, Join) and (targets := parse_targets(str(fault.nodes))).is_random:
            draws[frozenset(targets.match(names))].append((str(fault.nodes), targets.share))
    for nodes, (_, *later) in draws.items():
        shares = [(text, share) for text, share in later if share is not None]
        if shares and (left := len(nodes - timeline.joins.keys())):
            text, share = shares[0]
            advice = f"{max(1, round(share * len(nodes)))}{text.partition('%')[2]}"
            yield (
                "a join's share refers to the nodes that the joins above it have left, so the "
                f"run starts with {left:,} of those {len(nodes):,} nodes; to change that, use "
                f"counts, such as `{advice}`"
            )

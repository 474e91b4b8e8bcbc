"""Decides which recorded machine each node replays.

A run has one *replay* per node. Replay i is machine i of the trace, and further replays repeat the
machines from random offsets. A node gets the replay of the machine that has its name, and the other
nodes take the remaining replays in order. For machines that are named after a group, see
group_machines.py.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace

from priomon_sim.faults.targets import numbered_names
from priomon_sim.inputs.cells import normalise_name
from priomon_sim.inputs.trace import Trace
from priomon_sim.inputs.trace_reading import list_names
from priomon_sim.scenario.graph_import import vertex_name

PADDING = re.compile(r"(?<=^node)0+(?=\d+$)")  # node07 is node7 in a larger cluster


def assign_replays(
    trace: Trace, names: Sequence[str], by_index: bool = False
) -> tuple[Trace, list[int]]:
    """Return the trace with the replayed machines first, and the number of each node's replay.

    Numbered nodes take their turn by number, or `by_index`, as in runs stored up to 0.13.0.
    """
    turns = [*range(len(names))]
    if sorted(names) == numbered_names(len(names)):
        # The user did not choose these names, so they do not choose the machines.
        matches = _match_machines(names, trace.nodes, _list_hosts(trace))
        if len(trace.nodes) > 1 and not by_index:
            turns.sort(key=names.__getitem__)
    else:
        matches = match_chosen_names(trace, names)
        if not matches and len(trace.nodes) > 1:
            note = (
                "no recorded machine has a node's name, so the nodes take them in order: "
                f"{names[0]} replays {trace.nodes[0]}, and so on"
            )
            trace = replace(trace, notes=[*trace.notes, note])
        order = dict.fromkeys([*matches.values(), *range(len(trace.nodes))])
        trace = reorder_machines(trace, [*order])
        matches = {node: machine for machine, node in enumerate(matches)}
    own = {node: machine for node, machine in matches.items() if machine < len(names)}
    unused = sorted({*turns} - {*own.values()})
    by_node = own | dict(zip((node for node in turns if node not in own), unused, strict=True))
    replays = [by_node[node] for node in range(len(names))]
    if matches:
        trace = replace(trace, notes=[*trace.notes, *_note_matches(names, matches, own)])
    return trace, replays


def match_chosen_names(trace: Trace, names: Sequence[str]) -> dict[int, int]:
    """Return the machine that has a node's name, by node, for names that the user has chosen."""
    machines, hosts = ([*map(vertex_name, each)] for each in (trace.nodes, _list_hosts(trace)))
    return _match_machines(names, machines, hosts)


def _list_hosts(trace: Trace) -> list[str]:
    return [trace.hosts.get(machine, machine) for machine in trace.nodes]


def reorder_machines(trace: Trace, order: Sequence[int]) -> Trace:
    """Return a recording that has not been aligned yet, with its machines in the given order."""
    return replace(
        trace,
        nodes=[trace.nodes[machine] for machine in order],
        series=[trace.series[machine] for machine in order],
        times=trace.times and [trace.times[machine] for machine in order],
    )


def _match_machines(
    names: Sequence[str], machines: Sequence[str], hosts: Sequence[str]
) -> dict[int, int]:
    """Match nodes with the machines' names, and the rest with hosts that only one machine has."""
    matches = _match_names(names, machines)
    taken, counts = {*matches.values()}, Counter(hosts)
    for node, machine in _match_names(names, hosts).items():
        if machine not in taken and counts[hosts[machine]] == 1:
            matches.setdefault(node, machine)
    return dict(sorted(matches.items()))


def _match_names(names: Sequence[str], machines: Sequence[str]) -> dict[int, int]:
    """Return the index of the machine that has a node's name, by node. An exact match wins."""
    nodes = {name: node for node, name in enumerate(map(normalise_name, names))}
    unpadded = {PADDING.sub("", name): node for name, node in nodes.items()}
    matches = {nodes[name]: machine for machine, name in enumerate(machines) if name in nodes}
    for machine, name in enumerate(machines):
        if name not in nodes and (short := PADDING.sub("", name)) in unpadded:
            matches.setdefault(unpadded[short], machine)
    return dict(sorted(matches.items()))


def _note_matches(
    names: Sequence[str], matches: Mapping[int, int], own: Mapping[int, int]
) -> Iterator[str]:
    others = sorted(name for node, name in enumerate(names) if node not in own)
    if own:
        exceptions = f", except {list_names(others, 3)}" if others else ""
        yield f"each node replays the machine of its name{exceptions}"
    if unreplayed := sorted(names[node] for node in matches if node not in own):
        yield (
            f"only the first {len(names):,} recorded machines are replayed, "
            f"which leaves out {list_names(unreplayed, 3)}"
        )

"""Decides which recorded machine each node replays.

A run has one *replay* per node. Replay i is machine i of the trace, and further replays repeat the
machines from random offsets. A node gets the replay of the machine that has its name, and the other
nodes take the remaining replays in order. A group gets the machines that have its name and a
number, such as db-01 for db.
"""

import re
from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from itertools import chain, cycle

from priomon_core.helpers.formatting import format_names
from priomon_sim.faults.targets import numbered_names
from priomon_sim.inputs.cells import normalise_name
from priomon_sim.inputs.trace import Trace
from priomon_sim.inputs.trace_reading import list_names
from priomon_sim.scenario.graph_import import vertex_name

PADDING = re.compile(r"(?<=^node)0+(?=\d+$)")  # node07 is node7 in a larger cluster
NO_GROUP = ""  # in place of a group's name


def assign_replays(
    trace: Trace, names: Sequence[str], by_index: bool = False
) -> tuple[Trace, list[int]]:
    """Return the trace with the replayed machines first, and the number of each node's replay.

    Numbered nodes take their turn by number, or else `by_index`.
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


def find_group_machines(trace: Trace, groups: Iterable[str]) -> dict[str, list[int]]:
    """Return the machines of each group that has any, in the order of their numbers."""
    if len(trace.nodes) < 2:  # there is no choice
        return {}
    patterns = {group: _compile_name(group) for group in groups}
    found = defaultdict(list)
    for index, machine in enumerate(trace.nodes):
        for name in (machine, trace.hosts.get(machine, machine)):
            matches = [(group, each.fullmatch(name)) for group, each in patterns.items()]
            if numbers := {group: int(match[1]) for group, match in matches if match}:
                group = max(numbers, key=len)
                found[group].append((numbers[group], machine, index))
                break
    return {
        group: [index for *_, index in sorted(found[group])] for group in patterns if found[group]
    }


def _compile_name(group: str) -> re.Pattern[str]:
    """Return the pattern for names such as db1, DB_01, db-1.example.com and db-1:9100."""
    separator = "[-_. ]" if group[-1].isdigit() else "[-_. ]?"  # db12 is no member of db1
    return re.compile(rf"(?i){group.replace('_', '[-_]')}{separator}(\d{{1,18}})(?:[.: ].*)?")


def assign_group_replays(
    trace: Trace, members: Sequence[str], named: Mapping[str, Sequence[int]]
) -> tuple[Trace, list[int]]:
    """Return the trace with only the replayed machines, and the number of each member's replay.

    `named` is from `find_group_machines`. A member takes the machine of its exact name, or else
    the next one of its group. The other groups divide the machines that no group has.
    """
    everything, reserved = range(len(trace.nodes)), {*chain(*named.values())}
    pools = {**named, NO_GROUP: [each for each in everything if each not in reserved] or everything}
    groups = [member.rpartition("-")[0] for member in members]
    owners = [group if group in named else NO_GROUP for group in groups]

    machines = match_chosen_names(trace, members)  # by member, in the order of choosing
    for owner, pool in pools.items():
        taken = {*machines.values()}
        choices = chain([each for each in pool if each not in taken], cycle(pool))
        waiting = [n for n, each in enumerate(owners) if each == owner and n not in machines]
        machines.update(zip(waiting, choices, strict=False))

    positions = {each: index for index, each in enumerate(dict.fromkeys(machines.values()))}
    uses: Counter[int] = Counter()
    replays = [0] * len(members)
    for member, machine in machines.items():
        replays[member] = uses[machine] * len(positions) + positions[machine]
        uses[machine] += 1

    def list_machines(indexes: Iterable[int]) -> str:
        return format_names([trace.nodes[each] for each in indexes])

    chosen = {(owners[member], machine) for member, machine in machines.items()}
    notes = [
        f"{group} takes {list_machines(each for each in pool if (group, each) in chosen)} by name"
        for group, pool in named.items()
        if group in owners
    ]
    if unused := [each for each in everything if not uses[each]]:
        notes.append(f"no node replays {list_machines(unused)}")
    return reorder_machines(replace(trace, notes=[*notes, *trace.notes]), [*positions]), replays

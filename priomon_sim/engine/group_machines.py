"""Gives each group the recorded machines that have its name and a number, such as db-01 for db."""

from __future__ import annotations

import re
from collections import Counter, defaultdict
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace
from itertools import chain, cycle

from priomon_core.formatting import format_names
from priomon_sim.engine.recorded_machines import match_chosen_names, reorder_machines
from priomon_sim.inputs.trace import Trace

NO_GROUP = ""  # in place of a group's name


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

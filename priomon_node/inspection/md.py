"""Checks Linux software RAID (md) arrays, from /proc/mdstat.

`mismatch_cnt` is not checked, because healthy RAID 1 and RAID 10 arrays have mismatches too.
"""

from __future__ import annotations

import re
from typing import NamedTuple

from priomon_core.formatting import format_names
from priomon_node.inspection.host import Host, read_text
from priomon_node.inspection.items import Reading, Report, State, Verdict, format_count, make_item

KIND = "md"

# The number of disks that an array can lose. For mirrors, it depends on the layout.
_TOLERATED_LOSSES = {"raid4": 1, "raid5": 1, "raid6": 2}

# An array's heading, followed by its indented lines.
_ARRAY = re.compile(r"^(md\S*) : (\S+)(.*)((?:\n[ \t]+\S.*)*)", re.MULTILINE)


class Array(NamedTuple):
    """A Linux software RAID array.

    `slots` is the number of disks that it should have, and `working` the number that work. Both are
    None for RAID levels without redundancy.
    """

    name: str
    state: str
    level: str
    slots: int | None
    working: int | None
    faulty: list[str]
    operation: str
    percent_done: str
    is_container: bool


def parse_mdstat(text: str) -> list[Array]:
    """Return the arrays in the text of /proc/mdstat."""
    arrays = []
    for name, state, members, details in _ARRAY.findall(text):
        level = re.search(r"\b(raid\d+|linear|multipath)\b", members)
        counts = re.search(r"\[(\d+)/(\d+)\]", details)
        progress = re.search(r"(\w+) *= *([\d.]+)%", details)
        array = Array(
            name=name,
            state=state,
            level=level[1] if level else "",
            slots=int(counts[1]) if counts else None,
            working=int(counts[2]) if counts else None,
            faulty=re.findall(r"(\S+)\[\d+\](?:\(\w\))*\(F\)", members),
            operation=progress[1] if progress else "",
            percent_done=progress[2] if progress else "",
            is_container=bool(re.search(r"super external:(imsm|ddf)", details)),
        )
        arrays.append(array)
    return arrays


def judge_array(array: Array) -> Verdict:
    """Return the health of an array."""
    if array.is_container:  # always inactive; the arrays inside it are listed separately
        return Verdict(State.OK, "is a metadata container for other arrays")
    if array.state in ("inactive", "broken"):
        return Verdict(State.FAILING, f"is {array.state}")
    if array.state != "active":
        return Verdict(State.UNKNOWN, f"is in the unrecognized state {array.state}")
    if array.slots is None or array.working is None:
        if array.level not in ("raid0", "linear"):
            return Verdict(State.UNKNOWN, "does not report how many of its disks work")
        if array.faulty:
            return Verdict(
                State.FAILING, f"has no redundancy and has lost {format_names(array.faulty)}"
            )
        return Verdict(State.OK, "is active, without redundancy")

    disks = f"{array.working} of {format_count(array.slots, 'disk')}"
    progress = f", {array.operation} at {array.percent_done}%" if array.operation else ""
    lost = array.slots - array.working
    if lost > _TOLERATED_LOSSES.get(array.level, array.slots - 1):
        return Verdict(State.FAILING, f"has failed: {disks}", lost)
    if lost > 0:
        return Verdict(State.WARNING, f"is degraded: {disks}{progress}", lost)
    if array.faulty:
        return Verdict(State.WARNING, f"has {disks}, but {format_names(array.faulty)} failed")
    if array.operation in ("resync", "recovery", "reshape"):
        return Verdict(State.WARNING, f"is synchronizing: {disks}{progress}")
    # This includes a scheduled check, and "resync=DELAYED", which is how a queued check appears.
    return Verdict(State.OK, f"is active: {disks}{progress}")


def collect(host: Host, previous: Reading) -> Report:
    """Check all arrays."""
    try:
        text = read_text(host.root / "proc/mdstat")
    except FileNotFoundError:
        return Report([], {})
    items = [make_item(KIND, array.name, judge_array(array)) for array in parse_mdstat(text)]
    return Report(items, {})

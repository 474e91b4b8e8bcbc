"""Joins the files of one host, such as sysstat's daily files, into one machine."""

from collections.abc import Mapping, Sequence
from itertools import pairwise

import numpy as np

from priomon_sim.inputs.trace_reading import Reading, list_names
from priomon_sim.inputs.trace_rows import Gaps, find_interval
from priomon_sim.inputs.trace_store import MachineRows


def join_hosts(
    machines: Mapping[str, MachineRows], gaps: Gaps, reading: Reading
) -> dict[str, MachineRows]:
    """Return `machines` with the consecutive files of each host joined. Rows must be sorted."""
    by_host: dict[str, list[MachineRows]] = {}
    for rows in sorted(machines.values(), key=lambda rows: rows.times[0]):
        if rows.host:
            by_host.setdefault(rows.host, []).append(rows)
    interval = find_interval(machines.values()) if by_host and True in reading.has_times else None
    joined = {}
    for host, parts in by_host.items():
        if obstacle := _find_obstacle(parts, interval, gaps):
            for rows in parts:
                text = f"files of one host were read as separate machines, because {obstacle}"
                reading.warn(rows.file, text)
        elif len(parts) > 1:
            joined[host] = _join(parts)
    if joined:
        reading.notes.append(
            f"the files of {list_names([*joined], 3)} were joined by host, in the order of time "
            "(`workload.join_files: false` keeps them apart)"
        )
    result = {}
    for name, rows in machines.items():
        if rows.host in joined:
            result[rows.host] = joined[rows.host]
        else:
            result[f"{rows.file.path.name} {name}" if name in joined else name] = rows
    return result


def _find_obstacle(parts: Sequence[MachineRows], interval: float | None, gaps: Gaps) -> str:
    """Return why the files of a host cannot be joined, or ""."""
    for earlier, later in pairwise(parts):
        step = later.times[0] - earlier.times[-1]  # 0 if both have the sample at midnight
        if step < 0 or later.times[0] == earlier.times[0]:
            return "their times overlap"
        if interval and step and gaps == "refuse" and not 0.5 <= step / interval <= 1.5:
            return "there is a gap between them, and workload.gaps is refuse"
    return ""


def _join(parts: Sequence[MachineRows]) -> MachineRows:
    whole, end = parts[0], parts[0].times[-1]
    for earlier, rows in pairwise(parts):
        if earlier.file.is_cut:  # joining the starts of files would invent all values between them
            break
        first, last = rows.times[[0, -1]]
        if first == end:
            rows.keep(np.s_[1:])
        whole.extend(rows)
        end = last
    return whole

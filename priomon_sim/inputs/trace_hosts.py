"""Joins the files of one host, such as sysstat's daily files, into one machine."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from itertools import pairwise

from priomon_sim.inputs.trace_reading import Reading, list_names
from priomon_sim.inputs.trace_rows import Gaps, MachineRows, find_interval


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
                reading.warn(rows.files[0], text)
        elif len(parts) > 1:
            joined[host] = _join(parts, reading)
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
            result[f"{rows.files[0].path.name} {name}" if name in joined else name] = rows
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


def _join(parts: Sequence[MachineRows], reading: Reading) -> MachineRows:
    whole, *rest = parts
    for rows in rest:
        # Joining the starts of large files would invent all values between them.
        if whole.files[-1].is_cut:
            reading.notes.append("each host ends with its first file that was not read whole")
            break
        if rows.times[0] == whole.times[-1]:
            rows.keep(range(1, len(rows.times)))
        whole.extend(rows)
    return whole

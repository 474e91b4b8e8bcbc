"""Brings the summary of a stored run into today's format when it is read. The file is unchanged.

A summary has no version, so each conversion recognises its format by the keys. What a release did
not measure stays absent, and all views show an absent key as "not stored".
comparison/corrections.py lists what a release measured wrongly.
"""

import json
from typing import Any


def parse_summary(text: str) -> dict[str, Any]:
    """Return the summary that a run or a sweep's point has stored as JSON."""
    return convert_summary(json.loads(text))


def convert_summary(summary: dict[str, Any]) -> dict[str, Any]:
    """Add the keys that follow from what an earlier release stored, and return the summary."""
    if (once := summary.get("lower_bound_bytes_per_node_per_second")) is not None:  # 0.1.0
        summary.setdefault("every_update_once_bytes_per_node_per_second", once)
    if summary.get("budget_used") and "budget_basis" not in summary:
        # Before 0.11.0, the rate was that of the whole run, including its start.
        seconds = summary["virtual_seconds"]
        summary["budget_basis"] = {"start_bytes": 0, "seconds": seconds, "needed_seconds": 0}
    if detection := summary.get("detection"):
        if "never" not in detection:
            detection["never"] = _count_never(detection)
        if "cut_off_deaths" not in detection and summary.get("recovery"):
            detection["had_partition"] = True  # before 0.11.0, only its recovery showed that
    for group in summary.get("fault_groups", ()):
        # Before 0.14.0, a peer that first heard of the restart counted as knowing of the crash.
        if group.get("detection") and "peers" not in group["detection"]:
            group["detection"] |= {"peers": None, "noticed": None, "includes_restart": True}
    return summary


def _count_never(detection: dict[str, Any]) -> dict[str, int | None]:
    """Return how many crashes never reached each stage of detection; None if some, uncounted.

    Before 0.9.0, only the first stage had a count. The others show in the missing percentiles.
    """
    seconds, unnoticed = detection["seconds"], detection["unnoticed"]
    if not detection["crashes"] or (not unnoticed and seconds["first"] is None):
        return dict.fromkeys(seconds, 0)
    never: dict[str, int | None] = {
        stage: 0 if times and None not in times.values() else None
        for stage, times in seconds.items()
    }
    return never | {"first": unnoticed} | ({"t100": None} if detection["missed"] else {})

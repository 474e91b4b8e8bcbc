"""Tells what never happened after a fault from what the run left no time for.

Both have no value. The summary's `aftermath` says which results were still *pending* when the run
ended. Without an `aftermath`, all missing values count as "never".
"""

from priomon_results.measure.entry import Summary


def is_pending(result: str, summary: Summary) -> bool:
    """Return whether a run ended too soon for its "recovery" or its "agreement"."""
    return result in (summary.get("aftermath") or {}).get("pending", ())


def count_pending_crashes(stage: str, summary: Summary) -> int:
    """Return how many crashes had no time to reach a stage of detection, such as "first"."""
    return int((summary.get("aftermath") or {}).get("pending_crashes", {}).get(stage, 0))


def is_detection_pending(stage: str, summary: Summary) -> bool:
    """Return whether some crashes did not reach a stage of detection, all for lack of time."""
    pending = count_pending_crashes(stage, summary)
    return pending > 0 and pending == summary["detection"]["never"][stage]


def has_nothing_to_detect(summary: Summary, stage: str = "first") -> bool:
    """Return whether no crash had to reach a stage of detection, as after a quick reboot."""
    detection = summary.get("detection") or {}
    if not detection.get("crashes"):
        return bool(detection)
    return detection["never"][stage] == 0 and detection["seconds"][stage] is None

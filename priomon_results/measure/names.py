"""The names, labels and identifiers of measures.

Names are stored in sweep databases and used in goals, so they must not change. To reword one, give
it a label.
"""

from __future__ import annotations

import re

DETECTION_TIME = "99 % hold it dead"
SETTLED_ERROR = "settled error"
NAME_ALIASES = {
    "bytes": "bytes per node",
    "error_max": SETTLED_ERROR,
    "lower_bound": "every update once",
    "bytes_over_the_lower_bound": "bytes over every update once",
}
"""Maps short and deprecated identifiers to the names of measures."""

LABELS = {
    "start": "warm-up",
    "bytes in the start": "warm-up traffic",
    "lag in the start": "warm-up lag",
    "lag in the start p50": "warm-up lag p50",
    "lag in the start p99": "warm-up lag p99",
    "first holds it dead": "crash first detected",
    DETECTION_TIME: "detection time",
    "bytes per node": "traffic",
    "saving over the prototype": "bandwidth saving",
    "within bound": "accuracy against the samples",
    "all hold it dead": "crash detected by all",
    "dissemination to 50 %": "dissemination to 50%",
    "dissemination to 99 %": "dissemination to 99%",
    "dissemination to 100 %": "dissemination to 100%",
}
"""Maps the stored names that read badly to the labels that tables and plots show."""
SHARE_MEASURES = frozenset(
    {"query success", "partial answers", "coverage at the end", "datagrams lost", "alarms in time"}
)
"""The measures that are stored as a share from 0 to 1. Tables and plots show them in percent."""
FORMER_LABELS = {"crash_detected_by_99": DETECTION_TIME}


def measure_label(name: str) -> str:
    """Return the label that tables and plots show for a measure."""
    if name.endswith((": reaction time p50", "alarm reaction time p50")):
        return name.removesuffix(" p50")  # the median is the headline
    if match := re.fullmatch(r"(critical|high|medium|low) reaction time(?: p50)?( p99)?", name):
        return f"{match[1]} reaction to a sample{match[2] or ''}"  # unlike a reaction time
    return LABELS.get(name, name)


def measure_identifier(name: str) -> str:
    """Convert a measure's name to the form used in goals: "error p99" becomes "error_p99"."""
    return re.sub(r"[\W_]+", "_", name.lower()).strip("_")

"""Evaluates disk health from the output of `smartctl --json` for ATA, NVMe and SCSI disks.

A disk's own health assessment is too lenient, and treating every counter above 0 as a fault is too
strict. The following are ignored because healthy disks have them too: error log entries, attributes
that failed in the past, command timeouts (attribute 188), and CRC errors (attribute 199), which
indicate a bad cable.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from typing import Any, NamedTuple

from priomon_core.formatting import format_names
from priomon_node.inspection.items import State, Verdict, format_count, unreadable

REALLOCATED_WARNING_SECTORS = 100
WEAR_WARNING_PERCENT = 90
GROWTH_WARNING_SECONDS = 24 * 3600.0

# Bits of smartctl's exit status.
_NOT_READ = 1 | 2
_DISK_FAILING = 8
_ATTRIBUTE_FAILING = 16
_SELF_TEST_FAILED = 128

_REALLOCATED = "reallocated sector"
_UNCORRECTED = "uncorrected error"
_ATA_COUNTERS = {
    5: _REALLOCATED,
    187: _UNCORRECTED,
    197: "pending sector",
    198: "uncorrectable sector",
}
# Some SSDs use the same attribute IDs for harmless counters, which have other names.
_ATA_COUNTER_NAME = re.compile("realloc|retired|pending|unc", re.IGNORECASE)

# The meanings of the bits of `critical_warning`, starting with the lowest.
_NVME_WARNINGS = (
    "its spare capacity is low",
    "its temperature is out of range",
    "its reliability is degraded",
    "it has become read-only",
    "its volatile memory backup has failed",
    "its persistent memory is unreliable",
)

SmartData = Mapping[str, Any]


class Baseline(NamedTuple):
    """The lowest value seen of a SMART counter, and the Unix time at which it rose above that."""

    lowest: int
    exceeded_at: float | None = None


def parse_counters(data: SmartData) -> dict[str, int]:
    """Return a disk's defect counters, keyed by a name such as "reallocated sector"."""
    counters = {}
    for attribute in _ata_attributes(data):
        # The raw value may pack several numbers. smartctl's string starts with the count.
        count = re.match(r"\d+", attribute["raw"]["string"])
        is_counter = attribute["id"] in _ATA_COUNTERS
        if count and is_counter and _ATA_COUNTER_NAME.search(attribute["name"]):
            counters[_ATA_COUNTERS[attribute["id"]]] = int(count[0])
    if "scsi_grown_defect_list" in data:
        counters[_REALLOCATED] = data["scsi_grown_defect_list"]
    if "scsi_error_counter_log" in data:
        logs = data["scsi_error_counter_log"].values()
        counters[_UNCORRECTED] = sum(log.get("total_uncorrected_errors", 0) for log in logs)
    return counters


def track_counters(
    previous: Mapping[str, Baseline], counters: Mapping[str, int], now: float
) -> dict[str, Baseline]:
    """Return each SMART counter's updated `Baseline`. An unread counter keeps its old one."""
    baselines = dict(previous)
    for name, count in counters.items():
        baseline = previous.get(name)
        if baseline is None or count <= baseline.lowest:
            baselines[name] = Baseline(count)
        elif baseline.exceeded_at is None:
            baselines[name] = Baseline(baseline.lowest, now)
    return baselines


def judge_disk(data: SmartData, baselines: Mapping[str, Baseline], now: float) -> Verdict:
    """Return the health of a disk."""
    status = data["smartctl"]["exit_status"]
    if status & _NOT_READ:
        return unreadable(_describe_error(data))
    passed = data.get("smart_status", {}).get("passed")
    critical_warning = _nvme_log(data).get("critical_warning", 0)
    damage = _count_damage(data)
    if passed is False or critical_warning or status & (_DISK_FAILING | _ATTRIBUTE_FAILING):
        causes = [text for bit, text in enumerate(_NVME_WARNINGS) if critical_warning >> bit & 1]
        for attribute in _ata_attributes(data):
            if attribute.get("when_failed") == "now":
                causes.append(f"{attribute['name']} has reached its threshold")
        details = f": {format_names(causes)}" if causes else ""
        return Verdict(State.FAILING, f"reports that it is failing{details}", damage)

    defects = list(_find_defects(data, baselines, now))
    if defects:
        return Verdict(State.WARNING, f"has {format_names(defects)}", damage)
    if passed is None:
        return Verdict(State.UNKNOWN, "reports no SMART health status")
    minor = [format_count(count, name) for name, count in parse_counters(data).items() if count]
    details = f", with {format_names(minor)}" if minor else ""
    return Verdict(State.OK, f"passes its SMART health check{details}")


def _count_damage(data: SmartData) -> int:
    """Return a number that grows with every new defect that is worth a warning."""
    log = _nvme_log(data)
    excess_wear: int = max(log.get("percentage_used", 0) - WEAR_WARNING_PERCENT + 1, 0)
    media_errors: int = log.get("media_errors", 0)
    has_failed_test = bool(data["smartctl"]["exit_status"] & _SELF_TEST_FAILED)
    return sum(parse_counters(data).values()) + media_errors + excess_wear + has_failed_test


def _find_defects(data: SmartData, baselines: Mapping[str, Baseline], now: float) -> Iterator[str]:
    limits = {_REALLOCATED: REALLOCATED_WARNING_SECTORS, _UNCORRECTED: 1}
    for name, count in parse_counters(data).items():
        lowest, exceeded_at = baselines.get(name, Baseline(count))
        if name in limits and count >= limits[name]:
            yield format_count(count, name)
        elif exceeded_at is not None and now - exceeded_at >= GROWTH_WARNING_SECONDS:
            yield f"{format_count(count, name)} (up from {lowest:,})"
    log = _nvme_log(data)
    if log.get("media_errors"):
        yield format_count(log["media_errors"], "media error")
    if log.get("percentage_used", 0) >= WEAR_WARNING_PERCENT:
        yield f"{log['percentage_used']}% of its rated endurance used"
    if data["smartctl"]["exit_status"] & _SELF_TEST_FAILED:
        yield "a failed self-test"


def _describe_error(data: SmartData) -> str:
    for message in data["smartctl"].get("messages", ()):
        if message["severity"] == "error":
            text: str = message["string"].strip().partition("\n")[0]
            if "Permission denied" in text or "not permitted" in text:
                return "permission denied"
            return text
    return f"smartctl exited with status {data['smartctl']['exit_status']}"


def _ata_attributes(data: SmartData) -> list[SmartData]:
    return list(data.get("ata_smart_attributes", {}).get("table", ()))


def _nvme_log(data: SmartData) -> SmartData:
    log: SmartData = data.get("nvme_smart_health_information_log", {})
    return log

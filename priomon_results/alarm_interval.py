"""Detects comparisons in which `alarm_every` differs although nobody has set it.

Its default depends on `sample_every` and on the release, and is not stored with a run.
"""

from __future__ import annotations

from collections.abc import Iterable

from priomon_core.alarm_checks import DEFAULT_ALARM_EVERY_NS, QUICK_METRICS
from priomon_results.workload_speed import Settings

DEFAULT = f"{DEFAULT_ALARM_EVERY_NS // 10**6} ms"
RELEASES_WITHOUT_CHECKS = tuple(f"0.{minor}." for minor in range(8))


def note_different_checks(sides: Iterable[tuple[Settings, str]]) -> list[str]:
    """Return a note if runs with alarms check them at different intervals, due to a default.

    Each side has the flattened settings of a run, and its code version.
    """
    found = dict.fromkeys(
        find_alarm_interval(settings, version)
        for settings, version in sides
        if _has_alarm(settings)
    )
    if len({interval for interval, _ in found}) < 2 or not any(cause for _, cause in found):
        return []
    cases = ", and ".join(f"{interval} {cause or 'where it is set'}" for interval, cause in found)
    return [f"The checks of alarms differ: `alarm_every` is {cases}. Set it to make them equal."]


def find_alarm_interval(settings: Settings, version: str) -> tuple[str, str]:
    """Return a run's effective `alarm_every`, and its cause unless the user has set it."""
    if version.startswith(RELEASES_WITHOUT_CHECKS):
        return "none", "before release 0.8.0"
    if (chosen := settings.get("alarm_every", "auto")) != "auto":
        return chosen, ""
    if settings.get("sample_every", "period") == "period":
        return DEFAULT, "by default"
    return "none", "where `sample_every` is a duration"


def _has_alarm(settings: Settings) -> bool:
    return any(
        settings.get(f"metrics.{name}.alarm", "none") not in ("none", metric.alarm)
        and settings.get(f"metrics.{name}.enabled", True)
        for name, metric in QUICK_METRICS.items()
    )

"""Notices that an agent has lost the monitor, for example in an incomplete upgrade."""

from __future__ import annotations

from pathlib import Path

from priomon_node.features import MONITOR, installed_features

# Only the monitor writes this file. The cluster's configuration would be no evidence, because a
# node that never had the monitor stores a copy too.
MONITOR_FILE = "alerts.json"


def describe_missing_monitor(state_dir: Path | None) -> str | None:
    """Return a warning if the monitor has used this state directory, and is no longer installed."""
    if installed_features() or state_dir is None or not (state_dir / MONITOR_FILE).exists():
        return None
    return (
        f"Alerts, checks and heartbeats are off, because the package {MONITOR} is missing. "
        "Install PrioMon again, and restart the agent. To run without the monitor, "
        f"delete {state_dir / MONITOR_FILE} and restart."
    )

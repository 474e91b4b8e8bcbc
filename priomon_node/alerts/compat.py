"""Keeps names of earlier releases importable. PrioMon itself does not use them."""

from __future__ import annotations

import re
from collections.abc import Container, Mapping

from priomon_node.alerts.conditions import Finding
from priomon_node.alerts.lifecycle import Alert, advance_alerts
from priomon_node.alerts.wording import Reason

WILDCARD = re.compile(r"[*?\[]")
BACK = {"down": "is back", "cut-off": "can reach the other machines again"}
CALLED = {"storage": "disk", "memory": "memory"}
UPKEEP = 60.0, 120.0  # entries used to be re-encrypted at an interval in this range of seconds
WORN = 183 * 24 * 3600  # rules and channels used to be renewed when they had this many seconds left


def follow(
    before: Mapping[str, Alert],
    found: Mapping[str, Finding],
    known: Container[str],
    living: Container[str],
    now: int,
) -> dict[str, Alert]:
    """Return the alerts at `now` (ns), like `advance_alerts`.

    `known` has the names of all machines, and `living` has the names of those that are up.
    """
    kept = {
        incident: alert
        for incident, alert in before.items()
        if incident in found or (alert.state != "pending" and alert.node in known)
    }
    over = {incident: Reason.RECOVERED for incident, alert in kept.items() if alert.node in living}
    return advance_alerts(kept, found, over, (), now)

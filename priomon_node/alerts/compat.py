"""Names that only programs written for earlier releases use."""

from __future__ import annotations

import re
from collections.abc import Container, Mapping

from priomon_node.alerts.conditions import Finding
from priomon_node.alerts.lifecycle import Alert, advance_alerts
from priomon_node.alerts.wording import Reason

WILDCARD = re.compile(r"[*?\[]")
BACK = {"down": "is back", "cut-off": "can reach the other machines again"}
CALLED = {"storage": "disk", "memory": "memory"}
# Seconds; rules and channels used to be renewed when they had this long left.
WORN = 183 * 24 * 3600


def follow(
    before: Mapping[str, Alert],
    found: Mapping[str, Finding],
    known: Container[str],
    living: Container[str],
    now: int,
) -> dict[str, Alert]:
    """Return the alerts at `now` (ns).

    `known` has the names of all machines, and `living` those that can be judged.
    """
    kept = {
        incident: alert
        for incident, alert in before.items()
        if incident in found or (alert.state != "pending" and alert.node in known)
    }
    over = {incident: Reason.RECOVERED for incident, alert in kept.items() if alert.node in living}
    return advance_alerts(kept, found, over, (), now)

"""The series of checks and heartbeats.

The label `node` is present only for a check in a machine's own settings. Reasons are not exported,
because every new text would start a new series.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from priomon_monitor.checks.views import CheckView
from priomon_node.web.prometheus.text_format import Family, gauge, optional_gauge

UP_BY_STATE = {"up": 1, "warning": 1, "down": 0}  # the other states say nothing about the target


def check_families(checks: Sequence[CheckView]) -> Iterator[Family]:
    """Yield the families priomon_check_*."""
    labelled = [(_labels(check), check) for check in checks]
    yield optional_gauge(
        "priomon_check_up",
        "Whether a check or heartbeat is up (1) or down (0). Absent while unknown or paused.",
        ((labels, UP_BY_STATE.get(check["state"])) for labels, check in labelled),
    )
    yield gauge(
        "priomon_check_state",
        "The state of a check or heartbeat: up, warning, down, unknown or paused.",
        ((labels | {"state": check["state"]}, 1) for labels, check in labelled),
    )
    yield gauge(
        "priomon_check_info",
        "The kind and target of a check or heartbeat.",
        (
            (labels | {"kind": check["kind"], "target": check["target"]}, 1)
            for labels, check in labelled
        ),
    )
    yield optional_gauge(
        "priomon_check_response_seconds",
        "The response time of a check's target.",
        ((labels, check["response_seconds"]) for labels, check in labelled),
    )
    yield optional_gauge(
        "priomon_check_certificate_expiry_timestamp_seconds",
        "The Unix time at which the certificate of a check's target expires.",
        ((labels, check["certificate_expires"]) for labels, check in labelled),
    )
    yield optional_gauge(
        "priomon_check_uptime_ratio",
        "Fraction of a period in which a check was up, leaving out unknown and paused time.",
        (
            (labels | {"period": period}, uptime)
            for labels, check in labelled
            for period, uptime in check["uptime"].items()
        ),
    )

    results = [
        (labels | {"from": node}, result)
        for labels, check in labelled
        for node, result in {result["node"]: result for result in check["results"]}.items()
    ]
    yield optional_gauge(
        "priomon_check_probe_up",
        "Whether one machine's latest probe of a check succeeded (1) or failed (0).",
        ((labels, UP_BY_STATE.get(result["state"])) for labels, result in results),
    )
    yield optional_gauge(
        "priomon_check_probe_response_seconds",
        "The response time of a check's target, as measured by one machine.",
        ((labels, result["response_seconds"]) for labels, result in results),
    )


def _labels(check: CheckView) -> dict[str, str]:
    labels = {"check": check["name"]}
    if check["node"]:
        labels["node"] = check["node"]
    return labels

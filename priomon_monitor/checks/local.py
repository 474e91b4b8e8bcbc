"""Builds the rows for the checks that machines define in their own settings files.

Such a check is a metric. Its target and reason are in the status store.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from priomon_core.metrics import ABSENT, CHECK_UNIT
from priomon_core.shared.checks import DETAILS_TOPIC, LocalCheck, read_local_checks
from priomon_monitor.checks.views import CheckView, ResultState, check_view
from priomon_node.agent import Agent
from priomon_node.cluster.machines import Machine, cluster_metrics
from priomon_node.cluster.readings import Reading

FAILING_VALUE = 1.0
_UNDESCRIBED = LocalCheck(kind="", target="")


def local_check_rows(agent: Agent, machines: Iterable[Machine]) -> Iterator[CheckView]:
    """Yield an API row for each check that is defined in one of these machines' own settings."""
    status = agent.node.stores.status
    has_checks = any(metric.unit == CHECK_UNIT for metric in cluster_metrics(agent))
    if not has_checks and not status.machines_with(DETAILS_TOPIC):
        return  # this is called every second, and most clusters have none
    for machine in machines:
        described = read_local_checks(status, machine.name)
        readings = {
            name: reading
            for name, reading in machine.readings.items()
            if reading.metric.unit == CHECK_UNIT
        }
        # A check that has not run yet has no reading, and neither has one on a long dead machine.
        for name in sorted({*described, *readings}):
            check = described.get(name, _UNDESCRIBED)
            yield _build_row(machine, name, check, readings.get(name), agent.unix_time())


def _build_row(
    machine: Machine, name: str, check: LocalCheck, reading: Reading | None, unix_now: float
) -> CheckView:
    state, reason = _judge(machine, name, check, reading)
    row = check_view(name, check.kind, check.target, state, reason)
    row["node"] = machine.name
    row["every_seconds"] = check.every_seconds
    row["failure_rate"] = check.failure_rate
    row["certificate_expires"] = check.certificate_expires
    if state != "unknown" and check.changed_at is not None:
        row["since_seconds"] = max(0.0, unix_now - check.changed_at)
    if state in ("up", "warning"):
        row["response_seconds"] = check.response_seconds
    row["results"] = [
        {
            "node": machine.name,
            "location": machine.tags.get("location", ""),
            "state": state,
            "reason": reason,
            "response_seconds": row["response_seconds"],
        }
    ]
    return row


def _judge(
    machine: Machine, name: str, check: LocalCheck, reading: Reading | None
) -> tuple[ResultState, str]:
    """Return the state of a check and the reason for it."""
    if not machine.is_live:
        return "unknown", f"{machine.name}, which runs this check, is stopped or cannot be reached"
    if check.obstacle or reading is None or reading.level >= ABSENT:
        return "unknown", check.obstacle or "no result yet"
    if reading.level >= reading.metric.level(FAILING_VALUE):
        return "down", dict(machine.check_failures).get(name, "")
    warnings = "; ".join(filter(None, (describe_flaky(check), check.warning)))
    return ("warning" if warnings else "up"), warnings


def describe_flaky(check: LocalCheck) -> str:
    """Return a text such as "fails intermittently: 40% of the recent runs failed", or ""."""
    if not check.failure_rate:
        return ""
    return f"fails intermittently: {check.failure_rate:.0%} of the recent runs failed"

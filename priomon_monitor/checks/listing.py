"""Lists the checks for answers that are mainly about something else."""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from priomon_monitor.checks.service import CheckService
    from priomon_monitor.checks.views import CheckView
    from priomon_node.runtime.supervisor import Supervisor


def list_check_rows(checks: CheckService | None, supervisor: Supervisor) -> list[CheckView]:
    """Return the rows of all checks. If that fails, the machines must still be shown."""
    try:
        return [] if checks is None else checks.rows()
    except Exception as error:
        supervisor.record_failure("list of checks", error)
        return []

"""Finds a stored run's worst alarm, and writes the command that explains it."""

from __future__ import annotations

import shlex

from priomon_results.schema import Run
from priomon_results.store import Store

# An alarm that is late or still under way comes before an overtaken one, and that before a missed
# one, which is often only a short spike.
WORST_ALARM = """
    WITH timed AS (
        SELECT name, metric, t, outcome,
            coalesce(t99, CASE outcome WHEN 'pending' THEN ?2 - t END) AS seconds
        FROM alarm JOIN node USING (run, node) WHERE run = ?1 AND t >= ?3
    )
    SELECT name, metric, t FROM timed WHERE seconds > ?4 OR outcome IN ('overtaken', 'missed')
    ORDER BY seconds DESC, outcome DESC, t LIMIT 1
"""


def suggest_why(run: Run, store: Store, width: int) -> list[str]:
    """Return the lines with the `why` command, if a simulation had a late or missed alarm."""
    alarms = (run.summary.get("truth") or {}).get("alarms")
    if run.mode != "sim" or not alarms or alarms["in_time"] in (None, 1):
        return []
    since = (run.summary["start_up"] or {}).get("seconds", 0)
    rows = store.query(WORST_ALARM, run.id, run.virtual_seconds, since, alarms["within"])
    if not rows:
        return []
    node, metric, at = rows[0]
    is_alone = [*store.path.parent.glob("*.db")] == [store.path]
    path = store.path.parent if is_alone else store.path
    command = f"  python -m priomon_sim why {shlex.quote(str(path))}"
    options = f"{shlex.quote(node)} --metric {shlex.quote(metric)} --at {at:.3f}s"
    if run.id > 1:
        options += f" --run {run.id}"
    lines = [f"{command} {options}"]
    if len(lines[0]) > width:
        lines = [f"{command} \\", f"    {options}"]
    return ["To explain the worst of the late or missed alarms:", *lines]

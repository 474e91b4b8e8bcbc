"""Finds a stored run's first false death and worst alarm, and writes the commands for them."""

import math
import shlex

from priomon_results.measure.caveats import FALSE_DEATHS
from priomon_results.schema import Run
from priomon_results.store import Store

Question = tuple[str, list[str]]  # a sentence, and the arguments of `why` after the run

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
FIRST_FALSE_DEATH = """
    SELECT s.name, o.name, t FROM false_positive AS f
    JOIN node AS s ON (s.run, s.node) = (f.run, subject)
    JOIN node AS o ON (o.run, o.node) = (f.run, observer)
    WHERE f.run = ? AND kind = 'death' ORDER BY t, number LIMIT 1
"""


def suggest_why(run: Run, store: Store, width: int) -> list[str]:
    """Return the lines with the `why` commands for a simulation's false deaths and bad alarms."""
    if run.mode != "sim":
        return []
    lines = []
    for find_question in (_ask_about_death, _ask_about_alarm):
        if question := find_question(run, store):
            sentence, arguments = question
            lines += [sentence, *_write_command(run, store, arguments, width)]
    return lines


def _ask_about_death(run: Run, store: Store) -> Question | None:
    if not FALSE_DEATHS.applies(run.summary):
        return None
    for node, observer, at in store.query(FIRST_FALSE_DEATH, run.id):
        after = min(math.floor(at * 1000 + 1) / 1000, run.virtual_seconds or math.inf)
        arguments = [node, "--by", observer, "--at", f"{after:.3f}s"]
        return "To explain the first false death:", arguments
    return None


def _ask_about_alarm(run: Run, store: Store) -> Question | None:
    alarms = (run.summary.get("truth") or {}).get("alarms")
    if not alarms or alarms["in_time"] in (None, 1):
        return None
    since = (run.summary["start_up"] or {}).get("seconds", 0)
    limits = run.virtual_seconds, since, alarms["within"]
    for node, metric, at in store.query(WORST_ALARM, run.id, *limits):
        arguments = [node, "--metric", metric, "--at", f"{at:.3f}s"]
        return "To explain the worst of the late or missed alarms:", arguments
    return None


def _write_command(run: Run, store: Store, arguments: list[str], width: int) -> list[str]:
    is_alone = [*store.path.parent.glob("*.db")] == [store.path]
    path = store.path.parent if is_alone else store.path
    command = f"  python -m priomon_sim why {shlex.quote(str(path))}"
    options = shlex.join(arguments) + (f" --run {run.id}" if run.id > 1 else "")
    line = f"{command} {options}"
    return [line] if len(line) <= width else [f"{command} \\", f"    {options}"]

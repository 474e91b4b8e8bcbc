"""Writes the command that explains one run of a sweep, whose database has only summaries."""

import json
import re
import shlex

from priomon_results.store import Store
from priomon_results.sweep.outputs import locate_outputs
from priomon_results.sweep.store import FILE_HASHES_KEY, MODE, find_sweep, planned_points
from priomon_sim.scenario.yaml_source import parse_scalar

PLAIN_TEXT = re.compile(r"\w([ :]?[\w./%-])*")
SLOWEST_ALARM = """
    SELECT id, json_extract(summary, '$.truth.alarms.reaction_seconds.longest') AS seconds
    FROM point WHERE sweep = ? AND status = 'complete' AND number IS NOT NULL
    ORDER BY seconds DESC, number, seed LIMIT 1
"""


def advise_on_sweep(store: Store) -> str | None:
    """Return a sentence and a command for one run of the latest sweep, if it has results."""
    sweep = find_sweep(store)
    for run_id, seconds in store.query(SLOWEST_ALARM, sweep.id):
        [run] = (p for p in planned_points(store, sweep.id, ["complete"]) if p.id == run_id)
        outputs = locate_outputs(store.path.parent, sweep.scenario, is_live=MODE in sweep.units)
        words = ["python", "-m", "priomon_sim", "why", str(outputs.scenario)]
        for path, value in run.parameters.items():
            if path not in (FILE_HASHES_KEY, MODE):
                words += ["--set", f"{path}={_write_value(value)}"]
        which = "its first run" if seconds is None else "the run with the slowest alarm"
        return f"For {which}:\n  {shlex.join([*words, '--seed', str(run.seed)])}"
    return None


def _write_value(value: object) -> str:
    """Return a setting's value as YAML, in quotes only if it needs them."""
    if isinstance(value, str) and PLAIN_TEXT.fullmatch(value) and parse_scalar(value) == value:
        return value
    return json.dumps(value, ensure_ascii=False)

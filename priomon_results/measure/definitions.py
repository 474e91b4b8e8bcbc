"""Knows which settings are part of a measure's definition.

Runs that differ in such a setting cannot be compared by that measure. A wider error bound, for
example, is easier to meet, although the values are further off.
"""

from __future__ import annotations

import re
from collections.abc import Iterable

from priomon_results.measure.built_in import COMPUTED_SAVING_ENTRY, PRIORITIES

_PRIORITY = f"(({'|'.join(PRIORITIES)}) )?"
_BOUND = r"\.(bound|scale|floor)"
_AGAINST_BOUND = r"accuracy|reaction time p\d+|missed changes"
_IN_BOUNDS = r"within bound|(mean |true |settled )?error( p\d+)?"
# Patterns for the names of measures, and for the paths of the settings that define them. In a path,
# METRIC stands for the metric in the measure's name.
_DEFINITIONS = {
    f"{_PRIORITY}delivery rate": r"measure\.deadline",
    "alarm accuracy|alarms in time": r"measure\.alarm_within|metrics\..+\.alarm",
    r"alarm reaction time p\d+|missed alarms": r"metrics\..+\.alarm",
    f"(?P<metric>.+): ({_AGAINST_BOUND})": rf"metrics\.METRIC{_BOUND}",
    f"{_PRIORITY}({_AGAINST_BOUND})|{_IN_BOUNDS}": rf"metrics\..+{_BOUND}",
    f"{COMPUTED_SAVING_ENTRY.name}|convergence": r"gossip\.period",
    "query success|partial answers": r"queries\.deadline",
    "data budget used( max)?": r"data(\.budget)?",
}


def find_redefining(measure: str, paths: Iterable[str]) -> list[str]:
    """Return those of the settings' `paths` that are part of the definition of a measure."""
    for names, settings in _DEFINITIONS.items():
        if match := re.fullmatch(names, measure):
            pattern = settings.replace("METRIC", re.escape(match.groupdict().get("metric", "")))
            return [path for path in paths if re.fullmatch(pattern, path)]
    return []


def explain_redefinition(measure: str, path: str) -> str:
    """Return why a change of the setting `path` makes a measure not comparable."""
    if measure == COMPUTED_SAVING_ENTRY.name:
        return f"the baseline follows {path}"
    return f"the definition depends on {path}"

"""Knows which settings are part of a measure's definition.

Runs that differ in such a setting cannot be compared by that measure. A wider error bound, for
example, is easier to meet, although the values are further off.
"""

import re
from collections.abc import Iterable

from priomon_results.measure.built_in import COMPUTED_SAVING_ENTRY
from priomon_results.measure.catalog import find_built_in


def find_redefining(measure: str, paths: Iterable[str]) -> list[str]:
    """Return those of the settings' `paths` that are part of the definition of a measure."""
    found = find_built_in(measure)
    pattern = found.entry.defined_by if found and found.entry else ""
    return [path for path in paths if re.fullmatch(pattern, path)]


def explain_redefinition(measure: str, path: str) -> str:
    """Return why a change of the setting `path` makes a measure not comparable."""
    if measure == COMPUTED_SAVING_ENTRY.name:
        return f"the traffic with JSON follows {path}"
    return f"the definition depends on {path}"

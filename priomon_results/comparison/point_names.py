"""Labels each point of a sweep with what that point sets.

A sweep stores every varied setting for every point: where a point sets none, it has the scenario's
own value. A label leaves those out, unless the points are a grid, in which each sets everything.
"""

import json
import math
from collections.abc import Mapping
from typing import Any

from priomon_results.measure.entry import Settings, look_up
from priomon_results.sweep.table import DESCRIPTION, format_level

NOTHING_SET = "the scenario's own settings"


def name_points(points: Mapping[str, Settings], scenario: Settings) -> dict[str, str]:
    """Return a label for each point, given its values. Distinct descriptions stand for those."""
    descriptions = {point: values.get(DESCRIPTION, "") for point, values in points.items()}
    if len({*filter(None, descriptions.values())}) == len(points):
        return descriptions
    paths = {path for values in points.values() for path in values}
    levels = ({repr(values.get(path)) for values in points.values()} for path in paths)
    is_grid = math.prod(map(len, levels)) == len(points)
    names = {}
    for point, values in points.items():
        own = [path for path in values if is_grid or not _is_default(values[path], path, scenario)]
        names[point] = ", ".join(f"{path}={_format(values[path])}" for path in own) or NOTHING_SET
    return names


def _is_default(value: Any, path: str, scenario: Settings) -> bool:
    try:
        return bool(value == look_up(scenario, path))
    except KeyError, TypeError:  # the scenario lacks the section
        return False


def _format(value: Any) -> str:
    text = format_level(json.dumps(value) if isinstance(value, (dict, list)) else value)
    return text.replace(" %", "%")

"""Lets a grid from `--set` or Python take the place of the points that a file lists."""

from __future__ import annotations

import warnings

from priomon_sim.scenario.errors import ScenarioWarning
from priomon_sim.scenario.yaml_source import Source, to_dotted


def drop_overridden_list(source: Source) -> None:
    """Remove a file's `sweep.list` with a warning, if an override's grid varies one of its keys.

    Only one part of a sweep can vary a setting. The whole list goes, because its other values, such
    as descriptions, would no longer fit. Plots that told its points apart use that key instead.
    """
    match source.data:
        case {"sweep": {"grid": dict(grid), "list": list(points)}}:
            listed = {to_dotted(key) for each in points if isinstance(each, dict) for key in each}
        case _:
            return
    origin = source.location_of(("sweep", "list"))
    added = [key for key in grid if not source.location_of(("sweep", "grid", key)).line]
    shared = [path for path in map(to_dotted, added) if path in listed]
    if not (shared and origin.line):
        return
    del source.data["sweep"]["list"]
    plots = source.data.get("plots")
    for plot in plots.values() if isinstance(plots, dict) else ():
        if isinstance(plot, dict) and str(plot.get("by")) in listed.difference(shared):
            plot["by"] = shared[0]
    message = f"these points are left out, because your grid varies {shared[0]} too"
    warnings.warn(str(origin.problem(("sweep", "list"), message)), ScenarioWarning, stacklevel=2)

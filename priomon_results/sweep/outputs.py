"""Keeps a live and a simulated sweep of one scenario from replacing each other's files.

Their databases and reports always have different names. The first sweep in a folder also gets
NAME-sweep.yaml and plots/. The second gets paths that name its kind, and its saved scenario then
shows which of the two came second.
"""

from pathlib import Path
from typing import NamedTuple


class SweepOutputs(NamedTuple):
    """The paths of a sweep's saved scenario, and of the folder for its plots."""

    scenario: Path
    plots: Path


def locate_outputs(folder: Path, name: str, is_live: bool) -> SweepOutputs:
    """Return where a sweep of the scenario `name` writes, if its database is in `folder`."""
    own, other = (
        SweepOutputs(folder / f"{name}-{kind}.yaml", folder / "plots" / kind)
        for kind in (("lab-sweep", "sim-sweep") if is_live else ("sim-sweep", "lab-sweep"))
    )
    other_database = folder / (f"{name}-sweep.db" if is_live else f"{name}-lab-sweep.db")
    if own.scenario.exists() or (other_database.exists() and not other.scenario.exists()):
        return own
    return SweepOutputs(folder / f"{name}-sweep.yaml", folder / "plots")

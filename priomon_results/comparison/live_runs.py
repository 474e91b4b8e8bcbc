"""Finds a stored live run and the simulations that belong to it."""

import math

from priomon_results.schema import Run
from priomon_results.slowdown import read_slowdown
from priomon_results.store import Store

FOR_LIVE_RUN = "for_live_run"
"""The summary key that marks a simulation that was made only for comparison with a live run."""
STRICT = "strict"
"""The summary key that marks a live run whose report has the verdict of `--strict`."""


def default_runs(store: Store) -> list[int]:
    """Return the IDs of the runs to show if the user chose none. Raises `StoreError`.

    This is the latest complete run. A live run follows the simulation with its seed, and these two
    also stand for the other seeds that were simulated for it.
    """
    latest = store.run()
    runs = _runs_of_scenario(store, latest)
    live = [run for run in runs if run.mode == "live"]
    if not live or not (latest.mode == "live" or latest.summary.get(FOR_LIVE_RUN)):
        return [latest.id]
    twins = [run.id for run in runs if run.mode == "sim" and run.seed == live[-1].seed]
    return [*twins[-1:], live[-1].id]


def compared_runs(store: Store, number: int) -> list[int]:
    """Return the IDs of the runs behind a live run's verdict, or [] if the run has no verdict."""
    live = store.run(number)
    runs = _runs_of_scenario(store, live)
    if (live.mode, live.status) != ("live", "complete") or all(run.mode == "live" for run in runs):
        return []
    # If the run was repeated later, it keeps its place, and so do the simulations that followed it.
    repeats = [run.id for run in runs if (run.mode, run.seed) == ("live", live.seed)]
    end = min((later for later in repeats if later > number), default=math.inf)
    latest = {
        (run.mode, run.seed): run.id
        for run in sorted(runs, key=lambda run: run.id < end)
        if run.mode == "sim" or _read_setup(run) == _read_setup(live)
    }
    return sorted(latest.values())


def _read_setup(live: Run) -> tuple[str | None, int]:
    return live.summary.get("network"), read_slowdown(live.summary)


def _runs_of_scenario(store: Store, like: Run) -> list[Run]:
    """Return the complete runs that differ from a run at most in their seed and mode."""
    wanted = (like.scenario, like.scenario_hash, like.code_version, "complete")
    return [
        run
        for run in store.runs()
        if (run.scenario, run.scenario_hash, run.code_version, run.status) == wanted
    ]

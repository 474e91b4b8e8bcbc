"""The simulator's functions with `defaults: simulator`, for tests that study a bare protocol."""

from functools import partial

import priomon_sim as sim
from priomon_results.stored_settings import FORMAT
from priomon_sim.invariants import fuzz

# As in a stored copy, a setting may then have no effect, which happens in random scenarios.
UNCHECKED = {"stored_format": FORMAT}

load = partial(sim.load, defaults="simulator")
run = partial(sim.run, defaults="simulator")
sweep = partial(sim.sweep, defaults="simulator")


def parse_scenario(data):
    return fuzz.parse_scenario({"defaults": "simulator", **data})

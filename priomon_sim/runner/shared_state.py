"""Applies the setting `shared_state` to runs outside of a sweep."""

from __future__ import annotations

import pickle
import random
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from threading import current_thread, main_thread

import numpy as np

from priomon_sim.scenario.document import Scenario
from priomon_sim.user_code.generators import seeded_globally
from priomon_sim.user_code.runs import UserCode, join_names
from priomon_sim.user_code.state import Snapshot


@contextmanager
def apply_shared_state(scenario: Scenario) -> Iterator[list[str]]:
    """Prepare the user's generators and variables for a run. Yields notes for after the block.

    By default they are left alone, because the user's code may have seeded them. With `false`, the
    same holds in a thread, because other threads may be using them.
    """
    setting = scenario.shared_state if scenario.has_user_code else None
    if setting == "isolated":
        with UserCode(scenario.classes).isolate(scenario.classes, scenario.seed) as notes:
            yield notes
    elif setting is False and current_thread() is main_thread():
        with seeded_globally(scenario.seed):
            yield []
    else:
        yield []


class LeftoverWatch:
    """Prints one note if a run leaves state of the user's code to the next run in this process."""

    def __init__(self) -> None:
        self._has_noted = False

    @contextmanager
    def watch(self, scenario: Scenario) -> Iterator[None]:
        """Watch a run that another one will follow."""
        if self._has_noted or not scenario.has_user_code:
            yield
            return
        snapshot = UserCode(scenario.classes).take_snapshot(scenario.classes)
        before = _read_generators(snapshot)
        yield
        used = {name.rpartition(" ")[0] for name, _ in before ^ _read_generators(snapshot)}
        if names := snapshot.find_changes() | used:
            self._has_noted = True
            print(
                f"note: seed {scenario.seed} leaves {join_names(names)} changed for the next run, "
                "which can therefore give another result alone; set `shared_state: isolated`",
                file=sys.stderr,
            )


def _read_generators(snapshot: Snapshot) -> set[tuple[str, bytes]]:
    """Return the name and state of each generator. A name ends with a number, as in `snapshot`."""
    states: dict[str, object] = {
        "random 1": random.getstate(),
        "np.random 1": np.random.get_state(),
    }
    for name, generator in snapshot.generators.items():
        states[name] = generator.getstate() if isinstance(generator, random.Random) else generator
    return {(name, pickle.dumps(state)) for name, state in states.items()}

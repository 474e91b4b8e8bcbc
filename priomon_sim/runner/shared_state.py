"""Applies the setting `shared_state` to runs outside of a sweep."""

from __future__ import annotations

from contextlib import AbstractContextManager, nullcontext

from priomon_sim.scenario.document import Scenario
from priomon_sim.user_code.runs import UserCode


def apply_shared_state(
    scenario: Scenario, restore: bool = True
) -> AbstractContextManager[list[str]]:
    """Seed the user's generators as a sweep does, and `restore` their variables after the block.

    Yields notes for after the block.
    """
    if scenario.shared_state is True or not scenario.has_user_code:
        return nullcontext([])
    return UserCode(scenario.classes).isolate(scenario.classes, scenario.seed, restore=restore)

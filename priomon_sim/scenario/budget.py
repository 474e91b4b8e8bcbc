"""The `data` of a scenario: which nodes are on metered lines, and what they may spend."""

from __future__ import annotations

from collections.abc import Sequence
from random import Random
from typing import Annotated

from pydantic import Field

from priomon_sim.faults.targets import parse_targets
from priomon_sim.scenario.fields import Settings, Shorthand, Targets
from priomon_sim.scenario.units import Budget


class Data(Settings):
    """A data budget, as an agent has with its setting `data`."""

    budget: Budget
    """Bytes a month that a node may spend, both ways and with all headers, such as 10 MB/month.

    No default.
    """
    nodes: Targets = "all"
    """Who has it: as in faults. Default: all."""

    def budgets_by_node(self, names: Sequence[str], seed: int) -> list[int]:
        """The budget of each node in bytes a month, 0 if it has none.

        Raises `SettingError` if there are no such nodes.
        """
        chosen = parse_targets(str(self.nodes)).choose(
            names, [True] * len(names), Random(f"{seed} data")
        )
        return [self.budget if node in chosen else 0 for node in range(len(names))]


DataOrBudget = Annotated[Data, Shorthand("budget", Annotated[str, Field()])]

"""The section `data` of a scenario: monthly data budgets for nodes on metered connections."""

from collections.abc import Sequence
from random import Random
from typing import Annotated

from pydantic import Field

from priomon_sim.faults.targets import parse_targets
from priomon_sim.scenario.fields import Settings, Shorthand, Targets
from priomon_sim.scenario.units import Budget


class Data(Settings):
    """A monthly data budget, like the agent setting `data`."""

    budget: Budget
    """The traffic that each node may use per month, such as 10 MB/month.

    It counts both directions and all headers. No default.
    """
    nodes: Targets = "all"
    """The nodes that have this budget. Default: all."""

    def budgets_by_node(self, names: Sequence[str], seed: int) -> list[int]:
        """Return each node's budget in bytes per month, or 0 if it has none.

        Raises `SettingError` if `nodes` matches no node.
        """
        running = [True] * len(names)
        metered = parse_targets(str(self.nodes)).choose(names, running, Random(f"{seed} data"))
        return [self.budget if node in metered else 0 for node in range(len(names))]


DataOrBudget = Annotated[Data, Shorthand("budget", Annotated[str, Field()])]

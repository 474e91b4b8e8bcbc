"""The charge of a laptop's battery or a UPS; of several, the emptiest one's."""

from __future__ import annotations

import math
from collections.abc import Mapping
from pathlib import Path

from priomon_core.metrics import BATTERY
from priomon_node.measure import Collector, Value, read_number, read_or_empty

MAX_PLAUSIBLE_PERCENT = 110.0  # %: some count on while they are full


class Battery(Collector):
    """Reads what supplies the machine, not its mouse."""

    measures = (BATTERY,)

    @classmethod
    def exists(cls, root: Path) -> bool:
        return any(root.glob("sys/class/power_supply/*"))

    def read(self, now: int) -> Mapping[str, Value]:
        return {BATTERY.name: min(self._charges(), default=math.nan)}

    def _charges(self) -> list[float]:
        supplies = self._root.glob("sys/class/power_supply/*")
        ours = (
            each
            for each in supplies
            if read_or_empty(each / "type") in ("Battery", "UPS")
            and read_or_empty(each / "scope") != "Device"
        )
        # Else its bay is empty.
        charges = (
            read_number(each / "capacity")
            for each in ours
            if read_or_empty(each / "present") != "0"
        )
        return [min(charge, 100.0) for charge in charges if 0 <= charge <= MAX_PLAUSIBLE_PERCENT]

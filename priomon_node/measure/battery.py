"""Measures the charge of a laptop battery or UPS."""

from __future__ import annotations

import math
from collections.abc import Mapping
from pathlib import Path

from priomon_core.metrics import BATTERY
from priomon_node.measure import Collector, Value, read_number, read_or_empty

MAX_PLAUSIBLE_PERCENT = 110.0  # some full batteries report slightly more than 100%


class Battery(Collector):
    """The lowest charge among the batteries that power the machine."""

    measures = (BATTERY,)

    @classmethod
    def exists(cls, root: Path) -> bool:
        return any(root.glob("sys/class/power_supply/*"))

    def read(self, now: int) -> Mapping[str, Value]:
        charges = []
        for supply in self._root.glob("sys/class/power_supply/*"):
            if _is_system_battery(supply):
                charge = read_number(supply / "capacity")
                if 0 <= charge <= MAX_PLAUSIBLE_PERCENT:
                    charges.append(min(charge, 100.0))
        return {BATTERY.name: min(charges, default=math.nan)}


def _is_system_battery(supply: Path) -> bool:
    return (
        read_or_empty(supply / "type") in ("Battery", "UPS")
        and read_or_empty(supply / "scope") != "Device"  # a peripheral, such as a mouse
        and read_or_empty(supply / "present") != "0"  # an empty battery bay
    )

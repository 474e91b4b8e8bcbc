"""Measures the charge of a laptop battery or UPS.

On Linux, psutil reads only the first battery, which may be an empty bay or that of a mouse.
"""

from __future__ import annotations

import math
from collections.abc import Mapping
from pathlib import Path

from priomon_core.metrics import BATTERY
from priomon_node.measure import Collector, Value, is_linux, portable, read_number, read_or_empty

MAX_PLAUSIBLE_PERCENT = 110.0  # some full batteries report slightly more than 100%


class Battery(Collector):
    """The lowest charge among the batteries that power the machine."""

    measures = (BATTERY,)

    @classmethod
    def exists(cls, root: Path) -> bool:
        return not is_linux() or any(root.glob("sys/class/power_supply/*"))

    def read(self, now: int) -> Mapping[str, Value]:
        if self._is_linux:
            supplies = self._root.glob("sys/class/power_supply/*")
            charges = [_read_charge(supply) for supply in supplies if _is_system_battery(supply)]
        else:
            charges = [portable.battery_percent()]
        valid = [min(charge, 100.0) for charge in charges if 0 <= charge <= MAX_PLAUSIBLE_PERCENT]
        return {BATTERY.name: min(valid, default=math.nan)}


def _read_charge(supply: Path) -> float:
    """Return a battery's charge in percent, or NaN. Some drivers report only absolute figures."""
    percent = read_number(supply / "capacity")
    if not math.isnan(percent):
        return percent
    for quantity in ("energy", "charge"):
        full = read_number(supply / f"{quantity}_full")
        if full > 0:
            return 100 * read_number(supply / f"{quantity}_now") / full
    return math.nan


def _is_system_battery(supply: Path) -> bool:
    return (
        read_or_empty(supply / "type") in ("Battery", "UPS")
        and read_or_empty(supply / "scope") != "Device"  # a peripheral, such as a mouse
        and read_or_empty(supply / "present") != "0"  # an empty battery bay
    )

"""Tests for the battery collector."""

import math

from priomon_core.metrics import BATTERY
from priomon_node.measure.battery import Battery
from tests.support.fake_sysfs import WriteFiles

SUPPLIES = "sys/class/power_supply"


def test_lowest_system_battery_is_reported(machine: WriteFiles) -> None:
    root = machine(
        {
            f"{SUPPLIES}/AC/type": "Mains",
            f"{SUPPLIES}/mouse/type": "Battery",
            f"{SUPPLIES}/mouse/scope": "Device",
        }
    )
    machine({f"{SUPPLIES}/mouse/capacity": 3})
    assert Battery(root).metrics() == []
    machine(
        {
            f"{SUPPLIES}/BAT{i}/{name}": value
            for i in (0, 1)
            for name, value in (("type", "Battery"), ("capacity", 90 - 50 * i))
        }
    )
    battery = Battery(root)
    assert battery.metrics() == [BATTERY]
    assert battery.read(0) == {"battery": 40}


def test_empty_battery_bay_is_ignored_and_charge_is_capped_at_100(machine: WriteFiles) -> None:
    bays = {
        "BAT0": {"type": "Battery", "present": 0, "capacity": 0},
        "BAT1": {"type": "Battery", "present": 1, "capacity": 102},
    }
    root = machine(
        {
            f"{SUPPLIES}/{bay}/{name}": value
            for bay, files in bays.items()
            for name, value in files.items()
        }
    )
    assert Battery(root).read(0) == {"battery": 100}


def test_removed_battery_is_not_measured(machine: WriteFiles) -> None:
    battery = Battery(
        root := machine({f"{SUPPLIES}/BAT0/type": "Battery", f"{SUPPLIES}/BAT0/capacity": 70})
    )
    (root / SUPPLIES / "BAT0/capacity").unlink()
    assert math.isnan(battery.read(0)["battery"])


def test_charge_is_computed_if_the_driver_reports_no_percentage(machine: WriteFiles) -> None:
    files = {"type": "Battery", "charge_now": 1500, "charge_full": 6000}
    root = machine({f"{SUPPLIES}/BAT0/{name}": value for name, value in files.items()})
    assert Battery(root).read(0) == {"battery": 25}

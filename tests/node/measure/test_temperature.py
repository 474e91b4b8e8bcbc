"""Tests for choosing temperature sensors and their alarm thresholds."""

import math
import shutil
from collections.abc import Mapping
from pathlib import Path

import pytest

from priomon_node.measure.temperature import Temperature
from tests.support.fake_sysfs import WriteFiles

CHIPS, ZONES = "sys/class/hwmon/hwmon", "sys/class/thermal/thermal_zone"
INTEL = {
    f"{CHIPS}0/name": "nvme",
    f"{CHIPS}0/temp1_input": 88000,
    f"{CHIPS}3/name": "coretemp",
    f"{CHIPS}3/temp1_label": "Package id 0",
    f"{CHIPS}3/temp1_input": 61000,
    f"{CHIPS}3/temp1_crit": 100000,
    f"{CHIPS}3/temp2_label": "Core 0",
    f"{CHIPS}3/temp2_input": 63000,
    f"{CHIPS}3/temp2_crit": 100000,
}
AMD = {
    f"{CHIPS}1/name": "k10temp",
    f"{CHIPS}1/temp1_label": "Tctl",  # on some processors 27 °C above the truth
    f"{CHIPS}1/temp1_input": 78500,
    f"{CHIPS}1/temp2_label": "Tdie",
    f"{CHIPS}1/temp2_input": 51500,
}
BOARD = {
    f"{ZONES}0/type": "cpu-thermal",
    f"{ZONES}0/temp": 48312,
    f"{ZONES}0/trip_point_0_type": "passive",
    f"{ZONES}0/trip_point_0_temp": 80000,
    f"{ZONES}0/trip_point_1_type": "critical",
    f"{ZONES}0/trip_point_1_temp": 110000,
    f"{ZONES}1/temp": -273000,  # no thermometer is there
}


@pytest.mark.parametrize(
    ("files", "degrees", "alarm"),
    [(INTEL, 61, 98), (AMD, 51.5, None), (BOARD, 48.312, 108), (INTEL | BOARD, 61, 98)],
)
def test_processor_sensor_is_preferred(
    machine: WriteFiles, files: Mapping[str, object], degrees: float, alarm: float | None
) -> None:
    heat = Temperature(machine(files))
    (metric,) = heat.metrics()
    assert metric.alarm == alarm
    assert heat.read(0) == {"temperature": degrees}


def test_implausible_critical_temperature_gives_no_alarm(machine: WriteFiles) -> None:
    (metric,) = Temperature(machine(INTEL | {f"{CHIPS}3/temp1_crit": 0})).metrics()
    assert metric.alarm is None


def test_renumbered_sensor_is_found_again(
    machine: WriteFiles,
) -> None:
    heat = Temperature(root := machine(INTEL))
    shutil.rmtree(root / f"{CHIPS}3")
    assert math.isnan(heat.read(0)["temperature"])
    machine({name.replace("hwmon3", "hwmon7"): content for name, content in INTEL.items()})
    heat.read(0)
    assert heat.read(0) == {"temperature": 61}


def test_virtual_machine_has_no_temperature(tmp_path: Path) -> None:
    assert Temperature(tmp_path).metrics() == []

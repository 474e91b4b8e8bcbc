"""Measures the highest temperature of a group of sensors, and derives an alarm threshold."""

from __future__ import annotations

import math
import re
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from pathlib import Path

from priomon_core.metrics import TEMPERATURE, Metric
from priomon_node.measure import Collector, Value, read_number, read_or_empty

CPU_DRIVERS = (
    "coretemp",
    "k8temp",
    "k10temp",
    "zenpower",
    "via_cputemp",
    "cpu_thermal",
    "soc_thermal",
)
PACKAGE_LABELS = ("Package", "Tdie")  # sensors for a whole processor, as opposed to one core
# Patterns for the types of thermal zones.
CPU_ZONES = re.compile("cpu|soc|pkg|core|cluster", re.IGNORECASE)
OTHER_ZONES = re.compile("bat|charg|gpu|wifi|wlan|modem|skin|pmic", re.IGNORECASE)

# Readings outside this range are sensor errors, because a processor would have shut down.
MIN_PLAUSIBLE_CELSIUS = -60.0
MAX_PLAUSIBLE_CELSIUS = 120.0
# Critical temperatures outside this range are ignored.
MIN_CRITICAL_CELSIUS = 60.0
MAX_CRITICAL_CELSIUS = 150.0
# The alarm is this far below the critical temperature, which processors avoid by throttling.
ALARM_MARGIN_CELSIUS = 2.0

SensorFiles = tuple[Path, Path]  # the current and the critical temperature, in millidegrees


class Thermometers:
    """A group of temperature sensors. `find_sensors` returns the files of each sensor."""

    def __init__(self, find_sensors: Callable[[], Sequence[SensorFiles]]) -> None:
        self._find_sensors = find_sensors
        self._sensors = find_sensors()

    def metrics(self, metric: Metric) -> Sequence[Metric]:
        """Return the temperature metric with its alarm threshold, or nothing without sensors."""
        if not self._sensors:
            return []
        limits = [read_number(critical) / 1000 for _, critical in self._sensors]
        valid = [limit for limit in limits if MIN_CRITICAL_CELSIUS <= limit <= MAX_CRITICAL_CELSIUS]
        alarm = min(valid) - ALARM_MARGIN_CELSIUS if valid else None
        return [replace(metric, alarm=alarm)]

    def hottest(self) -> float:
        """Return the highest temperature in °C, or NaN if no sensor can be read."""
        readings = [read_number(current) / 1000 for current, _ in self._sensors]
        if not readings or any(map(math.isnan, readings)):
            self._sensors = self._find_sensors()  # a reloaded driver has different files
        plausible = [
            degrees
            for degrees in readings
            if MIN_PLAUSIBLE_CELSIUS < degrees < MAX_PLAUSIBLE_CELSIUS
        ]
        return max(plausible, default=math.nan)


class Temperature(Collector):
    """The temperature of the processor, or of the board if the processor has no sensor."""

    measures = (TEMPERATURE,)
    linux_only = True

    @classmethod
    def exists(cls, root: Path) -> bool:
        has_hwmon = any(root.glob("sys/class/hwmon/hwmon*/temp*_input"))
        return has_hwmon or any(root.glob("sys/class/thermal/thermal_zone*"))

    def prepare(self) -> None:
        self._thermometers = Thermometers(lambda: self._hwmon_sensors() or self._thermal_zones())

    def metrics(self) -> Sequence[Metric]:
        return self._thermometers.metrics(TEMPERATURE)

    def read(self, now: int) -> Mapping[str, Value]:
        return {TEMPERATURE.name: self._thermometers.hottest()}

    def _hwmon_sensors(self) -> list[SensorFiles]:
        """Return the package sensors of the CPU drivers, or else all of their sensors."""
        inputs: list[Path] = []
        for chip in self._root.glob("sys/class/hwmon/hwmon*"):
            if read_or_empty(chip / "name") in CPU_DRIVERS:
                inputs += chip.glob("temp*_input")
        packages = [
            file
            for file in inputs
            if read_or_empty(_sibling(file, "label")).startswith(PACKAGE_LABELS)
        ]
        return [(file, _sibling(file, "crit")) for file in packages or inputs]

    def _thermal_zones(self) -> list[SensorFiles]:
        """Return the CPU's thermal zones, or else all zones not assigned to another device."""
        zones = self._root.glob("sys/class/thermal/thermal_zone*")
        types = {zone: read_or_empty(zone / "type") for zone in zones}
        candidates = [zone for zone, kind in types.items() if not OTHER_ZONES.search(kind)]
        cpu_zones = [zone for zone in candidates if CPU_ZONES.search(types[zone])]
        return [(zone / "temp", _critical_trip_point(zone)) for zone in cpu_zones or candidates]


def _critical_trip_point(zone: Path) -> Path:
    """Return the file with a zone's critical temperature, or a nonexistent path if it has none."""
    for file in zone.glob("trip_point_*_type"):
        if read_or_empty(file) == "critical":
            return file.with_name(file.name.replace("_type", "_temp"))
    return zone / "none"


def _sibling(input_file: Path, suffix: str) -> Path:
    """Return another file of the same sensor, such as temp1_crit for temp1_input."""
    return input_file.with_name(input_file.name.replace("_input", f"_{suffix}"))

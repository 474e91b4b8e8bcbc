"""Temperatures: the hottest of some thermometers, and the one at which they say that it gets
critical.
"""

from __future__ import annotations

import math
import re
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from pathlib import Path

from priomon_core.metrics import TEMPERATURE, Metric
from priomon_node.measure import Collector, Value, read_number, read_or_empty

# drivers.
CPU_DRIVERS = (
    "coretemp",
    "k8temp",
    "k10temp",
    "zenpower",
    "via_cputemp",
    "cpu_thermal",
    "soc_thermal",
)
# Of processors, by what the kernel calls their types.
CPU_ZONES = re.compile("cpu|soc|pkg|core|cluster", re.IGNORECASE)
OTHER_ZONES = re.compile("bat|charg|gpu|wifi|wlan|modem|skin|pmic", re.IGNORECASE)
PACKAGE_LABELS = ("Package", "Tdie")  # labels of what stands for a whole processor
# °C: what is beyond is no measurement, because a processor turns itself off before.
MIN_PLAUSIBLE_CELSIUS, MAX_PLAUSIBLE_CELSIUS = -60.0, 120.0
MAX_CRITICAL_CELSIUS = 150.0
MIN_CRITICAL_CELSIUS = 60.0
# °C below the critical point, where processors slow down to stay below it.
ALARM_MARGIN_CELSIUS = 2.0


class Thermometers:
    """The thermometers that `find` finds: a file for each, with the one of its critical point."""

    def __init__(self, find: Callable[[], Sequence[tuple[Path, Path]]]) -> None:
        self._find = find
        self._files = find()

    def metrics(self, metric: Metric) -> Sequence[Metric]:
        """The metric with its alarm, if there are any."""
        critical = [
            degrees
            for _, limit in self._files
            if MIN_CRITICAL_CELSIUS
            <= (degrees := read_number(limit) / 1000)
            <= MAX_CRITICAL_CELSIUS
        ]
        return (
            [replace(metric, alarm=min(critical) - ALARM_MARGIN_CELSIUS if critical else None)]
            if self._files
            else []
        )

    def hottest(self) -> float:
        """In °C, NaN if none can be read."""
        read = [read_number(file) / 1000 for file, _ in self._files]
        if not read or any(map(math.isnan, read)):
            self._files = self._find()  # a driver that was loaded again has other files
        return max(
            (
                degrees
                for degrees in read
                if MIN_PLAUSIBLE_CELSIUS < degrees < MAX_PLAUSIBLE_CELSIUS
            ),
            default=math.nan,
        )


class Temperature(Collector):
    """The temperature of the processor, or of the board where that is unknown."""

    measures = (TEMPERATURE,)

    @classmethod
    def exists(cls, root: Path) -> bool:
        return any(root.glob("sys/class/hwmon/hwmon*/temp*_input")) or any(
            root.glob("sys/class/thermal/thermal_zone*")
        )

    def prepare(self) -> None:
        self._thermometers = Thermometers(lambda: self._processors() or self._zones())

    def metrics(self) -> Sequence[Metric]:
        return self._thermometers.metrics(TEMPERATURE)

    def read(self, now: int) -> Mapping[str, Value]:
        return {TEMPERATURE.name: self._thermometers.hottest()}

    def _processors(self) -> list[tuple[Path, Path]]:
        chips = [
            chip
            for chip in self._root.glob("sys/class/hwmon/hwmon*")
            if read_or_empty(chip / "name") in CPU_DRIVERS
        ]
        found = [file for chip in chips for file in chip.glob("temp*_input")]
        whole = [
            file
            for file in found
            if read_or_empty(_beside(file, "label")).startswith(PACKAGE_LABELS)
        ]
        return [(file, _beside(file, "crit")) for file in whole or found]

    def _zones(self) -> list[tuple[Path, Path]]:
        """Those of the processor; else all but those of other parts."""
        kinds = {
            zone: read_or_empty(zone / "type")
            for zone in self._root.glob("sys/class/thermal/thermal_zone*")
        }
        meant = [
            zone
            for zone, kind in kinds.items()
            if CPU_ZONES.search(kind) and not OTHER_ZONES.search(kind)
        ]
        found = []
        for zone in meant or [zone for zone, kind in kinds.items() if not OTHER_ZONES.search(kind)]:
            points = [
                point
                for point in zone.glob("trip_point_*_type")
                if read_or_empty(point) == "critical"
            ]
            limit = (
                points[0].with_name(points[0].name.replace("_type", "_temp"))
                if points
                else zone / "none"
            )
            found.append((zone / "temp", limit))
        return found


def _beside(file: Path, part: str) -> Path:
    return file.with_name(file.name.replace("_input", f"_{part}"))

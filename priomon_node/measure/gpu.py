"""Measures GPUs: AMD and Intel through sysfs, and NVIDIA through the driver's library NVML.

A suspended AMD or Intel GPU counts as idle, and is not woken up to read its other values.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING, Any, TypeVar

from priomon_core.errors import PriomonError
from priomon_core.metrics import GPU, GPU_MEMORY, GPU_TEMPERATURE, Metric
from priomon_node.measure import Collector, Value, read_number, read_or_empty
from priomon_node.measure.temperature import ALARM_MARGIN_CELSIUS, SensorFiles, Thermometers

if TYPE_CHECKING:
    import ctypes

# The files in which Intel's drivers i915 and xe count the milliseconds that the GPU was idle.
IDLE_TIME_FILES = (
    "gt/gt0/rc6_residency_ms",
    "power/rc6_residency_ms",
    "device/tile0/gt0/gtidle/idle_residency_ms",
)
NS_PER_MS = 1_000_000
NVIDIA_DEVICE = "dev/nvidiactl"
NVML_LIBRARY = "libnvidia-ml.so.1"
NVML_SLOWDOWN_THRESHOLD = 1  # in nvmlTemperatureThresholds_t: where the GPU starts to throttle

Result = TypeVar("Result")


class Card:
    """One AMD or Intel GPU, given by its directory in /sys/class/drm."""

    def __init__(self, folder: Path) -> None:
        self._device = folder / "device"
        self._busy_file = self._device / "gpu_busy_percent"
        idle_files = (folder / name for name in IDLE_TIME_FILES)
        self._idle_file = next((file for file in idle_files if file.exists()), None)
        self._previous_idle = 0, math.nan  # the time of the last reading, and its idle milliseconds
        self.memory_bytes = read_number(self._device / "mem_info_vram_total")
        self.is_measured = self._busy_file.exists() or self._idle_file is not None
        self.thermometers = Thermometers(self._find_sensors)

    def _find_sensors(self) -> list[SensorFiles]:
        inputs = self._device.glob("hwmon/hwmon*/temp1_input")
        return [(file, file.with_name("temp1_crit")) for file in inputs]

    @property
    def is_suspended(self) -> bool:
        """Whether the GPU is powered down because it is unused."""
        return read_or_empty(self._device / "power/runtime_status") == "suspended"

    def load_percent(self, now: int) -> float:
        """Return the percentage of time that the GPU was busy, or for Intel, awake."""
        if self._idle_file is None:
            return read_number(self._busy_file)
        previous_time, previous_idle_ms = self._previous_idle
        idle_ms = read_number(self._idle_file)
        self._previous_idle = now, idle_ms
        if now <= previous_time or idle_ms < previous_idle_ms:  # a GPU reset clears the counter
            return math.nan
        percent = 100 * (1 - (idle_ms - previous_idle_ms) * NS_PER_MS / (now - previous_time))
        if math.isnan(percent):
            return math.nan
        return min(max(percent, 0.0), 100.0)

    def memory_percent(self) -> float:
        """Return the percentage of the GPU's memory that is in use."""
        if not self.memory_bytes:
            return math.nan
        return 100 * read_number(self._device / "mem_info_vram_used") / self.memory_bytes


class Graphics(Collector):
    """All AMD and Intel GPUs combined. Integrated GPUs are omitted if there are discrete ones."""

    measures = GPU, GPU_MEMORY, GPU_TEMPERATURE
    in_containers = True
    linux_only = True

    def prepare(self) -> None:
        self._folders = _card_folders(self._root)
        cards = _find_cards(self._root)
        largest = max(finite_values(card.memory_bytes for card in cards), default=0.0)
        # An integrated GPU is recognised by having far less memory than the largest one.
        self._cards = [card for card in cards if not largest or card.memory_bytes >= largest / 2]

    @classmethod
    def exists(cls, root: Path) -> bool:
        """Return whether there is an AMD or Intel GPU and no NVIDIA GPU, which takes priority."""
        return not (root / NVIDIA_DEVICE).exists() and bool(_find_cards(root))

    def metrics(self) -> Sequence[Metric]:
        metrics = [GPU]
        if any(card.memory_bytes > 0 for card in self._cards):
            metrics.append(GPU_MEMORY)
        temperatures: list[Metric] = []
        for card in self._cards:
            temperatures += card.thermometers.metrics(GPU_TEMPERATURE)
        return metrics + temperatures[:1]

    def read(self, now: int) -> Mapping[str, Value]:
        if _card_folders(self._root) != self._folders:  # a GPU was plugged in or removed
            self.prepare()
        awake = [card for card in self._cards if not card.is_suspended]
        loads = list(finite_values(card.load_percent(now) for card in awake))
        loads += [0.0] * (len(self._cards) - len(awake))
        memory = list(finite_values(card.memory_percent() for card in awake))
        temperatures = finite_values(card.thermometers.hottest() for card in awake)
        return {
            GPU.name: mean(loads),
            GPU_MEMORY.name: mean(memory),
            GPU_TEMPERATURE.name: max(temperatures, default=math.nan),
        }


def _card_folders(root: Path) -> list[Path]:
    """Return the directories of all GPUs. Connectors such as card0-HDMI-A-1 are skipped."""
    folders = sorted(root.glob("sys/class/drm/card*"))
    return [folder for folder in folders if folder.name.removeprefix("card").isdecimal()]


def _find_cards(root: Path) -> list[Card]:
    """Return the GPUs whose load can be read."""
    return [card for card in map(Card, _card_folders(root)) if card.is_measured]


def finite_values(values: Iterable[float]) -> Iterator[float]:
    """Yield the values that are neither NaN nor infinite."""
    return (value for value in values if math.isfinite(value))


def mean(values: Sequence[float]) -> float:
    """Return the arithmetic mean, or NaN if there are no values."""
    return sum(values) / len(values) if values else math.nan


class NvmlError(PriomonError):
    """An NVML function returned an error."""


def load_nvml() -> Any:
    """Load the NVML library. Raises `OSError` if it is not installed."""
    import ctypes

    return ctypes.CDLL(NVML_LIBRARY)


class Nvidia(Collector):
    """All NVIDIA GPUs combined: mean load, total memory usage, and the highest temperature."""

    measures = GPU, GPU_MEMORY, GPU_TEMPERATURE
    in_containers = True
    linux_only = True

    def prepare(self) -> None:
        import ctypes  # imported late, to save memory on machines without an NVIDIA GPU

        self._ctypes = ctypes
        self._library: Any = None
        self._gpu_count = 0  # 0 while the library is closed

    @classmethod
    def exists(cls, root: Path) -> bool:
        return (root / NVIDIA_DEVICE).exists()

    def metrics(self) -> Sequence[Metric]:
        return [
            self._with_alarm(metric) if metric is GPU_TEMPERATURE else metric
            for metric in super().metrics()
        ]

    def read(self, now: int) -> Mapping[str, Value]:
        try:
            self._open()
        except (OSError, NvmlError) as error:
            self._close()
            return {GPU.name: f"the NVIDIA driver does not work: {error}"}
        loads = self._query_all(self._read_load)
        memory = self._query_all(self._read_memory)
        temperatures = self._query_all(self._read_temperature)
        responding = loads.keys() | memory.keys() | temperatures.keys()
        if not responding:
            self._close()  # the driver may have been reloaded
            return {GPU.name: "no NVIDIA GPU answers"}
        readings: dict[str, Value] = {
            f"GPU {index}": "it does not answer"
            for index in range(self._gpu_count)
            if index not in responding
        }
        used_bytes = sum(used for used, _ in memory.values())
        total_bytes = sum(total for _, total in memory.values())
        readings[GPU.name] = mean(list(loads.values()))
        readings[GPU_MEMORY.name] = 100 * used_bytes / total_bytes if total_bytes else math.nan
        readings[GPU_TEMPERATURE.name] = max(temperatures.values(), default=math.nan)
        return readings

    def _query_all(self, read: Callable[[ctypes.c_void_p], Result]) -> dict[int, Result]:
        """Return the result of `read` by GPU index, omitting GPUs that fail or lack support."""
        results = {}
        for index in range(self._gpu_count):
            with suppress(NvmlError):
                device = self._query(
                    "nvmlDeviceGetHandleByIndex_v2",
                    self._ctypes.c_void_p(),
                    self._ctypes.c_uint(index),
                )
                results[index] = read(device)
        return results

    def _open(self) -> None:
        if self._gpu_count:
            return
        self._library = load_nvml()
        self._call("nvmlInit_v2")
        self._gpu_count = self._query("nvmlDeviceGetCount_v2", self._ctypes.c_uint()).value
        if not self._gpu_count:
            raise NvmlError("there is no GPU")

    def _close(self) -> None:
        if self._library is not None:
            self._library.nvmlShutdown()
        self._library = None
        self._gpu_count = 0

    def _call(self, function: str, *arguments: Any) -> None:
        """Call an NVML function. Raises `NvmlError`."""
        status = getattr(self._library, function)(*arguments)
        if status:
            raise NvmlError(f"{function} failed with code {status}")

    def _query(self, function: str, output: Any, *arguments: Any) -> Any:
        """Call an NVML function whose last argument points to `output`, and return `output`."""
        self._call(function, *arguments, self._ctypes.byref(output))
        return output

    def _read_load(self, device: ctypes.c_void_p) -> float:
        """Return the percentage of time that a GPU was busy."""
        output = (self._ctypes.c_uint * 2)()
        busy_percent, _ = self._query("nvmlDeviceGetUtilizationRates", output, device)
        return float(busy_percent)

    def _read_memory(self, device: ctypes.c_void_p) -> tuple[int, int]:
        """Return a GPU's used and total memory in bytes."""
        output = (self._ctypes.c_ulonglong * 3)()
        total, _, used = self._query("nvmlDeviceGetMemoryInfo", output, device)
        return used, total

    def _read_temperature(self, device: ctypes.c_void_p) -> float:
        uint = self._ctypes.c_uint
        return float(self._query("nvmlDeviceGetTemperature", uint(), device, uint(0)).value)

    def _read_slowdown_temperature(self, device: ctypes.c_void_p) -> float:
        uint = self._ctypes.c_uint
        threshold = uint(NVML_SLOWDOWN_THRESHOLD)
        output = self._query("nvmlDeviceGetTemperatureThreshold", uint(), device, threshold)
        return float(output.value)

    def _with_alarm(self, metric: Metric) -> Metric:
        limits = self._query_all(self._read_slowdown_temperature)
        if not limits:  # newer GPUs do not report a slowdown temperature
            return metric
        return replace(metric, alarm=min(limits.values()) - ALARM_MARGIN_CELSIUS)

"""GPUs: those of AMD and Intel as the kernel shows them, those of NVIDIA through the library that
comes with the driver (NVML).

A GPU that sleeps has no load, and is not woken to measure the rest.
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
from priomon_node.measure.temperature import ALARM_MARGIN_CELSIUS, Thermometers

if TYPE_CHECKING:
    import ctypes

# Where Intel's drivers i915 and xe count the ms in which the GPU slept.
IDLE_TIME_FILES = (
    "gt/gt0/rc6_residency_ms",
    "power/rc6_residency_ms",
    "device/tile0/gt0/gtidle/idle_residency_ms",
)
NS_PER_MS = 1_000_000  # ns
NVIDIA_DEVICE = "dev/nvidiactl"  # their device


class Card:
    """One GPU."""

    def __init__(self, folder: Path) -> None:
        self._device = folder / "device"
        self._busy = self._device / "gpu_busy_percent"
        self._slept = next(
            (folder / name for name in IDLE_TIME_FILES if (folder / name).exists()), None
        )
        self._then = 0, math.nan
        self.memory_bytes = read_number(self._device / "mem_info_vram_total")
        self.is_measured = self._busy.exists() or self._slept is not None
        self.thermometers = Thermometers(
            lambda: [
                (file, file.with_name("temp1_crit"))
                for file in self._device.glob("hwmon/hwmon*/temp1_input")
            ]
        )

    @property
    def is_suspended(self) -> bool:
        """Whether it is switched off while nobody uses it."""
        return read_or_empty(self._device / "power/runtime_status") == "suspended"

    def load_percent(self, now: int) -> float:
        """% of the time in which it worked, or on Intel was awake."""
        if self._slept is None:
            return read_number(self._busy)
        (then, before), slept = self._then, read_number(self._slept)
        self._then = now, slept
        share = 100 * (1 - (slept - before) * NS_PER_MS / (now - then)) if now > then else math.nan
        return min(max(share, 0.0), 100.0) if share == share else math.nan

    def memory_percent(self) -> float:
        """% of its memory."""
        return (
            100 * read_number(self._device / "mem_info_vram_used") / self.memory_bytes
            if self.memory_bytes
            else math.nan
        )


class Graphics(Collector):
    """All GPUs together; without those in the processor if there are others."""

    measures = GPU, GPU_MEMORY, GPU_TEMPERATURE
    in_containers = True

    def prepare(self) -> None:
        cards = _measured_cards(self._root)
        most = max(
            (card.memory_bytes for card in cards if card.memory_bytes == card.memory_bytes),
            default=0.0,
        )
        self._cards = [card for card in cards if card.memory_bytes >= most / 2 or not most]

    @classmethod
    def exists(cls, root: Path) -> bool:
        """On a machine with NVIDIA GPUs, only those are measured."""
        return not (root / NVIDIA_DEVICE).exists() and bool(_measured_cards(root))

    def metrics(self) -> Sequence[Metric]:
        heat = [
            metric for card in self._cards for metric in card.thermometers.metrics(GPU_TEMPERATURE)
        ]
        return [
            GPU,
            *([GPU_MEMORY] if any(card.memory_bytes > 0 for card in self._cards) else []),
            *heat[:1],
        ]

    def read(self, now: int) -> Mapping[str, Value]:
        awake = [card for card in self._cards if not card.is_suspended]
        loads = [
            *finite_values(card.load_percent(now) for card in awake),
            *(0.0 for _ in range(len(self._cards) - len(awake))),
        ]
        return {
            GPU.name: mean(loads),
            GPU_MEMORY.name: mean([*finite_values(card.memory_percent() for card in awake)]),
            GPU_TEMPERATURE.name: max(
                finite_values(card.thermometers.hottest() for card in awake), default=math.nan
            ),
        }


def _measured_cards(root: Path) -> list[Card]:
    folders = (
        each
        for each in sorted(root.glob("sys/class/drm/card*"))
        if each.name.removeprefix("card").isdecimal()
    )
    return [card for folder in folders if (card := Card(folder)).is_measured]


def finite_values(values: Iterable[float]) -> Iterator[float]:
    """The values that could be read."""
    return (value for value in values if math.isfinite(value))


def mean(values: Sequence[float]) -> float:
    """NaN if there are none."""
    return sum(values) / len(values) if values else math.nan


NVML_LIBRARY = "libnvidia-ml.so.1"
# The threshold at which a GPU protects itself, in nvmlTemperatureThresholds_t.
NVML_SLOWDOWN_THRESHOLD = 1

Answer = TypeVar("Answer")


class NvmlError(PriomonError):
    """The library refused."""


def load_nvml() -> Any:
    """The library. Raises `OSError` if there is none."""
    import ctypes

    return ctypes.CDLL(NVML_LIBRARY)


class Nvidia(Collector):
    """All GPUs together: load and memory of all, and the temperature of the hottest.

    One that fails is left out.
    """

    measures = GPU, GPU_MEMORY, GPU_TEMPERATURE
    in_containers = True

    def prepare(self) -> None:
        import ctypes  # costs memory, which only machines with such a GPU need

        self._c = ctypes
        self._library: Any = None
        self._count = 0  # of GPUs; 0 while the library is closed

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
        loads, memory, heat = (
            self._each(self._busy),
            self._each(self._memory),
            self._each(self._degrees),
        )
        answering = loads.keys() | memory.keys() | heat.keys()
        if not answering:
            self._close()  # the driver may have been loaded again
            return {GPU.name: "no NVIDIA GPU answers"}
        lost: dict[str, Value] = {
            f"GPU {number}": "it does not answer"
            for number in range(self._count)
            if number not in answering
        }
        return lost | {
            GPU.name: mean([*loads.values()]),
            GPU_MEMORY.name: 100
            * sum(used for used, _ in memory.values())
            / (sum(size for _, size in memory.values()) or math.nan),
            GPU_TEMPERATURE.name: max(heat.values(), default=math.nan),
        }

    def _each(self, ask: Callable[[ctypes.c_void_p], Answer]) -> dict[int, Answer]:
        """The answers of the GPUs by number.

        GPUs that fail or do not support the query are left out.
        """
        found = {}
        for index in range(self._count):
            with suppress(NvmlError):
                found[index] = ask(
                    self._ask(
                        "nvmlDeviceGetHandleByIndex_v2", self._c.c_void_p(), self._c.c_uint(index)
                    )
                )
        return found

    def _open(self) -> None:
        if self._count:
            return
        self._library = load_nvml()
        self._call("nvmlInit_v2")
        self._count = self._ask("nvmlDeviceGetCount_v2", self._c.c_uint()).value
        if not self._count:
            raise NvmlError("there is no GPU")

    def _close(self) -> None:
        if self._library is not None:
            self._library.nvmlShutdown()
        self._library, self._count = None, 0

    def _call(self, name: str, *arguments: Any) -> None:
        """Call a function. Raises `NvmlError`."""
        if code := getattr(self._library, name)(*arguments):
            raise NvmlError(f"{name} failed with code {code}")

    def _ask(self, name: str, answer: Any, *arguments: Any) -> Any:
        """The answer that a function writes to its last argument."""
        self._call(name, *arguments, self._c.byref(answer))
        return answer

    def _busy(self, device: ctypes.c_void_p) -> float:
        """% of the time in which it worked."""
        return float(self._ask("nvmlDeviceGetUtilizationRates", (self._c.c_uint * 2)(), device)[0])

    def _memory(self, device: ctypes.c_void_p) -> tuple[int, int]:
        """Bytes in use and in all."""
        size, _, used = self._ask("nvmlDeviceGetMemoryInfo", (self._c.c_ulonglong * 3)(), device)
        return used, size

    def _degrees(self, device: ctypes.c_void_p) -> float:
        return float(
            self._ask("nvmlDeviceGetTemperature", self._c.c_uint(), device, self._c.c_uint(0)).value
        )

    def _with_alarm(self, metric: Metric) -> Metric:
        ask, number = "nvmlDeviceGetTemperatureThreshold", self._c.c_uint  # newer GPUs do not tell
        limits = self._each(
            lambda device: float(
                self._ask(ask, number(), device, number(NVML_SLOWDOWN_THRESHOLD)).value
            )
        )
        return (
            replace(metric, alarm=min(limits.values()) - ALARM_MARGIN_CELSIUS) if limits else metric
        )

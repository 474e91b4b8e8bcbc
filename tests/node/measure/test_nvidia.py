"""Tests for the collector of NVIDIA GPUs, with a fake NVML library."""

from __future__ import annotations

from typing import Any

import pytest

from priomon_core.metrics import GPU, GPU_MEMORY
from priomon_node.measure import gpu as nvidia
from priomon_node.measure.gpu import Nvidia

LOST, NOT_SUPPORTED = 15, 3  # codes of nvmlReturn_t


class Library:
    """A fake NVML with two GPUs. `failing` maps function names to error codes."""

    def __init__(self) -> None:
        self.failing: dict[str, int] = {}
        self.lost: int | None = None
        """The number of a GPU that has fallen off its bus."""
        self.unreachable: set[int] = set()
        """The numbers of GPUs for which there is no handle, because they were lost before the
        library was opened.
        """
        self.opened = 0

    def __getattr__(self, name: str) -> Any:
        def call(*arguments: Any) -> int:
            if code := self.failing.get(name, 0):
                return code
            answer, gpu = getattr(arguments[-1], "_obj", None) if arguments else None, 0
            if name.startswith("nvmlDeviceGet") and len(arguments) > 1:
                gpu = arguments[0].value - (name != "nvmlDeviceGetHandleByIndex_v2")
                if gpu == self.lost and name != "nvmlDeviceGetHandleByIndex_v2":
                    return LOST
                if gpu in self.unreachable:
                    return LOST
            match name:
                case "nvmlInit_v2":
                    self.opened += 1
                case "nvmlShutdown":
                    self.opened -= 1
                case "nvmlDeviceGetCount_v2":
                    answer.value = 2
                case "nvmlDeviceGetHandleByIndex_v2":
                    answer.value = gpu + 1
                case "nvmlDeviceGetUtilizationRates":
                    answer[:] = 100 - 50 * gpu, 7
                case "nvmlDeviceGetMemoryInfo":
                    answer[:] = 80, 80 - 20 * (gpu + 1), 20 * (gpu + 1)  # total, free, used
                case "nvmlDeviceGetTemperature":
                    answer.value = 60 + gpu
                case "nvmlDeviceGetTemperatureThreshold":
                    answer.value = 90 + gpu
                case _:
                    raise AttributeError(name)
            return 0

        return call


@pytest.fixture
def library(monkeypatch: pytest.MonkeyPatch) -> Library:
    found = Library()
    monkeypatch.setattr(nvidia, "load_nvml", lambda: found)
    return found


def test_all_gpus_are_combined(library: Library) -> None:
    cards = Nvidia()
    first, second, third = cards.metrics()
    assert (first, second, third.name, third.alarm) == (GPU, GPU_MEMORY, "gpu_temperature", 88)
    assert cards.read(0) == {"gpu": 75, "gpu_memory": 37.5, "gpu_temperature": 61}
    assert library.opened == 1


def test_lost_gpu_is_reported_and_others_are_measured(library: Library) -> None:
    library.lost = 0
    assert Nvidia().read(0) == {
        "gpu": 50,
        "gpu_memory": 50,
        "gpu_temperature": 61,
        "GPU 0": "it does not answer",
    }


def test_gpu_lost_before_the_start_does_not_hide_others(library: Library) -> None:
    library.unreachable = {0}
    cards = Nvidia()
    assert cards.read(0) == {
        "gpu": 50,
        "gpu_memory": 50,
        "gpu_temperature": 61,
        "GPU 0": "it does not answer",
    }
    library.unreachable = set()
    assert cards.read(0) == {"gpu": 75, "gpu_memory": 37.5, "gpu_temperature": 61}
    assert library.opened == 1


def test_unsupported_query_gives_no_metric(library: Library) -> None:
    library.failing = {
        "nvmlDeviceGetUtilizationRates": NOT_SUPPORTED,
        "nvmlDeviceGetTemperatureThreshold": NOT_SUPPORTED,
    }
    found = Nvidia().metrics()
    assert [(metric.name, metric.alarm) for metric in found] == [
        ("gpu_memory", None),
        ("gpu_temperature", None),
    ]


def test_lost_gpus_are_measured_again_when_they_return(library: Library) -> None:
    cards = Nvidia()
    cards.read(0)
    library.failing = dict.fromkeys(
        ("nvmlDeviceGetUtilizationRates", "nvmlDeviceGetMemoryInfo", "nvmlDeviceGetTemperature"),
        LOST,
    )
    assert cards.read(0) == {"gpu": "no NVIDIA GPU answers"}
    assert library.opened == 0
    library.failing = {"nvmlInit_v2": LOST}
    assert cards.read(0) == {
        "gpu": "the NVIDIA driver does not work: nvmlInit_v2 failed with code 15"
    }
    library.failing = {}
    assert cards.read(0)["gpu"] == 75


def test_missing_nvml_library_is_reported(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(nvidia, "NVML_LIBRARY", "libno-such-library.so.1")
    cards = Nvidia()
    assert cards.metrics() == [GPU]
    assert "the NVIDIA driver does not work: libno-such-library.so.1: cannot open" in str(
        cards.read(0)["gpu"]
    )

"""Tests for the collector of AMD and Intel GPUs."""

import math
from pathlib import Path

import pytest

from priomon_core.config import SECOND
from priomon_core.metrics import GPU, GPU_MEMORY
from priomon_node.measure.gpu import Graphics
from tests.support.fake_sysfs import WriteFiles

GB = 10**9


def amd(card: int, busy: int, memory: int, used: int, degrees: int = 50) -> dict[str, object]:
    device = f"sys/class/drm/card{card}/device"
    return {
        f"{device}/gpu_busy_percent": busy,
        f"{device}/mem_info_vram_total": memory,
        f"{device}/mem_info_vram_used": used,
        f"{device}/hwmon/hwmon4/temp1_input": degrees * 1000,
        f"{device}/hwmon/hwmon4/temp1_crit": 100_000,
        f"{device}/power/runtime_status": "active",
    }


def test_discrete_gpus_are_combined_without_the_integrated_one(machine: WriteFiles) -> None:
    cards = Graphics(
        machine(
            amd(0, 90, 16 * GB, 8 * GB)
            | amd(1, 30, 16 * GB, 4 * GB, 70)
            | amd(2, 5, GB // 2, GB // 2, 80)
        )
    )
    first, second, third = cards.metrics()
    assert (first, second, third.name, third.alarm) == (GPU, GPU_MEMORY, "gpu_temperature", 98)
    assert cards.read(0) == {"gpu": 60, "gpu_memory": 37.5, "gpu_temperature": 70}


def test_suspended_gpu_is_idle_and_not_woken(machine: WriteFiles) -> None:
    cards = Graphics(
        machine(
            amd(0, 90, 16 * GB, 8 * GB)
            | {"sys/class/drm/card0/device/power/runtime_status": "suspended"}
        )
    )
    found = cards.read(0)
    assert found["gpu"] == 0
    assert math.isnan(found["gpu_memory"]) and math.isnan(found["gpu_temperature"])


@pytest.mark.parametrize(
    "place", ["gt/gt0/rc6_residency_ms", "device/tile0/gt0/gtidle/idle_residency_ms"]
)
def test_intel_gpu_load_is_the_fraction_of_time_awake(machine: WriteFiles, place: str) -> None:
    cards = Graphics(machine({f"sys/class/drm/card0/{place}": 1000}))
    assert cards.metrics() == [GPU]
    cards.read(SECOND)
    machine({f"sys/class/drm/card0/{place}": 5000})
    assert cards.read(6 * SECOND)["gpu"] == pytest.approx(20)


def test_server_display_adapter_is_not_a_gpu(machine: WriteFiles, tmp_path: Path) -> None:
    machine({"sys/class/drm/card0/device/vendor": "0x1a03"})
    assert not Graphics.exists(tmp_path)


def test_gpu_idle_counter_reset_is_not_reported_as_full_load(machine: WriteFiles) -> None:
    idle_file = "sys/class/drm/card0/power/rc6_residency_ms"
    graphics = Graphics(machine({idle_file: 90_000}))
    graphics.read(SECOND)
    machine({idle_file: 500})
    assert math.isnan(graphics.read(2 * SECOND)["gpu"])


def test_gpu_that_is_plugged_in_later_is_measured(machine: WriteFiles) -> None:
    graphics = Graphics(machine({"sys/class/drm/card0/device/gpu_busy_percent": 10}))
    machine({"sys/class/drm/card1/device/gpu_busy_percent": 90})
    assert graphics.read(0)["gpu"] == 50

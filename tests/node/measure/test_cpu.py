"""Tests for the CPU collector."""

import math

import pytest

from priomon_core.config import SECOND
from priomon_node.measure.system import Cpu
from tests.support.fake_sysfs import WriteFiles


def stat(user: int, idle: int, guest: int = 0) -> dict[str, object]:
    return {"proc/stat": f"cpu  {user} 0 0 {idle} 0 0 0 0 {guest} 0\ncpu0 1 0 0 1"}


def test_cpu_usage_covers_the_time_since_the_last_reading(machine: WriteFiles) -> None:
    cpu = Cpu(machine(stat(100, 900)))
    assert math.isnan(cpu.read(SECOND)["cpu"])  # type: ignore[arg-type]
    machine(stat(125, 975))
    assert cpu.read(2 * SECOND) == {"cpu": 25}
    assert cpu.read(2 * SECOND + 1) == {"cpu": 25}  # the kernel counts in hundredths of a second
    machine(stat(225, 975, guest=100))  # the time of guests is also that of the user
    assert cpu.read(3 * SECOND) == {"cpu": 100}


@pytest.mark.parametrize(("user", "idle", "percent"), [(99, 1000, 0), (210, 890, 100)])
def test_cpu_usage_stays_in_range_when_a_counter_steps_back(
    machine: WriteFiles, user: int, idle: int, percent: float
) -> None:
    cpu = Cpu(machine(stat(100, 900)))
    cpu.read(SECOND)
    machine(stat(user, idle))
    assert cpu.read(2 * SECOND) == {"cpu": percent}


def test_kernel_without_cpu_accounting_is_not_reported_as_idle(machine: WriteFiles) -> None:
    cpu = Cpu(machine(stat(0, 0)))
    cpu.read(SECOND)
    assert cpu.read(2 * SECOND) == {"cpu": "the kernel does not count CPU time"}


def test_steal_time_that_runs_backwards_counts_as_zero(machine: WriteFiles) -> None:
    cpu = Cpu(machine({"proc/stat": "cpu  1000 0 0 9000 0 0 0 1800000000000"}))
    cpu.read(SECOND)
    machine({"proc/stat": "cpu  1090 0 0 9010 0 0 0 1799200000000"})
    assert cpu.read(2 * SECOND) == {"cpu": 90}


def test_old_value_is_not_repeated_when_the_counters_stop(machine: WriteFiles) -> None:
    cpu = Cpu(machine(stat(100, 900)))
    cpu.read(0)
    machine(stat(125, 975))
    readings = [cpu.read(second * SECOND)["cpu"] for second in range(1, 8)]
    assert readings == [25] * 6 + ["the kernel does not count CPU time"]
    machine(stat(175, 1025))
    assert cpu.read(8 * SECOND) == {"cpu": 50}

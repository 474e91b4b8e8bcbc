"""Tests that disk throughput counts each byte once."""

import math
from pathlib import Path

import pytest

from priomon_core.config import SECOND
from priomon_core.metrics import DISK
from priomon_node.measure.storage import Disks
from tests.support.fake_sysfs import WriteFiles

LINES = """\
   7       0 loop0 9 0 900 0 0 0 0 0 0 0 0 0 0 0 0 0 0
 259       0 nvme0n1 97221 14179 {} 14081 161014 113860 {} 163084 0 33740 202233 1 2 3 4 5 6
 259       1 nvme0n1p1 97000 14179 5000 14081 161014 113860 5000 163084 0 33740 202233 0 0 0 0 0 0
 253       0 dm-0 97000 14179 5000 14081 161014 113860 5000 163084 0 33740 202233 0 0 0 0 0 0
 104       0 cciss/c0d0 1 0 {} 0 0 0 0 0 0 0 0"""


def test_only_physical_disks_count_towards_throughput(machine: WriteFiles) -> None:
    counters = {
        "proc/diskstats": LINES.format(100, 200, 50),
        "sys/block/dm-0/size": 1,
        "sys/block/loop0/size": 1,
    }
    disks = Disks(
        machine(
            counters
            | {"sys/block/nvme0n1/device/model": "x", "sys/block/cciss!c0d0/device/model": "y"}
        )
    )
    assert [*disks.metrics()] == [DISK]
    disks.read(1 * SECOND)
    machine({"proc/diskstats": LINES.format(110, 230, 60)})
    assert disks.read(6 * SECOND) == {"disk": 50 * 512 / 5}
    assert math.isnan(disks.read(6 * SECOND)["disk"])  # no time has passed


@pytest.mark.parametrize("of_disk", [0, 30])  # older kernels count the paths only
def test_multipath_nvme_disk_counts_once(machine: WriteFiles, of_disk: int) -> None:
    lines = (
        "0 0 nvme0c0n1 1 0 {} 0 0 0 0\n0 0 nvme0c1n1 1 0 {} 0 0 0 0\n259 0 nvme0n1 1 0 {} 0 0 0 0"
    )
    for name, hidden in (("nvme0c0n1", 1), ("nvme0c1n1", 1), ("nvme0n1", 0)):
        machine({f"sys/block/{name}/device/model": "x", f"sys/block/{name}/hidden": hidden})
    disks = Disks(machine({"proc/diskstats": lines.format(0, 0, 0)}))
    disks.read(0)
    machine({"proc/diskstats": lines.format(10, 20, of_disk)})
    assert disks.read(SECOND) == {"disk": 30 * 512}


@pytest.mark.linux
def test_machine_without_disks_has_no_disk_metric(tmp_path: Path) -> None:
    disks = Disks(tmp_path)
    assert not disks.metrics()
    assert math.isnan(disks.read(SECOND)["disk"])

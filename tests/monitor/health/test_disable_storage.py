"""Tests for `disable: storage` on a machine that has a per-disk metric."""

import asyncio
import math

import pytest

from priomon_node.measure import samples, storage
from priomon_node.measure.storage import FileSystem
from priomon_node.settings.agent import load
from tests.support.logs import quiet_log

MOUNTS = "28 1 8:1 / / rw - ext4 /dev/sda1 rw\n29 28 8:2 / /home rw - ext4 /dev/sdb1 rw"


@pytest.mark.parametrize(
    ("disable", "expected_values", "expected_disks"),
    [
        ("swap", {"storage": 99, "storage_home": 60, "storage_rootfs": 99}, {"/": 99, "/home": 60}),
        ("storage", {"storage_home": 60, "storage_rootfs": 99}, {"/": 99, "/home": 60}),
        ("storage,storage_rootfs", {"storage_home": 60}, {"/home": 60}),
        ("storage,storage_home", {}, {}),
    ],
)
@pytest.mark.linux
def test_disabling_storage_keeps_per_disk_metrics_and_file_systems(
    machine, monkeypatch, disable, expected_values, expected_disks
):
    percents = {"/": 20, "/home": 30}
    monkeypatch.setattr(
        storage, "stat_filesystem", lambda path: FileSystem(path, 1, 10**11, percents[path])
    )
    root = machine({"proc/self/mountinfo": MOUNTS, "proc/filesystems": "\text4"})
    server = samples.Machine(root=root)
    monkeypatch.setattr(samples, "this_machine", lambda *_: server)
    settings = samples.add_detected_metrics(load({"disable": disable}, {})[0])
    sampler = samples.Sampler(settings, quiet_log())
    percents.update({"/": 99, "/home": 60})

    async def sample_after_background_read():
        sampler(0)
        await asyncio.gather(*(each.task for each in sampler._readers.values() if each.task))
        return sampler(0)

    sample = asyncio.run(sample_after_background_read())
    values = {
        metric.name: value
        for metric, value in zip(settings.declared, sample, strict=True)
        if metric.name.startswith("storage") and not math.isnan(value)
    }
    assert values == expected_values
    assert {disk.path: disk.percent for disk in server.disks} == expected_disks

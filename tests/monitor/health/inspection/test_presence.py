"""Storage that disappears."""

import json
import shutil

import pytest

from priomon_monitor.health.inspection.readings_file import READINGS
from priomon_monitor.health.inspection.runner import inspect_host
from tests.monitor.health.inspection.test_btrfs import write_mirror
from tests.monitor.health.inspection.test_smart import add_disk, respond, smart

DAY = 86400
POOL = "proc/spl/kstat/zfs/tank"
ARRAY = "{} : active raid1 sda[0] sdb[1]\n  64 blocks [2/2] [UU]\n"


@pytest.mark.parametrize(
    ("state", "expected"), [("ONLINE", "warning"), ("DEGRADED", "warning"), ("FAULTED", "failing")]
)
def test_pool_is_missing_for_a_day_from_the_first_run_without_it(host, state, expected):
    host.write(f"{POOL}/state", state)
    host.inspect()
    shutil.rmtree(host.root / POOL)
    missing = {"tank": (expected, "tank is no longer detected.")}
    assert host.inspect(after=7 * DAY) == missing  # the machine was off
    assert host.inspect(after=DAY - 1) == missing
    assert host.inspect(after=1) == {}


def test_array_is_still_expected_after_its_source_was_unreadable(host):
    host.write("proc/mdstat", ARRAY.format("md0"))
    host.inspect()
    (host.root / "proc/mdstat").unlink()
    (host.root / "proc/mdstat").mkdir()
    assert set(host.inspect()) == {"md RAID"}
    (host.root / "proc/mdstat").rmdir()
    assert host.inspect()["md0"][0] == "warning"


def test_renamed_array_is_not_missing(host):
    for name in ("md0", "md127"):
        host.write("proc/mdstat", ARRAY.format(name))
        host.write(f"sys/block/{name}/md/uuid", "5a1c-77")
        assert list(host.inspect()) == [name]


@pytest.mark.parametrize(("missing", "expected"), [(0, []), (1, ["data"])])
def test_file_system_may_be_unmounted_only_while_it_is_healthy(host, missing, expected):
    write_mirror(host, missing=missing)
    host.inspect()
    shutil.rmtree(host.root / "sys/fs/btrfs")
    assert list(host.inspect()) == expected


def test_failing_usb_disk_that_turns_unreadable_and_disappears_is_still_failing(host):
    add_disk(host, rotational=0, bus="usb1")
    respond(host, smart(8, passed=False), smart(2, passed=None))
    assert [host.inspect(after=600)["sda"][0] for _ in range(2)] == ["failing", "unknown"]
    (host.root / "sys/block/sda").unlink()
    assert host.inspect()["sda"] == ("failing", "sda is no longer detected.")


@pytest.mark.parametrize(("successor", "expected"), [("B", ["nvme0 (X A)"]), ("new", [])])
def test_disk_is_missing_if_a_known_disk_takes_its_name_but_not_if_a_new_one_does(
    host, successor, expected
):
    def attach(*serials):
        for number, serial in enumerate(serials):
            host.write(f"sys/class/nvme/nvme{number}/model", "X")
            host.write(f"sys/class/nvme/nvme{number}/serial", serial)
        return [name for name, (state, _) in host.inspect().items() if state != "ok"]

    respond(host, smart())
    assert attach("A", "B") == []
    if successor == "B":
        shutil.rmtree(host.root / "sys/class/nvme/nvme1")
    assert attach(successor) == expected


def test_disk_that_the_previous_release_recorded_is_expected(host):
    disk = {"name": "sda", "is_usb": False, "seen_at": host.now, "verdict": ["failing", "", 0]}
    saved = json.dumps({"version": 1, "readings": {"disk": {"naa.1": disk}}})
    (item,) = inspect_host(host, READINGS.read(saved.encode())).items
    assert (item.name, item.state) == ("sda", "failing")

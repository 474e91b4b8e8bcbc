"""File systems that have errors or turn read-only."""

import pytest

from priomon_node.measure.mounts import ERROR_POLL_NS, FaultDetector, parse_mounts


def mount(detector, of_mount, of_system, kind="btrfs"):
    line = f"2 1 8:17 / /data {of_mount} - {kind} /dev/sdb1 {of_system}"
    detector.set_mounts(parse_mounts(line))
    return list(detector.find_faults(0))


@pytest.mark.parametrize(("of_mount", "expected"), [("ro", ["/data"]), ("rw", [])])
def test_change_to_read_only_is_a_fault_unless_the_mount_changed_too(tmp_path, of_mount, expected):
    detector = FaultDetector(tmp_path)
    assert mount(detector, of_mount, "rw") == []
    assert mount(detector, "ro", "ro") == mount(detector, "ro", "ro,noatime") == expected
    assert mount(detector, of_mount, "rw") == []


def test_errors_of_ext4_are_a_fault_until_they_are_repaired(tmp_path):
    counter = tmp_path / "sys/fs/ext4/sdb1/errors_count"
    counter.parent.mkdir(parents=True)
    detector = FaultDetector(tmp_path)
    assert mount(detector, "rw", "rw", "ext4") == []
    counter.write_text("1\n")
    assert "run fsck" in detector.find_faults(ERROR_POLL_NS)["/data"]
    counter.write_text("0\n")
    assert detector.find_faults(2 * ERROR_POLL_NS) == {}

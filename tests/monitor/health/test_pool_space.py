"""The space of ZFS pools, as the root service passes it to the node."""

import time

import pytest

from priomon_monitor.health.inspection.snapshot import Snapshot, write_snapshot
from priomon_node.measure import storage
from tests.node.measure.test_zfs import GB, usage
from tests.node.measure.test_zfs import mount as mount


def record_pool(root, used, free, age=0):
    space = {"tank": (used * GB, free * GB)}
    write_snapshot(root, Snapshot(time.monotonic() - age, [], frozenset(), [], space))


@pytest.mark.parametrize(("age", "percent"), [(0, 96), (3600, 20)])
@pytest.mark.linux
def test_without_access_to_zfs_the_pool_size_comes_from_the_root_service(
    mount, monkeypatch, tmp_path, age, percent
) -> None:
    record_pool(tmp_path, 96, 4, age)
    collector = mount({"tank": (1, 4)})
    monkeypatch.setattr(collector, "_worker", storage.TimedWorker(60))
    assert usage(collector) == {"/tank": percent}

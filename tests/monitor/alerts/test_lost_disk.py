"""An agent without a state directory learns from /etc/fstab that a disk is gone."""

import pytest

from tests.support.programs import ALERTS, Cluster

FSTAB = """\
UUID=1 / ext4 defaults 0 1
UUID=2 /srv/data xfs nofail 0 2
UUID=3 none swap sw 0 0
UUID=4 /mnt/backup ext4 noauto 0 0
UUID=5 /media/stick ext4 nofail 0 0
nas:/share /mnt/share nfs defaults 0 0
"""


@pytest.mark.verify
def test_disk_that_vanishes_while_the_agent_is_stopped_is_reported():
    with Cluster(ALERTS, state_dir=None) as cluster:
        host = cluster["n0"]
        host.hardware.write("etc/fstab", FSTAB)
        host.hardware.set_disks({"/": 70, "/srv/data": 50})
        cluster.start("n0")
        cluster.wait(5)
        assert not any(name.startswith("storage") for name in host.program.samples.missing)
        host.stop()
        host.hardware.set_disks({"/": 70})
        host.start()
        cluster.wait(330)
        (alert,) = cluster.channel.alerts
        assert "nothing is mounted at /srv/data" in alert["text"] and "/m" not in alert["text"]

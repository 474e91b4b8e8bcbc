"""A disk in a folder that the agent may not enter is never fine, and root can measure it."""

import pytest

from priomon_monitor.health.inspection.host import Host, Output
from priomon_monitor.health.inspection.inspector import Inspector, _measure_mounts
from priomon_monitor.health.inspection.snapshot import write_snapshot
from priomon_node.measure.storage import stat_filesystem
from tests.support.programs import ALERTS, Cluster

DISK = "/home/anna/a/b/ledger"
DF = f"Used Avail IUsed IFree Mounted on\n 70 30 1 9 /\n 99000 1000 - - {DISK}\n"


def test_private_disk_is_not_measured_until_the_root_service_measures_it():
    with Cluster(ALERTS) as cluster:
        hardware = cluster["oak"].hardware
        hardware.set_disks({"/": 70, DISK: 99})
        hardware.private_mounts.add(DISK)
        cluster.start("oak", "yew")

        def problems():
            return " ".join(each["text"] for each in cluster["yew"].evaluator.notices())

        cluster.until(lambda: f"{DISK} is in a folder that the agent may not" in problems(), 400)
        hardware.programs["df"] = lambda *_: Output(1, DF)
        write_snapshot(hardware.root, Inspector(hardware).collect())
        cluster.until(lambda: "99% full" in problems() and "may not" not in problems(), 200)


@pytest.mark.linux
def test_root_service_measures_what_an_agent_does():
    used, free, *_ = _measure_mounts(Host({}))["/"]
    assert used + free == pytest.approx(stat_filesystem("/").size, rel=0.01)

"""The notifier of releases before 0.4.0 still works for programs that use it."""

from priomon_core.compat.notifier import Notifier, Outages
from tests.support.core_cluster import CoreCluster


def test_crash_and_recovery_are_each_notified_once():
    cluster = CoreCluster(4)
    cluster.until(cluster.well, 60)
    nodes = [cluster.members[name].node for name in ("n0", "n1", "n2")]
    parts = [(outages := Outages(node), Notifier(node, outages)) for node in nodes]
    sent = []
    cluster.crash("n3")
    for second in range(150):
        if second == 40:
            cluster.start("n3", 2)
        cluster.run(1)
        for outages, notifier in parts:
            changes = notifier.due_changes(outages.evaluate(cluster.now), cluster.now)
            notifier.mark_sent(changes, cluster.now)
            sent += changes
    assert sent == [("down n3", True), ("down n3", False)]

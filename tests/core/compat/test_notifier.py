"""The notifier of releases before 0.4.0 still works for programs that use it."""

from priomon_core.compat.notifier import Notifier, Outages, RecordState
from priomon_core.config import SECOND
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


def test_resolution_of_a_flapping_incident_waits_at_most_32_minutes():
    cluster = CoreCluster(1)
    node, incident = cluster.members["n0"].node, "memory_full n0"
    notifier = Notifier(node, Outages(node))
    for state in [RecordState.FIRING, RecordState.RESOLVED] * 8 + [RecordState.FIRING]:
        notifier.log.record({incident: state}, cluster.now)
    started = cluster.now
    last_held = {incident: started - 30 * 60 * SECOND}

    def is_due():
        return notifier.due_changes({incident: False}, cluster.now, last_held=last_held)

    while not is_due() and cluster.now < started + 200 * SECOND:
        cluster.run(1)
    assert 120 <= (cluster.now - started) / SECOND < 130


def test_failed_notification_is_sent_again_after_30_seconds():
    cluster = CoreCluster(1)
    node = cluster.members["n0"].node
    notifier = Notifier(node, Outages(node))
    attempts = []
    for _ in range(4 * 100):
        cluster.run(0.25)
        if changes := notifier.due_changes({"memory_full n0": True}, cluster.now):
            attempts.append(cluster.now / SECOND)
            notifier.mark_failed(changes, cluster.now)
    first, second, third = attempts
    assert second - first == third - second == 30.5  # with the time for a new lease to settle

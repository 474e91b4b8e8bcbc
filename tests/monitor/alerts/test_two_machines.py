"""One of only two machines does not blame the other for its own lost network."""

import pytest

from tests.support.programs import ALERTS, Cluster


@pytest.mark.verify
@pytest.mark.parametrize(("seconds", "can_notify"), [(60, False), (60, True), (700, False)])
def test_machine_without_a_network_reports_itself_and_not_the_other(seconds, can_notify):
    with Cluster(ALERTS) as cluster:
        cluster.start("n0", "n1")
        cluster.wait(30)
        cluster.isolate("n0")
        cluster.unroutable.add(cluster["n1"].address)
        cluster.channel.failing_senders = set() if can_notify else {"n0"}
        cluster.wait(seconds)
        cluster.isolate()
        cluster.unroutable.clear()
        cluster.channel.failing_senders = set()
        cluster.wait(330)
        sent = [(each["rule"], each["node"], each["state"]) for each in cluster.channel.alerts]
        rules = ["cut-off", "down"] if can_notify else ["down"]
        assert sorted(sent) == [
            (rule, "n0", state) for rule in rules for state in ("firing", "resolved")
        ]

"""Every agent dates an outage as it happened, whatever restarts while it ends."""

import pytest

from tests.support.recorded_cluster import RecordedCluster
from tests.support.recoveries import FAULTS, RESTARTS, play


@pytest.mark.verify
@pytest.mark.parametrize("fault", FAULTS)
@pytest.mark.parametrize("restart", RESTARTS[::-1])
def test_each_agent_shows_the_true_outage(fault, restart):
    assert play(0, fault, restart) == []


@pytest.mark.verify
def test_restarted_agent_still_reports_a_peer_that_stays_silent():
    with RecordedCluster() as cluster:
        cluster.start("n0", "n1")
        cluster.wait(15)
        cluster.crash("n1")
        cluster.wait(30)
        cluster.power_cycle()
        cluster.wait(12)
        assert [each["id"] for each in cluster["n0"].evaluator.notices()] == ["down n1"]


@pytest.mark.verify
def test_removed_machine_has_not_recovered():
    with RecordedCluster() as cluster:
        cluster.start("n0", "n1", "n2")
        cluster.wait(15)
        cluster.crash("n2")
        cluster.wait(30)
        cluster["n0"].expect("DELETE", "/v1/nodes/n2")
        cluster.wait(5)
        (incident,) = cluster["n1"].expect("GET", "/v1/incidents")["incidents"]
        assert (incident["is_recovering"], incident["reason"]) == (False, "removed")

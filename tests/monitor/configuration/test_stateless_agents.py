"""A change is refused unless some member can keep it."""

from tests.support.programs import ALERTS, Cluster

RULE = {"rule": "memory_full", "above": 91}


def test_change_needs_one_member_with_a_state_directory():
    with Cluster(ALERTS) as cluster:
        cluster.start("n0", "n1", state_dir=None)
        for _ in range(150):  # also before the status of the peer has arrived
            cluster.wait(0.1)
            status, response = cluster["n0"].request("POST", "/v1/alerts/rules", RULE)
            assert status == 409 and "--state-dir" in response["error"]
        cluster.start("n2")
        cluster.wait(15)
        cluster["n0"].expect("POST", "/v1/alerts/rules", RULE)

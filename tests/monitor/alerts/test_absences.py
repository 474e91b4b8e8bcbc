"""The text of the alert about a machine that is down."""

import pytest

from tests.support.programs import ALERTS, Cluster


@pytest.mark.parametrize("fault", ["crash", "kill"])
def test_restart_of_the_viewing_agent_keeps_the_text_of_a_down_alert(fault):
    def read_alert():
        (alert,) = cluster["n0"].expect("GET", "/v1/alerts")["alerts"]
        return alert["text"], alert["severity"]

    with Cluster(ALERTS) as cluster:
        cluster.start("n0", "n1", "n2", "spare")
        cluster.wait(20)
        getattr(cluster, fault)("spare")
        cluster.until(lambda: cluster.channel.titles, 200)
        before = read_alert()
        cluster.stop("n0")
        cluster.start("n0")
        cluster.wait(30)
        assert read_alert() == before
        assert len(cluster.channel.titles) == 1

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


@pytest.mark.verify
def test_restarts_repeat_no_alert_about_a_crashed_agent_but_the_loss_of_its_host_is_reported():
    with Cluster(ALERTS) as cluster:
        cluster.start("n0", "n1", "n2", "spare")
        cluster.wait(20)
        cluster.kill("spare")
        cluster.until(lambda: cluster.channel.titles, 200)
        for name in ("n0", "n1", "n2"):
            cluster.stop(name)
            cluster.start(name)
            cluster.wait(30)
        cluster.wait(600)
        assert cluster.channel.titles == ["spare answers, but PrioMon does not run there"]
        cluster.closed.clear()
        cluster.until(lambda: cluster.channel.titles[1:] == ["spare has not come back"], 1800)

"""The history of a link whose changes stay within the network's error bound."""

import time

import pytest

from tests.support.programs import Cluster
from tests.support.programs.hardware import SteadyLoad


def fill_link_in_bursts(self, now):
    return {"cpu": 12.0, "network": 117e6 if 10 <= time.time() % 30 < 20 else 65e6}


@pytest.mark.verify
def test_history_has_the_mean_and_the_peak_of_every_minute():
    with Cluster(["history"], history="10MB") as cluster:
        cluster.replace(SteadyLoad, "read", fill_link_in_bursts)
        cluster.start("web")
        cluster.wait(250)
        until = cluster["web"].call(time.time) // 60 * 60
        path = f"/v1/history/web?seconds=120&until={until:.0f}&points=2&metric=network"
        series = cluster["web"].expect("GET", path)["metrics"]["network"]
    assert series["mean"] == pytest.approx([82.3e6] * 2, rel=0.1)
    assert series["high"] == pytest.approx([117e6] * 2, rel=0.1)


@pytest.mark.parametrize(
    ("keys", "seconds"),
    [
        ({"bound": 3}, 3),
        ({"lasting_error": "10s"}, 10),
        ({"lasting_error": "off"}, None),
        ({"scale": "linear", "bound": 1000}, None),
    ],
)
def test_agent_publishes_lasting_errors_of_the_network_by_default(keys, seconds):
    with Cluster([]) as cluster:
        cluster.start("web")
        assert [each.lasting_error for each in cluster["web"].agent.metrics] == [
            None,
            None,
            3,
            None,
        ]
        cluster["web"].reload(metrics={"network": keys})
        assert cluster["web"].agent.metrics[2].lasting_error == seconds

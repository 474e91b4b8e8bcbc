"""An upgraded agent waits for its peers of 0.13.0, says so, and then fills its gap."""

import pytest

from priomon_monitor.history.fetcher import Fetched, Fetcher
from tests.support.programs import Cluster


@pytest.mark.verify
def test_gap_is_reported_until_a_peer_is_upgraded():
    asked = []

    async def fetch(_fetcher, url, *_):
        asked.append(url)
        return Fetched()

    with Cluster(("history", "alerts"), history="10 MB") as cluster:
        cluster.replace(Fetcher, "fetch", fetch)
        cluster.start("old")
        cluster["old"].claim_release("0.13.0")
        cluster.wait(5)
        cluster.start("new")
        cluster.wait(30)

        def read_status():
            return cluster["new"].expect("GET", "/v1/status")["history"]

        assert "old runs 0.13.0, and needs an upgrade" in read_status()["gap"]["error"]
        assert cluster["old"].url not in asked
        cluster.stop("old")
        cluster.start("old")
        cluster.wait(30)
        assert read_status()["gap"] is None
        assert cluster["old"].url in asked

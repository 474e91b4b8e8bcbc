"""Tests how an agent fetches the uptime that it missed, through the HTTP API of its peers."""

import time

import pytest

from priomon_monitor.checks.uptime_record import Interval, Record
from tests.support.programs import START_TIME

NOW = START_TIME


def backfill_on_n0(cluster, change_response=lambda peer, response: response):
    """Run for 50 s. Return the peers that n0 has asked, and its row of a check without votes."""
    cluster.start("n0", "n1", "n2")
    cluster.add_check("shop", nodes="nobody")
    for name, interval in (("n1", (NOW - 400, NOW - 100, 1)), ("n2", (NOW - 200, NOW, 0))):
        cluster[name].checks.uptime.restore({("", "shop"): Record([Interval(*interval)])})
        cluster[name].program.peer_client.url_of = lambda peer: None  # only n0 asks
    client, asked = cluster["n0"].program.peer_client, []
    names, get = {host.url: host.name for host in cluster.running}, client.get

    def get_and_change(url, *arguments):
        asked.append(names[url])
        return change_response(names[url], get(url, *arguments))

    client.get = get_and_change
    cluster.wait(50)
    return asked, cluster["n0"].expect("GET", "/v1/checks/shop")["check"]


def test_gap_is_filled_from_one_peer_after_another(cluster):
    asked, row = backfill_on_n0(cluster)
    assert sorted(asked) == ["n1", "n2"]
    assert row["observed_seconds"]["1d"] == 400


@pytest.mark.parametrize(
    "fault",
    [lambda: {"unix_seconds": time.time() + 31}, lambda: {"checks": [["", "shop", 1, 2]]}],
    ids=["clock", "format"],
)
def test_unusable_response_costs_only_that_peer(cluster, fault):
    _, row = backfill_on_n0(cluster, lambda peer, given: given | fault() if peer == "n2" else given)
    assert (row["uptime"]["1d"], row["observed_seconds"]["1d"]) == (1, 300)

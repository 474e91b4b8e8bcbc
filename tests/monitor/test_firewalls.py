"""Whole agents on spokes that reach only their hub: alerts, checks, details and status."""

import asyncio
from errno import ECONNREFUSED
from functools import partial
from unittest.mock import Mock

import pytest

from priomon_monitor import machine_queries
from priomon_monitor.checks.definitions import parse_definition
from priomon_node.probes.result import Cause
from priomon_node.runtime.concurrency import DiskWorker, Worker
from tests.support.editing import put_check
from tests.support.programs import CHECKS, Cluster


class Star(Cluster):
    """A hub and some shops, whose own firewalls drop or reject each other's packets."""

    def __init__(self, shops, rejects=False, features=CHECKS, **settings):
        super().__init__(features, **settings)
        self.shops = [f"shop{number}" for number in range(shops)]
        self.rejects = rejects

    def __enter__(self):
        super().__enter__()
        self.replace(DiskWorker, "call", Worker.call)  # so that peers get history at once
        self.start("hub")
        hosts = {self[name].address.host for name in self.shops}
        self.cut = lambda source, target: len({source.host, target.host} & hosts) == 2
        self.start(*self.shops)
        self.wait(20)
        return self

    def deliver(self, data, source, target):
        if self.rejects and self.cut(source, target) and source in self.endpoints:
            error = ConnectionRefusedError(ECONNREFUSED, "", target)
            self.transmit(partial(self.endpoints[source].error_received, error), target, source)
        super().deliver(data, source, target)

    def check_kiosk(self, **fields):
        """Add a check of a service on shop0, and return that service."""
        site = self.internet.add_site("kiosk.example")
        site.address = self["shop0"].address.host
        cause = Cause.REFUSED if self.rejects else Cause.TIMEOUT
        site.failures_by_machine = dict.fromkeys(self.shops[1:], cause)
        check = parse_definition(
            {"target": "http://kiosk.example/", "every": "10s", **fields}, "kiosk"
        )
        self["hub"].call(put_check, self["hub"].checks.catalog, check)
        return site


@pytest.mark.parametrize("rejects", [False, True], ids=["drop", "reject"])
def test_only_real_failures_of_a_spoke_and_its_service_raise_alerts(rejects):
    with Star(5, rejects) as star:
        site = star.check_kiosk(probes=1)
        star.wait(40)
        shortlist = star["hub"].checks._table._shortlists.by_check["kiosk"]
        assert "hub" not in [candidate.name for candidate in shortlist]
        assert star["shop3"].checks.row("kiosk")["state"] == "up"
        assert not any(agent.counters["noticed_died"] for agent in star.agents.values())
        assert star.channel.titles == []

        site.failure = Cause.REFUSED
        star.kill("shop4")
        star.wait(70)
        assert sorted(title.split(":")[0] for title in star.channel.titles) == [
            "kiosk is down",
            "shop4 answers, but PrioMon does not run there",
        ]
        assert star["shop1"].agent.counters["noticed_died"] == 1


def test_spokes_that_reach_a_service_through_the_firewall_report_its_failure():
    with Star(3) as star:
        site = star.check_kiosk(nodes=["shop1", "shop2"])
        site.failures_by_machine.clear()
        star.wait(15)
        site.failure = Cause.TIMEOUT
        star.until(lambda: star["hub"].checks.row("kiosk")["state"] == "down", 60)


def test_spoke_names_its_blocked_peers_and_still_asks_them_over_http():
    with Star(3, features=None) as star:
        shop = star["shop0"]
        status = shop.expect("GET", "/v1/status")
        assert (status["blocked"], status["relays"]) == (["shop1", "shop2"], ["hub"])
        assert star["hub"].expect("GET", "/v1/status")["blocked"] == []
        # The firewall of shop2 blocks only gossip.
        details = star["shop2"].expect("GET", "/v1/busiest/shop2")
        shop.program.peer_client.get = Mock(side_effect=[{"healthy": True}, details])
        assert shop.expect("GET", "/v1/busiest/shop2") == details

        # That of shop1 drops everything.
        star.replace(machine_queries, "Worker", lambda: Mock(call=lambda _: asyncio.Future()))
        began = star.loop.now
        assert "a firewall keeps shop0 from it" in str(shop.expect("GET", "/v1/busiest/shop1"))
        assert star.loop.now - began < 1.1


def test_spoke_copies_its_missing_history_only_from_peers_that_gossip_reaches():
    with Star(3, features=("history",), history="10 MB") as star:
        shop = star["shop0"]
        may_ask = shop.history.may_ask
        assert may_ask(star["hub"].agent.identity) and not may_ask(star["shop1"].agent.identity)

        star.isolate()
        star.until(lambda: not shop.agent.detection.reach.is_active, 30)
        assert may_ask(star["shop1"].agent.identity)

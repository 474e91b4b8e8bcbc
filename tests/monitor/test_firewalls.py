"""Whole agents on spokes that reach only their hub: alerts, checks, details and status."""

import asyncio
from errno import ECONNREFUSED, EPERM
from functools import partial
from unittest.mock import Mock

import pytest

from priomon_monitor import machine_queries
from priomon_monitor.checks.definitions import parse_definition
from priomon_node.network.firewalls import name_lost_hubs
from priomon_node.probes.result import Cause
from priomon_node.runtime.concurrency import DiskWorker, Worker
from tests.support.editing import put_check
from tests.support.programs import ALERTS, CHECKS, Cluster
from tests.support.virtual_cluster import NatRouter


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


LOST_HUB = "It has lost hub, its only way to the others. Either hub is down or {} is offline."


def test_spokes_name_the_hub_that_they_have_lost():
    with Star(5, features=ALERTS) as star:
        star.crash("hub")
        star.until(lambda: len(star.channel.messages) == 5, 120)
        for message in star.channel.messages:
            assert LOST_HUB.format(message["sender"]) in message["text"]


@pytest.mark.parametrize(("count", "settings"), [(3, {}), (2, {}), (3, {"data": "2GB/month"})])
def test_devices_behind_nat_name_the_hub_that_they_have_lost(count, settings):
    with Cluster(ALERTS) as cluster:
        cluster.start("hub")
        for number in range(count):
            cluster.routers.append(NatRouter(f"10.0.0.{90 + number}", f"192.168.{number}."))
            cluster.start(f"shop{number}", address=f"192.168.{number}.2", **settings)
        cluster.wait(30)
        cluster.crash("hub")

        def list_reports():
            return [each for each in cluster.channel.messages if each["title"] != "hub is down"]

        cluster.until(lambda: len(list_reports()) == count, 360)
        for message in list_reports():
            assert LOST_HUB.format(message["sender"]) in message["text"]


def test_spoke_does_not_blame_a_hub_that_runs():
    with Star(4, features=ALERTS) as star:
        star.crash("shop1", "shop2", "shop3")
        star.until(lambda: star["shop0"].evaluator.outages.lacks_majority, 120)
        assert name_lost_hubs(star["shop0"].agent) == []


class StarWithOutgoingRules(Star):
    def deliver(self, data, source, target):
        if self.cut(source, target):
            raise PermissionError(EPERM, "Operation not permitted")
        super().deliver(data, source, target)


def test_failed_sends_are_a_problem_only_if_the_peer_is_not_known_to_be_blocked():
    with StarWithOutgoingRules(3, features=ALERTS) as star:
        shop = star["shop0"]
        for _ in range(6):
            star.wait(10)
            assert shop.expect("GET", "/v1/status")["problems"] == []
        assert shop.agent.counters["unsent_EPERM"] > 3

        star.isolate("shop0")
        star.wait(10)
        (problem,) = shop.expect("GET", "/v1/status")["problems"]
        assert (problem["cause"], problem["peer"]) == ("EPERM", str(star["hub"].address))

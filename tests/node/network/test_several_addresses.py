"""Tests for multi-homed machines and restricted paths, with real agents in network namespaces."""

from __future__ import annotations

import json
import shutil

import pytest

from tests.support.namespaces import behind_routers, on_one_switch
from tests.support.waiting import WAIT_SECONDS, until

pytestmark = pytest.mark.verify


def start(first, *options):
    """Start the first agent, and return it together with an invitation code."""
    agent = first.start(" ".join(["priomon up --log-format text", *options]))
    until(first.node_states)
    return agent, first.run("priomon invite").split()[-1]


def wait_until_all_are_alive(machines):
    alive = {machine.name: "alive" for machine in machines}
    until(lambda: all(machine.node_states() == alive for machine in machines))


def log_of(agent):
    agent.terminate()
    return agent.communicate(timeout=WAIT_SECONDS)[1]


def test_server_in_a_vpn_uses_the_source_addresses_of_its_peers(tmp_path):
    with on_one_switch(tmp_path, ["h1", "h2", "vps"]) as machines:
        h1, h2, vps = machines
        _, code = start(h1)
        h2.start(f"priomon join 10.0.0.1 {code}")
        wait_until_all_are_alive([h1, h2])
        for number, machine in enumerate(machines, start=1):
            machine.ip(f"addr add 100.64.0.{number}/24 dev eth0")
        vps.ip("addr del 10.0.0.3/24 dev eth0")
        # A router that drops everything.
        vps.ip("neigh add 100.64.0.254 lladdr 02:00:00:00:00:01 dev eth0")
        vps.ip("route add default via 100.64.0.254")
        agent = vps.start(f"priomon join 100.64.0.1 {code} --log-format text")
        wait_until_all_are_alive(machines)
        expected = {"10.0.0.1:7946": "100.64.0.1:7946", "10.0.0.2:7946": "100.64.0.2:7946"}
        until(lambda: json.loads(vps.run("priomon status --json"))["paths"] == expected)
        assert "Reachable from" in vps.start("priomon doctor").communicate(timeout=WAIT_SECONDS)[0]
        assert "node died" not in log_of(agent)


@pytest.mark.essential
def test_machine_behind_nat_joins_at_a_floating_address(tmp_path):
    with behind_routers(tmp_path, "server", [["home"]]) as machines:
        server, home = machines
        server.ip("addr add 203.0.113.20/32 dev eth0")
        _, code = start(server, "--advertise 203.0.113.20:7946")
        home.start(f"priomon join 203.0.113.20 {code}")
        wait_until_all_are_alive(machines)
        until(lambda: server.nodes()["home"]["behind"] == "203.0.113.7")


@pytest.mark.skipif(not shutil.which("nft"), reason="needs nftables")
def test_machine_joins_over_a_path_that_drops_large_datagrams(tmp_path):
    with on_one_switch(tmp_path, ["a", "b"]) as machines:
        a, b = machines
        a.run(
            "nft 'table ip f { chain in { type filter hook prerouting priority -500; "
            "ip protocol udp ip length > 1222 drop; }; }'"
        )
        _, code = start(a)
        agent = b.start(f"priomon join 10.0.0.1 {code}")
        wait_until_all_are_alive(machines)
        assert "datagram_limit: 900" in log_of(agent)


def test_machine_stops_using_a_deprecated_ipv6_address(tmp_path):
    with on_one_switch(tmp_path, ["a", "b"]) as machines:
        a, b = machines
        for number, machine in enumerate(machines, start=1):
            machine.ip(f"addr del 10.0.0.{number}/24 dev eth0")
            machine.ip(f"addr add fd00::{number}/64 dev eth0 nodad")
        _, code = start(a, "--bind '[::]:7946'")
        b.start(f"priomon join '[fd00::1]' {code} --bind '[::]:7946'")
        wait_until_all_are_alive(machines)
        b.ip("addr add fd00::aaaa/64 dev eth0 nodad")
        b.ip("addr change fd00::2/64 dev eth0 preferred_lft 0")
        until(lambda: a.nodes()["b"]["address"] == "[fd00::aaaa]:7946")

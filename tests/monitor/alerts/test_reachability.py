"""Agents that can reach a receiver send first, and the others still get their turn."""

import asyncio
import socket
import socketserver
import threading
import urllib.request
from itertools import pairwise
from unittest.mock import AsyncMock, Mock

import pytest

from priomon_core.cluster.live_nodes import rank_of
from priomon_monitor.alerts import ChannelError
from priomon_monitor.alerts.delivery import subprocess_transport
from priomon_monitor.alerts.delivery.channel_sender import ChannelSender
from priomon_monitor.alerts.delivery.message import compose_message, make_test_part
from priomon_monitor.alerts.delivery.reachability import can_test
from priomon_monitor.alerts.delivery.subprocess_transport import SubprocessTransport, find_server
from priomon_monitor.alerts.watchdog import PING_FUNCTION
from priomon_node.settings.channels import Channel
from tests.support.dead_addresses import resolver_for, silent_port
from tests.support.programs import ALERTS, Cluster, FakeChannel

RULES = {"memory_full": {"for": "2s"}}


def start(cluster, count, metered=0):
    """Start agents, and return their names in the order of their turns."""
    cluster.start(*(f"n{number}" for number in range(count - metered)))
    cluster.start(*(f"m{number}" for number in range(metered)), data="2GB/month")
    cluster.wait(20)
    return sorted(cluster.agents, key=lambda name: rank_of(cluster[name].agent.node))


def time_alert(cluster, name):
    """Fill a machine's memory, and return how long its alert takes."""
    count = len(cluster.channel.messages)
    cluster[name].hardware.set_memory(99)
    return cluster.until(lambda: len(cluster.channel.messages) > count, 300)


def test_only_one_attempt_is_lost_if_only_the_last_machine_reaches_the_receiver():
    with Cluster(ALERTS, alerts=RULES) as cluster:
        *shops, hub = start(cluster, 5)
        cluster.channel.blocked_senders = set(shops)
        assert time_alert(cluster, shops[0]) < 40
        assert time_alert(cluster, shops[1]) < 20
        cluster.wait(30)
        assert cluster.channel.senders == [hub, hub]
        assert len(cluster.channel.attempt_times) == 3


@pytest.mark.parametrize("reaching", [(2, 3), (3,)])
def test_machine_with_a_budget_goes_after_the_others_that_connect_and_before_the_rest(reaching):
    with Cluster(ALERTS, alerts=RULES) as cluster:
        names = start(cluster, 4, metered=1)
        cluster.channel.blocked_senders = set(names) - {names[rank] for rank in reaching}
        time_alert(cluster, names[0])
        assert cluster.channel.senders == [names[reaching[0]]]
        assert len(cluster.channel.attempt_times) == 2


def test_hub_that_has_failed_once_still_goes_before_the_machines_that_cannot_connect():
    with Cluster(ALERTS, alerts=RULES) as cluster:
        *shops, hub = start(cluster, 4)
        channel = cluster.channel
        channel.blocked_senders, channel.failing_senders = set(shops), {hub}
        channel.error = ChannelError("503")
        cluster[hub].hardware.set_memory(99)
        cluster.until(lambda: any(f"{hub}: channel fails" in it for it in cluster.logged), 60)
        channel.failing_senders = set()
        channel.attempt_times.clear()
        cluster.until(lambda: channel.messages, 60)
        assert len(channel.attempt_times) <= 2  # one shop may try while the hub backs off


def test_alert_arrives_even_if_all_tests_of_the_connection_are_wrong():
    with Cluster(ALERTS, alerts=RULES) as cluster:
        *shops, hub = start(cluster, 3)
        cluster.channel.failing_senders = set(shops)
        cluster.channel.error = ChannelError("refused", is_silent=True)

        async def refuse(_sender):
            return False

        cluster.channel.accept = refuse
        assert time_alert(cluster, shops[0]) < 60
        assert cluster.channel.senders == [hub]


def test_nobody_tests_a_channel_that_works():
    with Cluster(ALERTS, alerts=RULES) as cluster:
        time_alert(cluster, start(cluster, 3)[1])
        cluster.wait(20)
        assert cluster.channel.testers == []


def test_passing_failure_behind_a_proxy_causes_no_test_and_delays_no_later_alert(monkeypatch):
    monkeypatch.setenv("https_proxy", "http://proxy.invalid:3128")
    monkeypatch.setenv("no_proxy", "other.invalid")
    with Cluster(ALERTS, alerts=RULES) as cluster:
        (name,) = start(cluster, 1)
        host, channel = cluster[name], cluster.channel
        channel.failing_senders, channel.error = {name}, ChannelError("refused", is_silent=True)
        host.run(host.dispatcher.send_test(host.dispatcher.channels))
        cluster.wait(240)  # no direct connection would work
        channel.failing_senders = set()
        assert time_alert(cluster, name) < 10
        assert channel.testers == []


def add_watchdog(cluster):
    server = FakeChannel(address=Channel(PING_FUNCTION, "https://watchdog.invalid/id").line)
    cluster.transport.channels[server.address] = server
    cluster.running[0].expect("POST", "/v1/settings", {"watchdog": "https://watchdog.invalid/id"})
    return server


def test_watchdog_keeps_its_interval_if_few_machines_reach_it():
    with Cluster(ALERTS) as cluster:
        *shops, spare, hub = start(cluster, 4)
        server = add_watchdog(cluster)
        server.blocked_senders = {*shops, spare}
        cluster.until(lambda: server.messages, 20)
        server.blocked_senders = set(shops)
        server.testers.clear()
        cluster.until(lambda: len(server.messages) == 2, 123)
        assert (server.senders, server.testers) == ([hub, hub], [])

        cluster.crash(hub)
        cluster.until(lambda: len(server.messages) == 3, 135)
        assert server.senders[-1] == spare
        assert all(later - at > 118 for at, later in pairwise(server.attempt_times))


@pytest.mark.verify
def test_machine_with_a_budget_hands_the_watchdog_back():
    with Cluster(ALERTS) as cluster:
        hub, shop = start(cluster, 2, metered=1)
        server = add_watchdog(cluster)
        server.blocked_senders = {hub}
        cluster.until(lambda: server.messages, 30)
        server.blocked_senders = set()
        cluster.wait(140)
        assert server.senders == [shop, hub]


@pytest.mark.parametrize(
    ("line", "server"),
    [
        ("ntfy:topic", ("https", "ntfy.sh", 443)),
        ("ntfy://push.invalid/topic", ("https", "push.invalid", 443)),
        ("alertmanager:http://am.invalid:9093", ("http", "am.invalid", 9093)),
        ("smtps://me:secret@mail.invalid?to=a@b.invalid", ("smtps", "mail.invalid", 465)),
        ("http://hook.invalid:port/", None),
        ("command:/bin/true", None),
        ("apprise:tgram://secret/chat", None),
    ],
)
def test_only_the_server_that_a_channel_names_is_tested(line, server):
    name, _, target = line.partition(":")
    assert find_server(Channel(name, line if target.startswith("//") else target)) == server


def test_server_behind_a_proxy_is_not_tested(monkeypatch):
    channel = Channel("https", "https://hook.invalid/")
    monkeypatch.delenv("https_proxy", raising=False)
    monkeypatch.delenv("HTTPS_PROXY", raising=False)
    assert can_test(channel)
    monkeypatch.setenv("HTTPS_PROXY", "http://proxy.invalid:3128")
    monkeypatch.setenv("no_proxy", "other.invalid")
    assert not can_test(channel)
    monkeypatch.setenv("no_proxy", "hook.invalid")
    assert can_test(channel)


@pytest.mark.parametrize("no_proxy", ["hook.invalid:443", "hook.invalid", "::1", "[::1]", "other"])
@pytest.mark.parametrize("host", ["hook.invalid", "hook.invalid:443", "[::1]", "[::1]:8443"])
def test_test_and_sender_agree_about_the_proxy(monkeypatch, no_proxy, host):
    monkeypatch.setenv("https_proxy", "http://proxy.invalid:3128")
    monkeypatch.setenv("no_proxy", no_proxy)
    request = urllib.request.Request(f"https://{host}/hook")
    urllib.request.ProxyHandler().https_open(request)  # this only rewrites the request
    assert can_test(Channel.parse(f"https://me:secret@{host}/hook")) == (request.host == host)


def test_sender_that_is_killed_does_not_count_as_connected(monkeypatch):
    monkeypatch.setenv("no_proxy", "*")
    monkeypatch.setattr(subprocess_transport, "run_command", AsyncMock(side_effect=TimeoutError))
    outbox, channel = Mock(is_paused=lambda now: False), Channel.parse("ntfy:topic")
    sender = ChannelSender(channel, outbox, SubprocessTransport(), lambda *_: {}, Mock(), lambda: 0)
    with pytest.raises(ChannelError, match="no response within"):
        asyncio.run(sender.send([]))
    assert sender.reachability.is_unproven(is_in_doubt=False)
    assert not sender.start_probe()  # a server that accepts connections may still hang


@pytest.mark.linux
@pytest.mark.verify
@pytest.mark.parametrize(
    "line",
    [
        "http://hook.test/",
        "ntfy:http://hook.test/topic",
        "smtp://hook.test?to=a@b.test",
        "apprise:json://hook.test/?cto=60",
        "watchdog",
    ],
)
def test_channel_gets_past_three_addresses_that_drop_packets(monkeypatch, line):
    class Handler(socketserver.BaseRequestHandler):
        def handle(self):
            connections.append(self.client_address)

    connections = []
    is_ping = line == "watchdog"
    channel = Channel(PING_FUNCTION, "http://hook.test/") if is_ping else Channel.parse(line)
    with silent_port() as silent, socketserver.TCPServer(("127.0.0.1", 0), Handler) as server:
        ports = [silent] * 3 + [server.server_address[1]]
        patch = f"import socket; socket.getaddrinfo = resolver_for({ports}); "
        *python, code = subprocess_transport.SEND_COMMAND
        code = code.replace("from ", f"from {resolver_for.__module__} import *; {patch}from ")
        monkeypatch.setattr(subprocess_transport, "SEND_COMMAND", (*python, code))
        monkeypatch.setenv("no_proxy", "*")
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        message = compose_message([make_test_part("n0")], "cluster", "n0", "")
        with pytest.raises(ChannelError):  # the server hangs up
            asyncio.run(SubprocessTransport().send(channel, message))
        server.shutdown()
    assert connections


def test_real_test_connects_and_sends_nothing():
    with socket.create_server(("127.0.0.1", 0)) as server:
        channel = Channel.parse(f"http://127.0.0.1:{server.getsockname()[1]}/hook")
        assert asyncio.run(SubprocessTransport().is_reachable(channel))
        server.settimeout(10)
        with server.accept()[0] as connection:
            assert connection.recv(1) == b""

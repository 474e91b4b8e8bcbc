"""Tests which networks can be built, and what the kernel does to plain datagrams in them."""

import json
import os
import socket
import time
from contextlib import ExitStack, closing, contextmanager
from itertools import permutations
from unittest.mock import Mock

import pytest

from priomon_core.config import SECOND, UDP_IPV4_HEADERS
from priomon_core.errors import SettingError
from priomon_lab.kernel import schedule
from priomon_lab.kernel.layout import Layout
from priomon_lab.kernel.network import build_network, gossip_address
from priomon_lab.kernel.schedule import Schedule
from priomon_lab.orchestrator.controls import Controls
from priomon_lab.orchestrator.script import Script
from priomon_sim.network.latency import CONSTANT
from priomon_sim.runner.building.replicas import plan_cluster
from priomon_sim.scenario.document import load
from tests.support.waiting import WAIT_SECONDS, until

SITES = "topology: {kind: sites, remote: [{nodes: 2, latency: 20 ms}]}\n"
PORT = 7000
PAIRS = set(permutations(range(4), 2))
OUTBOUND = {(2, 0), (2, 1), (3, 0), (3, 1)}
ACROSS = OUTBOUND | {(b, a) for a, b in OUTBOUND}


@pytest.fixture
def plan(tmp_path):
    def make(text):
        path = tmp_path / "network.yaml"
        path.write_text(f"nodes: 4\nduration: 9 s\n{text}")
        return plan_cluster(load(path, []))

    return make


@pytest.fixture
def build(kernel_network):
    if os.geteuid():
        pytest.skip("only root can create namespaces in a process that has threads")

    @contextmanager
    def with_sockets(plan):
        with build_network(Layout(plan)) as network, ExitStack() as stack:
            sockets = []
            for node, host in enumerate(network.hosts):
                with host.entered():
                    sockets.append(stack.enter_context(socket.socket(type=socket.SOCK_DGRAM)))
                sockets[node].bind((gossip_address(node), PORT))
                sockets[node].settimeout(WAIT_SECONDS)
            yield network, sockets

    return with_sockets


@pytest.mark.parametrize(
    ("text", "setting"),
    [
        ("topology: {kind: ring, role: underlay}", "topology"),
        ("network: {duplicate: 1%}", "network.duplicate"),
        ("network: {loss: {kind: bursts, lasts: 1 s, apart: 5 s}}", "network.loss"),
        ("network: {bandwidth: 1 Mbit/s, burst: 100 B}", "network.burst"),
        ("network: {bandwidth: 1 Mbit/s, burst: 2 kB, queue: 100 B}", "network.queue"),
        ("network: {links: [{from: node0, to: node1, bandwidth: 1 Mbit/s}]}", "network.links"),
        (SITES + "network: {links: [{from: node1, to: node3, loss: 1%}]}", "network.links"),
        (SITES + "network: {latency: {kind: uniform, low: 1 ms, high: 2 ms}}", "network.latency"),
        (
            "faults: [{kind: degrade, at: 1, lasts: 1, nodes: node0, conditions: {latency: 1 s}}]",
            "faults",
        ),
    ],
)
def test_unsupported_setting_is_refused_by_name(plan, text, setting):
    with pytest.raises(SettingError, match=f"^{setting}: a kernel network"):
        Layout(plan(text)).check_shapers()


def test_agents_add_the_delay_of_the_whole_path(plan):
    delays = Layout(plan(SITES + "network: {latency: 1 ms}")).delays
    assert delays[1, 3] == ((CONSTANT, 22_000_000), 1)


@pytest.mark.parametrize(
    ("topology", "where", "blocked"),
    [
        ("", "nodes: '{2}, {3}'", ACROSS),
        (SITES, "nodes: {2}", {pair for pair in PAIRS if 2 in pair}),
        (SITES, "site: 1", ACROSS),
        (SITES, "site: 1, direction: out", OUTBOUND),
    ],
)
def test_partition_drops_only_what_crosses_it_while_it_lasts(plan, build, topology, where, blocked):
    where = where.format(*plan(topology).names)
    text = f"{topology}faults: [{{kind: partition, at: 1 s, lasts: 1 s, {where}}}]"
    with build(plan(text)) as (network, sockets):
        for second, passing in ((1, PAIRS - blocked), (2, PAIRS)):
            network.apply(network.layout.timeline[second * SECOND])
            for source, target in PAIRS:
                sockets[source].sendto(bytes([source]), (gossip_address(target), PORT))
            assert {(sockets[target].recv(1)[0], target) for _, target in passing} == passing
            until(lambda: network.read_counters().lost["unreachable"] == len(blocked))


def test_router_whose_agent_exits_forwards_nothing_until_it_responds_again(plan, build, tmp_path):
    cluster = plan("topology: {kind: star, role: underlay}")
    script, start = Script(load(tmp_path / "network.yaml", []), cluster), time.monotonic()

    def clock():
        return round((time.monotonic() - start) * SECOND)

    def send_across(data):
        kernel.counters_at(clock() + SECOND)  # waits for the change
        sockets[1].sendto(data, (gossip_address(2), PORT))

    with (
        build(cluster) as (network, sockets),
        closing(Schedule(network, start, 3600 * SECOND, 3600 * SECOND)) as kernel,
    ):
        controls = Controls(cluster, [], script, clock, 3600 * SECOND, kernel)
        script.set_lost({0: 1})
        controls.follow_exits({0})
        send_across(b"lost")
        until(lambda: network.read_counters().lost["unreachable"] == 1)
        script.set_lost({})
        controls.follow_exits(set())
        send_across(b"back")
        assert sockets[2].recv(4) == b"back"


def test_only_a_uniform_loss_has_a_single_rule(plan):
    [drop] = Layout(plan("network: {loss: 20%}")).timeline[0].drops
    assert (drop.edge[0], drop.share, drop.targets) == (None, 0.2, set())
    for default, count in (("0%", 2), ("20%", len(PAIRS))):
        links = "links: [{from: node0, to: node1, loss: 5%}, {from: node1, to: node0, loss: 5%}]"
        layout = Layout(plan(f"network: {{loss: {default}, {links}}}"))
        assert len(layout.timeline[0].drops) == count


def test_slow_clock_divides_the_rates_and_stretches_the_schedule(plan, build, monkeypatch):
    with build(plan("network: {bandwidth: 8 kbit/s, burst: 2 kB}")) as (network, _):
        network.slow_down(4)
        qdiscs = json.loads(network._routers[0].run("tc -json qdisc show"))
        assert [each["options"]["rate"] for each in qdiscs if each["kind"] == "tbf"] == [250]
        with pytest.raises(SettingError, match=r"--slowdown 400: .* use a smaller factor"):
            network.slow_down(400)

        waits = []
        monkeypatch.setattr(schedule, "time", Mock(monotonic=lambda: 0))
        monkeypatch.setattr(schedule, "Event", lambda: Mock(wait=waits.append))
        Schedule(network, 0, SECOND, 2 * SECOND).close()
        assert waits == [4, 8]


def test_kernel_drops_the_configured_share(plan, build):
    with build(plan("network: {loss: 20%}")) as (network, sockets):
        for _ in range(10_000):
            sockets[0].sendto(b"", (gossip_address(1), PORT))
        # The margin is seven standard deviations.
        assert network.read_counters().lost["loss"] == pytest.approx(2000, abs=280)


@pytest.mark.parametrize(("size", "burst", "queue"), [(500, 1500, 4000), (1000, 2000, 3000)])
def test_shaper_passes_and_drops_the_same_packets_as_the_model(plan, build, size, burst, queue):
    # The line is so slow that no queued packet leaves during the test.
    cluster = plan(f"network: {{bandwidth: 80 bit/s, burst: {burst + 1} B, queue: {queue} B}}")
    model = cluster.network.create_links()
    with build(cluster) as (network, sockets):
        for _ in range(20):
            sockets[0].sendto(bytes(size - UDP_IPV4_HEADERS), (gossip_address(1), PORT))
            model.arrivals(0, 1, size, 0)
        counters = network.read_counters()
    assert counters.bytes_sent[0] == burst
    assert counters.lost["queue"] == model.lost["queue"] == 20 - (burst + queue) // size

"""Large and reliable messages, against calculated times and under random faults."""

from random import Random

import pytest

from tests.support.probing import Probe, ReplicaProbe, Send, measure_delays, probe

MB = 1_000_000
HOP = {"latency": "50 ms", "bandwidth": "8 Mbit/s"}
SITES = {"kind": "sites", "remote": [{"nodes": 3, **HOP}]}
# In each of these, the path from node 1 to node 4 has 50 ms and 1 MB/s.
PATHS = {
    "equal lines": {"network": HOP},
    "slow downlink": {"network": {"links": [{"from": "*", "to": "node4", **HOP}]}},
    "site": {"topology": SITES, "network": {"latency": 0, "bandwidth": "1 Gbit/s"}},
    "three hops": {"topology": SITES, "network": HOP | {"latency": 0}},
}
LEVELS = pytest.mark.parametrize("protocol", [Probe, ReplicaProbe])


@pytest.mark.parametrize("path", PATHS)
@pytest.mark.parametrize("size", [1000, 10_000, 100_000, MB, 10 * MB])
def test_reliable_transfer_takes_the_calculated_time(path, size):
    (delay,) = measure_delays([Send(20, 1, 4, size, True)], **PATHS[path])
    # A third queue stores and forwards one more packet.
    calculated = 0.05 + (size + min(size, 1500) * (path == "three hops")) / MB
    assert calculated <= delay <= 1.05 * calculated


@pytest.mark.parametrize(("limit", "queues"), [("upload", 1), ("bandwidth", 2)])
@pytest.mark.parametrize("size", [1000, 10_000])
def test_each_further_slow_queue_adds_the_time_of_one_packet(limit, queues, size):
    network = {
        "latency": "50 ms",
        "groups": [{"nodes": "all", "bandwidth": "none", limit: "1 Mbit/s"}],
    }
    (delay,) = measure_delays([Send(20, 1, 4, size, True)], network=network)
    on_wire = size + 28
    assert delay == pytest.approx(0.05 + 8e-6 * (on_wire + (queues - 1) * min(on_wire, 1500)))


@LEVELS
@pytest.mark.parametrize("reliable", [False, True])
def test_sending_and_receiving_overlap(protocol, reliable):
    run, arrivals = probe([Send(0.1, 1, 4, MB, reliable)], protocol, network=HOP)
    assert arrivals == [(0, pytest.approx(1.05, abs=0.005))]
    assert [*run.db["sample"].rows][-1]["bytes_sent"] == MB + 28


@pytest.mark.parametrize("other", [(1, 5), (2, 4)], ids=["uplink", "downlink"])
def test_transfers_share_a_line_equally_and_let_datagrams_pass(other):
    sends = [Send(1, 1, 4, MB, True), Send(1, *other, MB // 10, True), Send(1.1, 1, 4)]
    delays = measure_delays(sends, network=HOP | {"queue": "8 kB"})
    assert delays == pytest.approx([1.15, 0.25, 0.052], abs=0.01)


@pytest.mark.parametrize(
    "settings",
    [
        {"network": {"loss": "5%"}},
        {"network": HOP | {"loss": "5%"}},
        {"topology": {"kind": "sites", "remote": [{"nodes": 3, "loss": "5%", **HOP}]}},
    ],
)
def test_datagram_is_lost_if_any_packet_is(settings):
    run, arrivals = probe([Send(n / 20, 1, 4, 14_000) for n in range(600)], **settings)
    assert len(arrivals) / 600 == pytest.approx(0.95**10, abs=0.06)
    assert run.lost["loss"] == 600 - len(arrivals)


@pytest.mark.parametrize("topology", [{"kind": "complete"}, SITES])
def test_large_datagram_can_be_duplicated(topology):
    network = HOP | {"duplicate": "100%"}
    assert len(measure_delays([Send(1, 1, 4, 9000)], topology=topology, network=network)) == 2


def test_loss_costs_a_reliable_message_time_and_bytes():
    run, ((_, delay),) = probe([Send(1, 1, 4, 3 * MB, True)], network=HOP | {"loss": "10%"})
    assert [*run.db["sample"].rows][-1]["bytes_sent"] == pytest.approx(3 * MB / 0.9, rel=0.025)
    assert delay > 3 / 0.9 and not any(run.lost.values())


@LEVELS
@pytest.mark.parametrize("seed", range(8))
def test_reliable_messages_arrive_once_and_in_order_under_random_faults(protocol, seed):
    random = Random(seed)
    sends = [
        Send(n / 5, *random.sample([0, 1, 4], 2), int(10 ** random.uniform(0, 5.5)), True)
        for n in range(50)
    ]
    bursts = {"kind": "bursts", "lasts": 0.1, "apart": 2}
    network = {
        "latency": {"kind": "lognormal", "median": "50 ms", "sigma": 1},
        "loss": random.choice(["5%", bursts]),
        "duplicate": "20%",
    }
    faults = [
        {"kind": "partition", "nodes": "node4"},
        {"kind": "partition", "edge": ["node0", "node1"]},
        {"kind": "pause", "nodes": "node1"},
        {"kind": "degrade", "nodes": 3, "conditions": {"bandwidth": "1 Mbit/s", "queue": "2 kB"}},
    ]
    _, arrivals = probe(
        sends,
        protocol,
        duration=3000,
        seed=seed,
        network=network,
        topology=[SITES, {"kind": "complete"}, {"kind": "ring", "role": "underlay"}][seed % 3],
        faults=[fault | {"at": random.randint(1, 9), "lasts": 3} for fault in faults],
    )

    def by_pair(numbers):
        return sorted(numbers, key=lambda number: sends[number][1:3])

    assert by_pair(number for number, _ in arrivals) == by_pair(range(50))


@LEVELS
@pytest.mark.parametrize(("kind", "arriving"), [("crash", 1), ("leave", 3)])
def test_crash_of_the_sender_loses_what_it_has_not_sent(protocol, kind, arriving):
    fault = {"kind": kind, "at": 1.02, "nodes": "node1"}
    sends = [Send(1, 1, 4, size, True) for size in (10, MB, 10)]
    run, arrivals = probe(sends, protocol, topology=SITES, network=HOP, faults=[fault])
    assert (len(arrivals), run.lost.get("down", 0)) == (arriving, 3 - arriving)


@LEVELS
def test_summary_names_every_cause_of_loss(protocol):
    faults = [
        {"kind": kind, "at": 0.5, "nodes": f"node{node}"}
        for node, kind in enumerate(["crash", "pause", "partition"], start=1)
    ]
    run, _ = probe(
        [Send(2 * node, 0, node, MB) for node in (1, 2, 3, 4, 5, 5)],
        protocol,
        topology={"kind": "star"},
        network=HOP | {"links": [{"from": "node0", "to": "node4", "loss": "100%"}]},
        faults=faults,
    )
    assert run.lost == dict.fromkeys(["down", "buffer", "unreachable", "loss", "queue"], 1)
    assert str(run).count(" 1 to ") == 5 and "no packet loss" not in str(run)
    assert "Note: full queues dropped 1 " in str(run)

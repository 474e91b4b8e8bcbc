"""The window of a connection, its retries, and what happens when it breaks."""

import tracemalloc
from random import Random

import pytest

import priomon_sim as sim
from priomon_sim.network.identities import node_identities
from tests.support.probing import Probe, Send, measure_delays, probe
from tests.support.slow_peers import CASES, measure_slowdown

MB = 1_000_000
HOP = {"latency": "50 ms", "bandwidth": "8 Mbit/s"}
TRANSPORTS = pytest.mark.parametrize("tcp", [False, True], ids=["ideal", "tcp"])


class Watcher(Probe):
    """Also logs each broken connection, as (node, peer) with its time."""

    @sim.hook
    def connection_broken(self, peer):
        self.arrivals.append(((self.me, peer), round(self.now / 1e9, 3)))


class ReplicaWatcher(Watcher):
    has_replica = True


def fault(kind, at, node, **more):
    return {"kind": kind, "at": at, "nodes": f"node{node}", **more}


def bytes_sent(run):
    return [*run.db["sample"].rows][-1]["bytes_sent"]


@pytest.mark.parametrize(
    "event",
    [
        fault("crash", 2, 0),
        fault("partition", 2, 1),
        fault("crash", 2, 1, back_after=1),
        fault("leave", 2, 0, back_after=1),
    ],
)
def test_transfer_to_a_slow_peer_needs_both_ends_until_it_is_complete(event):
    network = HOP | {"groups": [{"nodes": "node1", "bandwidth": "1 Mbit/s"}]}
    assert not measure_delays([Send(1, 0, 1, MB // 2, True)], network=network, faults=[event])


@pytest.mark.parametrize("case", CASES)
def test_slow_or_dead_peers_do_not_hold_up_a_fast_one(case):
    assert measure_slowdown(case, tcp=False) < 1.3


def test_window_follows_the_bandwidth():
    slow = fault("degrade", 0.5, 1, lasts=1.5, conditions={"bandwidth": "800 kbit/s"})
    delays = measure_delays([Send(1, 0, 1, MB, True)], network=HOP, faults=[slow])
    assert delays == [pytest.approx(1 + 0.9 + 0.05, abs=0.03)]


@TRANSPORTS
@pytest.mark.parametrize(("cut", "retry"), [(0.1, 0.3), (1, 2.1), (10, 18.9), (300, 393.3)])
def test_timeout_doubles_up_to_two_minutes(cut, retry, tcp):
    delays = measure_delays(
        [Send(1, 0, 1, reliable=True)],
        duration=1000,
        network={"latency": "50 ms", "tcp": tcp},
        faults=[fault("partition", 0.99, 1, lasts=cut)],
    )
    assert delays == [pytest.approx(retry + 0.05)]


@pytest.mark.parametrize(("tcp", "most"), [(False, 450_000), (True, 30_000)])
def test_path_that_loses_everything_gets_only_a_few_retries(tcp, most):
    links = [{"from": "node0", "to": "node1", "loss": "100%"}]
    run, _ = probe([Send(1, 0, 1, 10 * MB, True)], network=HOP | {"tcp": tcp, "links": links})
    assert most / 2 < bytes_sent(run) < most


def test_memory_does_not_grow_with_the_size_of_a_message():
    def measure_peak(size):
        tracemalloc.start()
        probe([Send(0.9, 0, 1, size, True)], nodes=2, duration=1, network=HOP)
        _, peak = tracemalloc.get_traced_memory()
        tracemalloc.stop()
        return peak

    probe([], network=HOP)  # imports take memory too
    assert measure_peak(1000 * MB) < measure_peak(MB) + 200_000


@pytest.mark.parametrize("protocol", [Watcher, ReplicaWatcher])
@pytest.mark.parametrize(
    ("faults", "notices"),
    [
        ([fault("crash", 2, 0)], [((1, 0), 2.05)]),
        ([fault("leave", 2, 1)], [((0, 1), 2.05)]),
        ([fault("crash", 2, 1, back_after=0.01)], [((0, 1), 2.05)]),
        ([fault("crash", 0.5, 1)], [((0, 1), 1.1)]),
        ([fault("crash", 2, 2), fault("partition", 2, 1), fault("pause", 2, 0, lasts=9)], []),
        ([fault("pause", 1.5, 0, lasts=3), fault("crash", 2, 1)], [((0, 1), 4.5)]),
        ([fault("partition", 1.5, 0, lasts=1), fault("crash", 2, 1)], [((0, 1), 2.75)]),
    ],
    ids=["sender", "receiver", "restart", "refused", "intact", "paused", "cut off"],
)
def test_hook_reports_a_broken_connection(protocol, faults, notices):
    if protocol.has_replica:  # its nodes are numbered in the order of their keys
        names = {f"node{number}": each.name for number, each in enumerate(node_identities(3))}
        faults = [each | {"nodes": names[each["nodes"]]} for each in faults]
    sends = [Send(1, 0, 1, reliable=True)]
    _, log = probe(sends, protocol, nodes=3, duration=15, network=HOP, faults=faults)
    assert [entry for entry in log if entry[0] != 0] == notices


def test_notice_follows_the_messages_of_a_node_that_leaves():
    sends = [Send(1, 0, 1, MB // 2, True), Send(1.2, 1, 0, reliable=True)]
    _, log = probe(sends, Watcher, network=HOP, faults=[fault("leave", 1.1, 0)])
    assert [event for event, _ in log] == [0, (1, 0)]


class Canceller(Probe):
    def setup(self):
        if self.me == 0:
            self.send(2, 0, 10, reliable=True).cancel()
            handles = [self.send(1, number, 99_972, reliable=True) for number in (1, 2, 3)]
            self.set_timer(0.05, lambda: self.arrivals.extend(h.cancel() for h in handles[:2]))

    def received(self, peer, number):
        self.arrivals.append((number, round(self.now / 1e9, 2)))


class ReplicaCanceller(Canceller):
    has_replica = True


@pytest.mark.parametrize("protocol", [Canceller, ReplicaCanceller])
def test_message_can_be_cancelled_until_it_starts(protocol):
    run, log = probe([], protocol, duration=1, network=HOP)
    assert log == [False, True, (1, 0.15), (3, 0.25)]
    assert bytes_sent(run) == 200_000 and not any(run.lost.values())


class Chatter(Probe):
    """Sends chains of messages, and checks that only a broken connection interrupts a chain."""

    def setup(self):
        self.started = self.now
        self.last_sent, self.last_heard = {}, {}
        self.heard_from = {}  # when each peer started
        self.chat()

    def chat(self):
        peer, size = self.random.randrange(3), int(10 ** self.random.uniform(1, 4.3))
        self.send(peer, (self.started, self.last_sent.get(peer), self.now), size, reliable=True)
        self.last_sent[peer] = self.now
        self.count_event("sent")
        if self.now < 6e9:
            self.set_timer(round(self.random.uniform(0.01, 0.2), 3), self.chat)

    def received(self, peer, message):
        started, previous, sent = message
        assert sent >= self.started and previous == self.last_heard.get(peer)
        self.last_heard[peer] = sent
        self.heard_from[peer] = started
        self.count_event("received")

    @sim.hook
    def connection_broken(self, peer):
        for by_peer in (self.last_sent, self.last_heard, self.heard_from):
            by_peer.pop(peer, None)


@TRANSPORTS
@pytest.mark.parametrize("seed", range(6))
def test_no_message_vanishes_without_a_notice_under_random_faults(seed, tcp):
    random = Random(seed)
    faults = [fault("partition", round(random.uniform(1, 4), 3), 0, lasts=1)]
    for at in range(1, 6):
        paused, stopped = random.sample(range(3), 2)
        kind, down = random.choice(["crash", "leave"]), random.choice([0.001, 0.05, 0.5])
        faults += [
            fault("pause", at - 0.1, paused, lasts=0.6),
            fault(kind, at, stopped, back_after=down),
        ]
    jitter = {"kind": "lognormal", "median": "50 ms", "sigma": 1}
    network = {"latency": jitter, "loss": "5%", "tcp": tcp}
    network["bandwidth"] = random.choice(["none", "500 kbit/s"])
    settings = {"seed": seed, "network": network, "faults": faults, "keep_state": True}
    run, _ = probe([], Chatter, nodes=3, duration=1000, **settings)
    sent, received = (run.custom_measures[name]["total"] for name in ("sent", "received"))
    assert sent == received + run.lost["down"]
    for me, node in run.state.items():
        assert all(run.state[peer].last_heard[me] == at for peer, at in node.last_sent.items())
        assert all(run.state[peer].started == at for peer, at in node.heard_from.items())

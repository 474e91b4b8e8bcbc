"""`sim.Protocol` with `has_replica = False`, and its agreement with the other two levels."""

from contextlib import nullcontext
from typing import ClassVar

import numpy as np
import pytest

import priomon_sim as sim
from priomon import PriomonError
from priomon_sim.engine.lifecycle import SOCKET_BUFFER_BYTES
from priomon_sim.network.conditions import CABLE
from priomon_sim.network.rng import link_id
from tests.support import bare

SECOND = 10**9


class Logger(sim.Protocol):
    """Sends the time to its peers in every round, and logs rounds, arrivals and timers."""

    has_replica = False
    log: ClassVar[list] = []

    def __init__(self, *arguments):
        super().__init__(*arguments)
        self.rounds = 0

    def begin(self, peers):
        self.rounds += 1
        self.log.append(("round", self.me, self.now, self.rounds))
        self.set_timer("900 ms", self.ring)
        for peer in peers:
            self.send(peer, self.now, size=72)

    def ring(self):
        self.log.append(("timer", self.me, self.now))

    def received(self, peer, message):
        self.log.append(("arrival", self.me, self.now, peer, message))


def run(protocol=Logger, gossip=(), **settings):
    Logger.log.clear()
    gossip = {"strategy": protocol, **dict(gossip)}
    return bare.run(**{"nodes": 10, "duration": "10 s", "quiet": True} | settings, gossip=gossip)


def logged(kind, node=None):
    """Return the columns of the log entries of one kind, starting with the node and the time."""
    rows = [row[1:] for row in Logger.log if row[0] == kind and node in (None, row[1])]
    return np.array(rows).T


def fault(kind, **settings):
    return [{"kind": kind, "at": "2 s", "nodes": "node3", **settings}]


def test_messages_follow_the_topology_and_the_network():
    result = run(topology={"kind": "ring"}, gossip={"fanout": 2}, network={"latency": "20 ms"})
    targets, at, sources, sent = logged("arrival")
    assert set((targets - sources) % 10) == {1, 9}
    assert set(at - sent) == {20_000_000}
    assert result.bytes_per_node_per_second == pytest.approx(
        len(logged("round")[0]) * 2 * (72 + 28) / 100
    )
    assert result.db["node_sample"].count == 0


def test_bandwidth_delays_messages_on_the_uplink_and_the_downlink():
    run(nodes=2, network={"latency": "0 s", "bandwidth": "1000 B/s"})
    _, at, _, sent = logged("arrival")
    assert set(at - sent) == {200_000_000}


def test_restarted_node_has_lost_its_state_and_its_timers():
    run(faults=fault("crash", back_after="3 s"))
    _, at, counts = logged("round", 3)
    assert at[counts == 1].tolist() == [0, 5 * SECOND] and counts.max() <= 6
    for kind in ("round", "timer", "arrival"):
        at = logged(kind, 3)[1]
        assert not ((at > 2 * SECOND) & (at < 5 * SECOND)).any()


def test_paused_node_handles_its_backlog_when_it_resumes():
    run(nodes=4, gossip={"fanout": 3}, faults=fault("pause", lasts="3 s"))
    _, at, _, sent = logged("arrival", 3)
    assert at[(sent > 2 * SECOND) & (sent < 5 * SECOND)].tolist() == [5 * SECOND] * 9
    _, at, counts = logged("round", 3)
    assert at[(at > 2 * SECOND) & (at <= 5 * SECOND)].tolist() == [5 * SECOND]
    assert (np.diff(counts) == 1).all()


class Flooder(Logger):
    """Sends small messages for two seconds, and then ones that fill half of a socket's buffer."""

    def begin(self, peers):
        size = 10 if self.now < 2 * SECOND else SOCKET_BUFFER_BYTES // 2
        self.send(peers[0], self.now, size)


def test_paused_node_drops_the_messages_that_exceed_its_buffer():
    pause = {"kind": "pause", "at": "3 s", "lasts": "5 s", "nodes": "node1"}
    run(Flooder, nodes=2, faults=[pause])
    assert (logged("arrival", 1)[1] == 8 * SECOND).sum() == 2


def test_skewed_node_has_more_rounds():
    run(duration="22 s", faults=fault("skew", rate=1.5))
    assert len(logged("round", 3)[0]) in (32, 33)
    assert len(logged("round", 4)[0]) in (22, 23)


@pytest.mark.parametrize(
    "faults", [fault("partition"), fault("degrade", conditions={"loss": "100%"})]
)
def test_link_faults_cut_a_node_off(faults):
    run(gossip={"fanout": 9}, faults=faults)
    assert SECOND < logged("arrival", 3)[3].max() < 2 * SECOND


def test_links_of_high_node_numbers_have_their_own_ids():
    nodes = [0, 1, 65_535, 65_536, 65_537, 2**24 - 1]
    ids = {flag | link_id(a, b) for a in nodes for b in nodes for flag in (0, CABLE)}
    assert len(ids) == 2 * len(nodes) ** 2


class Reader(sim.Protocol):
    has_replica = False

    def begin(self, peers):
        self.record_value("cpu read", self.measured["cpu"])


def test_process_controls_samples_and_nodes():
    def control(env, cluster):
        yield env.timeout(2)
        cluster.set_value(1, "cpu", 99)
        cluster.crash(0)
        heal = cluster.partition([2])
        yield env.timeout(2)
        heal()
        cluster.restart(0)

    workload = {"kind": "synthetic", "cpu": {"model": "constant", "value": 5}}
    result = run(Reader, workload=workload, processes=[control])
    read = result.custom_measures["cpu read"]
    assert (read["min"], read["max"], result.faults) == (5, 99, 2)
    assert {row["live"] for row in result.db["sample"].rows_where("t > 2 and t < 4")} == {9}


class Misuser(sim.Protocol):
    has_replica = False
    call = ()

    def begin(self, peers):
        getattr(self, self.call[0])(*self.call[1:])


@pytest.mark.parametrize(
    ("call", "message"),
    [
        (("push", 1, [0]), r"push\(\) needs a replica"),
        (("ask", 1), r"ask\(\) needs a replica"),
        (("version_of", 1), r"version_of\(\) needs a replica"),
        (("send", 10, None, 1), "expected 0 to 9"),
    ],
)
def test_misuse_is_explained(monkeypatch, call, message):
    monkeypatch.setattr(Misuser, "call", call)
    with pytest.raises(PriomonError, match=message):
        run(Misuser)


def test_failure_detection_is_refused():
    with pytest.raises(PriomonError, match=r"detection\.detector: .*has_replica = False"):
        run(detection={"detector": "swim"})


class ReplicaPushSum(sim.Protocol):
    def __init__(self, *arguments):
        super().__init__(*arguments)
        self.total, self.weight = 0.0, 1.0

    def begin(self, peers):
        if self.now == 0:
            self.total += self.me % 2
        if self.now >= 7 * SECOND:
            self.record_value("deviation", abs(self.total / self.weight - 0.5))
        self.total /= 2
        self.weight /= 2
        self.send(peers[0], (self.total, self.weight), size=24)

    def received(self, peer, message):
        self.total += message[0]
        self.weight += message[1]


class LeanPushSum(ReplicaPushSum):
    has_replica = False


class ArrayPushSum(sim.ArrayProtocol):
    def setup(self):
        self.total, self.weight = np.arange(self.size) % 2.0, np.ones(self.size)

    def begin(self, nodes, peers):
        if self.now >= 7 * SECOND:
            self.record_value("deviation", abs(self.total[nodes] / self.weight[nodes] - 0.5))
        self.total[nodes] /= 2
        self.weight[nodes] /= 2
        self.send(nodes, peers, self.total[nodes], self.weight[nodes], size=24)

    def received(self, nodes, peers, total, weight):
        np.add.at(self.total, nodes, total)
        np.add.at(self.weight, nodes, weight)


def test_protocol_that_only_sends_keeps_its_saving_over_a_sweeps_baseline():
    settings = {"nodes": 4, "duration": 2, "gossip": {"strategy": ReplicaPushSum}, "quiet": True}
    settings["workload"] = {"kind": "synthetic", "every": "1 s"}
    sweep = {"grid": {"gossip.period": ["1 s"]}, "baseline": {"gossip.period": "0.5 s"}, "seeds": 1}
    query = "SELECT value FROM point_measure WHERE measure = 'saving'"
    [(saving,)] = bare.sweep(sweep=sweep, **settings).db.execute(query)
    assert saving == pytest.approx(2, rel=0.2)


def test_summary_of_a_protocol_that_only_sends_has_no_saving_and_suggests_the_flag():
    text = str(run(ReplicaPushSum))
    assert "has_replica = False" in text and "A node sent" in text
    assert not any(word in text for word in ("baseline", "converge", "arrived"))
    assert "has_replica" not in str(run(LeanPushSum))


class Pusher(sim.Protocol):
    def begin(self, peers):
        self.push(peers[0], [self.me])


def test_protocol_whose_values_are_all_lost_is_still_reported_as_failing():
    assert "did not converge" in str(run(Pusher, network={"loss": "100%"}))


def test_seed_determines_the_run():
    first, again, other = (run(LeanPushSum, seed=seed).trace_hash for seed in (1, 1, 2))
    assert first == again != other


@pytest.mark.verify
def test_three_levels_agree():
    network = {"latency": {"kind": "uniform", "low": "100 ms", "high": "900 ms"}, "loss": "10%"}

    def measure(protocol, seed):
        result = run(protocol, nodes=400, duration="8 s", network=network, seed=seed)
        return result.custom_measures["deviation"]["mean"], result.loss

    replica, lean, array = (
        np.array([measure(protocol, seed) for seed in range(6)])
        for protocol in (ReplicaPushSum, LeanPushSum, ArrayPushSum)
    )
    for other in (lean, array):
        standard_error = np.sqrt((replica.var(axis=0, ddof=1) + other.var(axis=0, ddof=1)) / 6)
        assert (abs(replica.mean(axis=0) - other.mean(axis=0)) < 3 * standard_error).all()
        assert (standard_error < 0.06 * replica.mean(axis=0)).all()


@pytest.mark.parametrize(
    ("protocol", "allow_disconnected", "is_refused"),
    [(Logger, False, True), (Logger, True, False), (ArrayPushSum, True, True)],
)
def test_fanout_above_a_degree_needs_allow_disconnected(protocol, allow_disconnected, is_refused):
    topology = {"kind": "star", "allow_disconnected": allow_disconnected}
    refusal = pytest.raises(PriomonError, match="node 1 of the topology has 1 neighbours")
    with refusal if is_refused else nullcontext():
        run(protocol, gossip={"fanout": 2}, topology=topology)


def test_live_nodes_are_counted_through_overlapping_faults():
    faults = [
        {"kind": "pause", "at": "1.5 s", "lasts": "2 s", "nodes": "node3"},
        {"kind": "crash", "at": "2.5 s", "back_after": "2 s", "nodes": "node4"},
    ]
    result = run(duration="6 s", faults=faults, measure={"every": "1 s"})
    live = {row["t"]: row["live"] for row in result.db["sample"].rows}
    assert [live[t] for t in range(1, 6)] == [10, 9, 8, 9, 10]
    assert 3.5 * SECOND in logged("timer", 3)[1]  # it was due during the pause


def test_nodes_start_together_and_then_keep_different_phases_and_peers():
    run(gossip={"fanout": 3})
    seconds = []
    for node in range(10):
        first, second, *later = logged("round", node)[1]
        assert first == 0 and set(np.diff([second, *later])) == {SECOND}
        seconds.append(second / SECOND)
    assert 0.5 <= min(seconds) < 0.9 and 1.1 < max(seconds) < 1.5
    targets, _, sources, sent = logged("arrival")
    assert len({*zip(targets, sources, sent, strict=True)}) == len(sent)
    assert (targets != sources).all() and set(targets) == set(range(10))


class Listener(sim.Protocol):
    has_replica = False
    heard = ()

    def begin(self, peers):
        self.send(peers[0], None, 8)

    def received(self, peer, message):
        if peer != 7:
            self.heard += ((self.now, peer),)


def test_crash_changes_neither_the_peers_nor_the_losses_of_other_nodes():
    def heard(*faults):
        settings = {"gossip": {"strategy": Listener}, "network": {"loss": "30%"}, "quiet": True}
        state = sim.run(nodes=8, duration=20, faults=[*faults], keep_state=True, **settings).state
        return [state[node].heard for node in range(7)]

    assert all(undisturbed := heard())
    assert undisturbed == heard({"kind": "crash", "at": 1, "nodes": "node7", "back_after": 5})

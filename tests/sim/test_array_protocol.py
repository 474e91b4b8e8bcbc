"""`sim.ArrayProtocol`: messages, the network, faults, refusals and results."""

import json
import tracemalloc
from pathlib import Path

import networkx as nx
import numpy as np
import pytest
from click.testing import CliRunner

import priomon_sim as sim
from examples.epidemics import Pull, Push, PushPull, PushSum
from priomon import PriomonError
from priomon_sim.cli.main import main
from priomon_sim.runner.probing.lean import LeanProber
from tests.support import bare

MILLION = Path(__file__).parents[2] / "scenarios/million.yaml"
SECOND = 10**9
SLOW = {"latency": {"kind": "uniform", "low": "100 ms", "high": "500 ms"}}


class Logger(sim.ArrayProtocol):
    """Sends the time to each peer in every round, and logs all rounds, arrivals and restarts."""

    latest = None

    def setup(self):
        Logger.latest = self
        self.rounds, self.arrivals, self.restarts = [], [], []

    def begin(self, nodes, peers):
        self.rounds += [(self.now, node) for node in nodes.tolist()]
        self.send(nodes, peers, np.full(len(nodes), self.now), nodes, size=72)

    def received(self, nodes, peers, sent, senders):
        assert (peers == senders).all()
        self.arrivals += zip([self.now] * len(nodes), nodes, peers, sent, strict=True)

    def restarted(self, nodes):
        self.restarts += [(self.now, node) for node in nodes.tolist()]


def run(protocol=Logger, gossip=(), **settings):
    gossip = {"strategy": protocol, "step": "50 ms", **dict(gossip)}
    return bare.run(**{"nodes": 200, "duration": "5 s", "quiet": True} | settings, gossip=gossip)


def arrivals():
    """Return the arrival times, targets, sources and send times of the latest run."""
    return np.array(Logger.latest.arrivals).T


def test_each_node_has_its_own_phase_and_one_round_per_period():
    run()
    times, nodes = np.array(Logger.latest.rounds).T
    by_node = np.array([times[nodes == node][:5] for node in range(200)])
    first, second = by_node.T[:2]
    assert not first.any() and (np.diff(by_node[:, 1:]) == SECOND).all()
    assert set(second) == set(range(SECOND // 2, 3 * SECOND // 2, SECOND // 20))
    assert abs(np.corrcoef(second, np.arange(200))[0, 1]) < 0.25
    run(together=True)
    assert {time / SECOND for time, _ in Logger.latest.rounds} == {1, 2, 3, 4, 5}


def test_latency_loss_and_traffic_follow_the_scenario():
    result = run(nodes=1000, network=SLOW | {"loss": "20%"})
    at, _, _, sent = arrivals()
    delays = (at - sent)[sent <= 4 * SECOND] / SECOND
    assert (delays.min(), delays.max()) == (0.1, 0.5)
    assert delays.mean() == pytest.approx(0.3, abs=0.01)
    assert len(delays) / sum(
        time <= 4 * SECOND for time, _ in Logger.latest.rounds
    ) == pytest.approx(0.8, abs=0.02)
    assert result.loss == pytest.approx(0.2, abs=0.02)
    assert result.bytes_per_node_per_second == pytest.approx(
        len(Logger.latest.rounds) * (72 + 28) / 5000
    )


@pytest.mark.parametrize("graph", [nx.complete_graph(4), nx.petersen_graph(), nx.wheel_graph(9)])
def test_peers_are_different_neighbours(graph):
    run(nodes=len(graph), topology=graph, gossip={"fanout": 3}, duration="30 s")
    _, targets, sources, sent = arrivals()
    assert {*zip(sources, targets, strict=True)} == {*graph.to_directed().edges}
    assert len({*zip(sources, targets, sent, strict=True)}) == len(sent)


def test_crashed_nodes_are_silent_until_they_restart():
    run(faults=[{"kind": "crash", "at": "1 s", "nodes": "node00*", "back_after": "2 s"}])
    at, targets, _, _ = arrivals()
    times, nodes = np.array(Logger.latest.rounds).T
    for when, who in ((at, targets), (times, nodes)):
        assert not ((who < 10) & (when >= SECOND) & (when < 3 * SECOND)).any()
        assert ((who < 10) & (when >= 3 * SECOND)).any()
    assert Logger.latest.restarts == [(3 * SECOND, node) for node in range(10)]


def test_churn_in_a_large_cluster_keeps_the_expected_share_down():
    churn = {"kind": "churn", "steady": False, "at": "0 s", "per_minute": 60_000, "down": "500 ms"}
    result = run(Push, nodes=20_000, faults=[churn])
    assert 20_000 - [*result.db["sample"].rows][-1]["live"] == pytest.approx(500, abs=80)
    assert result.faults == 1


def test_partition_drops_messages_in_its_direction_until_it_heals():
    fault = {"kind": "partition", "at": "0 s", "lasts": "3 s", "nodes": "node0*"}
    result = run(faults=[fault | {"direction": "out"}])
    _, targets, sources, sent = arrivals()
    assert sent[(sources < 100) & (targets >= 100)].min() >= 3 * SECOND
    assert sent[(sources >= 100) & (targets < 100)].min() < SECOND
    assert result.lost["unreachable"] > 100 and not result.lost["loss"]


def test_process_can_crash_and_restart_a_node():
    def outage(env, cluster):
        yield env.timeout(1)
        cluster.crash(7)
        assert not cluster.is_running("node007")
        yield env.timeout(1)
        cluster.restart(7)

    assert run(processes=[outage]).faults == 1
    assert [node for _, node in Logger.latest.restarts] == [7]


def test_seed_determines_the_run():
    first, again, other = (run(PushSum, seed=seed, network=SLOW) for seed in (1, 1, 2))
    assert first.trace_hash == again.trace_hash != other.trace_hash
    assert first.custom_measures == again.custom_measures != other.custom_measures


@pytest.mark.parametrize(
    ("settings", "name"),
    [
        ({"network": {"bandwidth": "1 Mbit/s"}}, "network.bandwidth"),
        ({"network": {"duplicate": "1%"}}, "network.duplicate"),
        ({"network": {"loss": {"kind": "bursts", "lasts": 1, "apart": 1}}}, "network.loss"),
        ({"detection": {"detector": "swim"}}, "detection.detector"),
        ({"faults": [{"kind": "pause", "at": "1 s", "nodes": 1}]}, r"faults\[0\].kind"),
        ({"topology": {"kind": "ring", "role": "underlay"}}, "topology.role"),
        ({"nodes": 2, "topology": nx.Graph([(0, 1, {"loss": 0.5})])}, "topology.edge_attributes"),
        ({"metrics": {"cpu": {"bound": 1}}}, "metrics"),
        ({"measure": {"after": "1 s"}}, "measure.after"),
        ({"gossip": {"step": "300 ms"}}, "gossip.step"),
        ({"protocol": "tree"}, "gossip.step"),
        ({"protocol": "tree", "nodes": 10**6}, "nodes: .* an ArrayProtocol"),
        (
            {
                "protocol": sim.ArrayProtocol,
                "faults": [{"kind": "churn", "steady": False, "at": 0, "per_minute": 6000}],
            },
            "define restarted",
        ),
    ],
)
def test_setting_that_cannot_be_honoured_is_refused_by_name(settings, name):
    with pytest.raises(PriomonError, match=name):
        run(**settings)


class BadSender(sim.ArrayProtocol):
    arguments = ()

    def begin(self, nodes, peers):
        self.send(*self.arguments, size=1)


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        (([0], [-1]), "peers from -1"),
        (([200], [0]), "integers from 0 to 199"),
        (([True], [0]), "expected integers"),
        (([0, 1], [2, 3], [1.0]), "one item or row per node"),
    ],
)
def test_invalid_send_is_explained(monkeypatch, arguments, message):
    monkeypatch.setattr(BadSender, "arguments", arguments)
    with pytest.raises(PriomonError, match=message):
        run(BadSender)


def test_run_that_would_not_fit_in_memory_is_refused(monkeypatch):
    monkeypatch.setattr("priomon_sim.runner.building.lean.available_memory", lambda: 100_000_000)
    with pytest.raises(PriomonError, match="10,000,000 nodes take"):
        run(nodes=10_000_000)


def test_command_reports_only_what_applies_and_stores_no_row_per_node(tmp_path):
    def invoke(*arguments):
        result = CliRunner().invoke(main, [str(word) for word in arguments])
        assert result.exit_code == 0, (result.output, result.exception)
        return " ".join(result.stdout.split())

    small = MILLION, "--set", "nodes=300", "--set", "duration=3 s"
    assert "300 nodes" in invoke("validate", *small)
    assert "lag" not in invoke(*small, "-o", tmp_path, "--details")
    printed = invoke(*small, "-o", tmp_path, "--seeds", "1..2")
    for text in (
        printed,
        (tmp_path / "report.html")
        .read_text("utf-8")
        .partition("<h2>How")[0]
        .partition("<body>")[2],
    ):
        assert "steps of 10 ms" in text and "estimate error" in text
        assert not any(word in text for word in ("the baseline", "onverge", "arrived within"))
    plots = {plot.stem for plot in (tmp_path / "plots").iterdir()}
    assert plots == {"traffic", "traffic_by_purpose", "purpose_over_time", "custom"}
    stored = sim.reopen(tmp_path / "million.db")
    assert (stored.db["sample"].count, stored.db["node_sample"].count) == (4, 0)
    again = json.loads(invoke(tmp_path / "scenario.yaml", "-o", tmp_path, "--seed", 2, "--json"))
    assert again["trace_hash"] == stored.trace_hash
    with pytest.raises(PriomonError, match="spreads none"):
        stored.play()
    for arguments, message in [
        (["play", tmp_path / "million.db"], "spread none"),
        (["saving", *small, "-o", tmp_path], "needs nodes that have replicas"),
    ]:
        assert message in CliRunner().invoke(main, [str(word) for word in arguments]).output


def test_sweep_plots_a_custom_measure_beside_a_theoretical_curve():
    gossip = {"strategy": Push, "step": "500 ms"}
    sweep = sim.sweep(
        nodes=10, duration="20 s", gossip=gossip, grid={"nodes": [10, 100]}, seeds=1, quiet=True
    )
    figure = sweep.plot("nodes", "time to inform all mean", theory=np.log)
    assert ">theory<" in figure._repr_svg_()


@pytest.mark.verify
def test_examples_reproduce_the_literature():
    def rounds(protocol, seed):
        result = run(protocol, nodes=30_000, duration="40 s", together=True, seed=seed)
        return int(result.custom_measures["time to inform all"]["mean"])

    push, pull, both = (np.mean([rounds(p, s) for s in range(6)]) for p in (Push, Pull, PushPull))
    n, tail = 30_000, np.log2(np.log(30_000))
    assert push == pytest.approx(np.log2(n) + np.log(n) + 1.18, abs=1.5)
    assert pull == pytest.approx(np.log2(n) + tail, abs=2)
    assert both == pytest.approx(np.log(n) / np.log(3) + tail, abs=1.5)


class Idle(sim.ArrayProtocol):
    """Defines none of the methods."""


def test_protocol_without_rounds_fails_instead_of_sending_nothing():
    with pytest.raises(NotImplementedError):
        run(Idle)


class Mixed(sim.ArrayProtocol):
    """Node 0 sends two messages in each round, with a size and a column for each or for both."""

    second = ([7],)

    def begin(self, nodes, peers):
        if 0 in nodes:
            self.send([0], [1], [5], size=[10])
            self.send([0], [2], *self.second, size=20)

    def received(self, nodes, peers, values):
        self.count_event("sum", int(values.sum()))


def test_batches_for_one_handler_are_joined_and_must_have_the_same_columns(monkeypatch):
    result = run(Mixed, nodes=3, duration="1500 ms", together=True, measure={"every": "500 ms"})
    assert result.custom_measures["sum"]["total"] == 12
    assert (result.events, result.busiest_node_bytes_per_second) == (3 + 2, (30 + 2 * 28) / 1.5)
    monkeypatch.setattr(Mixed, "second", ([7], [8]))
    with pytest.raises(PriomonError, match="differ in their number of columns"):
        run(Mixed, nodes=3)


@pytest.mark.parametrize(("latency", "steps"), [("0 s", 1), ("74 ms", 1), ("75 ms", 2)])
def test_latency_is_rounded_to_at_least_one_step(latency, steps):
    run(nodes=2, duration="1 s", network={"latency": latency})
    at, _, _, sent = arrivals()
    assert set(at - sent) == {steps * 50_000_000}


@pytest.mark.parametrize(
    ("period", "latency", "step", "has_note"),
    [
        (60, 0.05, 0.01, False),
        (3600, 0.05, 0.01, False),
        (60, 0.333, 0.0375, False),
        (1, 0.9, 0.01, False),
        (60, 0.014, 0.01, True),
        (0.5, 0.001, 0.005, True),
    ],
)
def test_default_step_follows_the_latency_or_a_note_says_so(period, latency, step, has_note):
    gossip = {"period": period, "step": "auto"}
    result = run(
        nodes=5,
        duration=3 * period,
        gossip=gossip,
        network={"latency": latency},
        measure={"every": period},
    )
    at, _, _, sent = arrivals()
    assert result.step_seconds == step
    assert (abs(np.mean(at - sent) / SECOND / latency - 1) > 0.1) == has_note
    assert ("gossip.step" in str(result)) == has_note


def test_crash_does_not_change_the_peers_of_other_nodes():
    def messages(**settings):
        run(**settings)
        return {row for row in Logger.latest.arrivals if 7 not in row[1:3]}

    assert messages() == messages(faults=[{"kind": "crash", "at": 1, "nodes": "node7"}])


class Bulky(sim.ArrayProtocol):
    reliable = False

    def begin(self, nodes, peers):
        self.send(nodes, peers, size=14_000, reliable=self.reliable)


def test_large_message_is_lost_with_any_packet_and_cannot_be_reliable(monkeypatch):
    result = run(Bulky, nodes=1000, together=True, network={"loss": "5%"})
    assert result.loss == pytest.approx(1 - 0.95**10, abs=0.025)
    assert result.busiest_node_bytes_per_second == result.bytes_per_node_per_second == 14_028
    monkeypatch.setattr(Bulky, "reliable", True)
    with pytest.raises(PriomonError, match="reliable=True"):
        run(Bulky)


class Sleeper(Logger):
    delays = (0, 0.52, 3, 3, 3)

    def setup(self):
        super().setup()
        self.fired = []
        self.set_timer(self.delays, self.wake, range(5), list("abcde"))
        self.set_timer("4 s", self.wake, 0, ["f"])

    def wake(self, nodes, labels):
        self.fired.append((self.now / SECOND, *nodes, *labels))


def test_timers_fire_with_their_columns_unless_their_node_has_stopped():
    crash = {"kind": "crash", "at": 1, "nodes": "node2"}
    run(Sleeper, faults=[crash, crash | {"nodes": "node3", "back_after": 1}])
    assert Logger.latest.fired == [(0.05, 0, "a"), (0.5, 1, "b"), (3, 4, "e"), (4, 0, "f")]


@pytest.mark.parametrize("delays", [-1, np.nan, np.inf, "soon", [1, 2]])
def test_invalid_timer_is_explained(monkeypatch, delays):
    monkeypatch.setattr(Sleeper, "delays", delays)
    with pytest.raises(PriomonError, match="set_timer: "):
        run(Sleeper)


class Flooding(sim.ArrayProtocol):
    def setup(self):
        self.hops = np.full(self.size, -1)
        self.received(np.array([0]), None, np.array([0]))

    def begin(self, nodes, peers):
        pass

    def received(self, nodes, peers, hops):
        for turn, counts in self.in_turns(nodes, hops):
            is_new = self.hops[turn] < 0
            new = turn[is_new]
            self.hops[new] = counts[is_new]
            rows, neighbours = self.neighbours_of(new)
            self.send(new[rows], neighbours, self.hops[new[rows]] + 1, size=1)


def test_flood_finds_the_shortest_paths_and_uses_each_edge_twice():
    graph = nx.barabasi_albert_graph(200, 2, seed=1)
    result = run(Flooding, topology=graph, keep_state=True)
    assert dict(enumerate(result.state.hops)) == nx.shortest_path_length(graph, 0)
    assert result.messages_per_node_per_second * 200 * 5 == pytest.approx(2 * len(graph.edges))
    with pytest.raises(PriomonError, match="use a sparse topology"):
        run(Flooding, nodes=20_000)


@pytest.mark.parametrize("count", [0, 1, 200])
def test_turns_give_the_same_result_as_a_loop_over_the_messages(count):
    nodes, values = np.random.default_rng(1).integers(20, size=(2, count))
    expected, state = np.zeros((2, 20))
    for node, value in zip(nodes, values, strict=True):
        expected[node] = (expected[node] + value) / 2
    for turn, own in Idle().in_turns(nodes, values):
        state[turn] = (state[turn] + own) / 2
    assert (state == expected).all()


class OneSender(sim.ArrayProtocol):
    """Only node 123,456 sends."""

    def begin(self, nodes, peers):
        if 123_456 in nodes:
            self.send([123_456], [0], size=72)

    def received(self, nodes, peers):
        pass


@pytest.mark.essential
def test_summary_finds_the_busiest_of_many_nodes_with_two_numbers_for_each(monkeypatch):
    nodes, finish, peaks = 200_000, LeanProber.finish, []

    def traced_finish(prober):
        tracemalloc.start()
        try:
            return finish(prober)
        finally:
            peaks.append(tracemalloc.get_traced_memory()[1])
            tracemalloc.stop()

    monkeypatch.setattr(LeanProber, "finish", traced_finish)
    result = run(OneSender, nodes=nodes, duration="2 s")
    total = result.bytes_per_node_per_second * nodes
    assert result.busiest_node_bytes_per_second == pytest.approx(total) and total > 0
    assert peaks[0] / nodes < 2.5 * 8

"""Tests what a run makes of its agents' probes. The test invents their results."""

import asyncio
from itertools import permutations
from types import SimpleNamespace

import networkx as nx
import pytest

import priomon_sim as sim
from priomon_core.config import SECOND
from priomon_core.errors import SettingError
from priomon_core.state.identity import Address
from priomon_lab.orchestrator.agents import AgentError, Member
from priomon_lab.orchestrator.assignments import create_assignment
from priomon_lab.orchestrator.supported import check_live_scenario
from priomon_lab.orchestrator.survey import Survey
from priomon_node.client.http_client import UnreachableError
from priomon_sim.experiments.outputs import write_scenario
from priomon_sim.runner.building.replicas import plan_cluster
from priomon_sim.scenario.document import load
from tests.lab.experiment.test_participant import START, Cluster

MS = SECOND // 1000


def small_scenario(**settings):
    return sim.load(nodes=4, duration=4, workload={"kind": "synthetic"}, **settings)


def create_members(round_trip_ms, lost=0):
    """Return four agents. `round_trip_ms` takes two indexes, and returns None if they are cut."""

    count_lost = lost if callable(lost) else lambda a, b: lost

    def create_client(source):
        failures = [UnreachableError("did not respond in time")]

        def request(method, path, field, document, timeout):
            if failures:
                raise failures.pop()
            paths = {
                f"{host}:{port}": {
                    "round_trips_ms": [delay] * 9,
                    "counted": 100,
                    "lost": count_lost(source, port - 1),
                }
                for host, port in document["peers"]
                if (delay := round_trip_ms(source, port - 1))
            }
            return {"paths": paths}

        return SimpleNamespace(request=request)

    return [Member(f"pi{i}", Address("10.0.0.1", i + 1), create_client(i)) for i in range(4)]


def survey(round_trip_ms, lost=0):
    return Survey(create_members(round_trip_ms, lost), small_scenario().node_names(), 10)


@pytest.mark.parametrize(
    ("round_trip_ms", "phrase"),
    [(lambda a, b: 80, "80 ms"), (lambda a, b: 2 if a // 2 == b // 2 else 80, "2 to 80 ms")],
    ids=["one site", "two sites"],
)
def test_measured_network_replaces_the_scenarios(tmp_path, round_trip_ms, phrase):
    found = survey(round_trip_ms, lost=19)
    given = small_scenario(network={"latency": "1 s", "bandwidth": "8 kbit/s"})
    write_scenario(found.apply(given, tmp_path), tmp_path / "saved.yaml")
    plan = plan_cluster(load(tmp_path / "saved.yaml"))
    for pair in ((0, 1), (1, 2), (3, 2), (3, 0)):
        model = plan.network.model(pair)
        assert model.latency[1] == round_trip_ms(*pair) * MS / 2
        assert (model.loss.usual, model.bandwidth) == (pytest.approx(0.1), None)
    [note] = found.list_notes()
    assert f"round trips of {phrase} and 10% packet loss" in note
    assert "Not measured: bandwidth" in note


@pytest.mark.parametrize(
    ("round_trip_ms", "lost", "latency", "warns"),
    [(1, 0, "1 ms", False), (8, 0, "1 ms", True), (8, 0, "50 ms", False), (1, 5, "50 ms", True)],
)
def test_emulating_run_warns_unless_the_real_network_is_negligible(
    round_trip_ms, lost, latency, warns
):
    scenario = small_scenario(network={"latency": latency})
    warnings = survey(lambda a, b: round_trip_ms, lost).list_warnings(scenario)
    assert ["use --network real" in each for each in warnings] == [True] * warns


def test_bad_host_is_named_and_keeps_its_loss_in_the_simulation(tmp_path):
    found = survey(lambda a, b: 1, lost=lambda a, b: 36 if 1 in (a, b) else 0)
    assert "0% to 20% packet loss (highest from pi1 to pi0, pi2 and pi3" in found.describe()
    numbered = sim.load(topology=nx.cycle_graph(["#5", "#3", "#2", "#1"]), duration=4)
    for scenario in (small_scenario(), sim.load(nodes=3, duration=4), numbered):
        part = found.select(scenario.node_names())
        network = plan_cluster(part.apply(scenario, tmp_path)).network
        for pair in permutations(range(scenario.nodes), 2):
            assert network.model(pair).loss.usual == pytest.approx(0.2 if 1 in pair else 0)


def test_agents_that_cannot_reach_each_other_are_named():
    cut_off = survey(lambda a, b: None if 2 in (a, b) else 1)
    with pytest.raises(AgentError, match=r"no other agent could reach pi2 at 10\.0\.0\.1:3; "):
        cut_off.check_connected()
    assert "could reach pi2" in next(cut_off.list_warnings(small_scenario()))
    [note] = survey(lambda a, b: None if {a, b} == {1, 3} else 1).list_gaps()
    assert note.startswith("no probe connected pi1 with pi3,")


def test_real_network_has_no_underlay():
    scenario = small_scenario(topology={"kind": "ring", "role": "underlay"})
    with pytest.raises(SettingError, match="--network real measures those"):
        check_live_scenario(scenario, real=True)


def test_agents_add_only_what_a_fault_has_beyond_the_real_network(virtual_loop, tmp_path):
    conditions = {"latency": "100 ms", "loss": "19%"}
    fault = {"kind": "degrade", "at": 2, "nodes": "*", "conditions": conditions}
    given = small_scenario(faults=[fault])
    scenario = survey(lambda a, b: 80, lost=19).apply(given, tmp_path)
    plan, members = plan_cluster(scenario), create_members(None)
    common = {"run": "test", "start": START, "timeout": SECOND, "real": True}
    assignments = [
        create_assignment(scenario, plan, members, node, name=f"n{node}", **common)
        for node in range(4)
    ]
    assert assignments[0].actions[0][1].model.values.loss.usual == pytest.approx(0.1)
    cluster = Cluster(virtual_loop, assignments).run(1.5)  # its own wires have no delay
    [sender, *_], [wire, *_] = cluster.participants, cluster.wires

    async def send_ten():
        """Return how many of ten datagrams have left after 0, 59 and 61 ms."""
        wire.sent.clear()
        for _ in range(10):
            sender.sendto(b"marked", members[1].gossip)
        counts = []
        for seconds in (0, 0.059, 0.002):
            await asyncio.sleep(seconds)
            counts.append(wire.sent.count(b"marked"))
        await asyncio.sleep(2)
        return counts

    assert virtual_loop.run_until_complete(send_ten()) == [10, 10, 10]
    *early, arrived = virtual_loop.run_until_complete(send_ten())
    assert early == [0, 0] and arrived > 5

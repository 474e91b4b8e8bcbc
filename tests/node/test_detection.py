"""Tests for failure detection between whole agents, on a virtual network."""

from __future__ import annotations

import json
from collections.abc import Callable
from dataclasses import replace
from typing import Any

import pytest

from priomon_core.config import SECOND, DetectionSettings, GossipSettings
from priomon_core.failure.explain import explain_state as reasons
from priomon_core.failure.explain import format_explanation
from priomon_core.metrics import Metric, Priority
from priomon_core.state.description import format_description
from priomon_core.state.identity import Address
from priomon_core.state.messages import Claim, State
from priomon_node.agent import Agent
from priomon_node.cluster.diagnosis import MIN_SILENCE_NS, find_problems
from priomon_node.cluster.membership import MemberUpdater
from priomon_node.cluster.views import describe_agent, describe_nodes, explain_state
from priomon_node.measure.samples import this_machine
from priomon_node.network.udp import BROADCAST_HOST
from priomon_node.web import prometheus
from tests.support.fake_agent import FakeProgram, fake_app
from tests.support.virtual_cluster import (
    DETECTION,
    PERIOD_SECONDS,
    VirtualCluster,
    call_each_second,
)

# Seconds, at the longest.
SUSPICION = DETECTION.suspicion * DETECTION.longest_suspicion * PERIOD_SECONDS


@pytest.fixture
def cluster(virtual_loop: Any) -> VirtualCluster:
    """Return six agents that see each other alive."""
    agents = VirtualCluster(virtual_loop)
    agents.start(*(f"n{i}" for i in range(6)))
    agents.until(agents.all_alive, 20 * PERIOD_SECONDS)
    return agents


def test_healthy_cluster_suspects_no_node(cluster: VirtualCluster) -> None:
    cluster.wait(60)
    assert cluster.all_alive()
    assert {kind for _, kind, _ in cluster.reports} == {"members changed", "node joined"}
    assert sorted(by for by, _ in cluster.find_reports("node joined", "n3")) == [
        "n0",
        "n1",
        "n2",
        "n4",
        "n5",
    ]


def test_resumed_machine_reports_its_stall_and_suspects_no_peer(cluster: VirtualCluster) -> None:
    agent = cluster.agents["n2"]
    before = agent.now_ns
    agent.now_ns = lambda: before() + 3600 * SECOND  # timers do not see it
    assert min(node["age_seconds"] for node in describe_nodes(agent)) >= 3600
    cluster.wait(1)
    assert [
        round(fields["late_seconds"]) for _, fields in cluster.find_reports("node stalled")
    ] == [3600]
    cluster.wait(20)
    assert cluster.all_alive()
    assert not cluster.find_reports("node died")


def test_resumed_machine_reports_no_network_problem(cluster: VirtualCluster) -> None:
    agent = cluster.agents["n2"]
    before = agent.now_ns
    agent.now_ns = lambda: before() + 3600 * SECOND
    cluster.cut = lambda source, target: True  # else it hears somebody at once
    cluster.wait(1)
    assert not find_problems(agent)
    cluster.wait(MIN_SILENCE_NS / SECOND)
    assert [problem.what for problem in find_problems(agent)] == ["nobody answers"]


def test_crash_is_detected_and_shown_by_all_agents(cluster: VirtualCluster) -> None:
    cluster.crash("n3")
    cluster.until(lambda: cluster.all_see("n3", "suspect"), 10 * PERIOD_SECONDS + SUSPICION)
    cluster.until(lambda: cluster.all_see("n3", "dead"), SUSPICION + 5 * PERIOD_SECONDS)
    assert {by for by, _ in cluster.find_reports("node died", "n3")} == {
        "n0",
        "n1",
        "n2",
        "n4",
        "n5",
    }
    assert len(cluster.find_reports("node died")) == 5
    agent = cluster.agents["n1"]
    assert agent.counters["noticed_died"] == 1
    node = next(node for node in describe_nodes(agent) if node["name"] == "n3")
    assert 0 <= node["state_seconds"] < 2 * SUSPICION
    page = "".join(prometheus.render_chunks(agent, agent.counters, this_machine()))
    assert 'priomon_node_up{node="n3"} 0\n' in page
    assert "priomon_agent_live_nodes 5\n" in page
    assert 'priomon_node_up{node="n2"} 1\n' in page
    assert 'priomon_node_state{node="n3",state="dead"} 1\n' in page
    assert 'priomon_node_cpu_ratio{node="n2"}' in page
    assert 'priomon_node_cpu_ratio{node="n3"}' not in page
    assert 'priomon_agent_noticed_events_total{event="died"} 1\n' in page
    assert {
        target["labels"]["instance"] for target in prometheus.discovery_targets(agent, 9100)
    } == {"n0", "n1", "n2", "n4", "n5"}
    cluster.wait(10)
    assert cluster.all_see("n3", "dead")
    assert all(cluster.all_see(name, "alive") for name in cluster.agents)


@pytest.mark.parametrize("dead", ["n0", "n2"])
def test_two_survivors_of_three_nodes_both_declare_the_third_dead(
    virtual_loop: Any, dead: str
) -> None:
    cluster = VirtualCluster(virtual_loop, DetectionSettings(), GossipSettings())
    cluster.start("n0", "n1", "n2")
    cluster.wait(15)
    cluster.crash(dead)
    cluster.until(lambda: cluster.all_see(dead, "dead"), 10)


def test_state_explanation_from_the_http_api_matches_the_core(cluster: VirtualCluster) -> None:
    cluster.crash("n3")
    cluster.until(lambda: cluster.all_see("n3", "dead"), 10 * PERIOD_SECONDS + 2 * SUSPICION)
    agent = cluster.agents["n1"]
    assert agent.detection is not None
    app = fake_app(FakeProgram(agent=agent))
    status, answer = cluster.ask(app, "/v1/why/n3")
    known = reasons(agent.detection, "n3", agent.now_ns())
    known["down_seconds"] = answer["why"]["down_seconds"]  # only agents date the failure itself
    assert known["down_seconds"] > known["for_seconds"]
    assert (status, answer) == (
        200,
        {"why": json.loads(json.dumps(known)), "told": format_explanation(known)},
    )
    assert answer["why"]["state"] == "dead"
    assert len(answer["why"]["accusers"]) >= 2
    assert cluster.ask(app, "/v1/why/n33") == (
        404,
        {"error": "unknown node 'n33'; did you mean 'n3'?"},
    )
    agent.detection = None
    assert cluster.ask(app, "/v1/why/n3") == (
        409,
        {"error": "failure detection is off (detector: none)"},
    )


@pytest.mark.parametrize("state", ["alive", "dead"])
def test_restarted_agent_is_accepted_at_once_from_a_new_port(
    cluster: VirtualCluster, state: str
) -> None:
    cluster.crash("n3")
    if state == "dead":
        cluster.until(lambda: cluster.all_see("n3", "dead"), 10 * PERIOD_SECONDS + 2 * SUSPICION)
    cluster.start("n3", generation=1000, port=7999)  # milliseconds later

    def shown(agent: Agent) -> list[tuple[int, str, str]]:
        return [
            (node["generation"], node["address"], node["state"])
            for node in describe_nodes(agent)
            if node["name"] == "n3"
        ]

    everybody = cluster.agents.values()
    cluster.until(
        lambda: all(shown(agent) == [(1000, "10.0.0.4:7999", "alive")] for agent in everybody),
        10 * PERIOD_SECONDS,
    )
    assert {by for by, _ in cluster.find_reports("node restarted", "n3")} == {
        "n0",
        "n1",
        "n2",
        "n4",
        "n5",
    }
    cluster.reports.clear()
    cluster.wait(3 * SUSPICION)
    assert cluster.all_alive()
    assert cluster.find_reports("node suspected") == []


def test_closed_port_status_of_a_peer_is_cleared_after_the_peer_restarts(
    cluster: VirtualCluster,
) -> None:
    place = str(cluster.address_of("n3"))

    def die(end: Callable[[str], None]) -> set[bool]:
        end("n3")
        cluster.until(lambda: cluster.all_see("n3", "dead"), 10 * PERIOD_SECONDS + 2 * SUSPICION)
        return {agent.is_port_closed(place) for agent in cluster.agents.values()}

    assert True in die(cluster.kill)
    cluster.start("n3", generation=1000)
    cluster.until(cluster.all_alive, 10 * PERIOD_SECONDS)
    cluster.closed.clear()
    assert die(cluster.crash) == {False}


@pytest.mark.verify
@pytest.mark.parametrize("has_second_address", [False, True])
def test_closed_port_status_of_a_dead_agent_lasts_while_its_machine_responds(
    cluster: VirtualCluster, has_second_address: bool
) -> None:
    address = cluster.address_of("n3")
    place = str(address)
    if has_second_address:
        cluster.agents["n0"].routes.paths.record_source(address, address._replace(port=40_000))
    cluster.kill("n3")
    cluster.until(lambda: cluster.all_see("n3", "dead"), 10 * PERIOD_SECONDS + 2 * SUSPICION)
    cluster.wait(100)
    for _ in range(500):
        cluster.wait(1)
        assert all(agent.is_port_closed(place) for agent in cluster.agents.values())
    cluster.closed.clear()
    cluster.until(
        lambda: not any(agent.is_port_closed(place) for agent in cluster.agents.values()), 200
    )


def test_machines_with_new_addresses_rediscover_each_other_through_one_broadcast(
    cluster: VirtualCluster,
) -> None:
    """After a router is replaced, no machine is at the address that its peers know."""
    cluster.move(**{name: f"10.9.0.{number}" for number, name in enumerate(cluster.agents, 1)})
    for name, agent in cluster.agents.items():
        agent.set_address(cluster.address_of(name))
    cluster.wait(60)
    assert all(agent.is_alone for agent in cluster.agents.values())
    cluster.agents["n2"].greet(Address(BROADCAST_HOST, 7946))
    cluster.until(cluster.all_alive, 60)


def test_leaving_node_is_not_suspected(cluster: VirtualCluster) -> None:
    cluster.run(cluster.leave("n3"))
    cluster.crash("n3")
    took = cluster.until(lambda: cluster.all_see("n3", "left"), 10 * PERIOD_SECONDS)
    assert took < 3 * PERIOD_SECONDS
    cluster.wait(3 * SUSPICION)
    assert cluster.find_reports("node suspected") == cluster.find_reports("node died") == []
    assert {by for by, _ in cluster.find_reports("node left", "n3")} == set(cluster.agents)


def test_briefly_isolated_node_refutes_suspicion(cluster: VirtualCluster) -> None:
    cluster.wait(2 * PERIOD_SECONDS)  # until every node has a neighbour that watches it
    home = cluster.agents["n3"].identity.address
    cluster.cut = lambda source, target: home in (source, target)
    cluster.until(
        lambda: any(cluster.state(by, "n3") == "suspect" for by in cluster.agents if by != "n3"),
        10 * PERIOD_SECONDS,
    )
    cluster.cut = lambda source, target: False
    cluster.until(cluster.all_alive, SUSPICION)
    assert cluster.find_reports("node died", "n3") == []
    itself = [fields for by, fields in cluster.find_reports("node refuted", "n3") if by == "n3"]
    assert itself
    assert itself[-1]["incarnation"] == explain_state(cluster.agents["n3"], "n3")["incarnation"]  # type: ignore[index]


def test_partition_heals_without_a_restart(cluster: VirtualCluster) -> None:
    side = {cluster.agents[name].identity.address for name in ("n0", "n1", "n2")}
    cluster.cut = lambda source, target: (source in side) != (target in side)
    halves = (("n0", "n1", "n2"), ("n3", "n4", "n5"))
    apart = [(a, b) for a in halves[0] for b in halves[1]]
    cluster.until(
        lambda: all(cluster.state(a, b) == cluster.state(b, a) == "dead" for a, b in apart),
        20 * PERIOD_SECONDS + 3 * SUSPICION,
    )
    cluster.wait(60)
    cluster.cut = lambda source, target: False
    cluster.until(cluster.all_alive, 10)


def test_machine_that_slept_declares_no_peer_dead(cluster: VirtualCluster) -> None:
    cluster.loop.now += 600
    cluster.wait(3 * SUSPICION)
    assert cluster.all_alive()
    assert cluster.find_reports("node died") == []
    late = [fields["late_seconds"] for _, fields in cluster.find_reports("node stalled")]
    assert len(late) == 6
    assert all(599 < seconds <= 600 for seconds in late)


def test_no_node_is_suspected_without_a_detector(virtual_loop: Any) -> None:
    agents = VirtualCluster(virtual_loop, DetectionSettings(detector="none"))
    agents.start("n0", "n1", "n2")
    agents.wait(10 * PERIOD_SECONDS)
    agents.crash("n2")
    agents.wait(60)
    assert {agents.state(by, name) for by in agents.agents for name in ("n0", "n1", "n2")} == {None}
    agent = agents.agents["n0"]
    assert not agent.is_alone
    page = "".join(prometheus.render_chunks(agent, agent.counters, this_machine()))
    assert "priomon_node_up{" not in page
    assert 'priomon_node_cpu_ratio{node="n2"}' in page


def test_agent_with_only_dead_peers_tries_remembered_addresses(
    cluster: VirtualCluster,
) -> None:
    agent = cluster.agents["n5"]
    assert not agent.is_alone
    assert not agent.is_cut_off
    others = [cluster.agents[name].identity.address for name in ("n0", "n1", "n2", "n3", "n4")]
    for name in ("n0", "n1", "n2", "n3", "n4"):
        cluster.crash(name)
    cluster.until(lambda: agent.is_alone, 40 * PERIOD_SECONDS + 6 * SUSPICION)
    assert agent.is_cut_off
    assert set(agent.peers.list) >= set(others)


def test_forgotten_node_is_removed_from_the_known_peers(virtual_loop: Any) -> None:
    agents = VirtualCluster(virtual_loop, replace(DETECTION, tombstone=30 * SECOND))
    agents.start("n0", "n1", "n2")
    agents.until(agents.all_alive, 20 * PERIOD_SECONDS)
    home = agents.agents["n2"].identity.address
    agents.crash("n2")
    agents.until(lambda: agents.all_see("n2", "dead"), 10 * PERIOD_SECONDS + 2 * SUSPICION)
    assert all(home in agent.peers.known for agent in agents.agents.values())
    agents.wait(31)
    assert all(home not in agent.peers.known for agent in agents.agents.values())


def test_first_node_is_alone_but_not_cut_off(virtual_loop: Any) -> None:
    agents = VirtualCluster(virtual_loop)
    agents.start("n0")
    agents.wait(60)
    assert agents.agents["n0"].is_alone
    assert not agents.agents["n0"].is_cut_off


def test_duplicate_names_are_both_shown_and_reported(cluster: VirtualCluster) -> None:
    elder = cluster.agents["n3"]
    cluster.start("n3", generation=2, port=7947)
    others = [agent for name, agent in cluster.agents.items() if name != "n3"]
    both = {("n3", "10.0.0.4:7947", "alive"), ("n3@10.0.0.4:7946", "10.0.0.4:7946", "alive")}

    def shown(agent: Agent) -> bool:
        return both <= {
            (node["name"], node["address"], node["state"]) for node in describe_nodes(agent)
        }

    cluster.until(lambda: all(map(shown, (elder, *others))), 20 * PERIOD_SECONDS)
    assert [agent.counters["name_conflicts"] for agent in (elder, *cluster.agents.values())] == [
        1,
        *[0] * 6,
    ]
    assert (
        describe_agent(elder)["namesake"] == "10.0.0.4:7947"
        and describe_agent(others[0])["namesake"] is None
    )
    ((by, fields),) = cluster.find_reports("another node has this node's name")
    assert (by, fields["address"], fields["called"]) == ("n3", "10.0.0.4:7947", "n3@10.0.0.4:7946")
    assert not cluster.find_reports("node died")


def test_wrong_address_is_corrected_by_a_peer_that_receives_datagrams_from_the_node(
    cluster: VirtualCluster,
) -> None:
    deceived, victim = cluster.agents["n1"], cluster.agents["n0"]
    slot = deceived.replica.known(victim.identity.key)
    deceived.replica.latest.set_identity(
        slot, replace(victim.identity, address=Address("10.9.9.9", 7946))
    )
    cluster.until(
        lambda: deceived.replica.latest.current("n0") == victim.identity, 30 * PERIOD_SECONDS
    )


def test_generation_increases_after_a_restart_even_if_the_clock_was_ahead_before(
    cluster: VirtualCluster,
) -> None:
    cluster.crash("n3")
    cluster.start("n3", generation=1000)
    cluster.until(cluster.all_alive, 20 * PERIOD_SECONDS)
    cluster.run(cluster.leave("n3"))
    cluster.crash("n3")
    cluster.start("n3", generation=50)
    cluster.until(cluster.all_alive, 20 * PERIOD_SECONDS)
    assert cluster.agents["n3"].identity.generation == 1001
    assert cluster.agents["n3"].counters["name_conflicts"] == 0
    ((_, fields),) = cluster.find_reports("new identity")
    assert fields == {
        "name": "n3",
        "generation": 1001,
        "reason": "other nodes knew a newer generation of it",
    }


def test_duplicate_names_are_both_shown_without_a_detector(virtual_loop: Any) -> None:
    cluster = VirtualCluster(virtual_loop, DetectionSettings(detector="none"))
    cluster.start("n0", "n1", "n2")
    cluster.wait(20 * PERIOD_SECONDS)
    cluster.start("n2", generation=2, port=7947)
    shown = {"n0", "n1", "n2", "n2@10.0.0.3:7946"}
    cluster.until(
        lambda: all(
            {node["name"] for node in describe_nodes(agent)} == shown
            for agent in cluster.agents.values()
        ),
        30 * PERIOD_SECONDS,
    )


def test_temporary_name_from_a_conflict_is_not_reported_missing(
    cluster: VirtualCluster,
) -> None:
    def follow(agent: Agent) -> None:
        cluster.loop.create_task(call_each_second(MemberUpdater(lambda: agent, lambda: True).poll))

    elder = cluster.agents["n3"]
    for agent in cluster.agents.values():
        follow(agent)
    cluster.start("n3", generation=2, port=7947)
    cluster.until(lambda: elder.identity.name == "n3@10.0.0.4:7946", 20 * PERIOD_SECONDS)
    cluster.wait(5)
    cluster.run(cluster.leave("n3"))
    cluster.wait(1)
    cluster.crash("n3")
    cluster.until(lambda: elder.identity.name == "n3", 90)
    cluster.wait(10)
    for agent in (elder, *cluster.agents.values()):
        assert sorted(node["name"] for node in describe_nodes(agent)) == [f"n{i}" for i in range(6)]


def test_explanation_still_names_the_suspecting_nodes_after_they_restart(
    cluster: VirtualCluster,
) -> None:
    def named() -> list[str]:
        found: Any = explain_state(cluster.agents["n0"], "n3")
        return [each["name"] for each in found["accusers"]] + [
            each["path"] for each in found["contacts"]
        ]

    cluster.crash("n3")
    cluster.until(lambda: cluster.all_see("n3", "dead"), 20 * PERIOD_SECONDS + SUSPICION)
    before = named()
    for name in ("n1", "n2", "n4", "n5"):
        cluster.crash(name)
        cluster.start(name, generation=100)
        cluster.wait(20 * PERIOD_SECONDS)
    assert named() == before
    detection, now = cluster.agents["n0"].detection, cluster.agents["n0"].now_ns()
    assert detection is not None
    # Without former names.
    assert {each["name"] for each in reasons(detection, "n3", now)["accusers"]} - {"n0"} == {
        "another machine"
    }


@pytest.mark.parametrize(("former", "called"), [({0xC0FFEE: "n9"}, "n9"), ({}, "another machine")])
def test_events_identify_suspecting_nodes_by_name_instead_of_by_key(
    cluster: VirtualCluster, former: dict[int, str], called: str
) -> None:
    agent = cluster.agents["n0"]
    agent.former_names.update(former)
    assert agent.detection is not None
    for state in (State.SUSPECT, State.DEAD):
        agent.detection.membership.apply_claim(
            Claim(cluster.agents["n3"].identity.key, state, 0, 0xC0FFEE), agent.now_ns()
        )
    agent.flush()
    assert cluster.find_reports("node suspected") == [
        ("n0", {"name": "n3", "accuser": called, "rule": f"reported by {called}"})
    ]
    assert cluster.find_reports("node died") == [
        ("n0", {"name": "n3", "rule": f"reported by {called}"})
    ]


def test_send_problem_clears_when_the_network_returns(cluster: VirtualCluster) -> None:
    agent = cluster.agents["n2"]
    cluster.unroutable = {cluster.address_of(name) for name in cluster.agents}
    cluster.until(
        lambda: [problem.what for problem in find_problems(agent)] == ["datagrams cannot be sent"],
        10,
    )
    cluster.unroutable = set()
    cluster.until(lambda: not find_problems(agent), 5 * PERIOD_SECONDS)


def test_unreadable_datagram_problem_clears_when_the_sender_is_fixed(
    cluster: VirtualCluster,
) -> None:
    cluster.agents["n2"].set_cluster("other")
    cluster.until(lambda: bool(find_problems(cluster.agents["n0"])), 30)
    cluster.agents["n2"].set_cluster("test")
    cluster.until(lambda: not find_problems(cluster.agents["n0"]), 10)


def test_urgent_update_causes_no_error_when_a_gossip_round_compacts_replica_slots(
    virtual_loop: Any,
) -> None:
    cluster, errors = VirtualCluster(virtual_loop), []
    cluster.start("n0", "n1")
    agent, metrics = (
        cluster.agents["n0"],
        (Metric("pressure", "bar", 1.0, Priority.CRITICAL, filter="none"),),
    )
    agent.on_error = lambda _, error: errors.append(error)
    cluster.values["n0"] = (5.0,)
    agent.set_description(metrics, format_description(metrics))
    cluster.wait(10)
    for key in range(1, 4):  # named and never introduced, so a round removes them
        agent.replica.slot(key)
    cluster.until(lambda: len(agent.replica.versions) == 2, 120)
    assert errors == []

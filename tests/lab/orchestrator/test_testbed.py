"""Tests what a run finds out about its agents before it starts. The test invents their probes."""

from types import SimpleNamespace

import pytest

from priomon_core.state.identity import Address
from priomon_lab.orchestrator.agents import Member, Roster
from priomon_lab.orchestrator.testbed import inspect_testbed
from tests.lab.orchestrator.test_agents import greeting
from tests.lab.orchestrator.test_survey import small_scenario

NAMED, ANNOUNCED = "10.8.0.1", "10.1.0.1"
ALL, HALVES, NONE = (lambda a, b: True), (lambda a, b: a // 2 == b // 2), (lambda a, b: False)


def create_members(named, announced):
    """Return four agents. Each function says whether two indexes are connected on its network."""

    def create_member(source):
        def request(method, path, field, document, timeout):
            paths = {
                f"{host}:{port}": {"round_trips_ms": [1], "counted": 100, "lost": 0}
                for host, port in document["peers"]
                if {NAMED: named, ANNOUNCED: announced}[host](source, port)
            }
            return {"paths": paths}

        details = {"greeting": greeting(), "announced": Address(ANNOUNCED, source)}
        client = SimpleNamespace(request=request)
        return Member(f"pi{source}", Address(NAMED, source), client, **details)

    return [create_member(source) for source in range(4)]


def inspect(members, real):
    """Return the hosts at which the members gossip, and the warnings, which must also be notes."""
    log = []
    testbed = inspect_testbed(small_scenario(), members, real, log.append)
    warnings = [line.removeprefix("warning: ") for line in log if line.startswith("warning: ")]
    assert set(warnings) <= set(testbed.notes)
    return {member.gossip.host for member in testbed.choose_addresses(members)}, warnings


@pytest.mark.parametrize("real", [False, True])
@pytest.mark.parametrize("named", [NONE, HALVES, lambda a, b: b != 3])
def test_agents_gossip_at_their_announced_addresses_if_those_reach_more(named, real):
    hosts, [warning] = inspect(create_members(named, ALL), real)
    assert hosts == {ANNOUNCED}
    assert "gossip at the addresses that they announce (10.1.0.1:0, " in warning


def test_announced_addresses_are_not_probed_if_the_named_ones_work():
    assert inspect(create_members(ALL, None), real=False) == ({NAMED}, [])


def test_address_that_several_agents_announce_is_not_probed():
    same = Address(ANNOUNCED, 0)
    members = [each._replace(announced=same) for each in create_members(HALVES, None)]
    assert inspect(members, real=False)[0] == {NAMED}


@pytest.mark.parametrize("real", [False, True])
@pytest.mark.parametrize("announced", [HALVES, NONE])
def test_split_network_is_reported_before_the_run(announced, real):
    hosts, [warning] = inspect(create_members(HALVES, announced), real)
    assert hosts == {NAMED}
    assert warning.startswith("the network is split into 2 groups (pi0 and pi1; pi2 and pi3)")


@pytest.mark.parametrize("real", [False, True])
def test_absent_host_is_named(real):
    members = Roster(create_members(ALL, None), ["egde3: cannot resolve this name"])
    _, [warning] = inspect(members, real)
    assert warning == "the run goes ahead without egde3: cannot resolve this name"
